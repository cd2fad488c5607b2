/**
 * One call of a handler, on whichever thread: what it gets, and what becomes of its result.
 *
 * A handler that returns at once causes no promise here. That is what keeps instant handlers fast.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { RunResult } from '../../../../core/events/entries/run-kind.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { type DeliveredRecord, recordOf } from '../../../../core/events/envelope/plain-record.ts';
import { isRunCancel } from '../../../../core/events/envelope/run-cancel.ts';
import { RefusedError } from '../../../../core/events/results/failure.ts';
import {
  type CalledKey,
  type CheckedResult,
  checkBatchResult,
  checkResult,
  type WarnOnce,
} from '../../../../core/events/results/handler-result.ts';
import { isDiscard } from '../../../../core/events/results/redrive.ts';
import { refusal, repliesToDropped, replyAddress } from '../../../../core/events/results/reply.ts';
import { errorFrom } from '../../../../core/events/results/task-changes.ts';
import type { GivenUp } from '../../../../core/events/scheduling/poison.ts';
import {
  isFiring,
  type KeyChange,
  type KeyRecord,
  type KeyTimer,
  keyRecordText,
  parseKeyRecord,
  timerIn,
  withoutDead,
  withoutTimer,
} from '../../../../core/events/state/key-record.ts';
import { isSet, type StateChange, unlessConflict } from '../../../../core/events/state/set-state.ts';
import { lineageOf, withPriority, withTrace } from '../../../../core/events/tasks/lineage.ts';
import type { EndedTask, PlainError } from '../../../../core/events/tasks/task-record.ts';
import type { KeyAccess, KeyDeclarations, TaskAccess, TaskPause } from '../../../../core/hooks/key-access.ts';
import type { RunHost } from '../../../../core/hooks/run-host.ts';
import type { Clock, Handling, PluginLog, TaskHandler, Timer } from '../../../../core/hooks/steps.ts';
import { andThen, type Maybe } from '../../../../core/hooks/topic-definition.ts';
import { withTopicNames } from '../../../../core/hooks/typed-handler.ts';
import type { ZnodeReader } from '../../../../core/hooks/znode-definition.ts';
import { isError } from '../../../../core/kit/errors.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { StandardResult, StandardSchema } from '../../../../core/kit/standard-schema.ts';
import { causeOf, deriveId, withDerivedIds } from './causes.ts';
import { checkTrip } from './checked-trip.ts';
import {
  entriesOf,
  IS_IN_BACKOFF,
  IS_TASK_UNCERTAIN,
  RESOLVE_CHANGE,
  TASK_STAGE,
  TASKS_PAUSED,
  UNDECLARED_ENTRIES,
} from './key-reads.ts';
import type { CallMain } from './main-calls.ts';
import { callOnTask, nextOrder, outcomeOf, withTasks } from './task-results.ts';

export interface LoadedHandler {
  /** The stored name of its pipeline. Without one, emitted events get no ids. */
  readonly pipeline?: string;
  /** See `StepContext`. */
  readonly round?: string | undefined;
  readonly handler: TaskHandler;
  /** The state that the plugin declares; null if the handler has neither state nor timers. */
  readonly state: StandardSchema | true | null;
  readonly clock: Clock;
  readonly declares?: KeyDeclarations & { readonly tasks?: boolean | undefined };
  /** The `get` of its context, for its tasks. */
  readonly get?: ZnodeReader['get'] | undefined;
  /** The `log` of its context, for its tasks. Default: the console. */
  readonly log?: PluginLog;
  /** Calls a service on the main thread. The handler's slots set it. */
  readonly callMain?: CallMain;
}

/** What `onFailure` needs to know of a failure. */
interface LastFailure extends Pick<GivenUp, 'fate' | 'message'> {
  readonly stack: string | undefined;
  readonly thrown: PlainError | undefined;
}

type AnyCall = Handling & RunHost & { readonly lastFailure?: LastFailure; readonly ended?: EndedTask };

/** The delivery that calls `onFailure`. */
export function failedDelivery(delivery: Delivery, { fate, message, letter, thrown }: GivenUp): Delivery {
  const lastFailure: LastFailure = { fate, message, stack: letter.cause.stack, thrown: thrown?.error };
  return Object.assign({ lastFailure }, delivery);
}

/** An attempt, which creates its signal only when someone reads it. */
type CallSignal = Pick<Handling, 'signal'>;

/** The second argument of `handle`: a copy of the delivery. The usual fields are copied by name, since `Object.assign` is slow. */
class EventHandling implements Handling {
  readonly attempt: number;
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly key: string | null;
  readonly event: CloudEvent;
  declare readonly timeMs?: number | undefined;
  declare readonly assignment?: number | undefined;
  declare readonly topicId?: string | undefined;
  declare readonly replyId?: string | undefined;
  declare repliesLater?: true;
  readonly #call: CallSignal;
  #record: DeliveredRecord | null = null;

  constructor(delivery: Delivery, event: CloudEvent, attempt: number, call: CallSignal) {
    this.attempt = attempt;
    this.topic = delivery.topic;
    this.partition = delivery.partition;
    this.offset = delivery.offset;
    this.key = delivery.key;
    this.event = event;
    this.#call = call;
    let copied = 5;
    let fields = 0;
    for (const name in delivery) {
      fields += 1;
      if (name === 'timeMs') this.timeMs = delivery.timeMs;
      else if (name === 'assignment') this.assignment = delivery.assignment;
      else if (name === 'topicId') this.topicId = delivery.topicId;
      else continue;
      copied += 1;
    }
    if (fields > copied) Object.assign(this, delivery, { event });
  }

  get signal(): AbortSignal {
    return this.#call.signal;
  }

  get record(): DeliveredRecord {
    this.#record ??= recordOf(this.event, this.timeMs);
    return this.#record;
  }

  get replyLater(): () => string | null {
    return () => {
      if (this.replyId === undefined) return null;
      this.repliesLater = true;
      return replyAddress(this.replyId);
    };
  }
}

// On the prototype, they cost nothing for a handler that does not declare them.
Object.defineProperties(EventHandling.prototype, {
  entries: { value: UNDECLARED_ENTRIES, writable: true },
  labels: { value: Object.freeze({}), writable: true },
});

export function handlingOf(
  delivery: Delivery,
  attempt: number,
  call: CallSignal,
  copy?: (event: CloudEvent) => CloudEvent,
): Handling {
  return new EventHandling(delivery, copy?.(delivery.event) ?? delivery.event, attempt, call);
}

/** @throws TypeError if the handler cannot work as its plugin declares it */
export function unitOf({ handler, state, declares }: LoadedHandler): 'event' | 'batch' {
  if (handler.runTask !== undefined && !declares?.tasks)
    throw new TypeError('it has runTask, but its tasks would never start: declare tasks: true in defineHandler');
  if (handler.handleBatch === undefined) return 'event';
  if (state !== null) throw new TypeError('a handler with state needs handle: handleBatch has no key of its own');
  return 'batch';
}

/** Throws or rejects with what the handler does. */
export function callBatch(loaded: LoadedHandler, handlings: readonly AnyCall[], warn: WarnOnce): Maybe<CheckedResult> {
  const [first] = handlings;
  if (first !== undefined && (first.lastFailure !== undefined || isSet(first)))
    return callEvent(loaded, first, null, warn);
  const events = handlings.map(({ event }) => event);
  return whenReturned(loaded.handler.handleBatch?.(events, handlings), (value) =>
    withIds(checkBatchResult(value, handlings, warn), loaded, () =>
      deriveId(handlings.map((one) => causeOf(one, null))),
    ),
  );
}

/** Throws or rejects with what the handler does. */
export function callEvent(
  loaded: LoadedHandler,
  handling: AnyCall,
  record: string | null,
  warn: WarnOnce,
): Maybe<CheckedResult> {
  if (isSet(handling)) return setState(loaded, handling, record, warn);
  const named = (checked: CheckedResult): CheckedResult => withIds(checked, loaded, () => callIdOf(handling, record));
  if (loaded.state !== null) return andThen(callWithState(loaded, handling, record, warn), named);
  const value = callMethod(loaded.handler, handling, null);
  if (value === undefined && handling.replyId === undefined && handling.lastFailure === undefined) return NO_EFFECT;
  return whenReturned(value, (returned) =>
    named(withVerdict(checkResult(returned, handling, null, warn), handling, returned)),
  );
}

function withIds(checked: CheckedResult, { pipeline, round }: LoadedHandler, cause: () => string): CheckedResult {
  const { result } = checked;
  if (result.events === undefined || pipeline === undefined) return checked;
  return { ...checked, result: { ...result, events: withDerivedIds(result.events, { pipeline, round, cause }) } };
}

function callIdOf(handling: AnyCall, record: string | null): string {
  const cause = causeOf(handling, record);
  return handling.lastFailure === undefined ? cause : deriveId(cause, 'onFailure');
}

const NO_EFFECT: CheckedResult = Object.freeze({ result: Object.freeze({}) });

/** Calls `onFailure`, `onTask`, `onTimer` or `handle`. */
function callMethod(handler: TaskHandler, handling: AnyCall, timer: Timer | null): unknown {
  const { event, lastFailure, ended } = handling;
  if (lastFailure !== undefined) {
    const { message, stack = message, thrown } = lastFailure;
    const error = Object.assign(thrown ? errorFrom(thrown) : new Error(message), { stack });
    return handler.onFailure?.(
      timer === null ? { event, error, ...(ended && { task: outcomeOf(ended) }) } : { timer, error },
      handling,
    );
  }
  if (ended !== undefined) return callOnTask(handler, ended, handling);
  if (timer === null) {
    if (handler.handle === undefined) throw new RefusedError('the handler has neither handle nor handleBatch');
    return handler.handle(event, handling);
  }
  if (handler.onTimer === undefined)
    throw new RefusedError(`timer ${timer.name} is due, and the handler has no onTimer`);
  return handler.onTimer(timer, handling);
}

function withVerdict(checked: CheckedResult, { lastFailure }: AnyCall, returned: unknown): CheckedResult {
  return lastFailure === undefined ? checked : { ...checked, isHandled: propertiesOf(returned).handled === true };
}

function withUnread(checked: CheckedResult, returned: unknown, { declares }: LoadedHandler): CheckedResult {
  const { unread }: RunResult = propertiesOf(returned);
  if (unread === undefined || declares?.view?.runs === undefined) return checked;
  return { ...checked, result: { ...checked.result, unread } };
}

/** A timer that becomes a dead letter stays in its key's record, for a redrive. */
function recordAfter(
  before: KeyRecord,
  timer: KeyTimer | null,
  { lastFailure }: AnyCall,
  returned: unknown,
): KeyRecord {
  if (timer === null) return before;
  const isDead = lastFailure?.fate === 'dead-letter' && propertiesOf(returned).handled !== true;
  return withoutTimer(before, timer, isDead ? 'dead' : 'gone');
}

function callWithState(
  loaded: LoadedHandler,
  handling: AnyCall,
  text: string | null,
  warn: WarnOnce,
): Maybe<CheckedResult> {
  const { handler, state: schema, clock, declares } = loaded;
  const { event, key } = handling;
  if (key === null) throw new RefusedError('the handler has state, so each event needs a key: set partitionkey');
  const before = parseKeyRecord(text);
  const timer = timerIn(event);
  if (timer !== null && !isFiring(handling)) {
    const after = keyRecordText(withoutDead(before, timer, isDiscard(event) ? 'discarded' : 'redriven'));
    return after === text ? NO_EFFECT : { result: {}, record: after };
  }
  if (handling.ended !== undefined && isDiscard(event)) return NO_EFFECT;
  const lineage = lineageOf(handling, declares?.tasks ? nextOrder(clock) : undefined);
  const hasOnTimer = handler.onTimer !== undefined;
  return andThen(checkStoredState(schema, before.state, key), (state) => {
    const own = withKeyAccess(handling, loaded, key, state, before);
    const value = callMethod(handler, own, timer === null ? null : { ...timer, key, data: timer.data });
    return whenReturned(value, (returned) => {
      const { trip, tasks }: RunResult & KeyChange = propertiesOf(returned);
      if (handling.offersTrip && trip !== undefined)
        return checkTrip({ trip, tasks, lineage, cause: callIdOf(handling, text) }, handling, loaded);
      const keepsState = propertiesOf(returned).state === undefined;
      // Parsed again: what the handler has done to its copy must not reach the record.
      const kept = keepsState && typeof before.state === 'object' ? parseKeyRecord(text) : before;
      const { trace, priority, stream } = propertiesOf(returned);
      // A key that starts over queues anew. With its first age, a busy key would stay ahead of all others forever.
      const chain = stream === null ? { ...lineage, taskorder: nextOrder(clock) } : lineage;
      const called = {
        text,
        record: recordAfter(kept, timer, handling, returned),
        hasOnTimer,
        key,
        lineage: declares?.tasks ? withPriority(withTrace(chain, trace), priority) : lineage,
        declares,
        takes: takesOf(loaded),
        nowMs: clock.now(),
        cause: () => callIdOf(handling, text),
      };
      const plain = withVerdict(checkResult(returned, handling, called, warn), handling, returned);
      const checked = declares?.tasks
        ? withTasks(withUnread(plain, returned, loaded), returned, loaded, called)
        : plain;
      if (schema === true || checked.record === undefined || keepsState) return checked;
      // As the next event will find it.
      return andThen(checkState(schema, parseKeyRecord(checked.record).state, 'the returned state'), () => checked);
    });
  });
}

const PLAIN = { state: 'plain data', entries: 'plain data' } as const;
const REVIVED = { state: 'JSON forms', entries: 'plain data' } as const;

/** A schema can turn a string into a Date again. A run stores the data of its events, in which a Date becomes a string. */
function takesOf({ state, declares }: LoadedHandler): CalledKey['takes'] {
  if (declares?.view?.runs !== undefined) return undefined;
  return state === true ? PLAIN : REVIVED;
}

/** Gives a call its key's state, and whatever else the handler has declared. */
function withKeyAccess(
  handling: AnyCall,
  { declares, callMain, clock }: LoadedHandler,
  key: string,
  state: unknown,
  { labels }: KeyRecord,
): AnyCall {
  const own: Writable<AnyCall & Partial<KeyAccess & TaskAccess & TaskPause>> & RunHost = handling;
  own.state = state;
  if (declares === undefined) return own;
  if (declares.labels) own.labels = { ...labels };
  if (callMain === undefined) return own;
  if (declares.entries) own.entries = entriesOf(key, callMain, clock);
  if (declares.tasks) {
    own.stageOf = (name) => callMain(TASK_STAGE, { key, name });
    own.areTasksPaused = () => callMain(TASKS_PAUSED, null);
    if (handling.event.type === 'threadkeeper.run.retry')
      own.isInBackoff = (name) => callMain(IS_IN_BACKOFF, { key, name });
    if (isRunCancel(handling.event)) own.isTaskUncertain = (name) => callMain(IS_TASK_UNCERTAIN, { key, name });
  }
  return own;
}

type Writable<Fields> = { -readonly [Name in keyof Fields]: Fields[Name] };

/** The handler is not called, and the stored state is not checked: it may be what needs the repair. */
function setState(
  loaded: LoadedHandler,
  handling: AnyCall,
  record: string | null,
  warn: WarnOnce,
): Maybe<CheckedResult> {
  const { state, declares, callMain } = loaded;
  if (state === null) throw new RefusedError('the handler no longer has state');
  const [key, change] = [handling.key ?? '', handling.event.data as StateChange];
  const resolved =
    callMain && (change.note !== undefined || declares?.view !== undefined)
      ? callMain(RESOLVE_CHANGE, { key, record, change })
      : unlessConflict(change, () => parseKeyRecord(record).state);
  return andThen(resolved, (wanted) => {
    if (wanted !== null) return applyChange(loaded, handling, { change: wanted, text: record }, warn);
    return {
      result: refusal(
        handling,
        'conflict',
        `the state of key ${JSON.stringify(key)} has changed: it differs from ifState`,
      ),
    };
  });
}

function applyChange(
  loaded: LoadedHandler,
  handling: AnyCall,
  { change, text }: { readonly change: KeyChange; readonly text: string | null },
  warn: WarnOnce,
): Maybe<CheckedResult> {
  const { handler, state: schema, clock, declares } = loaded;
  // What an earlier version of the handler has left can still be deleted.
  for (const name of ['entries', 'labels', 'tasks'] as const)
    if (change[name] != null && !declares?.[name])
      throw new RefusedError(`the handler has no ${name}: declare ${name}: true in defineHandler`);
  const called = {
    text,
    record: parseKeyRecord(text),
    declares: { entries: true, labels: true, tasks: true },
    key: handling.key ?? '',
    by: 'setState' as const,
    lineage: lineageOf(handling, declares?.tasks ? nextOrder(clock) : undefined),
    hasOnTimer: handler.onTimer !== undefined,
    nowMs: clock.now(),
    cause: () => callIdOf(handling, text),
  };
  const checked = withTasks(checkResult(change, handling, called, warn), change, loaded, called, 'setState');
  return andThen(checkState(schema, change.state ?? undefined, 'the new state'), () => withoutCallers(checked, text));
}

/** Rejects the callers that waited for a later reply, and whose addresses `setState` has removed from the key's record. */
function withoutCallers(checked: CheckedResult, before: string | null): CheckedResult {
  const { result, record: after } = checked;
  if (before === null || after === undefined) return checked;
  const inTasks = result.tasks?.map(({ task }) => task?.data) ?? [];
  const dropped = repliesToDropped(
    { before, after: [after, ...(result.entries?.texts?.values() ?? []), ...inTasks].join() },
    "setState has removed it from its key's state",
  );
  if (dropped.length === 0) return checked;
  return { ...checked, result: { ...result, replies: [...(result.replies ?? []), ...dropped] } };
}

/** @returns the schema's output */
export function checkStoredState(schema: LoadedHandler['state'], state: unknown, key: string): unknown {
  if (schema === true || state === undefined) return state;
  return checkState(schema, state, `the stored state of key ${JSON.stringify(key)}`);
}

function checkState(schema: LoadedHandler['state'], state: unknown, what: string): unknown {
  if (schema === null || schema === true || state === undefined) return state;
  return andThen(schema['~standard'].validate(state), (checked: StandardResult<unknown>) => {
    if (checked.issues === undefined) return checked.value;
    const issues = checked.issues.map(({ path = [], message }) => {
      const names = path.map((part) => String(typeof part === 'object' ? part.key : part));
      return names.length === 0 ? message : `${names.join('.')}: ${message}`;
    });
    const error = new RefusedError(`${what} does not match the handler's schema: ${issues.join('; ')}`);
    throw Object.assign(error, { code: 'invalid-state' });
  });
}

function whenReturned<Next>(value: unknown, next: (returned: unknown) => Maybe<Next>): Maybe<Next> {
  return andThen(value, (returned) => {
    try {
      const checked = andThen(withTopicNames(returned), next);
      return checked instanceof Promise ? checked.catch(refuseResult) : checked;
    } catch (error) {
      return refuseResult(error);
    }
  });
}

/** The handler has done its work, and a retry would repeat it. */
function refuseResult(error: unknown): never {
  if (isError(error)) Reflect.set(error, 'retryable', false);
  throw error;
}
