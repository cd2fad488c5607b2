/** Turns the options of operators into steps. Where a step has a function, an operator names a part of the event. */

import {
  type CloudEvent,
  type Condition,
  type Operator,
  type OperatorScope,
  partOf,
  type StepContext,
  type StepRecipe,
} from 'threadkeeper/plugin';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { groupOf } from '../../operators/window.ts';
import { type Call, callsOf } from '../builder.ts';
import { eventOf, type OpenEvent } from '../item.ts';
import { KINDS } from '../kinds.ts';
import type { Step, StepPlan } from '../step.ts';
import { aggregating } from '../steps/rules.ts';
import type { ValueContext } from '../types.ts';

/** An entry of `operators`, with its plugin loaded and its options checked. */
export interface ListedOperator {
  readonly name: string;
  readonly plugin: string;
  readonly recipe: StepRecipe<Operator>;
  readonly options: unknown;
  readonly position: number;
  readonly isBuiltIn: boolean;
}

type Options = Readonly<Record<string, unknown>>;
type Read = (value: unknown, context: ValueContext) => unknown;

/** The methods of `Stream`, for options that have no types. */
interface Chain {
  filter(accepts: Read, options: Options): Chain;
  map(change: Read): Chain;
  keyBy(key: Read): Chain;
  window(kind: Options, options: Options): { aggregate(rules: Options): Chain };
  groupBy(group: Read, options: Options): { aggregate(rules: Options): Chain };
  keep(options: Options): Chain;
  to(topic: string): Chain;
}

interface Translation {
  /** The options that no step has. They have to be unset. */
  readonly lacks?: readonly string[];
  add(chain: Chain, operator: ListedOperator): Chain;
}

const WINDOW_KINDS = ['tumbling', 'hopping', 'days', 'months', 'session'];

const TRANSLATIONS: Readonly<Record<string, Translation>> = {
  filter: { lacks: ['otherwise'], add: filtered },
  sample: { add: filtered },
  map: { lacks: ['key', 'time'], add: mapped },
  keyBy: { add: (chain, { options }) => chain.keyBy(reading(optionsOf(options).by)) },
  window: { lacks: ['hold'], add: windowed },
  groupBy: { add: grouped },
  keep: { add: (chain, { options }) => chain.keep(optionsOf(options)) },
};

/** Null if a step can do the operator's work. Otherwise it names the operator. */
export function whyNoStep({ name, isBuiltIn, options }: ListedOperator): string | null {
  if (!isBuiltIn || !Object.hasOwn(TRANSLATIONS, name)) return `operator ${name}`;
  const option = TRANSLATIONS[name]?.lacks?.find((one) => Object.hasOwn(optionsOf(options), one));
  return option === undefined ? null : `operator ${name} with "${option}"`;
}

interface Surroundings {
  readonly topic: string;
  /** Whether anything takes the values of the last step. */
  readonly passesOn: boolean;
  /** A dead letter names its step or its operator, so the two need different names. */
  readonly hasOtherWindow: boolean;
  /** The names of the operators that change what reaches the steps. */
  readonly before: readonly string[];
}

/** @throws TypeError */
export function callsFor(operators: readonly ListedOperator[], surroundings: Surroundings): readonly Call[] {
  const { topic, passesOn, hasOtherWindow, before } = surroundings;
  const windows = operators.filter(({ name }) => name === 'window');
  const named = (one: ListedOperator): ListedOperator =>
    hasOtherWindow && windows.includes(one)
      ? { ...one, options: { ...optionsOf(one.options), name: `window-${windows.indexOf(one) + 2}` } }
      : one;
  const calls = callsOf((from) => {
    const source = from(topic, timeOptionsOf(windows)) as unknown as Chain;
    const last = operators.reduce(
      (chain, one) => (TRANSLATIONS[one.name] as Translation).add(chain, named(one)),
      source,
    );
    // It only marks the place of `passingOn`.
    if (passesOn) last.to(`${topic}.next`);
  });
  const origin = operators.findLast(({ name }) => name === 'window' || name === 'groupBy');
  return calls.map((call) =>
    call.kind === 'to' ? { ...call, plan: passingOn(origin) } : withOutline(withNullSums(call), before),
  );
}

/** Without those that are not set, because steps take undefined for that. */
function optionsOf(options: unknown): Options {
  return Object.fromEntries(Object.entries(options ?? {}).filter(([, value]) => value != null));
}

/** The stream has one clock, so the most patient window decides. */
function timeOptionsOf(windows: readonly ListedOperator[]): object {
  const all = windows.map(({ options }) => options as Options);
  const largest = (name: string): Options => {
    const given = all.flatMap((options) => (typeof options[name] === 'number' ? options[name] : []));
    return given.length === 0 ? {} : { [name]: Math.max(...given) };
  };
  const discarded = all.map((one) => one.late ?? one.discarded).find((topic) => topic !== undefined);
  return { ...largest('outOfOrderMs'), ...largest('idleMs'), ...largest('aheadMs'), discarded };
}

/** A deploy compares the text of a step's functions, so that has to show the options. */
function describing<Call extends Read>(options: unknown, call: Call): Call {
  const text = JSON.stringify(options);
  return Object.assign(call, { toString: () => text });
}

/** A part of the data needs no event, which a step would have to build. */
function reading(part: unknown, read: (event: CloudEvent, part: string) => unknown = partOf): Read {
  const path = String(part);
  if (path === 'data' || path.startsWith('data.'))
    return describing(path, (data) => read({ data } as CloudEvent, path));
  return describing(path, (_, { event }) => read(event, path));
}

/** These operators read neither their context nor their scope. @returns the event that passes */
function applying({ recipe, options }: ListedOperator): (event: CloudEvent) => Partial<CloudEvent> | undefined {
  const operator = recipe.create(options, {} as StepContext) as Operator;
  return (event) => [...operator.apply(event, {} as OperatorScope)][0]?.event as Partial<CloudEvent> | undefined;
}

function filtered(chain: Chain, operator: ListedOperator): Chain {
  const { deletes, ...options } = optionsOf(operator.options);
  const apply = applying(operator);
  const accepts = describing<Read>(options, (_, { event }) => apply(event) !== undefined);
  return chain.filter(accepts, { deletes: operator.name === 'sample' ? false : deletes });
}

function mapped(chain: Chain, operator: ListedOperator): Chain {
  const apply = applying(operator);
  const change = describing<Read>(operator.options, (_, { event }) => {
    const { type, subject, data = null } = apply(event) as CloudEvent;
    // A step follows such a change of its event.
    Object.assign(event, { type }, subject !== undefined && { subject });
    return data;
  });
  const origins = Object.values(optionsOf(operator.options).data ?? {});
  const readsData = origins.some(({ part = '' }) => part === 'data' || part.startsWith('data.'));
  // As for a function of the value alone, an event without data is then a deletion (deletions.ts).
  return chain.map(readsData ? Object.defineProperty(change, 'length', { value: 1 }) : change);
}

function windowed(chain: Chain, operator: ListedOperator): Chain {
  const { by, aggregates, early, lateMs, name, ...options } = optionsOf(operator.options);
  const [kind, layout] = Object.entries(options).find(([one]) => WINDOW_KINDS.includes(one)) as [string, Options];
  const { timezone } = layout;
  const zone = typeof timezone === 'object' && { timezone: reading((timezone as Options).part) };
  const keyed = by === undefined || by === 'partitionkey' ? chain : chain.keyBy(reading(by, groupOf));
  return keyed
    .window({ [kind]: { ...layout, ...zone } }, { name, early, ...(lateMs !== 0 && { lateMs }) })
    .aggregate(rulesOf(aggregates));
}

function grouped(chain: Chain, operator: ListedOperator): Chain {
  const { by, aggregates, name } = optionsOf(operator.options);
  return chain.groupBy(reading(by), { name }).aggregate(rulesOf(aggregates));
}

function rulesOf(aggregates: unknown = { count: { by: 'count' } }): Options {
  return Object.fromEntries(Object.entries(aggregates as Options).map(([name, rule]) => [name, ruleOf(rule)]));
}

function ruleOf(given: unknown): Options {
  const { of, take, weight, where, max, ...rule } = optionsOf(given);
  const parts = Object.entries(optionsOf({ of, take, weight })).map(([name, part]) => [name, reading(part)]);
  return {
    ...rule,
    ...Object.fromEntries(parts),
    ...(max !== undefined && (rule.by === 'collect' || rule.by === 'top') && { max }),
    ...(where !== undefined && { where: describing<Read>(where, (_, { event }) => (where as Condition)(event)) }),
  };
}

/** As in SQL, the operator's sum of no values is null. That of the step is 0. */
function withNullSums(call: Call): Call {
  if (call.kind !== 'window') return call;
  const [[kind, rules], [, options]] = [call.args, call.options];
  return { ...call, plan: KINDS.window.plan(kind, options, { ...aggregating(rules), sums: [] }) };
}

/** A deploy marks a table if the options on its way change (outline.ts). In an rc file, so do the earlier operators and the parts. */
function withOutline(call: Call, before: readonly string[]): Call {
  const { kind, args, options } = call;
  if (kind === 'from') return { ...call, options: [...options, { before: before.join() }] };
  if (kind !== 'keyBy' && kind !== 'groupBy' && kind !== 'window') return call;
  const parts: string[] = [];
  JSON.stringify(args, (_, value) => (typeof value === 'function' ? parts.push(String(value)) : value));
  return { ...call, options: [...options, { parts: parts.join() }] };
}

/** Gives the values to the next operator, as events. @param origin  the operator that has made them from its state */
function passingOn(origin: ListedOperator | undefined): StepPlan {
  const window = origin?.name === 'window' ? optionsOf(origin.options) : null;
  const step: Step = {
    push(item, node) {
      const event = eventOf(item);
      event.data = event.data_base64 === undefined ? copyOf(item.value) : undefined;
      if (window !== null) asOperatorResult(event, window, item.timeMs === item.rankMs ? item.timeMs + 1 : null);
      node.leave({ event, topic: null, isResult: origin !== undefined });
    },
  };
  return { create: () => step };
}

/** @param endMs  null for an early result. A final one has its window's last instant in a stream, and its end in an rc file */
function asOperatorResult(event: OpenEvent, { type, early }: Options, endMs: number | null): void {
  const { final, ...fields } = (event.data ?? {}) as Options;
  if (event.type === 'window') event.type = String(type);
  if (endMs !== null && final !== false) event.time = new Date(endMs).toISOString();
  if (early !== true && final === true) event.data = fields;
}
