/** Each option of each operator with state changes while state is open, by a restart and by a reload. */

import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import dedupe from '../../plugins/operators/dedupe.ts';
import join from '../../plugins/operators/join.ts';
import lookup from '../../plugins/operators/lookup.ts';
import window from '../../plugins/operators/window.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { operatorBench, second } from '../support/operator-bench.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { readVisible } from '../support/topic-progress.ts';
import { faultOf, type Sale, type WindowOptions } from '../support/window-truth.ts';

const t = suite('scenario/operator-changes', { timeoutMs: 180_000 });

const IDS = { by: 'collect', of: 'id' };
const valueBy = (by: string, of = 'data.amount') => ({ aggregates: { ids: IDS, value: { by, of } } });
const isType = (type: string) => ({ part: 'type', is: type });
const ofTypes = (...types: readonly string[]) => ({ part: 'type', in: types });
const MINUTE = { tumbling: { sizeMs: 60_000 } };
const gap = (seconds: number) => ({ session: { gapMs: seconds * 1000 } });
const hop = (everyMs: number) => ({ hopping: { sizeMs: 60_000, everyMs } });

const OPERATORS = {
  window: { plugin: window, base: valueBy('sum') },
  join: { plugin: join, base: { left: isType('old'), right: isType('new'), withinMs: 20_000 } },
  lookup: { plugin: lookup, base: { table: isType('old') } },
  dedupe: { plugin: dedupe, base: { by: ['data.amount'] } },
};

/** `partial`: the change has to mark some results. `exact`: it must mark none. `kept`: the entries still serve the later events. */
type Effect = 'partial' | 'exact' | 'kept' | 'passes';
type Row = readonly [operator: keyof typeof OPERATORS, option: string, effect: Effect, before: object, after: object];

const ofWindow = (option: string, effect: Effect, value: unknown, kind: object = MINUTE): Row => [
  'window',
  option,
  effect,
  kind,
  { ...kind, [option]: value },
];
const other = (operator: Row[0], option: string, value: unknown, effect: Effect = 'kept'): Row => [
  operator,
  option,
  effect,
  {},
  { [option]: value },
];

const ROWS: readonly Row[] = [
  ofWindow('tumbling', 'partial', { sizeMs: 300_000 }),
  ofWindow('tumbling', 'partial', { sizeMs: 20_000 }),
  ['window', 'hopping', 'partial', hop(30_000), hop(20_000)],
  ['window', 'days', 'partial', { days: {} }, { days: { timezone: 'Asia/Tokyo' } }],
  ['window', 'days', 'partial', { days: {} }, { days: { timezone: { part: 'data.zone' } } }],
  ['window', 'months', 'partial', MINUTE, { months: {} }],
  ['window', 'months', 'partial', { months: { timezone: { part: 'data.zone' } } }, MINUTE],
  ['window', 'session', 'partial', gap(30), gap(60)],
  ['window', 'session', 'partial', gap(60), gap(5)],
  ['window', 'session', 'partial', MINUTE, gap(30)],
  ['window', 'tumbling', 'partial', gap(30), MINUTE],
  ofWindow('by', 'partial', 'data.shop'),
  ofWindow('aggregates', 'partial', valueBy('sum').aggregates, { ...MINUTE, ...valueBy('mean') }),
  ofWindow('aggregates', 'partial', valueBy('mean').aggregates, gap(30)),
  ofWindow('aggregates', 'partial', valueBy('sum', 'data.tax').aggregates),
  ofWindow('aggregates', 'partial', valueBy('distinct').aggregates),
  ofWindow('aggregates', 'partial', valueBy('sum').aggregates, { ...gap(30), ...valueBy('distinct') }),
  ofWindow('aggregates', 'partial', { ids: IDS, value: { by: 'percentile', of: 'data.amount', p: 100 } }),
  ofWindow('early', 'exact', true),
  ofWindow('early', 'exact', false, { ...gap(30), early: true }),
  ofWindow('outOfOrderMs', 'partial', 60_000),
  ofWindow('lateMs', 'partial', 60_000),
  ofWindow('aheadMs', 'exact', 1000),
  ofWindow('discarded', 'exact', 'bin'),
  ofWindow('late', 'exact', 'bin'),
  ofWindow('idleMs', 'exact', 3_600_000),
  ofWindow('hold', 'exact', false),
  ofWindow('type', 'exact', 'total'),
  other('join', 'left', ofTypes('old', 'older')),
  other('join', 'right', ofTypes('new', 'newer')),
  other('join', 'by', 'data.customer'),
  other('join', 'withinMs', 30_000),
  other('join', 'outOfOrderMs', 1000),
  other('join', 'unmatched', 'left'),
  other('join', 'perKeyMax', 50),
  other('join', 'idleMs', 3_600_000),
  other('join', 'hold', false),
  other('join', 'aheadMs', 1000),
  other('join', 'discarded', 'bin'),
  other('join', 'type', 'pair'),
  other('lookup', 'table', ofTypes('old', 'older')),
  other('lookup', 'by', 'data.customer'),
  other('lookup', 'as', 'found'),
  other('lookup', 'missing', 'drop'),
  other('lookup', 'historyMs', 60_000),
  other('lookup', 'discarded', 'bin'),
  other('dedupe', 'by', ['data.amount', 'data.shop'], 'passes'),
  other('dedupe', 'withinMs', 600_000),
  other('dedupe', 'keysMax', 1_000_000),
];

function sales(type: string, rows: readonly (readonly [seconds: number, amount: number])[]) {
  return rows.map(([seconds, amount]) => {
    const data = { amount, tax: 1, shop: 'north', customer: 'ada', zone: 'Asia/Tokyo' };
    return { type, id: `at-${seconds}`, partitionkey: 'ada', time: second(seconds), data } satisfies Sale & {
      type: string;
    };
  });
}

const BEFORE = sales('old', [
  [50, 1],
  [70, 2],
  [80, 3],
]);
/** The first one repeats an amount, and the second one is out of order. The last one closes all windows before it. */
const AFTER = sales('new', [
  [90, 3],
  [55, 4],
  [130, 5],
  [700, 6],
  [200_000, 7],
  [900_000, 8],
  [3_000_000, 9],
  [6_000_000, 10],
]);

const nameOf = (row: Row): string => `${row[0]}-${ROWS.indexOf(row)}`;
const optionsOf = ([operator, , , before, after]: Row, isChanged: boolean) => ({
  ...OPERATORS[operator].base,
  ...(isChanged ? after : before),
});

/** All pipelines write to one topic, and `type` tells their results apart. */
function configOf(isChanged: boolean, propagator = 'log', rows = ROWS) {
  const pipelines = rows.map((row) => {
    const operators = [
      { use: row[0], options: optionsOf(row, isChanged) },
      { use: 'map', options: { type: nameOf(row) } },
    ];
    return { name: nameOf(row), topic: 'sales', operators, to: 'results' };
  });
  return { ensemble: { replicas: 1, clientPort: 0 }, propagator, topics: { bin: {} }, pipelines };
}

const cleanUps: (() => unknown)[] = [];
t.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

function site() {
  const { path: cwd, remove } = makeTemporaryDirectory('operator-changes');
  const lines: string[] = [];
  cleanUps.push(remove);
  const open = async (config: ReturnType<typeof configOf>): Promise<Runtime> => {
    const runtime = await start({ config, cwd, env: {}, log: (_level, text) => void lines.push(text) });
    cleanUps.push(() => runtime.close());
    return runtime;
  };
  return { lines, open };
}

async function handle(runtime: Runtime, events: typeof BEFORE): Promise<readonly CloudEvent[]> {
  await runtime.publish('sales', events);
  await Promise.all(ROWS.map((row) => runtime.catchUp(nameOf(row))));
  const results: CloudEvent[] = [];
  await readVisible(runtime, 'results', ({ event }) => results.push(event));
  return results;
}

function checkWindows(row: Row, results: readonly CloudEvent[]): void {
  const counted = results.flatMap(({ data }) => propertiesOf(data).ids);
  const all = [...BEFORE, ...AFTER].filter(({ id }) => id !== 'at-55' || counted.includes(id));
  for (const result of results)
    assert.is(
      faultOf(result, optionsOf(row, true) as WindowOptions, all),
      null,
      `${nameOf(row)}: ${JSON.stringify(result)}`,
    );
  for (const { id } of all.slice(1, -1)) assert.ok(counted.includes(id), `${nameOf(row)} has lost ${id}`);
  assert.is(
    results.some(({ partial }) => partial === true),
    row[2] === 'partial',
    nameOf(row),
  );
  assert.is(results.at(-1)?.partial, undefined, nameOf(row));
}

/** What the event of second 90 has found in the state. */
const FOUND: Readonly<Record<string, (results: readonly CloudEvent[]) => boolean>> = {
  join: (results) => results.some(({ id }) => id === 'at-80+at-90'),
  lookup: (results) =>
    results.some(({ id, data }) => id === 'at-90' && /"(row|found)":{"amount":3/.test(JSON.stringify(data))),
  dedupe: (results) => results.length > 0 && results.every(({ id }) => id !== 'at-90'),
};

function check(results: readonly CloudEvent[], lines: readonly string[]): void {
  for (const row of ROWS) {
    const [operator, option, effect] = row;
    const own = results.filter(({ type }) => type === nameOf(row));
    const finals = own.filter(({ data }) => propertiesOf(data).final !== false);
    if (operator === 'window') checkWindows(row, finals);
    else assert.is(FOUND[operator]?.(own), effect === 'kept', nameOf(row));
    const said = lines.filter((line) => new RegExp(`${nameOf(row)}\\W.*its options have changed`).test(line));
    assert.is(said.length, 1, `${nameOf(row)}: ${said.length} lines`);
    assert.match(said[0] ?? '', new RegExp(`have changed \\((\\S+, )*${option}`));
    if (effect === 'partial') assert.match(said[0] ?? '', /attribute partial.*events reprocess/);
  }
}

t('the table has a row for each option', async () => {
  for (const [operator, { plugin }] of Object.entries(OPERATORS)) {
    const rows = ROWS.filter(([name]) => name === operator);
    const { options } = await operatorBench(plugin, optionsOf(rows[0] as Row, false));
    assert.equal([...new Set(rows.map(([, option]) => option))].sort(), Object.keys(propertiesOf(options)).sort());
  }
});

t('after a restart, each result is true or partial, entries stay, and the log names the change', async () => {
  const { lines, open } = site();
  const before = await open(configOf(false));
  const { length } = await handle(before, BEFORE);
  await before.stop();
  check((await handle(await open(configOf(true)), AFTER)).slice(length), lines);
});

t('the same holds after a reload, and its plan says what happens to open state', async () => {
  const { lines, open } = site();
  const runtime = await open(configOf(false));
  const { length } = await handle(runtime, BEFORE);
  const content = configOf(true);
  const { warnings = [] } = await runtime.liveConfig.plan({ content });
  for (const row of ROWS.filter(([operator]) => operator === 'window')) {
    const own = warnings.filter((text) => text.startsWith(`pipeline ${nameOf(row)}: operator window: its options`));
    assert.is(
      own.filter((text) => text.includes('events reprocess')).length,
      row[2] === 'partial' ? 1 : 0,
      nameOf(row),
    );
  }
  await runtime.liveConfig.apply({ content });
  check((await handle(runtime, AFTER)).slice(length), lines);
});

for (const [propagator, said] of [
  ['memory', /window-0\W+a change of its operators drops the state of window, .*events reprocess/],
  ['log', /window-0\W+operator window is removed, .*events reprocess/],
] as const) {
  t(`on ${propagator}, the plan and the log name the state that a reload leaves behind`, async () => {
    const { lines, open } = site();
    const config = configOf(false, propagator, ROWS.slice(0, 1));
    const runtime = await open(config);
    const content = {
      ...config,
      pipelines: config.pipelines.map((one) => ({ ...one, operators: one.operators.slice(1) })),
    };
    const { warnings = [] } = await runtime.liveConfig.plan({ content });
    const count = (texts: readonly string[]): number => texts.filter((text) => said.test(text)).length;
    assert.equal([count(warnings), count(lines)], [1, 0]);
    await runtime.liveConfig.apply({ content });
    assert.is(count(lines), 1, lines.join('\n'));
  });
}

t.run();
