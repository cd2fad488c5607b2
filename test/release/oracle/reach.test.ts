/** The oracle is only as good as what its seeds reach, and as what its comparison notices. */

import { isRecord } from '../../../core/events/envelope/envelope.ts';
import type {
  AggregateRule,
  DedupeOptions,
  FromOptions,
  JoinOptions,
  KeepOptions,
  LookupOptions,
  Processor,
  ReversibleRule,
  Stream,
  WindowedStream,
  WindowKind,
  WindowOptions,
} from '../../../plugins/streams/types.ts';
import { assert, suite } from '../../support/suite.ts';
import { describe, differencesIn } from './comparison.ts';
import { FAILURES, functionsFor } from './functions.ts';
import { INTENDED, type Intended } from './intended.ts';
import type { Observation } from './observations.ts';
import { type Definition, planOf } from './plan.ts';
import type { Call } from './steps.ts';

const t = suite('release/oracle');
const PLANS = Array.from({ length: 200 }, (_, at) => planOf(at + 1));
const DEFINITIONS = PLANS.flatMap(({ definitions }) => definitions);
/** One definition alone might give a step no values. */
const TIMES_MIN = 3;

type Keys<Union> = Union extends unknown ? keyof Union : never;
/** A new name in the types does not compile until it is listed. Give it `false` while the last release lacks it. */
type Each<Name extends PropertyKey> = Record<Name, boolean>;
type OptionsOf<Method extends keyof Stream<0>, At extends number> = Each<
  Keys<Parameters<Extract<Stream<0>[Method], (...args: never) => unknown>>[At]>
>;
type Layout<Kind extends string> = Each<keyof Extract<WindowKind<0>, Record<Kind, object>>[Kind]>;
type Rule = AggregateRule<0> | Extract<ReversibleRule<0>, { by: 'top' }>;
type Rules = { [One in Rule as One['by']]: Each<Exclude<keyof One, 'by'>> | false };

const KINDS = {
  tumbling: { sizeMs: true },
  hopping: { sizeMs: true, everyMs: true },
  session: { gapMs: true },
  days: { timezone: true, count: true },
  months: { timezone: true, count: true },
} satisfies { [Kind in Keys<WindowKind<0>>]: Layout<Kind> };

const OF = { of: true, where: false };
const PUBLIC = {
  from: { time: true, outOfOrderMs: true, idleMs: true, aheadMs: true, discarded: true } satisfies Each<
    keyof FromOptions<0>
  >,
  filter: true,
  map: true,
  tap: false,
  flatMap: true,
  keyBy: true,
  merge: true,
  scan: { name: true, ttlMs: true } satisfies OptionsOf<'scan', 2>,
  dedupe: { name: true, by: true, withinMs: true } satisfies Each<keyof DedupeOptions<0>>,
  window: { ...KINDS, ...({ name: true, early: true, lateMs: true } satisfies Each<keyof WindowOptions>) },
  aggregate: {
    count: OF,
    sum: OF,
    mean: OF,
    min: { ...OF, take: true },
    max: { ...OF, take: true },
    percentile: { ...OF, p: true },
    distinct: OF,
    first: OF,
    last: OF,
    collect: { ...OF, max: true },
    top: false,
  } satisfies Rules,
  reduce: true,
  groupBy: false,
  mapAsync: false,
  join: {
    name: true,
    withinMs: true,
    unmatched: { none: true, left: true, right: true, both: true } satisfies Each<
      NonNullable<JoinOptions['unmatched']>
    >,
  } satisfies Record<keyof JoinOptions, unknown>,
  lookup: { name: true, ttlMs: true, historyMs: true, by: false } satisfies Each<keyof LookupOptions>,
  combineLatest: { name: true, ttlMs: true } satisfies OptionsOf<'combineLatest', 1>,
  process: { name: true, state: true, handle: true, onTimer: true } satisfies Each<keyof Processor<0, 0, 0, 0>>,
  to: { type: true, id: false, tombstones: false } satisfies OptionsOf<'to', 1>,
  keep: { ttlMs: true, name: false, historyMs: false } satisfies Each<keyof KeepOptions>,
} satisfies Record<'from' | Exclude<keyof Stream<0>, '~types'> | keyof WindowedStream<0>, unknown>;

/** Such as `window.days.count` and `join.unmatched.left`. */
function pathsIn(path: string, value: unknown): string[] {
  if (value === false) return [];
  if (typeof value === 'string') return [path, `${path}.${value}`];
  const members = isRecord(value) ? Object.entries(value) : [];
  return [path, ...members.flatMap(([name, member]) => pathsIn(`${path}.${name}`, member))];
}

function pathsOfCall([method, ...args]: Call): string[] {
  if (method !== 'aggregate') return args.flatMap((one) => pathsIn(method, one));
  const rules = Object.values(args[0] ?? {}).flatMap(({ by, ...rule }) => pathsIn(`aggregate.${by}`, rule));
  return [method, ...rules];
}

const callsOf = ({ steps }: Definition) => steps.flatMap(({ calls }) => calls);
const PATHS = DEFINITIONS.map((one) => [...callsOf(one).flatMap(pathsOfCall), ...pathsIn('settings', one.settings)]);

function rareAmong(wanted: readonly string[]): string[] {
  const isIn = (paths: readonly string[], end: string) =>
    paths.some((path) => path === end || path.endsWith(`.${end}`));
  return wanted.filter((end) => PATHS.filter((paths) => isIn(paths, end)).length < TIMES_MIN);
}

t('200 seeds reach every step and option', () => {
  assert.equal(rareAmong(Object.entries(PUBLIC).flatMap(([step, options]) => pathsIn(step, options))), []);
});

t('200 seeds reach every function, failure and schema, and the settings for failures', () => {
  const wanted = [
    ...Object.keys(functionsFor({ unitMs: 1, isBroken: true })).map((name) => `function.${name}`),
    ...Object.keys(FAILURES).map((name) => `fails.${name}`),
    ...['from.schema', 'to.schema', 'process.state.schema', 'timezone.function', 'timezone.Europe/Berlin'],
    ...['filter', 'map', 'flatMap', 'keyBy', 'scan', 'reduce', 'handle', 'of'].map((name) => `${name}.touches`),
    ...['dead-letter', 'skip', 'park', 'stop'].map((name) => `handling.onPoison.${name}`),
    ...['onExpired.dead-letter', 'batchMax', 'retry', 'deadLetter', 'limits'].map((name) => `handling.${name}`),
  ];
  assert.equal(rareAmong(wanted), []);
});

t('half of the seeds change the build, and do so in each of these situations', () => {
  const changing = PLANS.filter(({ changesBuild }) => changesBuild);
  const has = (one: Definition, method: string) => callsOf(one).some(([name]) => name === method);
  const situations: Record<string, (one: Definition) => boolean> = {
    'several inputs and partitions': ({ inputs }) => inputs.filter(({ partitions }) => partitions > 1).length > 1,
    'a branch': ({ steps }) => steps.filter(({ on }) => on === 0).length > 1,
    'a kept key from several partitions': (one) => one.isSpread && one.keeps && has(one, 'keyBy'),
    'an unread backlog before a merge': ({ backlog, isMerged }) => isMerged && backlog?.isBegun === false,
    'a stop during the work': ({ backlog, keeps }) => keeps && backlog?.isBegun === true,
    'a stopped partition': ({ backlog, blocks }) => blocks && backlog !== null,
    'a value from setState': ({ moves }) => moves[0].some(({ type }) => type === 'setState'),
    'a redrive afterwards': ({ moves }) => moves[1].some(({ type }) => type === 'redrive'),
    'idle time afterwards': ({ moves }) => moves[1].some(({ type }) => type === 'publish and idle'),
  };
  const definitions = changing.flatMap((plan) => plan.definitions);
  const rare = Object.entries(situations).filter(([, isIn]) => definitions.filter(isIn).length < TIMES_MIN);
  assert.is(changing.length, PLANS.length / 2);
  assert.equal(
    rare.map(([name]) => name),
    [],
  );
});

function output(key: string, fields: Observation['fields'], move = 1): Observation {
  return { definition: 'flow1', kind: 'output', subject: `of ${key}`, move, fields };
}

const [ADA_1, ADA_2, BOB] = [output('ada', { id: 1 }), output('ada', { id: 2 }), output('bob', { id: 3 })];
const compare = (change: readonly Observation[], intended = INTENDED) =>
  differencesIn(planOf(1), { release: [ADA_1, ADA_2, BOB], change }, intended);
const subjectsOf = (...args: Parameters<typeof compare>) => compare(...args).map(({ subject }) => subject);

t("a key's order, a missing or added output, an attribute and a later move are differences", () => {
  assert.equal(subjectsOf([ADA_2, ADA_1, BOB]), ['outputs of ada']);
  assert.equal(subjectsOf([ADA_1, ADA_2]), ['outputs of bob']);
  assert.equal(subjectsOf([ADA_1, ADA_2, BOB, BOB]), ['outputs of bob']);
  assert.equal(subjectsOf([ADA_1, ADA_2, output('bob', { id: 3, type: 'new' })]), ['outputs of bob']);
  assert.equal(subjectsOf([ADA_1, ADA_2, output('bob', { id: 3 }, 2)]), ['outputs of bob']);
});

t('the order between keys is no difference, and a line of the table excuses only what it names', () => {
  const forBob: Intended = [(_, { subject }) => subject === 'of bob', ['type'], 'an example'];
  const typed = [ADA_1, output('ada', { id: 2, type: 'new' }), output('bob', { id: 3, type: 'new' })];
  assert.equal(subjectsOf([BOB, output('ada', { emitid: 'x', id: 1 }), ADA_2]), []);
  assert.equal(subjectsOf(typed, [forBob]), ['outputs of ada']);
  assert.equal(subjectsOf([ADA_1, ADA_2, output('bob', { id: 4 })], [forBob]), ['outputs of bob']);
});

t('a failure shows the definition, and the lines around the first difference', () => {
  const lines = compare([ADA_1, BOB]).flatMap((difference) => describe(planOf(1), difference));
  assert.match(lines.join('\n'), /^definePipeline\("flow1".*\n {2}const s0 = from\(/);
  assert.equal(lines.slice(-3), [
    '  both     move 1: {"id":1}',
    '  release  move 1: {"id":2}',
    '  change   nothing more',
  ]);
});

t.run();
