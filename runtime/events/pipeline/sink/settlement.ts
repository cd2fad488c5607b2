/**
 * Decides what follows from each outcome: a commit, a retry, a dead letter, or a key that is parked.
 *
 * An attempt is settled once: finished, or put back into the order. Nothing here outlives the sink.
 */

import type { DeadLetter, Delivery } from '../../../../core/events/contracts.ts';
import { type Failure, FencedError, failureOf } from '../../../../core/events/results/failure.ts';
import { type RefusalReason, refusal } from '../../../../core/events/results/reply.ts';
import type { Attempt } from '../../../../core/events/scheduling/attempt.ts';
import { decideAfterFailure } from '../../../../core/events/scheduling/poison.ts';
import { LONG_WAIT_MS } from '../../../../core/events/scheduling/store-plan.ts';
import { keyRecordText, parseKeyRecord, timerIn, withoutTimer } from '../../../../core/events/state/key-record.ts';
import { PluginError } from '../../../../core/kit/errors.ts';
import { pauseAfter } from '../../../kit/retry.ts';
import { CauseLog } from '../../shared/pipeline-log.ts';
import { momentOf } from '../../shared/seams.ts';
import { letterOf } from '../dead-letters/dead-letters.ts';
import type { DoneOutcome, FailedOutcome, Outcome, StepName } from '../handler/outcome.ts';
import { addressOf, CommitQueue, type Step, type StepListener } from './commit-queue.ts';
import type { SinkParts } from './sink-parts.ts';

const NOTHING = Object.freeze({});

export class Settlement implements StepListener {
  readonly commits: CommitQueue;
  /** Since the start. `fenced`: events whose partition had moved by the time they were handled; their effects were discarded. */
  readonly counts = { handled: 0, retried: 0, skipped: 0, expired: 0, fenced: 0 };
  /** Finished events whose offsets are still being committed, outside a transaction. */
  committing = 0;
  /** The elapsed time since which none of these commits has finished, or null if no commit is pending. */
  committingSinceMs: number | null = null;
  /** The failure of the last call, if it reported an unavailable target. */
  away: string | null = null;
  /** The stop timeout has expired, so a failure is most likely caused by the abort, not by the event. */
  isGivingUp = false;
  readonly #parts: SinkParts;
  readonly #causes: CauseLog;
  /** How many times each step was rejected and retried. */
  readonly #refusals = new WeakMap<Step, number>();
  /** Elapsed time of the last success. */
  #succeededMs = Number.NEGATIVE_INFINITY;

  constructor(parts: SinkParts) {
    this.#parts = parts;
    this.commits = new CommitQueue(parts, this);
    this.#causes = new CauseLog(parts.seams.log);
  }

  settle(outcome: Outcome): void {
    if (outcome.status === 'returned') return this.#putBack(outcome.attempts);
    if (outcome.status === 'failed') return this.#onFailed(outcome);
    this.away = null;
    this.#succeededMs = this.#parts.seams.clock.elapsedMs();
    if (outcome.status === 'done') this.commit(outcome);
    else this.#onPlain(outcome.attempts);
  }

  /** @param onOver  for the result of a tick, which has no attempts */
  commit(
    { attempts, result, record, staged, letters, skipped, unhandled }: DoneOutcome,
    onOver?: Step['onOver'],
  ): void {
    const { runner } = this.#parts;
    // A batch is committed before its keys continue.
    const release = runner.unit === 'batch' && runner.order === 'key' ? this.#hold(attempts) : onOver;
    this.#end({ attempts, fate: 'handled', result, record, staged, letters, skipped, unhandled, onOver: release });
  }

  /** Settles events that never start: they have expired, or the topic's schema refuses them. */
  expire(attempts: readonly Attempt[]): void {
    const { handler, seams } = this.#parts;
    const now = new Date(seams.clock.now()).toISOString();
    for (const attempt of attempts) {
      const { schemaFault } = attempt.delivery;
      if (schemaFault !== undefined) {
        // No plugin has seen it, so none is blamed.
        const cause = { plugin: 'schemas', hook: 'schema', message: schemaFault };
        void this.giveUp(attempt, { ...this.#letterOf(attempt, cause), cause, attempts: 0 });
        continue;
      }
      this.counts.expired += 1;
      const message = `it expired at ${attempt.delivery.event.expiresat}, before ${now}`;
      if (handler.onExpired === 'drop')
        this.#end({ attempts: [attempt], fate: 'expired', result: refusal(attempt.delivery, 'expired', message) });
      else void this.giveUp(attempt, this.#letterOf(attempt, { message }), { reason: 'expired' });
    }
  }

  /** A timer that was cancelled or moved while its firing waited. */
  skipFiring(attempt: Attempt): void {
    this.#end({ attempts: [attempt], fate: 'nothing', result: NOTHING });
  }

  /**
   * Gives up on an event permanently. Its key waits until that is committed, because the event would be lost without
   * its dead letter.
   * @param letter  null: it is only counted
   * @param why  the message for the caller of a request. Default: the dead letter's
   * @returns a promise that resolves once that is committed
   */
  async giveUp(
    attempt: Attempt,
    letter: DeadLetter | null,
    why: { readonly reason?: RefusalReason; readonly message?: string } = {},
  ): Promise<void> {
    const { order, letters } = this.#parts;
    const release = this.#hold([attempt]);
    const record = this.#withoutTimer(attempt, letter === null ? 'over' : 'dead');
    order.end(attempt);
    const opening = letter === null ? null : letters.open();
    if (opening !== null) await opening;
    await new Promise<void>((resolve) => {
      const onOver = (): void => resolve(release());
      const fate = letter === null ? 'skipped' : 'dead-letter';
      this.#end({
        attempts: [attempt],
        fate,
        result: refusal(attempt.delivery, why.reason ?? fate, why.message ?? letter?.cause.message ?? ''),
        record,
        letters: letter === null ? undefined : [letter],
        onOver,
      });
      if (opening !== null) this.commits.run();
    });
  }

  onCommitted(steps: readonly Step[], isSettled: boolean): void {
    const [all, handled]: [Attempt[], Attempt[]] = [[], []];
    for (const { attempts, fate, skipped = 0, unhandled = 0 } of steps) {
      this.counts.handled -= unhandled;
      this.counts.skipped += skipped + (fate === 'skipped' ? attempts.length : 0);
      for (const attempt of attempts) {
        all.push(attempt);
        if (fate === 'handled') handled.push(attempt);
      }
    }
    this.#finish(all, { isSettled, handled });
    for (const { onOver, result } of steps) {
      if (result.replies !== undefined) for (const reply of result.replies) this.#parts.replies.deliver(reply);
      onOver?.(true);
    }
  }

  onVoid(step: Step): void {
    const isFenced = step.attempts.some(({ isDropped }) => isDropped);
    this.#undo(step, isFenced ? 'fenced' : 'refused');
    if (step.fate === 'handled') this.counts.fenced += step.attempts.filter(({ isDropped }) => isDropped).length;
    this.#putBack(step.attempts);
    step.onOver?.(false);
  }

  onRefused(step: Step, error: unknown): void {
    const { attempts } = step;
    if (error instanceof FencedError) this.#onFenced(step);
    else if (step.fate !== 'handled') return this.#tryAgain(step, error);
    else {
      const failure = failureOf(error);
      this.#undo(step, 'refused');
      if (attempts.length > 0) this.#fail(attempts, failure, this.#parts.step);
      else this.#parts.seams.log.warn(`the result of a timed action was refused: ${failure.message}`, failure.stack);
    }
    step.onOver?.(false);
  }

  #onPlain(attempts: readonly Attempt[]): void {
    const { order } = this.#parts;
    const settled: Delivery[] = [];
    for (const attempt of attempts) {
      if (attempt.isDropped || !order.isPlain(attempt))
        this.#end({ attempts: [attempt], fate: 'handled', result: NOTHING });
      else {
        settled.push(attempt.delivery);
        order.finish(attempt);
      }
    }
    this.#settleOffsets(settled);
    this.#reportHandled(settled);
  }

  #end(step: Step): void {
    const { order, store } = this.#parts;
    const [first] = step.attempts;
    if (step.record !== undefined && first?.isVoid === false && !first.isDropped)
      store.keys.stage(addressOf(step), step.record);
    for (const attempt of step.attempts) order.end(attempt);
    this.commits.add(step);
  }

  #finish(
    attempts: readonly Attempt[],
    { isSettled, handled }: { isSettled: boolean; handled: readonly Attempt[] },
  ): void {
    const { order, store, hooks } = this.#parts;
    if (!isSettled) this.#settleOffsets(attempts.flatMap((attempt) => (attempt.hasCredit ? attempt.delivery : [])));
    for (const attempt of attempts) {
      if (attempt.isTimer && !attempt.isDropped) store.keys.endFiring(addressOf({ attempts: [attempt] }));
      order.finish(attempt);
    }
    if (hooks.handled.isUsed()) this.#reportHandled(handled.map(({ delivery }) => delivery));
    else this.counts.handled += handled.length;
  }

  /** Later events of their keys need not wait for this: a commit with a later event has the earlier ones too. */
  #settleOffsets(deliveries: readonly Delivery[]): void {
    const { subscription, pipeline, seams, onChange } = this.#parts;
    if (deliveries.length === 0) return;
    this.committing += deliveries.length;
    this.committingSinceMs ??= seams.clock.elapsedMs();
    const settle = async (): Promise<void> => await subscription.settle(deliveries);
    void settle()
      // The effects are applied. If the propagator forgets the offsets it may deliver the events again, as its guarantee says.
      .catch((error: unknown) => seams.log.warn(new PluginError(pipeline, 'propagator settle', error).message))
      .then(() => {
        this.committing -= deliveries.length;
        this.committingSinceMs = this.committing === 0 ? null : seams.clock.elapsedMs();
        onChange();
      });
  }

  #reportHandled(deliveries: readonly Delivery[]): void {
    const { hooks, pipeline, topic } = this.#parts;
    this.counts.handled += deliveries.length;
    if (deliveries.length === 0 || !hooks.handled.isUsed()) return;
    const events = deliveries.map(({ event }) => event);
    hooks.handled.call(events, { pipeline, topic });
  }

  #onFailed({ attempts, failure, by = this.#parts.step, lingering }: FailedOutcome): void {
    if (lingering !== undefined) {
      const release = this.#hold(attempts);
      void lingering.then(release).then(this.#parts.onChange);
    }
    if (this.isGivingUp) return this.#putBack(attempts);
    this.away = failure.isUnavailable === true ? failure.message : null;
    this.#fail(attempts, failure, by);
  }

  #fail(attempts: readonly Attempt[], failure: Failure, by: StepName): void {
    const { handler, seams, order } = this.#parts;
    const now = momentOf(seams.clock);
    for (const attempt of attempts) {
      if (attempt.isVoid || attempt.isDropped) {
        order.putBack(attempt);
        continue;
      }
      const failed = { attempt: attempt.number, together: attempts.length, failure, chance: seams.random() };
      const decision = decideAfterFailure(
        { ...failed, outage: order.outageOf(attempt), nowMs: now.elapsedMs },
        handler,
      );
      if (decision.type === 'retry') {
        const { isCounted, atMs, outage } = decision;
        if (isCounted) this.counts.retried += 1;
        order.retry(attempt, decision, now, failure.message);
        // While nothing succeeds, the backlog is better off in its topic.
        const isPartial = outage !== null && this.#succeededMs > outage.sinceMs;
        if (isPartial && atMs - outage.sinceMs > LONG_WAIT_MS) order.storeLineOf(attempt);
      } else if (decision.type === 'park' || decision.type === 'stop') {
        this.#park(attempt, decision.type, this.#letterOf(attempt, failure, by));
      } else
        void this.giveUp(attempt, decision.type === 'skip' ? null : this.#letterOf(attempt, failure, by), {
          message: failure.message,
        });
    }
  }

  #park(attempt: Attempt, how: 'park' | 'stop', letter: DeadLetter): void {
    const { key, partition, offset } = attempt.delivery;
    this.#parts.order.park(attempt, { scope: how === 'park' ? 'key' : 'partition', letter });
    const what = how === 'stop' ? `partition ${partition} is stopped` : `key ${JSON.stringify(key)} is parked`;
    this.#causes.warn(`${what} behind event ${partition}/${offset}, until it is released`, letter.cause);
  }

  /** Another member now owns one of these events. It is unknown which, so each is retried separately. */
  #onFenced(step: Step): void {
    const { attempts } = step;
    const [only] = attempts;
    this.#undo(step, 'fenced');
    // The index and the timers deliver nothing again, so theirs stay until the partition is dropped.
    if (only !== undefined && attempts.length === 1 && (only.hasCredit || only.isDropped)) {
      this.counts.fenced += 1;
      return this.#parts.order.finish(only);
    }
    const now = momentOf(this.#parts.seams.clock);
    for (const attempt of attempts) {
      const atMs = attempt.hasCredit ? 0 : now.elapsedMs + LONG_WAIT_MS;
      this.#parts.order.retry(
        attempt,
        { atMs, attempt: attempt.number, isAlone: attempts.length > 1, outage: null },
        now,
      );
    }
  }

  /** An event that is given up has no attempt left to fail, so its step is tried for as long as the pipeline lives. */
  #tryAgain(step: Step, error: unknown): void {
    const { seams, signal, letters } = this.#parts;
    const refusals = (this.#refusals.get(step) ?? 0) + 1;
    this.#refusals.set(step, refusals);
    const what =
      step.fate === 'dead-letter' ? `topic ${letters.topic?.name} refuses a dead letter` : 'a commit is refused';
    if (refusals === 1)
      this.#causes.warn(`${what}, and is tried again`, { ...this.#parts.step, message: String(error) });
    pauseAfter(refusals, seams, signal).then(
      () => {
        this.commits.add(step);
        this.commits.run();
      },
      () => {}, // closed
    );
  }

  /** Discards what the step has staged, and everything that builds on it. */
  #undo(step: Step, why: 'refused' | 'fenced'): void {
    const { order, store } = this.#parts;
    step.staged?.aborted(why);
    if (this.#parts.hasState && step.attempts[0]?.isDropped === false) store.keys.discard(addressOf(step));
    order.voidAfter(step.attempts);
  }

  #putBack(attempts: readonly Attempt[]): void {
    for (const attempt of attempts) this.#parts.order.putBack(attempt);
  }

  /** Blocks their keys from starting anything. @returns a function that unblocks them */
  #hold(attempts: readonly Attempt[]): () => void {
    const releases = attempts.flatMap((one, at) =>
      one.line === attempts[at - 1]?.line ? [] : this.#parts.order.hold(one),
    );
    return () => {
      for (const release of releases) release();
    };
  }

  /** The key's record once the timer that is given up is gone; undefined for an event. */
  #withoutTimer(attempt: Attempt, how: 'over' | 'dead'): string | null | undefined {
    const timer = attempt.isTimer ? timerIn(attempt.delivery.event) : null;
    if (timer === null) return undefined;
    const record = parseKeyRecord(this.#parts.store.keys.latest(addressOf({ attempts: [attempt] })));
    return keyRecordText(withoutTimer(record, timer, how));
  }

  #letterOf(
    { delivery, number }: Attempt,
    failure: Pick<Failure, 'message' | 'stack'>,
    by = this.#parts.step,
  ): DeadLetter {
    const { pipeline, seams } = this.#parts;
    return letterOf(delivery, { pipeline, attempts: number, failure, by, nowMs: seams.clock.now() });
  }
}
