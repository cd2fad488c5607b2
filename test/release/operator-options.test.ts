/** This build continues the operators of release 0.1.1, and sessions that 0.1.1 has jammed close again. */

import { pathToFileURL } from 'node:url';
import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { HELD_EVENTS, HOLDING_PIPELINES } from '../support/holding-pipelines.ts';
import { second } from '../support/operator-bench.ts';
import { builtRelease, entryFile, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { readVisible } from '../support/topic-progress.ts';

const t = suite('release/operator-options', { timeoutMs: 200_000 });
const ROOTS = { new: THIS_CHECKOUT, old: await builtRelease(RELEASES['0.1.1']) };
const cleanUps: (() => unknown)[] = [];

t.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

type Pipelines = readonly { readonly name: string; readonly topic: string }[];
type Sale = { readonly type: string };

/** Each turn starts a release on one data directory, lets it handle some events, and returns all results so far. */
function site() {
  const { path: cwd, remove } = makeTemporaryDirectory('operator-options');
  const warnings: string[] = [];
  cleanUps.push(remove);
  const turn = async (age: keyof typeof ROOTS, pipelines: Pipelines, events: readonly Sale[]) => {
    const { start }: typeof import('threadkeeper') = await import(pathToFileURL(entryFile(ROOTS[age], '.')).href);
    const config = { ensemble: { replicas: 1, clientPort: 0 }, propagator: 'log', pipelines };
    const runtime = await start({ config, cwd, env: {}, log: (_level, text) => void warnings.push(text) });
    cleanUps.push(() => runtime.close());
    await runtime.publish('sales', events);
    for (const { name } of pipelines) await runtime.catchUp(name);
    const results: CloudEvent[] = [];
    await readVisible(runtime, 'out', ({ event }) => results.push(event));
    await runtime.stop();
    return results;
  };
  return { turn, changes: () => warnings.filter((text) => text.includes('options have changed')) };
}

const sale = (partitionkey: string, seconds: number) => ({
  type: 'sale',
  id: `${partitionkey}-${seconds}`,
  partitionkey,
  time: second(seconds),
  data: { amount: 1 },
});

t('sessions that release 0.1.1 has jammed with a new gap close again, each once', async () => {
  const { turn } = site();
  const visits = (gapMs: number) => [
    { name: 'visits', topic: 'sales', operators: [{ use: 'window', options: { session: { gapMs } } }], to: 'out' },
  ];
  const group = (name: string, length: number, seconds: number) =>
    Array.from({ length }, (_, n) => sale(`${name}-${n}`, seconds));
  const count = (results: readonly CloudEvent[], name: string): number =>
    results.filter(({ partitionkey }) => partitionkey?.startsWith(name)).length;
  await turn('old', visits(30_000), group('early', 300, 0));
  const jammed = await turn('old', visits(60_000), [...group('later', 10, 1000), ...group('last', 10, 5000)]);
  assert.equal([count(jammed, 'early'), count(jammed, 'later')], [200, 0]);
  const results = await turn('new', visits(60_000), group('next', 3, 9000));
  assert.equal(
    ['early', 'later', 'last'].map((name) => count(results, name)),
    [300, 10, 10],
  );
});

t('with the same options, an upgrade gives what release 0.1.1 gives alone', async () => {
  const sessions = { use: 'window', options: { session: { gapMs: 20_000 } } };
  const lookup = { use: 'lookup', options: { table: { part: 'type', is: 'plan' } } };
  const pipelines = [
    ...HOLDING_PIPELINES.filter(({ name }) => ['totals', 'paid', 'once'].includes(name)),
    ...Object.entries({ sessions, lookup }).map(([name, step]) => ({
      name,
      topic: 'sales',
      operators: [step],
      to: 'out',
    })),
  ];
  const rounds = [
    HELD_EVENTS,
    [sale('ada', 55), { ...sale('ada', 80), type: 'payment' }],
    [sale('ada', 85), sale('bob', 300)],
  ];
  const textsOf = (results: readonly CloudEvent[]) =>
    results.map(({ source, id, data, partial }) => JSON.stringify([source, id, data, partial])).sort();
  const expected = await site().turn('old', pipelines, rounds.flat());
  const { turn, changes } = site();
  let results: readonly CloudEvent[] = [];
  for (const [at, events] of rounds.entries()) results = await turn(at === 0 ? 'old' : 'new', pipelines, events);
  assert.ok(expected.length > 10);
  assert.equal([textsOf(results), changes()], [textsOf(expected), []]);
});

t.run();
