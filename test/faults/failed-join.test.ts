/** Kafka's client sends no more heartbeats after a join has failed, so a process that does not repeat it is out of its group for good. */

import { join } from 'node:path';
import { definePropagator } from '../../core/hooks/define.ts';
import { options } from '../../plugins/propagators/kafka/options.ts';
import { openKafkaTopic } from '../../plugins/propagators/kafka/topic.ts';
import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import { type App, defineApp } from '../../runtime/app/index.ts';
import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import { eventually } from '../support/eventually.ts';
import { range } from '../support/handler-rig.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('faults/failed join');

const directory = makeTemporaryDirectory('failed-join');
const apps: App[] = [];
let servers: TestEnsemble;
let keys = 0;

t.before(async () => {
  servers = await startTestEnsemble({ replicas: 1, kafka: true });
});
t.after(async () => {
  await Promise.all(apps.map((app) => app.stop()));
  await servers.close();
  directory.remove();
});

/** The test can tell it that another process has ended. */
function processOf(name: string) {
  const own = { id: '', listeners: [] as ((id: string) => void)[] };
  const job = defineJob({ name: 'work', run: () => name });
  const use = definePropagator({
    name: 'watched-kafka',
    options,
    async create(chosen, context) {
      const { neighbours, brokerGroups } = unchecked<Required<typeof context>>(context);
      own.id = neighbours.ownId;
      const onGone: typeof neighbours.onGone = (listener) => {
        own.listeners.push(listener);
        return neighbours.onGone(listener);
      };
      const watched = { ...context, neighbours: { ownId: own.id, onGone } };
      return await openKafkaTopic(chosen, watched, await brokerGroups());
    },
  });
  const config = {
    ensemble: { connect: `${servers.connectString}/app`, name },
    propagator: { use, options: { brokers: servers.kafka.brokers, partitions: 2 } },
  };
  const app = defineApp({ handlers: [job], config: unchecked(config), cwd: join(directory.path, name), log() {} });
  apps.push(app);
  return { own, app, runs: runsOf(app, job) };
}

/** The processes that run a round of jobs, with keys in both partitions. */
async function workersOf({ runs }: ReturnType<typeof processOf>): Promise<string> {
  const run = (key: string): Promise<string> => runs.start({}, { key }).then(() => runs.result(key));
  return [...new Set(await Promise.all(range(16, () => `key-${++keys}`).map(run)))].sort().join();
}

t('a process whose join fails after the end of another one still takes its partitions', async () => {
  const [a, b] = [processOf('a'), processOf('b')];
  await Promise.all([a.app.start(), b.app.start()]);
  await eventually(async () => (await workersOf(a)) === 'a,b');
  const removal = servers.holdKafkaRequest('leaveGroup');
  for (const listener of a.own.listeners) listener(b.own.id);
  await removal.arrived;
  servers.failKafkaRequest('joinGroup');
  const rebalance = servers.holdKafkaRequest('syncGroup');
  removal.release();
  await rebalance.arrived;
  rebalance.release();
  await b.app.stop();
  assert.is(await workersOf(a), 'a');
});

t.run();
