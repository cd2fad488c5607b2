/**
 * A data directory of an earlier release under today's: it was written by commit b07546d, and its logs are converted while the
 * process is killed. Every event keeps its offset, a group goes on where it settled, operators remember, dead letters go again.
 */

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { inflateRawSync } from 'node:zlib';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { type ArchivePlace, placeArchive } from '../support/archive-places.ts';
import { eventually } from '../support/eventually.ts';
import { testPlugin } from '../support/pipelines.ts';
import { script } from '../support/plugins/scripted-handler.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { deliveriesIn } from '../support/topic-progress.ts';

interface OldDirectory {
  /** What the group `billing` has settled of `orders`. */
  readonly settled: readonly string[];
  /** By topic, `partition/offset id` of each event. */
  readonly seen: Readonly<Record<string, readonly string[]>>;
  /** By path, deflated and in base 64. */
  readonly files: Readonly<Record<string, string>>;
}

const KILLS = 3;
const FIXTURE = new URL('../../../test/fixtures/data-directory-version-1.json', import.meta.url);
const old: OldDirectory = JSON.parse(readFileSync(FIXTURE, 'utf8'));

const t = suite('faults/version 1: upgrade');
let directory: TemporaryDirectory;
let dataDir: string;
let placed: ArchivePlace | undefined;
let runtime: Runtime | null = null;

t.before.each(() => {
  directory = makeTemporaryDirectory('upgrade');
  dataDir = join(directory.path, 'data');
  script.calls.length = 0;
  for (const [path, content] of Object.entries(old.files)) {
    mkdirSync(dirname(join(dataDir, path)), { recursive: true });
    writeFileSync(join(dataDir, path), inflateRawSync(Buffer.from(content, 'base64')));
  }
});

t.after.each(async () => {
  await runtime?.close();
  await placed?.close();
  directory.remove();
});

/** As it was when the directory was written, unless its topics have moved. */
function configuration(moved?: ArchivePlace['propagator']) {
  const propagator = moved ?? { use: 'log', options: { partitions: 2 } };
  const handler = {
    use: testPlugin('scripted-handler'),
    threads: 0,
    retry: { attempts: 1 },
    deadLetter: { topic: 'dead' },
  };
  return {
    ensemble: { clientPort: 0, replicas: 1, dataDir },
    pipelines: [
      { name: 'once', topic: 'in', propagator, operators: [{ use: 'dedupe' }], to: 'out' },
      {
        name: 'latest',
        topic: 'latest',
        propagator: moved ?? { use: 'log', options: { partitions: 2, cleanup: 'compact' as const } },
      },
      { name: 'failing', topic: 'orders', propagator, handler },
    ],
  };
}

function oldSegments(): number {
  const names = readdirSync(join(dataDir, 'events'), { recursive: true, encoding: 'utf8' });
  return names.filter((name) => /-\d+\.log$/.test(name)).length;
}

t('an earlier release’s topics, groups, operators and dead letters go on, over kills of the process', async () => {
  const file = join(directory.path, 'threadkeeper.json');
  writeFileSync(file, JSON.stringify(configuration()));
  for (let kill = 0; kill < KILLS && oldSegments() > 0; kill += 1) {
    const before = oldSegments();
    const run = new ThreadkeeperProcess(['start', file], { cwd: directory.path });
    await eventually(() => oldSegments() < before, { everyMs: 1 });
    await run.kill9();
  }

  runtime = await start({ config: configuration(), log: () => undefined });
  await checkEvents(runtime, (line) => line);
  await checkWork(runtime);
});

t('they go on after a move to Kafka, which gives the events new offsets', async () => {
  placed = await placeArchive(dataDir, 'kafka');
  runtime = await start({ config: configuration(placed.propagator), log: () => undefined });
  await checkEvents(runtime, (line) => line.replace(/\/\d+/, ''));
  await checkWork(runtime);
});

/** @param compared  the part of `partition/offset id` that has to be as it was */
async function checkEvents(today: Runtime, compared: (line: string) => string): Promise<void> {
  for (const [topic, expected] of Object.entries(old.seen)) {
    const deliveries = await deliveriesIn(today, topic);
    const seen = deliveries.map(({ partition, offset, event }) => compared(`${partition}/${offset} ${event.id}`));
    // On a slow machine `latest` is compacted by now, which leaves the last event of each of its seven keys.
    const isKept = (one: string): boolean => topic !== 'latest' || seen.includes(one) || / e3[3-9]$/.test(one);
    assert.equal(seen.sort(), expected.map(compared).filter(isKept).sort(), topic);
  }
  assert.is(oldSegments(), 0);
}

async function checkWork(today: Runtime): Promise<void> {
  const rest: string[] = [];
  const billing = await today.consumer('orders', { group: 'billing', ack: 'manual' });
  while (rest.length + old.settled.length < 40) {
    rest.push(...((await billing.pull()) ?? []).map(({ event }) => event.id));
  }
  await billing.close();
  const all = Array.from({ length: 40 }, (_, n) => `e${n}`);
  assert.equal([...old.settled, ...rest].sort(), all.sort());

  // From before the directory was written: `dedupe` forgets an event when others bring a time that is an hour later.
  const time = '2026-01-01T00:00:00Z';
  const events = ['e3', 'new'].map((id) => ({ type: 'n', id, source: '/test', partitionkey: 'k3', time }));
  await today.publish('in', events);
  await eventually(async () => (await deliveriesIn(today, 'out')).length === 41);
  await eventually(async () => (await today.pipelines.lag('once')) === 0);
  assert.is((await deliveriesIn(today, 'out')).length, 41, 'what came before is known');

  assert.is((await today.pipelines.redrive({ pipeline: 'failing' })).redriven, 4);
  await eventually(() => script.calls.length === 4);
  assert.equal([...script.calls].sort(), ['e15~r1', 'e25~r1', 'e35~r1', 'e5~r1']);
}

t.run();
