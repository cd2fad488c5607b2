/**
 * Results that a later operator or step has thrown an `UnavailableError` on (E540). They stay in the state: the event or tick that has
 * released them is undone, and runs again after a backoff. After `retry.unavailableMs`, they fail alone like other bad results.
 *
 * A wait holds up its whole partition. If each window waited anew for a target that stays away, the partition would fall behind for ever.
 * So once a wait has run out, the partition's results fail at once, until none has met an outage for `unavailableMs`.
 *
 * The chain and a definition's pass both flag a failed result in their outputs, so this one rule serves both.
 */

import { type Failure, failureOf } from '../../../../core/events/results/failure.ts';
import { decideAfterFailure, type Outage, UNAVAILABLE_MS } from '../../../../core/events/scheduling/poison.ts';
import type { ChainOutput } from '../../../../core/hooks/operator-chain.ts';
import { logFailure } from '../../../events/shared/pipeline-log.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { HandlingConfig } from '../../base/config/pipeline-config.ts';

/** Ticks come each second, and a longer backoff would skip those of all operators. */
const TICK_BACKOFF_MAX_MS = 500;
/** If a call is this late, it no longer waits: its event was cancelled, its partition has moved, or events have done a tick's work. */
const LAPSE_MS = 10_000;

export interface Call {
  readonly partition: number;
  readonly by: 'event' | 'tick';
}

interface Wait {
  readonly outage: Outage;
  /** The elapsed time of the next try. */
  readonly atMs: number;
  readonly message: string;
}

export class WaitingResults {
  readonly #handling: Pick<HandlingConfig, 'retry' | 'onPoison'>;
  readonly #unavailableMs: number;
  readonly #seams: Seams;
  /** By partition. A tick with nothing to do says nothing of the results that an event releases. */
  readonly #waits = { event: new Map<number, Wait>(), tick: new Map<number, Wait>() };
  /** By partition: the elapsed time until which its results don't wait. */
  readonly #givenUpUntilMs = new Map<number, number>();

  constructor(handling: Pick<HandlingConfig, 'retry' | 'onPoison'>, seams: Seams) {
    this.#handling = handling;
    this.#unavailableMs = handling.retry.unavailableMs ?? UNAVAILABLE_MS;
    this.#seams = seams;
  }

  /** Why results wait; null if none does. */
  get outage(): string | null {
    const { event, tick } = this.#waits;
    if (event.size + tick.size === 0) return null;
    return [...event.values(), ...tick.values()].find((wait) => this.#isCurrent(wait))?.message ?? null;
  }

  /** The executor keeps the backoff of an event. */
  holdsTick(partition: number): boolean {
    const wait = this.#waits.tick.get(partition);
    return wait !== undefined && this.#seams.clock.elapsedMs() < wait.atMs;
  }

  /** @returns null if the call counts. Otherwise undo it: the failure makes the executor wait without using an attempt */
  after(outputs: readonly ChainOutput[], call: Call): Failure | null {
    const failure = unavailableIn(outputs);
    const waits = this.#waits[call.by];
    if (failure === null) {
      if (waits.size > 0) waits.delete(call.partition);
      return null;
    }
    const wait = this.#nextWait(failure, call);
    if (wait === null) return this.#giveUp(call.partition);
    waits.set(call.partition, wait);
    const text = `results in partition ${call.partition} wait for an unavailable target`;
    if (wait.outage.tries === 1) logFailure(this.#seams.log, { kind: 'waiting results', text }, failure);
    return { ...failure, usesAttempt: false, retryAfterMs: Math.max(0, wait.atMs - this.#seams.clock.elapsedMs()) };
  }

  #giveUp(partition: number): null {
    for (const waits of Object.values(this.#waits)) waits.delete(partition);
    this.#givenUpUntilMs.set(partition, this.#seams.clock.elapsedMs() + this.#unavailableMs);
    return null;
  }

  /** Null if the results fail now. */
  #nextWait(failure: Failure, { partition, by }: Call): Wait | null {
    const nowMs = this.#seams.clock.elapsedMs();
    if (nowMs < (this.#givenUpUntilMs.get(partition) ?? nowMs)) return null;
    const { event, tick } = this.#waits;
    const earlier = [event.get(partition), tick.get(partition)].find((wait) => wait && this.#isCurrent(wait));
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

function unavailableIn(outputs: readonly ChainOutput[]): Failure | null {
  for (const output of outputs) {
    const failure = output.failure && failureOf(output.failure.error.cause);
    if (failure?.isUnavailable) return failure;
  }
  return null;
}
