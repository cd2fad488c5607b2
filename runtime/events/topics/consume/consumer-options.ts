/** The options of `consume` and `consumer`, and their checks. `defineApp` loads this file before it starts. */

import type { Observable } from 'rxjs';
import type { Delivery } from '../../../../core/events/contracts.ts';
import type { TopicPlace } from '../../../../core/hooks/topic-access.ts';
import type { EventDataError, EventOf } from '../../../../core/hooks/topic-definition.ts';
import { checkOptionNames } from '../../../../core/kit/option-names.ts';

export const PULL_MAX = 256;
export const UNACKED_MAX = 100_000;
const COMMON_OPTIONS = ['group', 'from', 'prefetchBytes', 'stopTimeoutMs', 'onInvalid'];
const CONSUMER_OPTIONS = [...COMMON_OPTIONS, 'ack', 'unackedMax'];
const CONSUME_OPTIONS = [...COMMON_OPTIONS, 'concurrency', 'batch'];
export const STOP_TIMEOUT_MS = 10_000;
export const TIMER_MAX_MS = 2 ** 31 - 1;
/** A consumer logs a warning once it has waited this long for the user's code. */
export const STALL_MS = 10_000;
/** How much of an error's message `status` shows. */
export const ERROR_CHARS_MAX = 1000;

/** Options for consuming a topic in a consumer group. */
export interface ConsumerOptions {
  /** Members of one group share the partitions; every group sees every event. */
  readonly group: string;
  /** Where the group starts if it has never committed an offset. Default `start`. */
  readonly from?: TopicPlace;
  /** How many bytes to prefetch. */
  readonly prefetchBytes?: number;
  /**
   * Says that you call each delivery's `ack` when its work is done. Nothing else is committed. If you want no such duty, use `consume`.
   *
   * After `close()`, a seek or a rebalance, `ack` commits nothing, so the group may get the event again.
   */
  readonly ack: 'manual';
  /** Delivery pauses while this many events are unacknowledged. Default 256. */
  readonly unackedMax?: number;
  /**
   * How long a stop waits for the events that you are working on. Default 10,000.
   *
   * A rebalance waits as long for `consume`. After that, the call's signal aborts, and the group gets the event again.
   */
  readonly stopTimeoutMs?: number;
  /**
   * Called for an event that does not match the topic's definition; the event is then skipped. By default, the consumer
   * throws at that event.
   */
  readonly onInvalid?: (error: EventDataError, delivery: Delivery) => unknown;
}

/** How `consume` collects events for one call. */
export interface ConsumeBatch {
  /** A call gets at most this many events. */
  readonly max: number;
  /** A call gets fewer than `max` events once the oldest event has waited this long. */
  readonly ms: number;
}

/** The options of `consume`. */
export interface ConsumeOptions<Batch extends ConsumeBatch | undefined = undefined>
  extends Omit<ConsumerOptions, 'ack' | 'unackedMax'> {
  /** How many calls of your function may run at once. A key is never in two of them. Default 1. */
  readonly concurrency?: number;
  /** Makes your function get a list of events. Default: it gets one event. */
  readonly batch?: Batch;
}

/**
 * The function that `consume` calls. Its `signal` aborts when its result can no longer be committed: a stop or a rebalance has
 * waited for `stopTimeoutMs`, or the connection to the topic's process is lost.
 */
export type ConsumeWork<Topic, Batch, Result> = (
  events: Batch extends ConsumeBatch ? EventOf<Topic>[] : EventOf<Topic>,
  context: { readonly signal: AbortSignal },
) => Result;

/** What `consume` emits: the value that your function resolves with, or the values of an observable that it returns. */
export type ConsumeResult<Result> = Awaited<Result> extends Observable<infer Value> ? Value : Awaited<Result>;

/** @throws TypeError, RangeError. Without the option `ack`, a loop that never acknowledges would stall in silence. */
export function checkConsumerOptions(options: ConsumerOptions): void {
  checkOptionNames('consumer', options, CONSUMER_OPTIONS);
  if (options?.ack !== 'manual')
    throw new TypeError(
      "consumer: it commits only what you acknowledge, so set ack: 'manual', and call each delivery's ack() after its work. " +
        'Or use consume(), which commits when your function has ended',
    );
  const { unackedMax = PULL_MAX, stopTimeoutMs = 0 } = options;
  if (options.from !== undefined) checkPlace('from', options.from);
  checkWhole('unackedMax', unackedMax, [1, UNACKED_MAX]);
  checkWhole('stopTimeoutMs', stopTimeoutMs, [0, TIMER_MAX_MS]);
}

/**
 * Checks the arguments at the call. If a mistake became an error of the observable, `retry` would repeat it forever.
 * @throws TypeError, RangeError
 */
export function checkConsume(options: ConsumeOptions<ConsumeBatch | undefined>, work: unknown): void {
  checkOptionNames('consume', options, CONSUME_OPTIONS, (name) =>
    CONSUMER_OPTIONS.includes(name) ? 'It acknowledges when your work has ended' : undefined,
  );
  if (typeof options?.group !== 'string') throw new TypeError("consume: expected options such as { group: 'report' }");
  if (typeof work !== 'function') throw new TypeError('consume: expected a function as the third argument');
  const { concurrency = 1, batch = { max: 1, ms: 0 }, stopTimeoutMs = 0 } = options;
  if (options.from !== undefined) checkPlace('from', options.from);
  checkOptionNames('the batch of consume', batch, ['max', 'ms']);
  checkWhole('stopTimeoutMs', stopTimeoutMs, [0, TIMER_MAX_MS]);
  checkWhole('concurrency', concurrency, [1, UNACKED_MAX]);
  checkWhole('batch.max', batch?.max, [1, Math.floor(UNACKED_MAX / concurrency)]);
  checkWhole('batch.ms', batch.ms, [0, TIMER_MAX_MS]);
}

/** Anything else would count as a time that no event has, and skip the whole topic. @throws TypeError */
export function checkPlace(name: string, place: TopicPlace): void {
  if (place === 'start' || place === 'end') return;
  const [[key, value] = [], ...others] = Object.entries(place ?? {}).filter(([, one]) => one !== undefined);
  if (others.length === 0 && (key === 'offset' || key === 'timeMs') && Number.isFinite(value)) return;
  throw new TypeError(`${name}: expected "start", "end", { offset } or { timeMs }, found ${JSON.stringify(place)}`);
}

function checkWhole(name: string, value: number, [min, max]: readonly [number, number]): void {
  if (!Number.isInteger(value) || value < min || value > max)
    throw new RangeError(`${name}: expected a whole number from ${min} to ${max}, found ${value}`);
}
