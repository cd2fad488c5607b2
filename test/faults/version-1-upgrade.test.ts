/**
 * A data directory of an earlier release under today's: it was written by commit b07546d, and its logs are converted while the
 * process is killed. Every event keeps its offset, a group goes on where it settled, operators remember, dead letters go again.
 */

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { inflateRawSync } from 'node:zlib';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { testPlugin } from '../support/pipelines.ts';
import { script } from '../support/plugins/scripted-handler.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { readVisible, visibleIn } from '../support/topic-progress.ts';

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
const directory = makeTemporaryDirectory('upgrade');
const dataDir = join(directory.path, 'data');
let runtime: Runtime | null = null;

t.after(async () => {
  await runtime?.close();
  directory.remove();
});

/** As it was when the directory was written. */
function configuration() {
  const log = { use: 'log', options: { partitions: 2 } };
  const handler = {
    use: testPlugin('scripted-handler'),
    threads: 0,
    retry: { attempts: 1 },
    deadLetter: { topic: 'dead' },
  };
  return {
    ensemble: { clientPort: 0, replicas: 1, dataDir },
    pipelines: [
      { name: 'once', topic: 'in', propagator: log, operators: [{ use: 'dedupe' }], to: 'out' },
      {
        name: 'latest',
        topic: 'latest',
        propagator: { use: 'log', options: { partitions: 2, cleanup: 'compact' as const } },
      },
      { name: 'failing', topic: 'orders', propagator: log, handler },
    ],
  };
}

function oldSegments(): number {
  const names = readdirSync(join(dataDir, 'events'), { recursive: true, encoding: 'utf8' });
  return names.filter((name) => /-\d+\.log$/.test(name)).length;
}

t('an earlier release’s topics, groups, operators and dead letters go on, over kills of the process', async () => {
  for (const [path, content] of Object.entries(old.files)) {
    mkdirSync(dirname(join(dataDir, path)), { recursive: true });
    writeFileSync(join(dataDir, path), inflateRawSync(Buffer.from(content, 'base64')));
  }
  const file = join(directory.path, 'threadkeeper.json');
  writeFileSync(file, JSON.stringify(configuration()));
  for (let kill = 0; kill < KILLS && oldSegments() > 0; kill += 1) {
    const before = oldSegments();
    const run = new ThreadkeeperProcess(['start', file], { cwd: directory.path });
    await eventually(() => oldSegments() < before, { everyMs: 1 });
    await run.kill9();
  }

  runtime = await start({ config: configuration(), log: () => undefined });
  const today = runtime;
  for (const [topic, expected] of Object.entries(old.seen)) {
    const seen: string[] = [];
    await readVisible(today, topic, ({ partition, offset, event }) => seen.push(`${partition}/${offset} ${event.id}`));
    // On a slow machine `latest` is compacted by now, which leaves the last event of each of its seven keys.
    const isKept = (one: string): boolean => topic !== 'latest' || seen.includes(one) || / e3[3-9]$/.test(one);
    assert.equal(seen.sort(), expected.filter(isKept), topic);
  }
  assert.is(oldSegments(), 0);

  const rest: string[] = [];
  const billing = await today.consumer('orders', { group: 'billing' });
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
  await eventually(async () => (await visibleIn(today, 'out')) === 41);
  await eventually(async () => (await today.pipelines.lag('once')) === 0);
  assert.is(await visibleIn(today, 'out'), 41, 'what came before is known');

  assert.is((await today.pipelines.redrive({ pipeline: 'failing' })).redriven, 4);
  await eventually(() => script.calls.length === 4);
  assert.equal([...script.calls].sort(), ['e15~r1', 'e25~r1', 'e35~r1', 'e5~r1']);
});

t.run();
