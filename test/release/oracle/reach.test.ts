/** The oracle is only as good as what its seeds reach, and as what its comparison notices. */

import { isRecord } from '../../../core/events/envelope/envelope.ts';
import type {
  AggregateRule,
  CallOptions,
  DedupeOptions,
  FromOptions,
  JoinOptions,
  KeepOptions,
  LookupOptions,
  Processor,
  ReversibleRule,
  SessionOptions,
  Stream,
  WindowedStream,
  WindowKind,
} from '../../../plugins/streams/types.ts';
import { assert, suite } from '../../support/suite.ts';
import { describe, differencesIn } from './comparison.ts';
import { FAILURES, FUNCTION_NAMES } from './functions.ts';
import type { Observation } from './observations.ts';
import { type Definition, type Plan, planOf } from './plan.ts';
import type { Call } from './steps.ts';
import { BY_TIMING, type Tolerance } from './tolerances.ts';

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

const OF = { of: true, where: true };
const PUBLIC = {
  from: { time: true, outOfOrderMs: true, idleMs: true, aheadMs: true, discarded: true } satisfies Each<
    keyof FromOptions<0>
  >,
  filter: true,
  map: true,
  tap: true,
  flatMap: true,
  keyBy: true,
  merge: true,
  scan: { name: true, ttlMs: true } satisfies OptionsOf<'scan', 2>,
  dedupe: { name: true, by: true, withinMs: true } satisfies Each<keyof DedupeOptions<0>>,
  window: {
    ...KINDS,
    sliding: { sizeMs: true },
    ...({ name: true, early: true, lateMs: true, time: true } satisfies Each<keyof SessionOptions>),
  },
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
    top: { ...OF, weight: true, max: true },
  } satisfies Rules,
  reduce: true,
  groupBy: { name: true } satisfies OptionsOf<'groupBy', 1>,
  mapAsync: { concurrency: true, timeoutMs: true, retry: true } satisfies Each<keyof CallOptions>,
  join: {
    name: true,
    withinMs: true,
    unmatched: { none: true, left: true, right: true, both: true } satisfies Each<
      NonNullable<JoinOptions['unmatched']>
    >,
  } satisfies Record<keyof JoinOptions, unknown>,
  lookup: { name: true, ttlMs: true, historyMs: true, by: true } satisfies Each<keyof LookupOptions>,
  combineLatest: { name: true, ttlMs: true } satisfies OptionsOf<'combineLatest', 1>,
  process: { name: true, state: true, handle: true, onTimer: true } satisfies Each<keyof Processor<0, 0, 0, 0>>,
  to: { type: true, id: true, tombstones: true } satisfies OptionsOf<'to', 1>,
  keep: { ttlMs: true, name: true, historyMs: true } satisfies Each<keyof KeepOptions>,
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
    ...FUNCTION_NAMES.map((name) => `function.${name}`),
    ...Object.keys(FAILURES).map((name) => `fails.${name}`),
    ...['from.schema', 'to.schema', 'process.state.schema', 'timezone.function', 'timezone.Europe/Berlin'],
    ...['filter', 'map', 'flatMap', 'keyBy', 'scan', 'reduce', 'handle', 'of'].map((name) => `${name}.touches`),
    ...['dead-letter', 'skip', 'stop'].map((name) => `handling.onPoison.${name}`),
    ...['onExpired.dead-letter', 'batchMax', 'retry', 'deadLetter'].map((name) => `handling.${name}`),
  ];
  assert.equal(rareAmong(wanted), []);
});

const has = (one: Definition, method: string) => callsOf(one).some(([name]) => name === method);
const hasPath = (one: Definition, path: string) => callsOf(one).flatMap(pathsOfCall).includes(path);

/** Such a step has values that wait for the clock whenever the app ends. */
const waitsIn = (path: string) => (one: Definition) => hasPath(one, path) && hasPath(one, 'from.outOfOrderMs');

/** No step but `keep` reads the results of a step with this path, and a batch has many events of one key. */
function isOnlyKept(path: string) {
  return ({ steps, size }: Definition) =>
    size > 1 &&
    steps.some(({ calls }, at) => {
      const readers = steps.filter(({ on }) => on === at).flatMap((step) => step.calls);
      return (
        calls.flatMap(pathsOfCall).includes(path) && readers.length > 0 && readers.every(([name]) => name === 'keep')
      );
    });
}

function rareIn(plans: readonly Plan[], situations: Record<string, (one: Definition) => boolean>): string[] {
  const definitions = plans.flatMap((plan) => plan.definitions);
  return Object.entries(situations).flatMap(([name, isIn]) =>
    definitions.filter(isIn).length < TIMES_MIN ? name : [],
  );
}

t('the seeds have threads, and large backlogs for results that only `keep` reads', () => {
  const paths = ['window.early', 'window.lateMs', 'window.session', 'window.sliding', 'aggregate.top', 'groupBy'];
  const situations: Record<string, (one: Definition) => boolean> = {
    ...Object.fromEntries(paths.map((path) => [path, isOnlyKept(path)])),
    'several threads': ({ threads, isSpread }) => isSpread && threads[1] > 1,
    'a merge on a thread': ({ threads, isMerged }) => isMerged && threads[1] > 0,
    'calls on a thread': (one) => one.threads[1] > 0 && has(one, 'mapAsync'),
  };
  assert.equal(rareIn(PLANS, situations), []);
});

t('kills meet each step that has waiting values, with and without a change of the build', () => {
  const paths = ['lookup', 'process', 'join', 'window.sliding', 'window.session', 'groupBy', 'mapAsync'];
  const situations = Object.fromEntries(paths.map((path) => [path, waitsIn(path)]));
  for (const changes of [true, false]) {
    const killed = PLANS.filter(({ isKilled, changesBuild }) => isKilled && changesBuild === changes);
    assert.equal(rareIn(killed, situations), []);
  }
});

t('half of the seeds change the build, and do so in each of these situations', () => {
  const changing = PLANS.filter(({ changesBuild }) => changesBuild);
  const situations: Record<string, (one: Definition) => boolean> = {
    'several inputs and partitions': ({ inputs }) => inputs.filter(({ partitions }) => partitions > 1).length > 1,
    'a branch': ({ steps }) => steps.filter(({ on }) => on === 0).length > 1,
    'a kept key from several partitions': (one) => one.isSpread && one.tables.length > 0 && has(one, 'keyBy'),
    'an unread backlog before a merge': ({ backlog, isMerged }) => isMerged && backlog?.isBegun === false,
    'a stop during the work': ({ backlog, tables }) => tables.length > 0 && backlog?.isBegun === true,
    'a stopped partition': ({ backlog, blocks }) => blocks && backlog !== null,
    'a value from setState': ({ moves }) => moves[0].some(({ type }) => type === 'setState'),
    'a redrive afterwards': ({ moves }) => moves[1].some(({ type }) => type === 'redrive'),
    'idle time afterwards': ({ moves }) => moves[1].some(({ type }) => type === 'publish and idle'),
  };
  assert.is(changing.length, PLANS.length / 2);
  assert.equal(rareIn(changing, situations), []);
});

function output(key: string, fields: Observation['fields'], move = 1): Observation {
  return { definition: 'flow1', kind: 'output', subject: `of ${key}`, move, fields };
}

const [ADA_1, ADA_2, BOB] = [output('ada', { id: 1 }), output('ada', { id: 2 }), output('bob', { id: 3 })];
const compare = (change: readonly Observation[], tolerances = BY_TIMING) =>
  differencesIn(planOf(1), { release: [ADA_1, ADA_2, BOB], change }, tolerances);
const subjectsOf = (...args: Parameters<typeof compare>) => compare(...args).map(({ subject }) => subject);

t("a key's order, a missing or added output, an attribute and a later move are differences", () => {
  assert.equal(subjectsOf([ADA_2, ADA_1, BOB]), ['outputs of ada']);
  assert.equal(subjectsOf([ADA_1, ADA_2]), ['outputs of bob']);
  assert.equal(subjectsOf([ADA_1, ADA_2, BOB, BOB]), ['outputs of bob']);
  assert.equal(subjectsOf([ADA_1, ADA_2, output('bob', { id: 3, type: 'new' })]), ['outputs of bob']);
  assert.equal(subjectsOf([ADA_1, ADA_2, output('bob', { id: 3 }, 2)]), ['outputs of bob']);
});

t('a tolerance with a first move excuses nothing before it', () => {
  const since = (move: number): Tolerance => ({ where: () => true, since: () => move, fields: 'all' });
  assert.equal([compare([], [since(1)]).length, compare([], [since(Infinity)]).length], [0, 2]);
});

t('the order between keys is no difference, and a tolerance excuses only what it names', () => {
  const forBob: Tolerance = { where: (_, { subject }) => subject === 'of bob', fields: ['type'] };
  const typed = [ADA_1, output('ada', { id: 2, type: 'new' }), output('bob', { id: 3, type: 'new' })];
  assert.equal(subjectsOf([BOB, output('ada', { emitid: 'x', id: 1 }), ADA_2]), []);
  assert.equal(subjectsOf(typed, [forBob]), ['outputs of ada']);
  assert.equal(subjectsOf([ADA_1, ADA_2, output('bob', { id: 4 })], [forBob]), ['outputs of bob']);
});

t('a function may run less often than on the release, except that of `tap`, and never more often', () => {
  const calls = (fields: Observation['fields']): Observation[] => [
    { ...output('its functions', fields), kind: 'call count' },
  ];
  const release = { 'most in s1': 5, 'look in s2': 5 };
  const differs = (change: Observation['fields']) =>
    differencesIn(planOf(1), { release: calls(release), change: calls(change) }, []).length > 0;
  assert.not.ok(differs({ ...release, 'most in s1': 4 }));
  assert.not.ok(differs({ 'look in s2': 5 }));
  assert.ok(differs({ ...release, 'most in s1': 6 }));
  assert.ok(differs({ ...release, 'same in s3': 1 }));
  assert.ok(differs({ ...release, 'look in s2': 4 }));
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
