/** Applies one event or tick to a partition's state, completely or not at all, and adds its outputs to those of its batch. */

import { keyOf } from '../../../../core/events/envelope/envelope.ts';
import { addCounts } from '../../../../core/events/operators/discard-rate.ts';
import { KeptBatch } from '../../../../core/events/operators/kept-batch.ts';
import type { PartitionState } from '../../../../core/events/operators/partition-state.ts';
import { StateFullError } from '../../../../core/events/operators/state-table.ts';
import { bytesOf } from '../../../../core/events/operators/state-values.ts';
import { UnclearStateError } from '../../../../core/events/operators/unclear-state.ts';
import type { Failure } from '../../../../core/events/results/failure.ts';
import { asRequest, type Reply } from '../../../../core/events/results/reply.ts';
import { replyTopicOf } from '../../../../core/events/topics/names.ts';
import { type ChainOutput, OperatorError } from '../../../../core/hooks/operator-chain.ts';
import { type BatchOutput, sizeOf } from './batch-output.ts';
import type { StepParts } from './step-parts.ts';

const NOT_KEPT = { reason: 'dead-letter', message: 'its value cannot be kept' } as const;

export interface ApplyOptions {
  /** The timestamp of the input's record. */
  readonly timeMs?: number | undefined;
  readonly topicId?: string | undefined;
  /** The input's reply id, if it is a request. */
  readonly replyId?: string | undefined;
  readonly state: PartitionState;
  readonly offset: number;
  readonly output: BatchOutput;
  readonly roomMax: number;
}

/** With `waitsFor`, it was undone, because its results wait for an unavailable target. */
export type Applied = 'applied' | 'no room' | 'outage' | { readonly error: unknown } | { readonly waitsFor: Failure };

export function hasThrown(applied: Applied): applied is { readonly error: unknown } {
  return typeof applied !== 'string' && 'error' in applied;
}

export class Applier {
  readonly #parts: StepParts;

  constructor(parts: StepParts) {
    this.#parts = parts;
  }

  apply(act: () => readonly ChainOutput[], options: ApplyOptions): Applied {
    const { state, replyId, output, roomMax } = options;
    if (this.#parts.states.heldBecause !== null) return 'outage';
    const by = options.offset < 0 ? 'tick' : 'event';
    const toSavepoint = state.savepoint();
    const undo = (): void => {
      toSavepoint();
      state.resolveDoubts(act);
    };
    // Only the undos of this call can be explained by it.
    state.doubts.clear();
    const { changedKeys: changedBefore, sharedValues } = state;
    this.#parts.misses.count = 0;
    try {
      // The timeline shows each kept value, so no total may change in place.
      const outputs = this.#parts.chain.inner !== undefined && this.#parts.hasTimeline() ? state.exactly(act) : act();
      // An operator may have caught it.
      if (state.failure !== null) throw state.failure;
      const changedKeys = state.changedKeys - changedBefore;
      const size = sizeOf(output) + outputs.length + changedKeys;
      // A bad result may have changed a large value in place. So this runs again, as the first of a batch.
      const isInexact = state.sharedValues > sharedValues || !state.doubts.isEmpty;
      const runsAgain = isInexact && outputs.some(({ failure }) => failure !== undefined);
      output.hasMoreDue ||= size > roomMax || runsAgain || this.#parts.chain.hasMoreDue;
      if (size > roomMax || runsAgain) {
        undo();
        return roomMax === Number.POSITIVE_INFINITY ? state.exactly(() => this.apply(act, options)) : 'no room';
      }
      const waitsFor = this.#parts.waitingResults.after(outputs, { partition: state.partition, by });
      if (waitsFor !== null) {
        undo();
        if (by === 'tick') this.#parts.clocks?.onApplied(state, by, false);
        return { waitsFor };
      }
      if (outputs.length > 0 || changedKeys > 0) this.#take(outputs, options);
      output.changedKeys += changedKeys;
      if (this.#parts.chain.inner !== undefined)
        for (const one of outputs) if (!isOnlyKept(one)) output.bytes += bytesOf(one.event.data);
      if (replyId !== undefined && !outputs.some((one) => isPassed(one) || one.kept))
        output.replies.push(filtered(replyId, outputs));
      output.withoutRow += this.#parts.misses.count;
      addCounts(output.inputs, this.#parts.chain.inputs);
      this.#parts.chain.counts.addTo(output.stepCounts);
      this.#parts.clocks?.onApplied(state, by, this.#parts.chain.hasMoreDue);
      state.endEvent();
      this.#parts.chain.lentRows.endEvent();
      return 'applied';
    } catch (error) {
      undo();
      if (by === 'tick') this.#parts.clocks?.onApplied(state, by, false);
      const isFull = error instanceof OperatorError && error.cause instanceof StateFullError;
      if (isFull && this.#parts.clocks?.giveWay(state)) return this.apply(act, options);
      if (error instanceof OperatorError && error.cause instanceof UnclearStateError) {
        this.#parts.states.hold(error.message);
        return 'outage';
      }
      return state.failure !== null || this.#parts.haltIfBug(error) ? 'outage' : { error };
    }
  }

  /** Takes all outputs or none. @throws RangeError for an output without a destination */
  #take(outputs: readonly ChainOutput[], { state, offset, timeMs, topicId, replyId, output }: ApplyOptions): void {
    const { states, emitted, passed, discards } = output;
    const first = passed.length;
    const { stage, to } = this.#parts;
    if (stage === null && to === null && outputs.some(isPassed)) {
      throw new RangeError('the output of the last operator has no destination: set a topic (to), or add a handler');
    }
    states.set(state.partition, state);
    if (offset >= 0 && outputs.some(({ discard }) => discard !== undefined))
      output.unhandled.add(`${state.partition}/${offset}`);
    // The first output that reaches the handler gets the reply.
    const request = replyId === undefined ? undefined : outputs.find(isPassed);
    const keptRequest = replyId === undefined ? undefined : outputs.find(({ kept }) => kept !== undefined);
    for (const one of outputs) {
      if (one.kept !== undefined) {
        output.kept ??= new KeptBatch(this.#parts.hasTimeline() ? 'all' : 'winners');
        const isKept = output.kept.add({ kept: one.kept, partition: state.partition, offset });
        if (one === keptRequest) output.replies.push({ id: replyId ?? '', ...(!isKept && { error: NOT_KEPT }) });
        if (one.topic === null) continue;
      }
      const { event, topic, discard, failure } = one;
      if (failure !== undefined) {
        output.badResults.push({ ...failure, event, partition: state.partition, offset });
        continue;
      }
      const id = one === request ? replyId : undefined;
      if (discard !== undefined) discards.push(discard);
      if (discard !== undefined && topic === null) continue;
      const target = topic ?? (stage === null ? to : null);
      if (target !== null)
        emitted.push({
          topic: target,
          inputPartition: state.partition,
          event: id === undefined ? event : asRequest(event, replyTopicOf(this.#parts.storedName), id),
        });
      else {
        const { partition } = state;
        const [key, outputIndex] = [keyOf(event), passed.length - first];
        const delivery = { topic: this.#parts.topic, partition, offset, key, event, timeMs, topicId, outputIndex };
        passed.push(id === undefined ? delivery : { ...delivery, replyId: id });
      }
    }
  }
}

function isPassed({ topic, discard, failure, kept }: ChainOutput): boolean {
  return topic === null && discard === undefined && failure === undefined && kept === undefined;
}

export function isOnlyKept({ topic, kept }: ChainOutput): boolean {
  return topic === null && kept !== undefined;
}

function filtered(id: string, outputs: readonly ChainOutput[]): Reply {
  const { discard } = outputs.find((one) => one.discard !== undefined) ?? {};
  const message =
    discard === undefined
      ? 'the operators dropped it, kept it, or sent it to another topic'
      : `operator ${discard.operator} discarded it (${discard.cause}): ${discard.detail}`;
  return { id, error: { reason: 'filtered', message } };
}
