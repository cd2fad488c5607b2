/** A user's program that checks the types of each step of a definition, and the mistakes that must not compile. */

import { assert } from './suite.ts';

const START = `import { defineApp, defineConfig } from 'threadkeeper';
import type { TopicDefinition } from 'threadkeeper/plugin';
import { definePipeline, type From, type Stream } from 'threadkeeper/streams';
type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
declare function has<Wanted>(): <Value, Kept>(stream: Stream<Value, Kept>, isSame: Same<Value, Wanted>) => void;
declare function same<A, B>(isSame: Same<A, B>): void;
interface Call { user: string; units: number; at: string; tip?: number; kind: 'read' | 'write' }
declare const callTopic: TopicDefinition<Call>, priceTopic: TopicDefinition<number | null>, billTopic: TopicDefinition<{ units: number }>;
declare const from: From, counter: TopicDefinition<{ count: number }>['schema'];
const calls = from(callTopic, { time: (call) => call.at }), prices = from(priceTopic);
const hours = calls.window({ tumbling: { sizeMs: 1 } });
const slide = calls.window({ sliding: { sizeMs: 1 } }), byUser = calls.groupBy((call) => call.user);
const usage = definePipeline('usage', (from) => from(callTopic).scan((sum, call) => sum + call.units, 0).keep().map(String).to('log'));
const counted = hours.aggregate({ n: { by: 'count' } });
const site = definePipeline('site', () => [
  counted.keep({ name: 'hours', historyMs: 1 }).map(({ n }) => n).keep({ name: 'counts' }),
  calls.map((call) => call.user).keep({ name: 'users', ttlMs: 1 }).map(Boolean).keep(),
]);
const app = defineApp({ handlers: [usage] });
`;

const CORRECT = `
has<Call>()(calls, true);
has<unknown>()(from('untyped'), true);
has<Call>()(calls.filter((call, { key, time, event }) => call.units > time && key !== event.id), true);
has<number>()(prices.filter((price): price is number => price !== null), true);
has<{ who: string }>()(calls.map((call) => ({ who: call.user })), true);
has<{ call: Call; ok: boolean }>()(calls.mapAsync(async (call, { key, time, event, signal }) => ({ call, ok: !signal.aborted && key !== event.id && time > 0 })), true);
has<string | null>()(calls.mapAsync((call) => (call.tip ? Promise.resolve(call.user) : null), { concurrency: 2, timeoutMs: 1, retry: { attempts: 2, unavailableMs: 0 } }), true);
has<unknown>()(calls.mapAsync(async (call): Promise<unknown> => call), true);
has<number>()(calls.mapAsync(async (call) => JSON.parse(call.user)).map((parsed) => Number(parsed.any)), true);
const enriched = <Value,>(values: Stream<Value>) => values.mapAsync(async (value) => ({ value }));
has<{ value: Call }>()(enriched(calls), true);
has<string>()(calls.flatMap((call) => call.user.split(' ')), true);
has<Call>()(calls.keyBy((call) => call.units).dedupe({ by: (call) => call.at }), true);
has<number>()(calls.scan((sum, call) => sum + call.units, 0, { ttlMs: 1 }), true);
has<Call | number | null | string>()(calls.merge(prices, calls.map(String)), true);
type Bounds = { key: string; start: string; end: string; final: boolean; revision?: number; partial?: true };
has<Bounds>()(hours.aggregate({ count: { by: 'count' } }).map(({ count, ...bounds }) => bounds), true);
has<{ count: number; sum: number; tips: number; mean: number; tip: number | null; top: string; last: Call['kind']; all: string[]; users: number; p: number }>()(
  calls.window({ months: { timezone: (call) => call.user } }, { early: true }).aggregate({
    count: { by: 'count' },
    sum: { by: 'sum', of: (call) => call.units },
    tips: { by: 'sum', of: (call) => call.tip },
    mean: { by: 'mean', of: (call) => call.units },
    tip: { by: 'max', of: (call) => call.tip },
    top: { by: 'max', of: (call) => call.units, take: (call) => call.user },
    last: { by: 'last', of: (call) => call.kind },
    all: { by: 'collect', of: (call) => call.user, max: 3 },
    users: { by: 'distinct', of: (call) => call.user },
    p: { by: 'percentile', of: (call) => call.units, p: 95 },
  }).map(({ key, start, end, final, revision, partial, ...own }) => own), true);
has<string[]>()(hours.reduce((users, call) => [...users, call.user], [] as string[]).map(({ value }) => value), true);
has<Call>()(calls.tap((call) => console.log(call.user)).tap(() => {}), true);
has<{ value: string; total: number }[]>()(hours.aggregate({ top: { by: 'top', of: (call) => call.user, weight: (call) => call.tip, max: 3 } }).map(({ top }) => top), true);
const recent = calls.window({ sliding: { sizeMs: 1 } }, { name: 'recent' });
has<{ key: string; start: string; end: string; partial?: true; count: number; mean: number | null; who: string | null; tips: { value: number; total: number }[] }>()(
  recent.aggregate({
    count: { by: 'count', where: (call) => call.units > 1 },
    mean: { by: 'mean', of: (call) => call.units },
    who: { by: 'max', of: (call) => call.units, take: (call) => call.user },
    tips: { by: 'top', of: (call) => call.tip },
  }), true);
has<{ key: string; partial?: true; start: number | null; sum: number; kinds: number }>()(
  prices.groupBy((price) => (price > 0 ? price : null)).aggregate({
    start: { by: 'min', of: (price) => price },
    sum: { by: 'sum', of: (price) => price },
    kinds: { by: 'distinct', of: (_, { key }) => key },
  }), true);
has<{ key: string; partial?: true; first: string | null; last: number | null }>()(
  byUser.aggregate({ first: { by: 'first', of: (call) => call.at }, last: { by: 'last', of: (call) => call.tip } }), true);
has<boolean>()(calls.window({ session: { gapMs: 1 } }, { time: 'start', early: true }).aggregate({}).map(({ final }) => final), true);
has<{ left: Call; right: number | null }>()(calls.lookup(prices, { by: (call) => call.tip }), true);
has<{ left: Call; right: string }>()(calls.join(calls.map(String), { withinMs: 1 }), true);
has<{ left: Call; right: Call | null }>()(calls.join(calls, { withinMs: 1, unmatched: 'left' }), true);
has<{ left: Call; right: number | null }>()(calls.lookup(prices), true);
has<{ left: Call | null; right: number | null }>()(calls.combineLatest(prices), true);
has<number | string>()(calls.process({
  state: counter,
  handle: (call, { state = { count: 0 } }) => ({ state: { count: state.count + 1 }, timers: { a: { afterMs: 1 } }, emit: [call.units] }),
  onTimer: (timer, { state }) => (state === undefined ? undefined : { state: null, emit: [timer.name] }),
}), true);
has<string>()(calls.process<number, string>({ handle: (_, { state = 0 }) => ({ state: state + 1 }), onTimer: () => ({ emit: ['a'] }) }), true);
has<Call>()(calls.to(billTopic).to('any', { type: 'call' }).keep(), true);
const kept = await app.stateOf(usage, 'a');
same<typeof kept, number | undefined>(true);
app.states$(usage).subscribe(({ state }) => same<typeof state, number | undefined>(true));
app.stateOf$(usage, 'a').subscribe((state) => same<typeof state, number | undefined>(true));
for await (const { state } of app.states(usage)) state?.toFixed();
const listed = await app.stateOf(definePipeline('a', () => [calls.to('a'), calls.lookup(prices.keep()).to('b')]), 'a');
same<typeof listed, number | undefined>(true);
const unreturned = await app.stateOf(definePipeline('a', () => { calls.keep(); }), 'a');
same<typeof unreturned, unknown>(true);
const [hour] = await app.historyOf(site.kept('hours'), 'a', { from: new Date(), to: '2027-01-01', timezone: 'Asia/Tokyo', limit: 1, reverse: true });
hour?.n.toFixed(hour.start.length);
const [count, user, own] = [await app.stateOf(site.kept('counts'), 'a'), await app.stateOf(site.kept('users'), 'a'), await app.stateOf(site, 'a')];
same<[typeof count, typeof user, typeof own], [number | undefined, string | undefined, boolean | undefined]>(true);
app.states$(site.kept('counts')).subscribe(({ state }) => same<typeof state, number | undefined>(true));
app.stateOf$(site.kept('users'), 'a').subscribe((state) => same<typeof state, string | undefined>(true));
await app.setState(site.kept('counts'), 'a', { state: 1 });
for await (const { state } of app.states(site.kept('hours'), { orderBy: 'n', reverse: true })) state?.n.toFixed();
app.states('site/hours', { orderBy: 'any.field' });
app.states(site.kept('counts'), { orderBy: true });
const [byName, claimed] = [await app.historyOf('site/hours', 'a'), await app.historyOf<number>('site/hours', 'a')];
same<[typeof byName, typeof claimed], [unknown[], number[]]>(true);
const unnamed = await app.historyOf(definePipeline('a', () => counted.map(({ n }) => n).keep({ historyMs: 1 })), 'a');
same<typeof unnamed, number[]>(true);
const handlers = [usage];
handlers.push({ name: 'other', apply() {} });
const keeping = <Value, Kept>(values: Stream<Value, Kept>): Stream<Value, NonNullable<Value>> => values.keep();
const lasting: Parameters<typeof calls.keep>[0] = { ttlMs: 1 };
keeping(calls).keep(lasting);
same<import('threadkeeper/streams').AggregateRule<Call>['by'], 'count' | 'sum' | 'mean' | 'min' | 'max' | 'percentile' | 'distinct' | 'first' | 'last' | 'collect'>(true);
defineConfig({ pipelines: [site, usage, './other.ts', { name: 'usage', handling: { onPoison: 'skip' } }] });
`;

const MISTAKES = [
  "app.states(site.kept('hours'), { orderBy: 'm' });",
  'from(callTopic, { time: (call) => call.when });',
  'from(callTopic, { time: (call) => call.units > 0 });',
  'from(callTopic, { outOfOrder: 1 });',
  'calls.filter((call) => call.unit > 0);',
  'calls.filter(async (call) => call.units > 0);',
  'calls.map((call) => call.name);',
  'calls.map(async (call) => call.user);',
  'calls.mapAsync(async (call) => call.name);',
  'calls.mapAsync(async (call) => { console.log(call); });',
  'calls.mapAsync(async (call) => call.tip);',
  'calls.mapAsync(async (call) => call.user).map((user) => user.then(String));',
  'calls.mapAsync(async (call) => ({ units: call.user })).to(billTopic);',
  'calls.mapAsync(async (call) => call, { concurency: 2 });',
  'calls.mapAsync(async (call) => call, { retry: { tries: 2 } });',
  'calls.map((_, { signal }) => signal);',
  'calls.flatMap((call) => call.user);',
  'calls.keyBy((call) => call.tip);',
  'calls.scan((sum, call) => sum + call.user, 0);',
  'calls.dedupe({ by: (call) => call.id });',
  'calls.merge(priceTopic);',
  'calls.window({ tumbling: { size: 1 } });',
  'hours.to(billTopic);',
  "hours.aggregate({ sum: { by: 'sum', of: (call) => call.unit } });",
  "hours.aggregate({ sum: { by: 'sum', of: (call) => call.user } });",
  "hours.aggregate({ sum: { by: 'sum' } });",
  "hours.aggregate({ p: { by: 'percentile', of: (call) => call.units } });",
  "hours.aggregate({ end: { by: 'count' } });",
  "hours.aggregate({ big: { by: 'count', where: (call) => call.units } });",
  "hours.aggregate({ top: { by: 'max', of: (call) => call.units, where: (call) => call.units > 1 } }).map(({ top }) => top.toFixed());",
  "hours.aggregate({ tip: { by: 'max', of: (call) => call.tip } }).map(({ tip }) => tip.toFixed());",
  'hours.reduce((sum, call) => call.user, 0);',
  'calls.tap(async (call) => call.user);',
  "hours.aggregate({ top: { by: 'top' } });",
  "hours.aggregate({ top: { by: 'top', of: (call) => call.user, weight: (call) => call.user } });",
  "hours.aggregate({ top: { by: 'top', of: (call) => call.user } }).map(({ top }) => top[0]?.value.toFixed());",
  'calls.window({ sliding: { sizeMs: 1 } }, { early: true });',
  "calls.window({ days: {} }, { time: 'start' });",
  'slide.reduce((sum: number) => sum, 0);',
  "slide.aggregate({ all: { by: 'collect', of: () => 1 } });",
  "slide.aggregate({ last: { by: 'last', of: () => 1 } }).map(({ last }) => last.toFixed());",
  "slide.aggregate({ mean: { by: 'mean', of: (call) => call.units } }).map(({ mean }) => mean.toFixed());",
  'calls.groupBy((call) => call.units > 0);',
  'byUser.keep();',
  "byUser.aggregate({ key: { by: 'count' } });",
  "byUser.aggregate({ p: { by: 'percentile', of: () => 1, p: 50 } });",
  'calls.lookup(prices, { by: (call) => call.product });',
  'calls.lookup(prices, { by: (call) => call });',
  'calls.join(calls, {});',
  "calls.join(calls, { withinMs: 1, unmatched: 'left' }).map(({ right }) => right.user);",
  'calls.lookup(prices).map(({ right }) => right.toFixed());',
  'calls.combineLatest(prices).map(({ left }) => left.user);',
  "calls.process({ state: counter, handle: () => ({ state: { count: 'one' } }) });",
  'calls.process({ handle: async () => ({ emit: [1] }) });',
  'calls.map((call) => ({ units: call.user })).to(billTopic);',
  "calls.keep({ name: 'a', ttl: 1 });",
  "site.kept('hour');",
  "counted.keep({ name: 'a', historyMs: '1d' });",
  "app.historyOf(site.kept('hours'), 'a', { since: 0 });",
  "app.stateOf(site.kept('users'), 'a').then((user) => user?.toFixed());",
  "app.historyOf(site.kept('counts'), 'a');",
  "app.historyOf(site.kept('hours'), 'a').then(([hour]) => hour?.count);",
  'app.states$(usage).subscribe(({ state }) => state?.units);',
];

export const STREAM_PROGRAMS = { correct: START + CORRECT, mistaken: START + MISTAKES.join('\n') };

/** Each mistake gets one error, on its own line, and nothing else gets one. @param printed  by `tsc --pretty false` */
export function assertStreamErrors(printed: string): void {
  const firstLine = START.split('\n').length;
  const found = Array.from(printed.matchAll(/^(\S+)\.mts\((\d+),\d+\): error/gm), ([, file, line]) =>
    file === 'mistaken' ? MISTAKES[Number(line) - firstLine] : `${file}:${line}`,
  );
  assert.equal(found, MISTAKES, printed);
  assert.match(printed, /^\S+ error TS2551: Property 'unit' does not exist on type 'Call'\. Did you mean 'units'\?$/m);
}
