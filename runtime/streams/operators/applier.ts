/**
 * Applies one event or tick to a partition's state, completely or not at all, and adds its outputs to those of its batch.
 *
 *     savepoint ─▶ run the operators ─▶ accept: its outputs join the batch
 *                                   └─▶ undo: the state returns to the savepoint, and its outputs are dropped
 *
 * A savepoint copies nothing. It is a position in each table's journal, which records every change with the old value.
 *
 * Only a large value needs more, because copying it for each event would cost too much. It is changed in place:
 * - The large total of a `scan` is restored by adding the batch's earlier values again (steps/drafts.ts).
 * - A large value of a user's operator has one snapshot for the whole batch, and not one for each event.
 * `sharedValues` counts the times that this is not enough: a total could not be restored, or a second event has read a snapshot's value.
 * An undo is then *inexact*. If the batch has applied earlier events, batch-run.ts undoes all of it.
 *
 * The savepoint covers a throw, and also what is decided after the call, such as a lack of room.
 *
 * A call cannot yield to the host (E642). So once its results have taken a whole turn, it is *cut*: it leaves the rest in the state, as it
 * does when a transaction is full. Ticks then finish those before anything else runs, which keeps their order.
 */

import type { Delivery } from '../../../core/events/contracts.ts';
import { keyOf } from '../../../core/events/envelope/envelope.ts';
import { KeptBatch } from '../../../core/events/operators/kept-batch.ts';
import type { PartitionState, Savepoints } from '../../../core/events/operators/partition-state.ts';
import { StateFullError } from '../../../core/events/operators/state-table.ts';
import { bytesOf } from '../../../core/events/operators/state-values.ts';
import { UnclearStateError } from '../../../core/events/operators/unclear-state.ts';
import type { Failure } from '../../../core/events/results/failure.ts';
import { asRequest, type Reply } from '../../../core/events/results/reply.ts';
import { placeOf } from '../../../core/events/results/set-aside.ts';
import { replyTopicOf } from '../../../core/events/topics/names.ts';
import { type CompleteOutput, OperatorError, type PlacedDiscard } from '../../../core/hooks/operator-host.ts';
import { TURN_MS, takeTurn } from '../../kit/take-turn.ts';
import { type BatchOutput, sizeOf } from './batch-output.ts';
import type { StepParts } from './step-parts.ts';

const NO_OUTPUTS: readonly CompleteOutput[] = [];
/** The ticks after a cut may add about as much to their transaction as the whole call could have. */
const EXTRA_ROOM = 1000;
const NOT_KEPT = { reason: 'dead-letter', message: 'its value cannot be kept' } as const;

export interface ApplyOptions {
  /** The input's reply id, if it is a request. */
  readonly replyId?: string | undefined;
  /** Absent for a tick. */
  delivery?(): Delivery;
  readonly state: PartitionState;
  /** -1 for a tick. */
  readonly offset: number;
  readonly output: BatchOutput;
  /** How many outputs and changed keys the batch may have. Infinity until it has applied an event. */
  readonly roomMax: number;
}

/**
 * Unless it is `applied`, it is undone:
 * - `no room`: it has to begin the next batch.
 * - `outage`: the state cannot be used now, so it waits.
 * - `error`: it has failed. batch-run.ts decides who gives it up.
 * - `waitsFor`: one of its results needs a target that is unavailable, so it runs again later.
 */
export type Applied = 'applied' | 'no room' | 'outage' | { readonly error: unknown } | { readonly waitsFor: Failure };

export function hasThrown(applied: Applied): applied is { readonly error: unknown } {
  return typeof applied !== 'string' && 'error' in applied;
}

/** Calls the operators for one event or tick. It may be called again after an undo. */
export type Act = () => readonly CompleteOutput[];

export class Applier {
  /** Whether the last call has left results, only because its time was up. */
  isCut = false;
  readonly #parts: StepParts;
  readonly #isDefinition: boolean;
  /** What `begin` has found. */
  #isHeld = false;
  #hasTimeline = false;
  #mayCut = false;
  /** When the call at hand has first asked for its time. */
  #sinceMs: number | null = null;

  constructor(parts: StepParts) {
    this.#parts = parts;
    this.#isDefinition = parts.chain.inner !== undefined;
  }

  /** Call it before the events of one input, and again after each wait. It looks at all that cannot change in between. */
  begin({ state, offset, output }: ApplyOptions): void {
    const { states, badResults, waitingResults } = this.#parts;
    this.#isHeld = states.heldBecause !== null;
    this.#hasTimeline = this.#parts.hasTimeline();
    // Otherwise a result fails with its event, or the call has to repeat its trial exactly.
    this.#mayCut = badResults.areGivenUp && output.results?.isCareful !== true;
    waitingResults.before(state, offset < 0 ? 'tick' : 'event');
  }

  apply(act: Act, options: ApplyOptions): Applied {
    const { chain, waitingResults, clocks } = this.#parts;
    const { state, offset } = options;
    this.#sinceMs = null;
    this.isCut = false;
    if (this.#mayCut) chain.scope.isTimeUp = this.#isTimeUp;
    if (waitingResults.hasWaits) waitingResults.before(state, offset < 0 ? 'tick' : 'event');
    const outcome = this.#isHeld ? 'outage' : this.#try(act, options);
    const retryMs = waitingResults.hasWaits ? waitingResults.untilRetryMs(state.partition) : Infinity;
    if (retryMs < Infinity) clocks?.tickAfter(state, retryMs);
    chain.scope.isTimeUp = undefined;
    this.isCut &&= outcome === 'applied' && chain.hasMoreDue;
    return outcome;
  }

  /** `begin` and `apply` for a tick. */
  tick(act: Act, options: ApplyOptions): Applied {
    this.begin(options);
    this.#parts.busy?.onRun();
    const outcome = this.apply(act, options);
    this.#parts.busy?.onYield();
    return outcome;
  }

  /** Call it if `isCut`. What a tick cannot do stays due, for the next event or tick. */
  async finish(
    tick: Act,
    { state, output }: Pick<ApplyOptions, 'state' | 'output'>,
    isVoid: () => boolean,
  ): Promise<void> {
    while (this.isCut && sizeOf(output) < this.#parts.changesMax + EXTRA_ROOM) {
      await takeTurn(this.#parts.seams.clock);
      if (isVoid()) return;
      this.tick(tick, { state, offset: -1, output, roomMax: Number.POSITIVE_INFINITY });
    }
  }

  readonly #isTimeUp = (): boolean => {
    const nowMs = this.#parts.seams.clock.elapsedMs();
    this.#sinceMs ??= nowMs;
    this.isCut ||= nowMs - this.#sinceMs >= TURN_MS;
    return this.isCut;
  };

  #try(act: Act, options: ApplyOptions): Applied {
    const { chain, misses, waitingResults } = this.#parts;
    const { state, output } = options;
    const tables = state.only ?? state;
    const savepoints = state.only === null ? state.savepoints() : state.only.savepoint();
    const { changedKeys: changedBefore, sharedValues: sharedBefore } = tables;
    // Forget earlier doubts: running this call again can only settle its own. A stream has none.
    if (!this.#isDefinition) state.doubts.clear();
    misses.count = 0;
    try {
      // The timeline shows each kept value, so no total may change in place.
      const outputs = this.#isDefinition && this.#hasTimeline ? state.exactly(act) : act();
      // A table has failed. An operator may have caught that error, but its outputs cannot be trusted.
      if (tables.failure !== null) throw tables.failure;
      // It is negative if the call has removed entries that the batch had added.
      const changedKeys = tables.changedKeys - changedBefore;
      output.hasMoreDue ||= chain.hasMoreDue;
      let hasFailedResult = false;
      for (let at = 0; at < outputs.length; at += 1) hasFailedResult ||= outputs[at]?.failure !== undefined;
      const hasRoom = sizeOf(output) + outputs.length + changedKeys <= options.roomMax;
      if (!hasRoom || (hasFailedResult && isInexact(state, sharedBefore)))
        return this.#runFirst(act, options, savepoints);
      const waitsFor =
        hasFailedResult || waitingResults.hasWaits
          ? waitingResults.after(hasFailedResult ? outputs : NO_OUTPUTS, state, chain.hasMoreDue)
          : null;
      if (waitsFor !== null) {
        this.#reject(act, options, savepoints);
        return { waitsFor };
      }
      this.#accept(options, outputs, changedKeys);
      return 'applied';
    } catch (error) {
      this.#reject(act, options, savepoints);
      return this.#afterError(act, options, error);
    }
  }

  /** Adds it to its batch, and ends its savepoint. @throws RangeError for an output without a destination, before it has added anything */
  #accept(options: ApplyOptions, outputs: readonly CompleteOutput[], changedKeys: number): void {
    const { state, offset, replyId, output } = options;
    const { chain, misses, clocks, stage, to } = this.#parts;
    let passes = false;
    for (let at = 0; at < outputs.length; at += 1)
      passes ||= outputs[at]?.kept === undefined && isPassed(outputs[at] as CompleteOutput);
    if (passes && stage === null && to === null)
      throw new RangeError('the output of the last operator has no destination: set a topic (to), or add a handler');
    const firstPassed = output.passed.length;
    // The first output that reaches the handler gets the reply, and so does the first kept value.
    const request = replyId === undefined ? undefined : outputs.find(isPassed);
    const keptRequestAt = replyId === undefined ? -1 : outputs.findIndex(({ kept }) => kept !== undefined);
    for (let at = 0; at < outputs.length; at += 1) {
      const one = outputs[at] as CompleteOutput;
      if (one.kept !== undefined) {
        output.kept ??= new KeptBatch(this.#hasTimeline ? 'all' : 'winners');
        const isKept = output.kept.add(one.kept, state.partition, offset);
        if (at === keptRequestAt) output.replies.push({ id: replyId as string, ...(!isKept && { error: NOT_KEPT }) });
      }
      if (one.kept === undefined || one.topic !== null)
        this.#takeEvent(one, options, { replyId: one === request ? replyId : undefined, firstPassed });
    }
    if (outputs.length > 0 || changedKeys > 0) output.states.set(state.partition, state);
    if (replyId !== undefined && request === undefined && keptRequestAt < 0)
      output.replies.push(filtered(replyId, outputs));
    output.changedKeys += changedKeys;
    output.withoutRow += misses.count;
    chain.addCountsTo(output);
    if (offset < 0 || chain.hasMoreDue) clocks?.onApplied(state, offset < 0 ? 'tick' : 'event', chain.hasMoreDue);
    (state.only ?? state).endEvent();
    if (!this.#isDefinition) chain.lentRows.endEvent();
  }

  #takeEvent(one: CompleteOutput, options: ApplyOptions, sending: Sending): void {
    const { state, offset, output } = options;
    const { event, topic, discard, failure } = one;
    if (this.#isDefinition) output.bytes += bytesOf(event.data);
    if (discard !== undefined) this.#noteDiscard(discard, one.letter, options);
    // A result has failed alone. Its event counts, and batch-outcomes.ts gives the result up.
    if (failure !== undefined) output.badResults.push({ ...failure, event, partition: state.partition, offset });
    else if (discard === undefined || topic !== null) this.#send(one, options, sending);
  }

  #noteDiscard(discard: PlacedDiscard, letter: CompleteOutput['letter'], options: ApplyOptions): void {
    const { state, offset, output } = options;
    output.discards.push(discard);
    if (letter !== undefined) {
      const { event, steps, isInput } = letter;
      const { at, cause, detail } = discard;
      const place = isInput && options.delivery !== undefined ? placeOf(options.delivery()) : null;
      output.setAside.push({ event, steps, at, cause, detail, partition: state.partition, offset, place });
    }
    if (offset >= 0) output.unhandled.add(`${state.partition}/${offset}`);
  }

  /** To its topic, or else to the handler. */
  #send({ event, topic }: CompleteOutput, options: ApplyOptions, { replyId, firstPassed }: Sending): void {
    const { stage, to, storedName } = this.#parts;
    const { state, offset, output } = options;
    const { partition } = state;
    const target = topic ?? (stage === null ? to : null);
    if (target !== null) {
      const own = replyId === undefined ? event : asRequest(event, replyTopicOf(storedName), replyId);
      const isComplete = this.#isDefinition && own === event;
      output.emitted.push({ topic: target, inputPartition: partition, event: own, isComplete });
      return;
    }
    const { timeMs, topicId } = options.delivery?.() ?? {};
    const [key, outputIndex] = [keyOf(event), output.passed.length - firstPassed];
    const delivery = { topic: this.#parts.topic, partition, offset, key, event, timeMs, topicId, outputIndex };
    output.passed.push(replyId === undefined ? delivery : { ...delivery, replyId });
  }

  // A call that is undone

  /** Undoes it. The hold has to learn that a tick has not happened. */
  #reject(act: Act, { state, offset }: ApplyOptions, savepoints: Savepoints): void {
    undo(act, state, savepoints);
    if (offset < 0) this.#parts.clocks?.onApplied(state, 'tick', false);
  }

  /** Not every error is the fault of its event. */
  #afterError(act: Act, options: ApplyOptions, error: unknown): Applied {
    const { clocks, states, haltIfBug } = this.#parts;
    if (error instanceof OperatorError) {
      // Without the hold, windows may close and make room.
      if (error.cause instanceof StateFullError && clocks?.giveWay(options.state)) return this.#try(act, options);
      if (error.cause instanceof UnclearStateError) {
        states.hold(error.message);
        return 'outage';
      }
    }
    return options.state.failure !== null || haltIfBug(error) ? 'outage' : { error };
  }

  /**
   * Undoes it, so that it begins the next batch. If it already begins this one, it runs again `exactly`: every savepoint then restores
   * large values too, whatever that costs.
   */
  #runFirst(act: Act, options: ApplyOptions, savepoints: Savepoints): Applied {
    options.output.hasMoreDue = true;
    undo(act, options.state, savepoints);
    return options.roomMax === Infinity ? options.state.exactly(() => this.#try(act, options)) : 'no room';
  }
}

interface Sending {
  /** Set if this output carries the request on. */
  readonly replyId: string | undefined;
  /** How many events the handler had from the batch before this call. */
  readonly firstPassed: number;
}

/**
 * A snapshot of a large value may be older than this batch. Restoring it can also take back what earlier events have changed in
 * place: such a change is a *doubt*. If there are any, the call is replayed to see which are its own, and the others are made again
 * (kept-snapshots.ts).
 */
function undo(act: Act, state: PartitionState, savepoints: Savepoints): void {
  state.undoTo(savepoints);
  state.resolveDoubts(act);
}

/** Whether the call may have changed a large value in place, which the undo of one result does not restore. */
function isInexact(state: PartitionState, sharedBefore: number): boolean {
  return state.sharedValues > sharedBefore || !state.doubts.isEmpty;
}

function isPassed({ topic, discard, failure, kept }: CompleteOutput): boolean {
  return topic === null && discard === undefined && failure === undefined && kept === undefined;
}

function filtered(id: string, outputs: readonly CompleteOutput[]): Reply {
  const { discard } = outputs.find((one) => one.discard !== undefined) ?? {};
  const message =
    discard === undefined
      ? 'the operators dropped it, kept it, or sent it to another topic'
      : `operator ${discard.operator} discarded it (${discard.cause}): ${discard.detail}`;
  return { id, error: { reason: 'filtered', message } };
}
