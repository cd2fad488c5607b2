/**
 * Runs a batch of events through the operators, in the order of their offsets.
 *
 * An event that makes an operator throw is not retried. Usually its batch gives it up (failed-events.ts). Otherwise the later events of its
 * partition move to the next batch, so that none overtakes it.
 * Bound: a batch ends before the event that would bring it above `changesMax` outputs and changed keys, and after the one that brings
 * its outputs to `BYTES_MAX`.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { PartitionState } from '../../../../core/events/operators/partition-state.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import { type ChainOutput, OperatorError } from '../../../../core/hooks/operator-chain.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import { causeOf, deriveId, withOwnIdentity } from '../../base/handler/causes.ts';
import type { Outcome } from '../../base/handler/outcome.ts';
import { type Applied, Applier, hasThrown } from './applier.ts';
import type { BatchOutcomes } from './batch-outcomes.ts';
import { type BatchOutput, emptyOutput } from './batch-output.ts';
import { FAILED_MAX, failureIn, stepOf } from './failed-events.ts';
import { pastOperators } from './handler-stage.ts';
import { prepareTime, type RunnerParts, statesOf } from './runner-parts.ts';

const BYTES_MAX = 8 << 20;

interface AppliedBatch {
  readonly done: readonly PendingEvent[];
  readonly left: readonly PendingEvent[];
  readonly failed: readonly Outcome[];
  readonly output: BatchOutput;
}

export class Batches {
  readonly #parts: RunnerParts;
  readonly #applier: Applier;
  readonly #outcomes: BatchOutcomes;

  constructor(parts: RunnerParts, outcomes: BatchOutcomes) {
    this.#parts = parts;
    this.#applier = new Applier(parts);
    this.#outcomes = outcomes;
  }

  async run(batch: readonly PendingEvent[]): Promise<readonly Outcome[]> {
    const states = await statesOf(
      this.#parts,
      batch.map(({ partition }) => partition),
    );
    if (states === null) return [{ status: 'returned', events: batch }];
    if (this.#parts.clocks !== null) await this.#parts.clocks.load(states, 'batch');
    prepareTime(this.#parts, states);
    this.#parts.clocks?.beforeBatch(batch);
    const { done, left, failed, output } = await this.#applyLending(batch, states);
    for (const state of states.values()) if (!output.states.has(state.partition)) state.skip();
    const outcomes = [...failed, { status: 'returned', events: left } as const];
    if (done.length === 0) return outcomes;
    const outcome = await this.#outcomes.of(done, output);
    return outcome === null ? [{ status: 'returned', events: batch }] : [outcome, ...outcomes];
  }

  /** See lent-rows.ts. */
  async #applyLending(
    batch: readonly PendingEvent[],
    states: ReadonlyMap<number, PartitionState>,
  ): Promise<AppliedBatch> {
    const { lentRows } = this.#parts.chain;
    const undos = Array.from(states.values(), (state) => state.savepoint());
    lentRows.beginBatch();
    const applied = await this.#applyAll(batch, states);
    if (lentRows.endBatch() || applied.done.length === 0) return applied;
    for (const undo of undos) undo();
    return await this.#applyAll(batch, states);
  }

  /** Yields within the batch (E374). Ending the batch instead would write the same entries of the state many times. */
  async #applyAll(batch: readonly PendingEvent[], states: ReadonlyMap<number, PartitionState>): Promise<AppliedBatch> {
    const output = emptyOutput(this.#parts.refused?.begin('batch'));
    const rollbacks = this.#outcomes.rollbacks;
    const [done, left, failed]: [PendingEvent[], PendingEvent[], Outcome[]] = [[], [], []];
    const halted = new Set<number>();
    let applied = 0;
    const { clock } = this.#parts.seams;
    const undos = Array.from(states.values(), (state) => state.savepoint());
    for (const pending of batch) {
      const { delivery } = pending;
      const state = states.get(delivery.partition);
      if (state === undefined || halted.has(delivery.partition)) {
        left.push(pending);
        continue;
      }
      let act = () => this.#outputsOf(delivery, state);
      if (output.results?.isCareful) act = await output.results.withoutRefused(act, state);
      const mustYield = done.length > 0 && isTurnOver(clock);
      if (rollbacks !== this.#outcomes.rollbacks || (mustYield && !(await this.#survivesTurn()))) {
        for (const undo of undos) undo();
        return { done: [], left: batch, failed: [], output: emptyOutput() };
      }
      const roomMax = applied === 0 ? Number.POSITIVE_INFINITY : this.#parts.changesMax;
      const { offset, timeMs, topicId, replyId } = delivery;
      const options = { state, offset, timeMs, topicId, replyId, output, roomMax };
      const { sharedValues } = state;
      const discardsBefore = output.discards.length;
      const outcome = this.#applier.apply(act, options);
      noteDiscard(output, pending, discardsBefore);
      if (outcome !== 'applied' && state.sharedValues > sharedValues && applied > 0) {
        // The event may have changed a large value in place, which only the start of the batch has as it was.
        for (const undo of undos) undo();
        const at = batch.indexOf(pending);
        for (const one of states.values()) one.resolveDoubts(() => this.#runAgain([...done, pending], one));
        const again = await this.#applyAll(batch.slice(0, at), states);
        return { ...again, left: [...again.left, ...batch.slice(at)] };
      }
      const givenUp = hasThrown(outcome) ? this.#parts.failedEvents.giveUp(pending, outcome.error) : null;
      if (outcome === 'applied') applied += 1;
      if (givenUp !== null) output.failed.set(pending, givenUp);
      if (outcome === 'applied' || givenUp !== null) done.push(pending);
      else {
        halted.add(delivery.partition);
        if (typeof outcome === 'string') left.push(pending);
        else failed.push(failedOutcome(pending, outcome));
      }
      if (outcome === 'no room' || output.failed.size === FAILED_MAX || output.bytes >= BYTES_MAX)
        for (const partition of states.keys()) halted.add(partition);
    }
    return { done, left, failed, output };
  }

  /** Only to see what these events change in place. */
  #runAgain(events: readonly PendingEvent[], state: PartitionState): void {
    for (const { delivery } of events) {
      try {
        if (delivery.partition === state.partition) this.#outputsOf(delivery, state);
      } catch {
        // Its real call deals with that.
      }
    }
  }

  /** Lets the host run. @returns false if the batch has to start again, because the state that it builds on is gone */
  async #survivesTurn(): Promise<boolean> {
    const { seams, closing } = this.#parts;
    const rollbacks = this.#outcomes.rollbacks;
    await takeTurn(seams.clock);
    return rollbacks === this.#outcomes.rollbacks && !closing.signal.aborted;
  }

  #outputsOf(delivery: Delivery, state: PartitionState): readonly ChainOutput[] {
    const { chain, seams, stage, to, round, storedName: pipeline, replayClock } = this.#parts;
    const { event } = delivery;
    const handled = stage === null ? null : pastOperators(event);
    if (handled !== null) return chain.bypass(handled);
    const nowMs = seams.clock.now();
    this.#parts.clocks?.beforeEvent(state);
    replayClock?.beforeEvent(delivery, state);
    const entry = this.#parts.badResults.entryOf(event);
    const outputs = chain.apply(entry.event, state, nowMs, entry.at);
    return outputs.map((output, index) => {
      if (output.failure !== undefined) return output;
      const topic = output.topic ?? (stage === null ? to : null) ?? delivery.topic;
      const cause = (): string => deriveId(causeOf(delivery, null), index);
      const own = withOwnIdentity(output.event, topic, { pipeline, round, cause });
      return own === output.event ? output : { ...output, event: own };
    });
  }
}

function failedOutcome(event: PendingEvent, outcome: Exclude<Applied, string>): Outcome {
  if (!hasThrown(outcome)) return { status: 'failed', events: [event], failure: outcome.waitsFor };
  const { error } = outcome;
  const by = error instanceof OperatorError ? { by: stepOf(error) } : {};
  return { status: 'failed', events: [event], failure: failureIn(error), ...by };
}

/** A result that the event has only released may belong to another key, which an erase would not find in this key's timeline. */
function noteDiscard({ discards, discarded }: BatchOutput, pending: PendingEvent, first: number): void {
  if (discards.length === first) return;
  const own = discards.slice(first).find(({ isOfResult }) => !isOfResult);
  if (own !== undefined) discarded.set(pending, own);
}
