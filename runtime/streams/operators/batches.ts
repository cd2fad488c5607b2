/**
 * Stands between the loop and `batch-run.ts`. It prepares the states and the limits of time for a batch, and turns the result into
 * outcomes. For that, it cuts each range where its events part: at one that has failed, and where the batch has ended (E640).
 */

import type { PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import type { GivenUp } from '../../../core/events/scheduling/poison.ts';
import type { PlacedDiscard } from '../../../core/hooks/operator-host.ts';
import { invariant } from '../../../core/kit/assert.ts';
import type { Outcome } from '../../pipelines/base/handler/outcome.ts';
import type { BatchOutcomes } from './batch-outcomes.ts';
import type { BatchResult, FailedEvent } from './batch-run.ts';
import { prepareTime, type RunnerParts, statesOf } from './runner-parts.ts';

/** A pause, a tick and the first results wait for the end of a batch. A handler after the operators gets its batches whole. */
const BATCH_MS_MAX = 250;

/** The events of a batch, by what has become of them. */
interface Sorted {
  readonly done: PendingEvent[];
  readonly left: PendingEvent[];
  /** Those among `done` that are given up. */
  readonly failed: Map<PendingEvent, GivenUp>;
  readonly discarded: Map<PendingEvent, PlacedDiscard>;
  /** fates.ts decides about these. */
  readonly failures: Outcome[];
}

export class Batches {
  readonly #parts: RunnerParts;
  readonly #outcomes: BatchOutcomes;

  constructor(parts: RunnerParts, outcomes: BatchOutcomes) {
    this.#parts = parts;
    this.#outcomes = outcomes;
  }

  async run(batch: readonly PendingEvent[]): Promise<readonly Outcome[]> {
    const result = await this.#apply(batch);
    if (result === null) return [{ status: 'returned', events: batch }];
    const sorted = this.#sortAll(batch, result);
    const { done, left, failures } = sorted;
    const others = [...failures, { status: 'returned', events: left } as const];
    if (done.length === 0) return others;
    const outcome = await this.#outcomes.of(done, result.output, sorted);
    if (outcome !== null) return [outcome, ...others];
    return [{ status: 'returned', events: [...done, ...others.flatMap(({ events }) => events)] }];
  }

  /** Null if all of it has to run again. */
  async #apply(batch: readonly PendingEvent[]): Promise<BatchResult | null> {
    const parts = this.#parts;
    const inputs = batch.map((one) => ({
      events: one.delivery,
      mayGiveUp: parts.failedEvents.mayGiveUp(one),
      ...parts.calls?.inputOf(one),
    }));
    const states = await statesOf(parts, [...new Set(batch.map(({ partition }) => partition))]);
    if (states === null) return null;
    if (parts.clocks !== null) await parts.clocks.load(states, 'batch');
    prepareTime(parts, states);
    parts.clocks?.beforeBatch(batch.map(({ delivery }) => delivery));
    const { rollbacks } = this.#outcomes;
    const isVoid = (): boolean => rollbacks !== this.#outcomes.rollbacks || parts.closing.signal.aborted;
    const msMax = parts.stage === null ? BATCH_MS_MAX : Infinity;
    return await parts.site.batch({ inputs, states, msMax, isVoid });
  }

  #sortAll(batch: readonly PendingEvent[], { done, failed, discarded }: BatchResult): Sorted {
    const sorted: Sorted = { done: [], left: [], failed: new Map(), discarded: new Map(), failures: [] };
    const ended = new Set<number>();
    for (const [input, pending] of batch.entries()) {
      const count = done[input] ?? 0;
      const { partition } = pending;
      invariant(count === 0 || !ended.has(partition), 'E33: a batch passes over no event', { partition });
      if (count < pending.count) ended.add(partition);
      const discard = discarded.get(input);
      if (discard !== undefined && !pending.isRange) sorted.discarded.set(pending, discard);
      this.#sort(pending, count, failed.length === 0 ? failed : failed.filter((one) => one.input === input), sorted);
    }
    return sorted;
  }

  /** Adds the events of one input to those lists. @param count  how many are done */
  #sort(pending: PendingEvent, count: number, failed: readonly FailedEvent[], sorted: Sorted): void {
    const { ranges } = this.#parts;
    let rest: PendingEvent | null = pending;
    let position = 0;
    /** Cuts off the events up to this position. */
    const upTo = (end: number): readonly PendingEvent[] => {
      const head = rest;
      if (head === null || end <= position) return [];
      rest = end - position < head.count ? ranges.split(head, end - position) : null;
      position = end;
      return [head];
    };
    for (const one of failed) {
      sorted.done.push(...upTo(one.at));
      for (const event of upTo(one.at + 1)) this.#addFailed(event, one, sorted);
    }
    sorted.done.push(...upTo(count));
    if (rest !== null) sorted.left.push(rest);
  }

  #addFailed(event: PendingEvent, { delivery, failure, by, thrown, isGivenUp }: FailedEvent, sorted: Sorted): void {
    const { ranges, calls, reports } = this.#parts;
    if (event.isRange) ranges.replace(event, delivery);
    // A call that has failed is reported already.
    if (thrown !== undefined && !calls?.hasFailedCall(event)) reports?.onThrown(event, thrown);
    if (isGivenUp && by !== undefined) {
      sorted.done.push(event);
      sorted.failed.set(event, this.#parts.failedEvents.giveUp(event, failure, by));
    } else sorted.failures.push({ status: 'failed', events: [event], failure, ...(by && { by }) });
  }
}
