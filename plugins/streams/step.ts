/** What the runner needs of a step, and what all steps share: calls of a user's functions, and checks of values and options. */

import {
  type CloudEvent,
  eventTimeMs,
  type OperatorOutput,
  type OperatorScope,
  optional,
  type StandardSchema,
  type StateStore,
  type StepContext,
  text,
} from 'threadkeeper/plugin';
import { jsonChangeIn } from '../../core/events/envelope/json-change.ts';
import { copyOf } from '../../core/events/operators/state-values.ts';
import type { TimeLimits } from '../../core/events/operators/time-limits.ts';
import type { Outlook } from '../../core/events/operators/timed-operator.ts';
import type { HeldItem } from '../../core/hooks/operator.ts';
import { faultsOf } from '../../core/hooks/topic-definition.ts';
import { isoTime } from '../../core/kit/iso-time.ts';
import { merged } from '../../core/kit/merged.ts';
import type { ValueContext } from './types.ts';

/** A step's own part of the pipeline's table. */
export interface StepState extends StateStore {
  readonly limits: TimeLimits;
}

export interface StepScope extends OperatorScope {
  readonly state: StepState;
  /** The step's time: no earlier value will come, unless it is late. */
  readonly watermarkMs: number;
}

/** A value travels as the `data` of an event, which always has a `time`. With `topic: null` it goes to the next steps. */
export interface Output extends OperatorOutput {
  readonly event: CloudEvent;
  /** It goes to the handler of `keep`. */
  readonly isKept?: boolean;
  /** It is a result that a full pass may give back to its step (`withBacklog`). */
  readonly canWait?: boolean;
}

export type StepOutlook = Pick<Outlook, 'dueMs' | 'pending' | 'spanMs'>;

/** A step owns the value that it gets, and gives away the values that it returns. So it stores and reads copies. */
export interface Step {
  /** @param side  which of its inputs the event comes from */
  apply(event: CloudEvent, scope: StepScope, side: number): readonly Output[];
  /** Null if it has nothing that waits for the time. It changes nothing. */
  outlook?(state: StepState): StepOutlook | null;
  /** Takes some of what is due at the scope's time. Each output with `isResult` succeeds or fails by itself. */
  takeDue?(scope: StepScope): readonly Output[];
  /** Its `takeDue` also deletes what it no longer needs, so each tick calls that. */
  readonly tidies?: boolean;
  /** Turns such a result into outputs, also after a redrive. Default: it is the output. */
  release?(result: CloudEvent, scope: StepScope): readonly Output[];
  /** The definition's time has gone back, because its first values came from a wrong clock. */
  onRestart?(state: StepState): void;
  countDue?(state: StepState, watermarkMs: number, max: number): number;
  inspect?(key: string, state: StepState, max: number): readonly HeldItem[];
}

export interface StepSetup {
  /** Its log names the step. */
  readonly context: StepContext;
  readonly discarded: string | null;
}

/** A step as a call of a stream's method describes it. */
export interface StepPlan {
  /** The name that the user has given it. */
  readonly name?: string | null;
  /** Of `from` and `to`. */
  readonly topic?: string;
  /** Of `to`: the type that it gives its events. */
  readonly type?: string | null;
  readonly hasState?: boolean;
  /** It emits early or amended results. */
  readonly repeatsResults?: boolean;
  create(setup: StepSetup): Step;
}

export type UserFunction<Result = unknown> = (value: unknown, context: ValueContext) => Result;

export const NAME_OPTION = { name: optional(text()) };
export const SPAN = { min: 1, max: 1e12, whole: true };

/** RFC 3339 ends with the year 9999. */
export const LAST_MS = 253_402_300_799_999;

const SYNCHRONOUS = 'Steps are synchronous: write the values to a topic, and do such work in a handler';

export function passed(event: CloudEvent): readonly Output[] {
  return [{ event, topic: null }];
}

export function timeOf(event: CloudEvent): number {
  return eventTimeMs(event, Number.NaN);
}

/**
 * The attribute of a result that is more recent than its time says, because its state has seen later values. `keep` and `combineLatest`
 * go by it, or one value out of order would leave them with an outdated result.
 */
export const RANK_MARK = 'streamrank';

export function rankOf(event: CloudEvent): number {
  return Number(event[RANK_MARK] ?? timeOf(event));
}

/** @param rankMs  null: its time is its rank */
export function withRank(event: CloudEvent, rankMs: number | null): CloudEvent {
  if (rankMs !== null) return merged(event, { [RANK_MARK]: String(rankMs) });
  if (event[RANK_MARK] === undefined) return event;
  const { [RANK_MARK]: _, ...attributes } = event;
  return attributes as CloudEvent;
}

/** A result of a key's state has the newest time that went into it. */
export function asOf(event: CloudEvent, newestMs: number): CloudEvent {
  return withRank(newestMs > timeOf(event) ? { ...event, time: isoOf(newestMs) } : event, null);
}

export function keyIn(event: CloudEvent): string {
  return event.partitionkey ?? '';
}

export function isoOf(timeMs: number): string {
  // `isoTime` is faster, but it would clamp the others.
  return timeMs >= 0 && timeMs <= LAST_MS ? isoTime(timeMs) : new Date(timeMs).toISOString();
}

export function contextOf(event: CloudEvent): ValueContext {
  return { key: keyIn(event), time: timeOf(event), event };
}

export function withValue(event: CloudEvent, data: unknown): CloudEvent {
  if (data === undefined) throw new TypeError('its function has returned undefined. For no value, return null');
  if (event.data_base64 === undefined && event.dataschema === undefined) return { ...event, data };
  const { data_base64: _bytes, datacontenttype: _type, dataschema: _schema, ...attributes } = event;
  return { ...attributes, data } as CloudEvent;
}

export function withKey(event: CloudEvent, key: string): CloudEvent {
  if (key !== '') return merged(event, { partitionkey: key });
  const { partitionkey: _, ...attributes } = event;
  return attributes as CloudEvent;
}

/** An event that a step makes from its state. */
export function ownEvent({ pipeline }: StepContext, key: string, attributes: Partial<CloudEvent>): CloudEvent {
  return withKey({ specversion: '1.0', source: `/pipelines/${pipeline}`, ...attributes } as CloudEvent, key);
}

/** A copy for the state. @throws TypeError if the step would get another value after a restart */
export function storable<Value>(value: Value, what: string): Value {
  if (value === undefined) throw new TypeError(`${what} is undefined. For no value, use null`);
  const change = jsonChangeIn(value, what);
  if (change === null) return copyOf(value);
  const problem = change.text.replace(/ is stored in its JSON form.*/, ' would not come back from JSON');
  throw new TypeError(`${problem}. What a step stores has to be plain JSON`);
}

/** @throws TypeError for a promise */
export function synchronous<Result>(result: Result | PromiseLike<Result>, who = 'its function'): Result {
  if (typeof (result as Partial<PromiseLike<Result>> | null | undefined)?.then !== 'function') return result as Result;
  // Its rejection would end the process.
  (result as PromiseLike<Result>).then(undefined, () => {});
  throw new TypeError(`${who} has returned a promise. ${SYNCHRONOUS}`);
}

/** Checks a function of a definition. @returns one that also refuses a promise @throws TypeError */
export function userFunction<Call extends (...args: never) => unknown = UserFunction>(
  given: unknown,
  what: string,
): Call {
  if (typeof given !== 'function') throw new TypeError(`expected a function as ${what}, found ${typeof given}`);
  if (given.constructor.name.startsWith('Async')) throw new TypeError(`${what} is an async function. ${SYNCHRONOUS}`);
  return ((...args: unknown[]) => synchronous(given(...args))) as unknown as Call;
}

/** @throws TypeError */
export function validated<Value>(schema: StandardSchema<unknown, Value>, given: unknown, what = 'options'): Value {
  const checked = synchronous(schema['~standard'].validate(given), `the schema of ${what}`);
  if (checked.issues === undefined) return checked.value;
  throw new TypeError(faultsOf(what, checked.issues).join('; '));
}
