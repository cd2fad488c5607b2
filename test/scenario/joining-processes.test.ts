/** A second process of an app joins over `kafka`, while the first has a history and running jobs (E356, E357). */

import { join } from 'node:path';
import { definePropagator } from '../../core/hooks/define.ts';
import { options } from '../../plugins/propagators/kafka/options.ts';
import { openKafkaTopic } from '../../plugins/propagators/kafka/topic.ts';
import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import { type App, defineApp, type Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { range } from '../support/handler-rig.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/joining processes', { timeoutMs: 180_000 });

const PATIENT = { withinMs: 90_000, everyMs: 50 };
const directory = makeTemporaryDirectory('joining-processes');
const apps: App[] = [];
let server: Runtime;
let brokers: string;
let round = 0;

interface Joining {
  /** Its state topic cannot be read before this. */
  readonly loadsAfter?: Promise<void>;
  readonly adminPort?: number;
}

function processOf(name: string, { loadsAfter, adminPort }: Joining = {}) {
  const job = defineJob({ name: 'work', concurrency: 20, run: () => name });
  const use = definePropagator({
    name: 'slow-kafka',
    options,
    async create(chosen, context) {
      const topic = await openKafkaTopic(
        chosen,
        context,
        await unchecked<Required<typeof context>>(context).brokerGroups(),
      );
      const scanFrom = topic.scanFrom?.bind(topic);
      topic.scanFrom = async (...all) => await Promise.resolve(loadsAfter).then(() => scanFrom?.(...all) ?? null);
      return topic;
    },
  });
  const config = {
    ensemble: { connect: `${server.connectString}/app`, name, adminPort },
    propagator: { use, options: { brokers, partitions: 4 } },
  };
  const cwd = join(directory.path, `${name}-${round}`);
  const app = defineApp({ handlers: [job], config: unchecked(config), cwd, log() {} });
  apps.push(app);
  return { app, runs: runsOf(app, job) };
}

/** The processes that run a round of short jobs, with keys in all partitions. */
async function workersOf({ runs }: ReturnType<typeof processOf>): Promise<string> {
  const keys = range(16, (n) => `short-${++round}-${n}`);
  const results = keys.map((key) => runs.start({}, { key }).then(() => runs.result(key)));
  return [...new Set(await Promise.all(results))].sort().join();
}

t.before.each(async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort, kafkaInitialRebalanceDelayMs: 0 };
  server = await start({ config: { ensemble }, log() {} });
  brokers = `127.0.0.1:${kafkaPort}`;
  round += 1;
});

t.after.each(async () => {
  await Promise.all(apps.splice(0).map((app) => app.stop()));
  await server.close();
});

t.after(() => directory.remove());

t('a new process is not ready, and takes no partition, until it has loaded its keys', async () => {
  const a = processOf('a');
  await workersOf(a);
  const [adminPort = 0] = await findFreePorts(1);
  let load = (): void => {};
  const b = processOf('b', { adminPort, loadsAfter: new Promise((resolve) => (load = resolve)) });
  const readiness = async () => await (await fetch(`http://127.0.0.1:${adminPort}/readyz`)).text();
  let hasStarted = false;
  const started = b.app.start().then(() => (hasStarted = true));
  try {
    const { partitionProblem } = await b.app.statusOf('work');
    assert.match(String(partitionProblem), /takes partitions once it has loaded/);
    assert.is(hasStarted, false);
    assert.is(await readiness(), 'not ok: start: it is loading the keys of work\n');
    assert.is(await workersOf(a), 'a');
    assert.is((await a.app.statusOf('work')).partitions?.own, 4);
  } finally {
    load();
  }
  await started;
  assert.is(await readiness(), 'ok\n');
  await eventually(async () => (await workersOf(a)) === 'a,b', PATIENT);
});

t.run();
