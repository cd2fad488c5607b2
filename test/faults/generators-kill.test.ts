/**
 * Generators that remember their place, whatever is killed: changes of znodes become events while the process is killed with
 * SIGKILL, and the recorded events are replayed while it is killed again. In the end each change is one event, in the order of
 * the versions, and each event is replayed once.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import type { Configuration } from '../../runtime/app/config/configuration.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { connect, type ObservableClient } from '../../runtime/client/index.ts';
import { AdminClient } from '../../runtime/kit/admin/admin-client.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { ownZnodes, readVisible } from '../support/topic-progress.ts';

const PATHS = ['/stock/a', '/stock/b', '/stock/c'];
/** Changes of each znode between two kills, and after the last. */
const ROUND = 60;
const KILLS = 2;
const LAST_VERSION = ROUND * (KILLS + 1);
const PARTITIONS = 2;
/** Each look reads a whole topic. */
const PATIENCE = { everyMs: 100 };

const t = suite('faults/generators kill');
const directory = makeTemporaryDirectory('generators-kill');
let child: ThreadkeeperProcess | null = null;
let runtime: Runtime | null = null;

t.after(async () => {
  await child?.kill9();
  await runtime?.close();
  directory.remove();
});

const log = { use: 'log', options: { partitions: PARTITIONS } };
const watching = {
  name: 'watch',
  topic: 'changes',
  generator: { use: 'znode-watch', options: { path: '/stock', kinds: ['changed'] } },
  propagator: log,
};
const replaying = {
  name: 'again',
  topic: 'again',
  generator: { use: 'topic-replay', options: { topic: 'changes', gapMsMax: 5 } },
  propagator: log,
};
const configOf = (pipelines: Configuration['pipelines']) => ({
  ensemble: { replicas: 1, clientPort: 0, dataDir: join(directory.path, 'data') },
  znodes: Object.fromEntries(PATHS.map((path) => [path, ''])),
  pipelines,
});

async function begin(pipelines: Configuration['pipelines']): Promise<ObservableClient> {
  const file = join(directory.path, 'threadkeeper.json');
  writeFileSync(file, JSON.stringify(configOf(pipelines)));
  child = await startThreadkeeper([file], { cwd: directory.path });
  return connect(child.connectString);
}

async function kill(client: ObservableClient): Promise<void> {
  await child?.kill9();
  child = null;
  client.detach();
}

/** Events that are visible in a topic, counted one by one: offsets are more. */
async function visible(topic: string): Promise<number> {
  const admin = await AdminClient.connect(child?.clientPorts[0] ?? 0);
  let count = 0;
  try {
    for await (const _ of admin.stream('events.tail', { topic, from: 'start' })) count += 1;
  } finally {
    admin.close();
  }
  return count;
}

/** Changes each znode until it has this version. */
async function changeUpTo(client: ObservableClient, version: number): Promise<void> {
  await Promise.all(
    PATHS.map(async (path) => {
      const { stat } = await client.getData(path);
      for (let next = stat.version; next < version; next += 1)
        await client.setData(path, `v${next + 1}`, { version: next });
    }),
  );
}

async function readAll(reader: Runtime, topic: string) {
  const events: CloudEvent[] = [];
  await readVisible(reader, topic, ({ event }) => events.push(event));
  return events;
}

t('each change is one event and each event is replayed once, in order, over kills of the process', async () => {
  for (let round = 1; round <= KILLS; round += 1) {
    const client = await begin([watching]);
    const checkpoint = () => ownZnodes(child?.clientPorts[0] ?? 0, ['/threadkeeper/pipelines/watch/checkpoint']);
    await eventually(async () => (await checkpoint())[0] !== null);
    await changeUpTo(client, ROUND * round);
    await eventually(async () => (await visible('changes')) > (round - 1) * ROUND * PATHS.length, PATIENCE);
    // Otherwise the kill would always meet the moment behind a transaction.
    await delay(round * 7);
    await kill(client);
  }
  const changed = PATHS.length * LAST_VERSION;
  const last = await begin([watching]);
  await changeUpTo(last, LAST_VERSION);
  await eventually(async () => (await visible('changes')) === changed, PATIENCE);
  await kill(last);

  const replay = await begin([watching, replaying]);
  await eventually(async () => (await visible('again')) > changed / 4, PATIENCE);
  await kill(replay);
  runtime = await start({ config: configOf([watching, replaying]), log: () => undefined });
  const reader = runtime;
  await eventually(() =>
    reader.pipelines.status().pipelines.some(({ name, generator }) => name === 'again' && generator === 'ended'),
  );
  for (const topic of ['changes', 'again']) {
    const events = await readAll(reader, topic);
    assert.is(events.length, changed, topic);
    for (const path of PATHS) {
      const texts = events
        .filter(({ subject }) => subject === path)
        .map(({ data }) => (data as { value: string }).value);
      assert.equal(
        texts,
        Array.from({ length: LAST_VERSION }, (_, index) => `v${index + 1}`),
        `${topic} ${path}`,
      );
    }
  }
});

t.run();
