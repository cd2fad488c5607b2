/** The steps of definitions give what SQL gives in SQLite. `SEEDS=20` plays more. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { Runtime } from '../../../runtime/app/index.ts';
import { testTopology, VirtualClock } from '../../../runtime/app/testing.ts';
import { moduleUrl } from '../../../runtime/kit/own-files.ts';
import { Prng } from '../../simulation/prng.ts';
import { grow } from '../../support/growth-results.ts';
import { seedsToPlay } from '../../support/seeds.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { readVisible } from '../../support/topic-progress.ts';
import {
  comparable,
  END_MS,
  outputOf,
  SQL_CASES,
  sqlConfig,
  sqlDefinitions,
  sqlTopics,
  sqlWorld,
} from './sql-cases.ts';

const t = suite('scenario/streams/against-sql', { timeoutMs: 600_000 });
const NAMES = Object.keys(SQL_CASES);
const LIFE = fileURLToPath(moduleUrl('./sql-life.ts', import.meta.url));

type World = ReturnType<typeof sqlWorld>;

type Reader = Pick<Runtime, 'states' | 'historyOf'>;

async function historiesIn(reader: Reader, table: string): Promise<readonly unknown[]> {
  const results: unknown[] = [];
  for await (const { key } of reader.states(table)) results.push(...(await reader.historyOf(table, key)));
  return results;
}

async function assertExpected(
  world: World,
  reader: Reader,
  resultsIn: (topic: string) => Promise<readonly unknown[]>,
  seed: number,
) {
  for (const [name, expected] of world.expected()) {
    const { history } = SQL_CASES[name] ?? {};
    const found = comparable(
      name,
      await (history ? historiesIn(reader, `${name}/${history}`) : resultsIn(outputOf(name))),
    );
    const missing = expected.filter((one) => !found.includes(one)).slice(0, 3);
    const extra = found.filter((one) => !expected.includes(one)).slice(0, 3);
    assert.ok(expected.length > 2, `${name} has results`);
    const difference = { name, seed, missing, extra, count: found.length };
    assert.equal(difference, { name, seed, missing: [], extra: [], count: expected.length });
  }
}

const SITUATIONS = [
  { title: 'live, in order', partitions: 1, isOrdered: true, isBacklog: false },
  { title: 'live, out of order, with four partitions', partitions: 4, isOrdered: false, isBacklog: false },
  { title: 'on a backlog, in order, with four partitions', partitions: 4, isOrdered: true, isBacklog: true },
  { title: 'on a backlog, out of order', partitions: 1, isOrdered: false, isBacklog: true },
];

for (const [at, { title, partitions, isOrdered, isBacklog }] of SITUATIONS.entries()) {
  t(title, async () => {
    for (const seed of seedsToPlay(1)) {
      const world = sqlWorld(seed * SITUATIONS.length + at, isOrdered);
      const options = { handlers: sqlDefinitions(isOrdered), topics: sqlTopics(partitions) };
      const topology = await testTopology({ ...options, clock: new VirtualClock(END_MS) });
      try {
        if (isBacklog) for (const name of NAMES) await topology.pause(name);
        for (const { topic, events } of world.batches) await topology.publish(topic, events);
        if (isBacklog) for (const name of NAMES) await topology.resume(name);
        for (const name of NAMES) await topology.advanceTime(name, END_MS);
        assert.equal(topology.deadLetters(), []);
        await assertExpected(
          world,
          topology,
          async (topic) => topology.events(topic).map(({ event }) => event.data),
          seed,
        );
      } finally {
        await topology.close();
      }
    }
  });
}

async function withApp(cwd: string, use: (runtime: Runtime) => Promise<void>): Promise<void> {
  const runtime = await start({ cwd, config: sqlConfig(sqlDefinitions(false)), log() {} });
  await use(runtime).finally(() => runtime.close());
}

async function leaveBacklog(runtime: Runtime, batches: World['batches']): Promise<void> {
  await Promise.all(NAMES.map((name) => runtime.pause(name)));
  for (const { topic, events } of batches) await runtime.publish(topic, events);
}

async function liveAndDie(cwd: string, values: number): Promise<void> {
  const life = spawn(process.execPath, [LIFE, cwd, String(values)], { stdio: 'inherit' });
  assert.equal(await once(life, 'exit'), [null, 'SIGKILL']);
}

async function catchUp(runtime: Runtime): Promise<void> {
  await Promise.all(NAMES.map((name) => runtime.resume(name)));
  await Promise.all(NAMES.map((name) => runtime.catchUp(name)));
}

async function resultsIn(runtime: Runtime, topic: string): Promise<readonly unknown[]> {
  const results: unknown[] = [];
  await readVisible(runtime, topic, ({ event }) => results.push(event.data));
  return results;
}

t.after.each(() => {
  delete process.env.TK_TEST_OPERATOR_CACHE_BYTES;
});

t('through two kills and a growth, with most of the state on disk', async () => {
  process.env.TK_TEST_OPERATOR_CACHE_BYTES = '20000';
  for (const seed of seedsToPlay(1)) {
    const [world, random, { path, remove }] = [sqlWorld(seed, false), new Prng(seed), makeTemporaryDirectory('sql')];
    const half = world.batches.length >>> 1;
    try {
      await withApp(path, (runtime) => leaveBacklog(runtime, world.batches.slice(0, half)));
      await liveAndDie(path, random.between(400, 800));
      await withApp(path, async (runtime) => {
        await catchUp(runtime);
        await grow(runtime, 4, 'hits');
        await leaveBacklog(runtime, world.batches.slice(half));
      });
      await liveAndDie(path, random.between(400, 800));
      await withApp(path, async (runtime) => {
        await catchUp(runtime);
        await Promise.all(NAMES.map((name) => runtime.advanceTime(name, END_MS)));
        assert.equal(await runtime.deadLetters(), []);
        await assertExpected(world, runtime, (topic) => resultsIn(runtime, topic), seed);
      });
    } finally {
      remove();
    }
  }
});

t.run();
