/**
 * Results that a later operator or step has thrown an `UnavailableError` on (E540). They stay in the state, and are tried again after a
 * backoff. After `retry.unavailableMs`, they fail alone like other bad results.
 *
 * | result | what waits |
 * |---|---|
 * | a value of `lookup` or `process`, if its step asks for that | only its key (lone-waits.ts). The call counts, unless too many values wait |
 * | any other | its partition. The event or tick that has released it is undone, and runs again |
 *
 * Either holds up the time. If each window waited anew for a target that stays away, the partition would fall behind for ever. So once a
 * wait has run out, the partition's results fail at once, until none has met an outage for `unavailableMs`.
 */

import type { WaitAlone } from '../../../core/events/operators/key-holder.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import { type Failure, failureOf } from '../../../core/events/results/failure.ts';
import { decideAfterFailure, UNAVAILABLE_MS } from '../../../core/events/scheduling/poison.ts';
import type { CompleteOutput } from '../../../core/hooks/operator-host.ts';
import { logFailure } from '../../events/shared/pipeline-log.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { quickRetryOf } from '../../pipelines/base/config/handler-defaults.ts';
import type { HandlingConfig } from '../../pipelines/base/config/pipeline-config.ts';
import { givesUpResults } from './bad-results.ts';
import { LoneWaits, type Wait } from './lone-waits.ts';

/** Ticks come each second, and a longer backoff would skip those of all operators. */
const TICK_BACKOFF_MAX_MS = 500;
/** If a call is this late, it no longer waits: its event was cancelled, its partition has moved, or events have done a tick's work. */
const LAPSE_MS = 10_000;

interface Call {
  readonly partition: number;
  readonly by: 'event' | 'tick';
}

export class WaitingResults {
  /** While it is false, a call needs `after` only if a result has failed, and `before` only for another partition or kind of call. */
  hasWaits = false;
  readonly #handling: Pick<HandlingConfig, 'retry' | 'onPoison'>;
  readonly #unavailableMs: number;
  readonly #seams: Seams;
  /** By partition. A tick with nothing to do says nothing of the results that an event releases. */
  readonly #waits = { event: new Map<number, Wait>(), tick: new Map<number, Wait>() };
  readonly #lone = new Map<number, LoneWaits>();
  /** By partition: the elapsed time until which its results don't wait. */
  readonly #givenUpUntilMs = new Map<number, number>();
  /** Of the running call. */
  #state: PartitionState | null = null;
  #by: Call['by'] = 'event';

  constructor(handling: HandlingConfig, seams: Seams) {
    this.#handling = { retry: quickRetryOf(handling), onPoison: handling.onPoison };
    this.#unavailableMs = handling.retry.unavailableMs ?? UNAVAILABLE_MS;
    this.#seams = seams;
  }

  /** Why results wait; null if none does. */
  get outage(): string | null {
    const { event, tick } = this.#waits;
    if (event.size + tick.size + this.#lone.size === 0) return null;
    return (
      [...event.values(), ...tick.values(), ...this.#currentLoneWaits()].find((wait) => this.#isCurrent(wait))
        ?.message ?? null
    );
  }

  /** The scheduler keeps the backoff of an event. */
  holdsTick(partition: number): boolean {
    const wait = this.#waits.tick.get(partition);
    return wait !== undefined && this.#seams.clock.elapsedMs() < wait.atMs;
  }

  hasLoneWaits(partition: number): boolean {
    return this.#lone.has(partition);
  }

  /** How long it is until one of the partition's keys is due again. Infinity if none waits. */
  untilRetryMs(partition: number): number {
    const nextMs = this.#lone.size === 0 ? Infinity : (this.#lone.get(partition)?.nextMs ?? Infinity);
    return nextMs === Infinity ? nextMs : Math.max(0, nextMs - this.#seams.clock.elapsedMs());
  }

  /** Has the next call try each key, and forget those that are gone. */
  releaseKeys(partition: number): void {
    this.#lone.get(partition)?.releaseUpTo(Infinity);
  }

  before(state: PartitionState, by: Call['by']): void {
    this.#state = state;
    this.#by = by;
    this.hasWaits = this.#waits.event.size + this.#waits.tick.size + this.#lone.size > 0;
    const waits = this.#lone.size === 0 ? undefined : this.#lone.get(state.partition);
    if (waits?.state === state) waits.releaseUpTo(this.#seams.clock.elapsedMs());
    else if (waits !== undefined) this.#forgetKeys(state.partition);
  }

  readonly waitAlone: WaitAlone = (holder, { key, id, error }) => {
    const [failure, { partition }] = [failureOf(error), holder];
    if (!failure.isUnavailable || !givesUpResults(this.#handling)) return false;
    const waits = this.#lone.get(partition) ?? new LoneWaits(this.#state);
    const known = waits.of(holder, key);
    const earlier = known?.id === id && this.#isCurrent(known) ? known : undefined;
    const by = earlier?.by ?? this.#by;
    const wait = this.#nextWait(failure, { partition, by }, earlier);
    if (wait === null) {
      this.#giveUp(partition);
      return false;
    }
    if (waits.isEmpty) this.#log(partition, failure);
    waits.hold({ ...wait, holder, key, id, by }, this.#seams.clock.elapsedMs());
    this.#lone.set(partition, waits);
    this.hasWaits = true;
    return true;
  };

  /**
   * @param failures  the call's outputs, or none if no result has failed
   * @param hasMoreDue  whether the call has left some of what is due
   * @returns null if the call counts. Otherwise undo it: the failure makes the event wait without using an attempt
   */
  after(failures: readonly CompleteOutput[], { partition }: PartitionState, hasMoreDue: boolean): Failure | null {
    const by = this.#by;
    const failure = failures.length === 0 ? null : unavailableIn(failures);
    const waits = this.#waits[by];
    if (failure === null) {
      if (waits.size > 0) waits.delete(partition);
      return this.#lone.size === 0 ? null : this.#afterLoneWaits(partition, hasMoreDue);
    }
    const { event, tick } = this.#waits;
    const earlier = [event.get(partition), tick.get(partition)].find((wait) => wait && this.#isCurrent(wait));
    const wait = this.#nextWait(failure, { partition, by }, earlier);
    if (wait === null) return this.#giveUp(partition);
    waits.set(partition, wait);
    this.hasWaits = true;
    if (wait.outage.tries === 1) this.#log(partition, failure);
    return { ...failure, usesAttempt: false, retryAfterMs: Math.max(0, wait.atMs - this.#seams.clock.elapsedMs()) };
  }

  /** One for each partition. Those that have lapsed would keep the state of a partition that has moved. */
  *#currentLoneWaits(): Iterable<Wait> {
    for (const [partition, waits] of this.#lone) {
      const wait = waits.find((one) => this.#isCurrent(one));
      if (wait === undefined) this.#forgetKeys(partition);
      else yield wait;
    }
  }

  #afterLoneWaits(partition: number, hasMoreDue: boolean): Failure | null {
    const waits = this.#lone.get(partition);
    if (waits === undefined) return null;
    if (waits.isFull) {
      const { message = '' } = waits.find(() => true) ?? {};
      const retryAfterMs = this.untilRetryMs(partition);
      return { message, retryable: true, isUnavailable: true, usesAttempt: false, retryAfterMs };
    }
    if (!hasMoreDue) waits.forgetReleased(this.#seams.clock.elapsedMs());
    if (waits.isEmpty) this.#lone.delete(partition);
    return null;
  }

  #log(partition: number, failure: Failure): void {
    const text = `results in partition ${partition} wait for an unavailable target`;
    logFailure(this.#seams.log, { kind: 'waiting results', text }, failure);
  }

  #forgetKeys(partition: number): void {
    this.releaseKeys(partition);
    this.#lone.delete(partition);
  }

  #giveUp(partition: number): null {
    for (const waits of Object.values(this.#waits)) waits.delete(partition);
    this.#forgetKeys(partition);
    this.#givenUpUntilMs.set(partition, this.#seams.clock.elapsedMs() + this.#unavailableMs);
    return null;
  }

  /** Null if the results fail now. */
  #nextWait(failure: Failure, { partition, by }: Call, earlier: Wait | undefined): Wait | null {
    const nowMs = this.#seams.clock.elapsedMs();
    if (nowMs < (this.#givenUpUntilMs.get(partition) ?? nowMs)) return null;
    const { retry, onPoison } = this.#handling;
    const maxDelayMs = by === 'tick' ? Math.min(retry.maxDelayMs, TICK_BACKOFF_MAX_MS) : retry.maxDelayMs;
    const next = decideAfterFailure(
      {
        kind: 'event',
        attempt: 1,
        together: 1,
        failure: { ...failure, retryable: false },
        outage: earlier?.outage ?? null,
        chance: this.#seams.random(),
        nowMs,
      },
      { retry: { ...retry, maxDelayMs }, onPoison },
    );
    if (next.type !== 'retry' || next.outage === null) return null;
    const { outage } = next;
    // The error's `retryAfterMs` may be longer.
    return { outage, atMs: Math.min(next.atMs, outage.sinceMs + this.#unavailableMs), message: failure.message };
  }

  #isCurrent({ atMs }: Wait): boolean {
    return this.#seams.clock.elapsedMs() < atMs + LAPSE_MS;
  }
}

function unavailableIn(outputs: readonly CompleteOutput[]): Failure | null {
  for (const output of outputs) {
    const failure = output.failure && failureOf(output.failure.error.cause);
    if (failure?.isUnavailable) return failure;
  }
  return null;
}
