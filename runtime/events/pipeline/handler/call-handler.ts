/**
 * One call of a handler, on whichever thread: what it gets, and how its result is checked and applied to the key's record.
 *
 * A handler that returns at once causes no promise here. That is what keeps instant handlers fast.
 */

import type { Delivery, HandlerResult } from '../../../../core/events/contracts.ts';
import { packRecords, unpackRecords } from '../../../../core/events/envelope/carried-record.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { type DeliveredRecord, recordOf } from '../../../../core/events/envelope/plain-record.ts';
import { withTraceOf } from '../../../../core/events/envelope/trace-context.ts';
import { NonRetryableError } from '../../../../core/events/results/failure.ts';
import { parseHandlerResult } from '../../../../core/events/results/handler-result.ts';
import { type RepliedResult, withEmptyReplies, withReply } from '../../../../core/events/results/reply.ts';
import {
  type KeyRecord,
  keyRecordText,
  parseKeyRecord,
  timerIn,
  withChange,
  withoutTimer,
  withRevived,
} from '../../../../core/events/state/key-record.ts';
import type { Clock, Handler, Handling } from '../../../../core/hooks/steps.ts';
import { andThen, type Maybe } from '../../../../core/hooks/topic-definition.ts';
import { withTopicNames } from '../../../../core/hooks/typed-handler.ts';
import { clone } from '../../../../core/kit/clone.ts';
import type { StandardResult, StandardSchema } from '../../../../core/kit/standard-schema.ts';

export interface LoadedHandler {
  readonly handler: Handler;
  /** As its plugin declares it; null: it has neither state nor timers. */
  readonly state: StandardSchema | true | null;
  readonly clock: Clock;
}

export interface CallResult {
  readonly result: RepliedResult;
  /** Undefined: unchanged. */
  readonly record?: string | null | undefined;
}

/** The signal of one call. An AbortController costs more than an instant handler, so it is created when someone asks. */
export class CallSignal {
  #controller: AbortController | null = null;

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    return this.#controller.signal;
  }

  abort(reason: Error): void {
    this.#controller ??= new AbortController();
    this.#controller.abort(reason);
  }
}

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
  readonly #call: CallSignal;
  #record: DeliveredRecord | null = null;

  constructor(delivery: Delivery, attempt: number, call: CallSignal) {
    this.attempt = attempt;
    this.topic = delivery.topic;
    this.partition = delivery.partition;
    this.offset = delivery.offset;
    this.key = delivery.key;
    this.event = delivery.event;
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
    if (fields > copied) Object.assign(this, delivery);
  }

  get signal(): AbortSignal {
    return this.#call.signal;
  }

  get record(): DeliveredRecord {
    this.#record ??= recordOf(this.event, this.timeMs);
    return this.#record;
  }
}

export function handlingOf(delivery: Delivery, attempt: number, call: CallSignal): Handling {
  return new EventHandling(delivery, attempt, call);
}

/** @throws TypeError if the handler cannot work as its plugin declares it */
export function unitOf({ handler, state }: LoadedHandler): 'event' | 'batch' {
  if (handler.handleBatch === undefined) return 'event';
  if (state !== null) throw new TypeError('a handler with state needs handle: handleBatch has no key of its own');
  return 'batch';
}

/** Throws or rejects with what the handler does. */
export function callBatch({ handler }: LoadedHandler, handlings: readonly Handling[]): Maybe<CallResult> {
  const events = handlings.map(({ event }) => event);
  return whenReturned(handler.handleBatch?.(events, handlings), (value) => ({
    result: withEmptyReplies(portable(value, null), handlings),
  }));
}

/** Throws or rejects with what the handler does. */
export function callEvent(loaded: LoadedHandler, handling: Handling, record: string | null): Maybe<CallResult> {
  if (loaded.state !== null) return callWithState(loaded, handling, record);
  const value = handle(loaded.handler, handling);
  if (value === undefined && handling.replyId === undefined) return NO_EFFECT;
  return whenReturned(value, (returned) => ({
    result: withReply(portable(returned, handling.event), handling, returned),
  }));
}

const NO_EFFECT: CallResult = Object.freeze({ result: Object.freeze({}) });

function handle(handler: Handler, handling: Handling): unknown {
  if (handler.handle === undefined) throw new NonRetryableError('the handler has neither handle nor handleBatch');
  return handler.handle(handling.event, handling);
}

function callWithState(loaded: LoadedHandler, handling: Handling, text: string | null): Maybe<CallResult> {
  const { handler, state: schema, clock } = loaded;
  const { event, key, offset } = handling;
  if (key === null) throw new NonRetryableError('the handler has state, so each event needs a key: set partitionkey');
  const before = parseKeyRecord(text);
  const timer = timerIn(event);
  if (timer !== null && offset >= 0) return changed({}, text, withRevived(before, timer));
  // Parsed twice: what the handler does to its copy must not reach the record.
  const { state: stored } = before.state === undefined ? before : parseKeyRecord(text);
  return andThen(checkState(schema, stored, `the stored state of key ${JSON.stringify(key)}`), (state) => {
    const own = Object.assign(handling, { state });
    if (timer !== null && handler.onTimer === undefined)
      throw new NonRetryableError(`timer ${timer.name} is due, and the handler has no onTimer`);
    const value = timer === null ? handle(handler, own) : handler.onTimer?.({ ...timer, key, data: timer.data }, own);
    return whenReturned(value, (returned) => {
      const result = withReply(portable(returned, event), handling, returned);
      const after = withChange(
        timer === null ? before : withoutTimer(before, timer, 'over'),
        Object(returned),
        clock.now(),
      );
      if (after.timers.length > 0 && handler.onTimer === undefined)
        throw new NonRetryableError('the handler sets a timer, but has no onTimer');
      const made = changed(result, text, after);
      if (schema === true || made.record === undefined || after.state === before.state) return made;
      // As the next event will find it.
      return andThen(checkState(schema, parseKeyRecord(made.record).state, 'the returned state'), () => made);
    });
  });
}

function changed(result: HandlerResult, before: string | null, after: KeyRecord): CallResult {
  const record = keyRecordText(after);
  return record === before ? { result } : { result, record };
}

/** @returns the schema's output */
function checkState(schema: LoadedHandler['state'], state: unknown, what: string): unknown {
  if (schema === null || schema === true || state === undefined) return state;
  return andThen(schema['~standard'].validate(state), (checked: StandardResult<unknown>) => {
    if (checked.issues === undefined) return checked.value;
    const issues = checked.issues.map(({ path = [], message }) => {
      const names = path.map((part) => String(typeof part === 'object' ? part.key : part));
      return names.length === 0 ? message : `${names.join('.')}: ${message}`;
    });
    throw new NonRetryableError(`${what} does not match the handler's schema: ${issues.join('; ')}`);
  });
}

/**
 * Checks the result and clones its events, because their `data` must be able to cross threads. They join the trace of their
 * origin; a batch has no single trace to join.
 */
function portable(value: unknown, origin: CloudEvent | null): HandlerResult {
  const result = parseHandlerResult(value);
  if (result.events === undefined) return result;
  const events = clone(result.events);
  // The clone of a large event has lost its record.
  unpackRecords(events, packRecords(result.events));
  if (origin?.traceparent === undefined) return { ...result, events };
  return { ...result, events: events.map(({ topic, event }) => ({ topic, event: withTraceOf(origin, event) })) };
}

function whenReturned<Next>(value: unknown, next: (returned: unknown) => Maybe<Next>): Maybe<Next> {
  return andThen(value, (returned) => andThen(withTopicNames(returned), next));
}
