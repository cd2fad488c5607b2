/** The step `window`, with its `aggregate` or `reduce`. */

import { type CloudEvent, fields, flag, number, type OperatorOutput, type StepContext } from 'threadkeeper/plugin';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { type Aggregate, OWN_AGGREGATE } from '../../operators/window/aggregates.ts';
import windowOperator from '../../operators/window/index.ts';
import {
  contextOf,
  isoOf,
  keyIn,
  NAME_OPTION,
  type Output,
  ownEvent,
  SPAN,
  type StepPlan,
  storable,
  type UserFunction,
  userFunction,
  validated,
  withRank,
} from '../step.ts';
import type { ValueContext } from '../types.ts';
import { advanced, BuiltIn, readersOf, WITHOUT_OWN_TIME } from './built-in.ts';
import { withBacklog } from './waiting.ts';

export const WINDOW = new BuiltIn(windowOperator, { tumbling: { sizeMs: 1 } });

const KINDS = ['tumbling', 'hopping', 'days', 'months', 'session'];
const RESULT_FIELDS = ['key', 'start', 'end', 'final', 'revision'];
const OPTIONS = fields({ ...NAME_OPTION, early: flag(false), lateMs: number({ ...SPAN, min: 0, otherwise: 0 }) });

type Options = Readonly<Record<string, unknown>>;

/** The user's functions by the field that each fills, in the data that the operator gets. */
class Parts {
  readonly #functions = new Map<string, UserFunction>();

  /** @returns the part's path */
  add(field: string, fill: UserFunction): string {
    this.#functions.set(field, fill);
    return `data.${field}`;
  }

  /** The same for what the operator may store. */
  addStored(field: string, given: unknown): string {
    const fill = userFunction(given, field);
    return this.add(field, (value, context) => {
      const part = fill(value, context);
      return part === undefined ? part : storable(part, field);
    });
  }

  filled(event: CloudEvent): CloudEvent {
    const context = contextOf(event);
    const data: Record<string, unknown> = {};
    for (const [field, fill] of this.#functions) data[field] = fill(event.data, context);
    return { ...event, data };
  }
}

export function aggregate(kind: unknown, options: unknown, rules: unknown): StepPlan {
  const parts = new Parts();
  const aggregates = Object.entries(objectIn(rules, 'the rules')).map(([name, given]) => {
    if (RESULT_FIELDS.includes(name)) throw new TypeError(`every result has the field ${name}: choose another name`);
    const { of, take, ...rule } = objectIn(given, name);
    const paths = {
      ...(of !== undefined && { of: parts.addStored(`${name}.of`, of) }),
      ...(take !== undefined && { take: parts.addStored(`${name}.take`, take) }),
    };
    return [name, { ...rule, ...paths } as Options] as const;
  });
  const sums = aggregates.flatMap(([name, { by }]) => (by === 'sum' ? name : []));
  return windowPlan({ kind, options, parts, aggregates: Object.fromEntries(aggregates), sums });
}

export function reduce(kind: unknown, options: unknown, [add, seed, merge]: readonly unknown[]): StepPlan {
  if (merge === undefined && 'session' in objectIn(kind, 'the kind'))
    throw new TypeError('reduce needs a third argument that merges two totals, because a value can join two sessions');
  const parts = new Parts();
  const aggregates = { value: { by: 'last', of: parts.add('value', (_, context) => context) } };
  return windowPlan({ kind, options, parts, aggregates, sums: [], own: reducing(add, seed, merge) });
}

/** Its state is a list of one total, because the operator takes null for no state. */
function reducing(givenAdd: unknown, givenSeed: unknown, givenMerge: unknown): Aggregate {
  const add = userFunction<(total: unknown, value: unknown, context: ValueContext) => unknown>(givenAdd, 'add');
  const merge = userFunction<(a: unknown, b: unknown) => unknown>(givenMerge ?? (() => null), 'merge');
  const seed = storable(givenSeed, 'the seed');
  const totalOf = (state: unknown): unknown => copyOf(Array.isArray(state) ? state[0] : seed);
  return {
    add(before, part) {
      const context = part as ValueContext;
      // Overlapping windows get the same value.
      return [storable(add(totalOf(before), copyOf(context.event.data), context), 'the total')];
    },
    merge: (a, b) => (a === null || b === null ? (a ?? b) : [storable(merge(totalOf(a), totalOf(b)), 'the total')]),
    result: totalOf,
  };
}

interface WindowParts {
  readonly kind: unknown;
  readonly options: unknown;
  readonly parts: Parts;
  readonly aggregates: Options;
  /** The fields that are 0 without values. */
  readonly sums: readonly string[];
  /** Replaces the aggregate `value`. */
  readonly own?: Aggregate;
}

function windowPlan({ kind, options, parts, aggregates, sums, own }: WindowParts): StepPlan {
  const { name, early, lateMs } = validated(OPTIONS, options);
  const layout = { ...kindOf(kind, parts), ...(early && { early }), lateMs, aggregates };
  const checked = WINDOW.check({ ...layout, ...WITHOUT_OWN_TIME });
  if (own !== undefined) {
    const { value } = checked.aggregates as { readonly value: Options };
    checked.aggregates = { value: { ...value, by: 'reduce', [OWN_AGGREGATE]: own } };
  }
  return {
    name,
    hasState: true,
    repeatsResults: early || lateMs > 0,
    create({ context, discarded }) {
      const operator = WINDOW.create({ ...checked, discarded }, context);
      const readers = readersOf(operator);
      const outputOf = (output: OperatorOutput): Output => {
        const event = resultOf(output, sums, context);
        return { ...output, event, canWait: (event.data as Options).final === true };
      };
      return withBacklog({
        ...readers,
        apply: (event, scope) =>
          [...operator.apply(parts.filled(event), advanced(scope))].map((output) =>
            output.discard === undefined ? outputOf(output) : { ...output, event },
          ),
        tidies: true,
        takeDue: (scope) => Array.from(operator.tick?.(advanced(scope)) ?? [], outputOf),
        outlook(state) {
          const outlook = readers.outlook(state);
          if (outlook === null) return null;
          const { dueMs, pending, spanMs } = outlook;
          return { dueMs, pending: { timeMs: pending.timeMs - 1, fromMs: pending.fromMs }, spanMs };
        },
      });
    },
  };
}

function kindOf(given: unknown, parts: Parts): Options {
  const [only, ...others] = Object.entries(objectIn(given, 'the kind'));
  if (only === undefined || others.length > 0 || !KINDS.includes(only[0]))
    throw new TypeError(`expected one kind of window: ${KINDS.join(', ')}`);
  const [kind, layout] = [only[0], objectIn(only[1], only[0])];
  if (typeof layout.timezone !== 'function') return { [kind]: layout };
  return { [kind]: { ...layout, timezone: { part: parts.addStored('timezone', layout.timezone) } } };
}

/** A final result has the window's last instant, so that it counts in the larger window that contains this one. */
function resultOf({ event }: OperatorOutput, sums: readonly string[], context: StepContext): CloudEvent {
  const data = copyOf(event.data) as Record<string, unknown>;
  data.final ??= true;
  for (const name of sums) data[name] ??= 0;
  const lastMs = Date.parse(String(data.end)) - 1;
  const result = { ...event, data, time: data.final ? isoOf(lastMs) : event.time } as CloudEvent;
  return withRank(ownEvent(context, keyIn(result), result), data.final ? null : lastMs);
}

function objectIn(given: unknown, what: string): Options {
  if (typeof given === 'object' && given !== null) return given as Options;
  throw new TypeError(`expected an object as ${what}, found ${String(given)}`);
}
