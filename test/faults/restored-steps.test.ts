/**
 * Every kind of step continues from its topic alone, as on a new machine, with and without threads.
 *
 * An erase leaves gaps in that topic, so a table makes no sense until all of it is restored. A run that keeps its copies on disk gives
 * the expected results.
 */

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Runtime, start } from 'threadkeeper';
import type { Kind } from '../../plugins/streams/kinds.ts';
import { assert, suite } from '../support/suite.ts';
import { definitionText, makeProject } from '../support/threaded-project.ts';

const t = suite('steps that are restored from their topic', { timeoutMs: 280_000 });
const COUNT = `aggregate({ count: { by: 'count' } })`;
const LEFT = `from('left', { outOfOrderMs: 100 })`;
const STATELESS = `${LEFT}.mapAsync((value) => value).filter(Boolean).tap(() => {}).flatMap((value) => [value]).map(({ n }) => n)
  .merge(from('right').map(() => 1)).keyBy((n) => n % 7).scan((sum, n) => sum + n, 0).to('out')`;

/** Kinds without state share one definition. */
const STEPS = {
  from: STATELESS,
  filter: STATELESS,
  map: STATELESS,
  mapAsync: STATELESS,
  tap: STATELESS,
  flatMap: STATELESS,
  keyBy: STATELESS,
  merge: `${LEFT}.filter((_, { time }) => time % 60_000 < 5000, { deletes: true }).merge(from('right'))`,
  to: STATELESS,
  keep: `${LEFT}.window({ tumbling: { sizeMs: 1000 } }).${COUNT}.keep({ name: 'past', historyMs: 1e12 })`,
  scan: `${LEFT}.scan((sum, { n }) => sum + n, 0, { ttlMs: 600_000 })`,
  dedupe: `${LEFT}.dedupe({ by: () => 1, withinMs: 600_000 })`,
  window: `${LEFT}.window({ session: { gapMs: 600_000 } }).${COUNT}`,
  sliding: `${LEFT}.window({ sliding: { sizeMs: 600_000 } }).${COUNT}`,
  groupBy: `${LEFT}.groupBy(({ n }) => n % 5).${COUNT}`,
  join: `${LEFT}.join(from('right'), { withinMs: 600_000, unmatched: 'left' })`,
  lookup: `from('right').lookup(${LEFT}, { historyMs: 600_000 })`,
  combineLatest: `${LEFT}.combineLatest(from('right'))`,
  process: `${LEFT}.process({ handle: (_, { state = 0, time }) => ({ state: state + 1, timers: { end: { at: time + 600_000 } } }),
    onTimer: (_, { state }) => ({ emit: [state] }) })`,
  expiry: `${LEFT}.keep({ name: 'recent', ttlMs: 600_000 }).groupBy(({ n }) => n % 5).${COUNT}`,
} satisfies Record<Exclude<Kind, 'operator'>, string>;

const DEFINITIONS = new Map(Array.from(Object.entries(STEPS), ([kind, steps]) => [steps, `of-${kind.toLowerCase()}`]));
const NAMES = [...DEFINITIONS.values()];
/** Enough for a restore of several chunks. */
const KEYS = 600;
const START_MS = Date.UTC(2024, 0, 1);

function eventOf(n: number, afterMs: number) {
  const time = new Date(START_MS + afterMs + n).toISOString();
  return { type: 'value', partitionkey: `key ${n}`, time, data: { n, text: 'x'.repeat(500) } };
}

/** @returns what each definition has kept after the restart */
async function play({ threads, losesCopies }: { threads: number; losesCopies: boolean }) {
  const project = makeProject();
  const warnings: string[] = [];
  const log = (level: string, text: string): void => void (level !== 'info' && warnings.push(text));
  let app: Runtime | undefined;
  try {
    for (const [steps, name] of DEFINITIONS)
      project.write({ [`${name}.mjs`]: definitionText(name, `${steps}.keep()`) });
    const config = {
      ensemble: { replicas: 1, clientPort: 0, dataDir: 'data', forceSync: false },
      propagator: 'log',
      topics: { left: {}, right: {}, out: {} },
      pipelines: NAMES.flatMap((name) => [`./${name}.mjs`, { name, threads }]),
    };
    project.write({ '.threadkeeperrc.json': JSON.stringify(config) });
    app = await start({ cwd: project.path, env: {}, log });
    await app.publish(
      'left',
      Array.from({ length: KEYS }, (_, n) => eventOf(n, 0)),
    );
    for (const name of NAMES) await app.catchUp(name);
    await app.erase('key 0', { topics: ['out'] });
    await app.stop();
    if (losesCopies) rmSync(join(project.path, 'data', 'stores'), { recursive: true });
    app = await start({ cwd: project.path, env: {}, log });
    const kept = await continueOn(app);
    assert.equal(
      warnings.filter((text) => /thread/.test(text.replaceAll('threadkeeper', ''))),
      [],
    );
    return kept;
  } finally {
    await app?.stop();
    project.remove();
  }
}

async function continueOn(app: Runtime): Promise<Record<string, unknown>> {
  await app.publish('left', [eventOf(7, 10_000), eventOf(8, 10_000)]);
  await app.publish('right', [eventOf(0, 20_000), eventOf(7, 20_000)]);
  const kept: Record<string, unknown> = {};
  for (const name of NAMES) {
    await app.catchUp(name);
    const keys = ['key 0', 'key 7', 'key 8', `key ${KEYS - 1}`, '1', '2'];
    const read = () => Promise.all(keys.map((key) => app.stateOf(name, key)));
    const before = await read();
    if (/join|window|sliding|lookup|latest|process|expiry/.test(name))
      await app.advanceTime(name, new Date(START_MS + 700_000).toISOString());
    const values = [...before, ...(await read())];
    assert.ok(
      values.some((value) => value != null),
      `${name} has kept nothing`,
    );
    kept[name] = values;
  }
  return kept;
}

let expected: Promise<unknown> | undefined;

for (const threads of [0, 1])
  t(`with ${threads} threads, each kind gives the results that it gives with its copy on disk`, async () => {
    expected ??= play({ threads: 0, losesCopies: false });
    assert.equal(await expected, await play({ threads, losesCopies: true }));
  });

t.run();
