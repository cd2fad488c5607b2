/**
 * Runs one batch through the operators, in the order of its offsets. It knows no scheduler, subscription or commit: events and limits
 * go in, and what comes out names each event by its position.
 *
 * Each event is applied completely, or undone (applier.ts). If an operator throws on one, the events before it stay applied, and the
 * event is not retried. It is *given up*: it becomes a dead letter, or is skipped, as `onPoison` says. One of two parts does that:
 *
 *   who       | when                                 | the later events of its partition
 *   its batch | usually                              | continue in this batch, whose commit has the dead letter (failed-events.ts)
 *   fates.ts  | `mayGiveUp` or `isOwnFault` is false | are left for a later batch, so that none overtakes it
 *
 * With `park` and `stop`, fates.ts parks the event instead of giving it up.
 *
 * Bound (E642): a batch ends before the event that would bring it above `changesMax` outputs and changed keys. It also ends once its
 * outputs take `BYTES_MAX`, it has given up `FAILED_MAX` events, or it has run for `msMax`.
 */

import type { Delivery } from '../../../core/events/contracts.ts';
import { RECORD } from '../../../core/events/envelope/carried-record.ts';
import { isEmitId } from '../../../core/events/envelope/emit-id.ts';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import { StateFullError, type StateTable } from '../../../core/events/operators/state-table.ts';
import { suspectOf } from '../../../core/events/operators/thread-suspects.ts';
import { countOf, EventRange, eventsIn, OpenedEvent, partOf } from '../../../core/events/records/event-range.ts';
import type { RangeCursor } from '../../../core/events/records/range-cursor.ts';
import type { Failure } from '../../../core/events/results/failure.ts';
import type { OperatorOutput } from '../../../core/hooks/operator.ts';
import {
  type CompleteOutput,
  errorOf,
  OperatorError,
  type OperatorLink,
  type PlacedDiscard,
} from '../../../core/hooks/operator-host.ts';
import type { Prepared } from '../../../core/hooks/step-calls.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';
import { causeOf, deriveId, withOwnIdentity } from '../../pipelines/base/handler/causes.ts';
import type { StepName } from '../../pipelines/base/handler/outcome.ts';
import { timeMsOf } from '../../pipelines/event-path/commit/emissions.ts';
import { type Act, type Applied, type Applier, hasThrown } from './applier.ts';
import { type BatchOutput, emptyOutput } from './batch-output.ts';
import { describeThrow, FAILED_MAX, failureIn } from './failed-events.ts';
import { pastOperators } from './handler-stage.ts';
import { InputEvents } from './input-events.ts';
import type { StepParts } from './step-parts.ts';
import type { StepThrow } from './step-reports.ts';

const BYTES_MAX = 8 << 20;
/** The loop asks whether its turn is over in each new millisecond. A test may have stopped that clock, so it also asks after so many events. */
const UNASKED_MAX = 32;
const NO_TIMES: Float64Array = new Float64Array();
/** Stands for the event of a plain record, which has no trace to pass on. */
const UNTRACED: CloudEvent = { specversion: '1.0', id: '', source: '', type: '' };

export interface BatchInput {
  /** One event, or a range of them. */
  readonly events: Delivery;
  /**
   * Whether the batch may give up one of them, and continue. It is false with `onPoison: 'park'` or `'stop'`, and for an event that
   * runs by itself, as after a refused commit (failed-events.ts).
   */
  readonly mayGiveUp: boolean;
  /** For each of them: what its calls of `mapAsync` have led to. */
  readonly prepared?: readonly Prepared[] | undefined;
}

export interface Batch {
  readonly inputs: readonly BatchInput[];
  readonly states: ReadonlyMap<number, PartitionState>;
  readonly msMax: number;
  /** True once an earlier commit is refused, or the pipeline closes. The state that this batch builds on is then gone. */
  readonly isVoid: () => boolean;
}

/** An event, by the index of its input and its index in there. */
interface Position {
  readonly input: number;
  readonly at: number;
}

export interface FailedEvent extends Position {
  readonly delivery: Delivery;
  readonly failure: Failure;
  /** The operator that has thrown. */
  readonly by?: StepName;
  readonly thrown?: StepThrow;
  /** If false, fates.ts decides about it, and its partition has stopped there. */
  readonly isGivenUp: boolean;
}

export interface BatchResult {
  /** For each input: how many of its events are applied or given up, from its start. */
  readonly done: readonly number[];
  /** In their order. */
  readonly failed: readonly FailedEvent[];
  /** For each input: the first discard that its events have caused. */
  readonly discarded: ReadonlyMap<number, PlacedDiscard>;
  readonly output: BatchOutput;
}

/** Null if the batch has become void. Nothing of it is left in the states then. */
export async function runBatch(batch: Batch, parts: StepParts, applier: Applier): Promise<BatchResult | null> {
  const { lentRows } = parts.chain;
  const opened: Opened = [];
  const run = () => tryUntilDone(() => new BatchRun(batch, opened, parts, applier));
  const undo = savepointOf(batch);
  lentRows.beginBatch();
  const result = await run();
  if (lentRows.endBatch() || result === null || result.output.events.length === 0) return result;
  // An operator has changed a stored row that it got without a copy. The second run gives it copies (lent-rows.ts).
  undo();
  return await run();
}

/** The first try usually succeeds. One that has to undo the whole batch says before which event the next try ends. */
async function tryUntilDone(newTry: () => BatchRun): Promise<BatchResult | null> {
  for (let end: Position | undefined; ;) {
    const run = newTry();
    const ending = await run.run(end);
    if (ending === 'void') return null;
    if (ending === 'done') return run;
    end = ending.againUpTo;
  }
}

/** The decoded events of each input that the batch has reached, unless it reads that with a cursor. All tries share them. */
type Opened = (readonly Delivery[] | undefined)[];

/** What an event means for the rest of its batch. */
type Next = 'next event' | 'halt partition' | 'end batch' | 'try again before it';

/** How a try ends. Unless it is done, nothing of it is left in the states. */
type Ending = 'done' | 'void' | { readonly againUpTo: Position };

/** One try of a batch. */
class BatchRun implements BatchResult {
  readonly done: number[];
  readonly failed: FailedEvent[] = [];
  readonly discarded = new Map<number, PlacedDiscard>();
  readonly output: BatchOutput;
  readonly #batch: Batch;
  readonly #opened: Opened;
  readonly #parts: StepParts;
  readonly #applier: Applier;
  readonly #undoBatch: () => void;
  readonly #endMs: number;
  /** The stored events that are done: the times of the plain records, and the others, whose times are only parsed if something is emitted. */
  #recordTimes = NO_TIMES;
  #records = 0;
  readonly #others: Delivery[] = [];
  /** When the event at hand has begun. */
  #nowMs = 0;
  /** Whether an event that still counts has noted them. They change only while the loop waits. */
  #hasNotedFeeders = false;
  #applied = 0;
  #givenUp = 0;

  constructor(batch: Batch, opened: Opened, parts: StepParts, applier: Applier) {
    this.#batch = batch;
    this.#opened = opened;
    this.#parts = parts;
    this.#applier = applier;
    this.done = batch.inputs.map(() => 0);
    this.output = emptyOutput(parts.refused?.begin('batch'));
    this.#undoBatch = savepointOf(batch);
    this.#endMs = parts.seams.clock.elapsedMs() + batch.msMax;
  }

  /** @param end  the event before which it ends, if an earlier try has set one */
  async run(end: Position | undefined): Promise<Ending> {
    const ending = await this.#runEvents(end);
    this.#parts.chain.movers.releaseEvent();
    if (ending === 'void') this.#undoBatch();
    if (ending === 'done') this.#listDone();
    return ending;
  }

  /** The loop yields to the host within the batch (E374). Ending the batch instead would write the same entries of the state many times. */
  async #runEvents(end: Position | undefined): Promise<Ending> {
    const { inputs, states, isVoid } = this.#batch;
    const { clock } = this.#parts.seams;
    const { results } = this.output;
    const halted = new Set<number>();
    for (const [input, given] of inputs.entries()) {
      if (input === end?.input && end.at === 0) return 'done';
      const state = states.get(given.events.partition);
      if (state === undefined || halted.has(state.partition)) continue;
      const events = new InputEvents(given.events, this.#cursorOf(given) ?? this.#decoded(input), state, this.output);
      const count = input === end?.input ? end.at : countOf(given.events);
      while ((this.done[input] as number) < count) {
        const at = this.done[input] as number;
        let act = this.#actFor(events, given);
        events.moveTo(at);
        // After a refused commit, a trial run finds the results that a topic refuses (refused-results.ts).
        if (results?.isCareful) act = await results.withoutRefused(act, state);
        const yields = this.#applied + this.#givenUp > 0 && isTurnOver(clock);
        if (yields) await takeTurn(clock);
        if (isVoid()) return 'void';
        if (yields && clock.elapsedMs() >= this.#endMs) return 'done';

        const next = this.#runInTurn(act, events, { input, at: results?.isCareful ? at + 1 : count });
        if (this.#applier.isCut && !(await this.#finishResults(state))) return 'void';
        if (next === 'next event') continue;
        if (next === 'end batch') return 'done';
        if (next === 'try again before it') return { againUpTo: { input, at: this.done[input] as number } };
        halted.add(state.partition);
        break;
      }
      if (input === end?.input) return 'done';
    }
    return 'done';
  }

  /** Null if the operators need its events. */
  #cursorOf({ events }: BatchInput): RangeCursor | null {
    return this.#parts.chain.read !== undefined && events instanceof EventRange ? events.cursor() : null;
  }

  #decoded(input: number): readonly Delivery[] {
    this.#opened[input] ??= eventsIn((this.#batch.inputs[input] as BatchInput).events);
    return this.#opened[input];
  }

  /** Runs at least one event, and more up to that position, until something has to be awaited. So the usual event costs no `await`. */
  #runInTurn(act: Act, events: InputEvents, { input, at: end }: Position): Next {
    const { busy, seams, changesMax } = this.#parts;
    const { state, output } = events;
    let askedMs = Number.NaN;
    let next: Next = 'next event';
    this.#hasNotedFeeders = false;
    this.#applier.begin(events);
    // A batch reports its events together, because two more looks at the clock would cost each of them.
    busy?.onRun();
    for (let at = events.at; at < end; at += 1) {
      events.moveTo(at);
      const { record } = events;
      const sharedBefore = (state.only ?? state).sharedValues;
      const discardsBefore = output.discards.length;
      // The first event always fits. Otherwise a large one would never run.
      if (this.#applied > 0) events.roomMax = changesMax;
      const outcome = this.#applier.apply(act, events);
      if (output.discards.length > discardsBefore) this.#noteDiscard(input, discardsBefore);
      if (outcome === 'applied') this.#applied += 1;
      next =
        outcome === 'applied'
          ? this.#markDone(events, input, record)
          : this.#afterUndo(outcome, events, { input, sharedBefore });
      if (next !== 'next event' || this.#applier.isCut) break;
      if (this.#nowMs === askedMs && at % UNASKED_MAX !== 0) continue;
      if (this.#batch.isVoid() || isTurnOver(seams.clock)) break;
      askedMs = this.#nowMs;
    }
    busy?.onYield();
    return next;
  }

  /** Calls the operators for the event at hand, whichever that is by then. The applier does this inside the event's savepoint. */
  #actFor(events: InputEvents, { prepared }: BatchInput): Act {
    const { chain, seams, clocks, replayClock, onEvent } = this.#parts;
    const { state } = events;
    const { scope, read } = chain;
    return () => {
      const { record } = events;
      // If it runs again, it is decoded.
      events.record = null;
      if (record === null || read === undefined || replayClock?.beforeRecord(record.writtenMs, state) === false)
        return this.#outputsOf(events.delivery(), state, prepared?.[events.at]);
      const { limits } = state.only as StateTable;
      const nowMs = seams.clock.now();
      this.#nowMs = nowMs;
      onEvent?.(events.offset);
      if (!this.#hasNotedFeeders) clocks?.beforeEvent(state);
      this.#hasNotedFeeders = true;
      // See `writtenMsOf`. Only a timestamp before the event's time limits it, so most records need not tell whose they are.
      limits.writtenMs = record.writtenMs < record.timeMs && RECORD in record.cause.event ? Infinity : record.writtenMs;
      limits.inputStoredMs = null;
      chain.begin(state, nowMs);
      chain.inputs[0] = 1;
      scope.topic = record.topic;
      scope.place = record;
      scope.prepared = undefined;
      scope.eventMs = undefined;
      let made: readonly OperatorOutput[];
      try {
        made = read(record, scope);
      } catch (cause) {
        throw errorOf(chain.links[0] as OperatorLink, cause);
      }
      for (let at = 0; at < made.length; at += 1)
        if (made[at]?.kept === undefined)
          return this.#withOwnIds(chain.completeAll(made, UNTRACED), record.topic, events);
      return made as readonly CompleteOutput[];
    };
  }

  #outputsOf(delivery: Delivery, state: PartitionState, prepared: Prepared | undefined): readonly CompleteOutput[] {
    const { chain, seams, stage, badResults } = this.#parts;
    this.#nowMs = seams.clock.now();
    // The redriven dead letter of a handler has passed the operators before.
    const forHandler = stage === null ? null : pastOperators(delivery.event);
    if (forHandler !== null) return chain.bypass(forHandler, state, this.#nowMs);
    this.#parts.onEvent?.(suspectOf(delivery));
    this.#setTimeLimits(delivery, state);
    // An event enters at the first operator. Only a redrive enters later.
    const entry = chain.inner === undefined ? badResults.entryOf(delivery.event) : null;
    chain.scope.topic = delivery.topic;
    chain.scope.place = delivery.origin ?? delivery;
    chain.scope.prepared = prepared;
    chain.scope.eventMs = delivery instanceof OpenedEvent ? delivery.eventMs : undefined;
    const outputs = chain.apply(entry?.event ?? delivery.event, state, this.#nowMs, entry?.at);
    return this.#withOwnIds(outputs, delivery.topic, { delivery: () => delivery });
  }

  /** The event is applied or given up, so the batch's commit will have its offset. @param record  if it is a plain one */
  #markDone(events: InputEvents, input: number, record: RangeCursor | null): Next {
    const { output } = this;
    this.done[input] = events.at + 1;
    if (record !== null) {
      if (this.#records === this.#recordTimes.length) this.#recordTimes = grown(this.#recordTimes, 8 + this.#records);
      this.#recordTimes[this.#records++] = record.timeMs;
    } else if (events.offset >= 0) this.#others.push(events.delivery());
    const isFull = this.#givenUp === FAILED_MAX || output.bytes + (output.kept?.chars ?? 0) >= BYTES_MAX;
    return isFull ? 'end batch' : 'next event';
  }

  /** Tells the output which events it is of. */
  #listDone(): void {
    const { output } = this;
    for (const [input, { events }] of this.#batch.inputs.entries()) {
      const count = this.done[input] as number;
      const decoded = this.#opened[input];
      if (decoded !== undefined) for (const one of decoded.slice(0, count)) output.events.push(one);
      else if (count > 0) output.events.push(partOf(events, 0, count));
    }
    if (output.emitted.length === 0) return;
    output.inputTimes = grown(this.#recordTimes.subarray(0, this.#records), this.#others.length);
    output.inputTimes.set(this.#others.map(timeMsOf), this.#records);
  }

  // An event that is undone

  #afterUndo(
    outcome: Exclude<Applied, 'applied'>,
    events: InputEvents,
    began: { input: number; sharedBefore: number },
  ): Next {
    const { input, sharedBefore } = began;
    this.#hasNotedFeeders = false;
    // `sharedValues` grows if the undo may have missed a change in a large value.
    if (events.state.sharedValues > sharedBefore && this.#applied > 0)
      return this.#startOverWithout({ input, at: events.at });
    if (outcome === 'no room') return 'end batch';
    if (outcome === 'outage') return 'halt partition';
    return this.#fail(outcome, events, input);
  }

  /** Gives the event up, or leaves it to fates.ts. batches.ts makes the dead letter from `failed`. */
  #fail(outcome: Failed, events: InputEvents, input: number): Next {
    const isGivenUp = this.#batch.inputs[input]?.mayGiveUp === true && isOwnFault(outcome);
    this.failed.push({ input, at: events.at, delivery: events.delivery(), isGivenUp, ...reasonOf(outcome) });
    if (!isGivenUp) return 'halt partition';
    this.#givenUp += 1;
    return this.#markDone(events, input, null);
  }

  /**
   * The undone event may have left a change in a large value, which only the batch's savepoint can restore. So the whole batch is
   * undone, and its next try ends before this event. The event then begins a later batch, where no earlier event shares the value.
   */
  #startOverWithout(last: Position): Next {
    this.#undoBatch();
    for (const state of this.#batch.states.values()) state.resolveDoubts(() => this.#replay(last, state));
    return 'try again before it';
  }

  /** Shows which objects the events up to this one change in place, and is undone at once. `undo` in applier.ts explains doubts. */
  #replay(last: Position, state: PartitionState): void {
    for (const [input, { events, prepared }] of this.#batch.inputs.entries()) {
      const count = input === last.input ? last.at + 1 : (this.done[input] as number);
      if (count === 0 || events.partition !== state.partition) continue;
      for (const [at, delivery] of (this.#opened[input] ?? eventsIn(events)).slice(0, count).entries()) {
        try {
          this.#outputsOf(delivery, state, prepared?.[at]);
        } catch {
          // The event throws again when it really runs, and fails then.
        }
      }
    }
  }

  // Time, ids, discards and long passes

  /** The hold, a reprocess and the time at which the event was stored all limit how far it may move the clock. */
  #setTimeLimits(delivery: Delivery, state: PartitionState): void {
    this.#parts.clocks?.beforeEvent(state);
    this.#parts.replayClock?.beforeEvent(delivery, state);
    for (const { limits } of state.tables) {
      limits.writtenMs = writtenMsOf(delivery);
      if (delivery.origin !== undefined) limits.inputStoredMs = delivery.origin.storedMs ?? null;
    }
  }

  /** Each copy of an emitted event needs its own `emitid`. That derives from the input, so another run gives it the same one. */
  #withOwnIds(
    outputs: readonly CompleteOutput[],
    inputTopic: string,
    input: Pick<InputEvents, 'delivery'>,
  ): readonly CompleteOutput[] {
    const { stage, to, round, storedName: pipeline } = this.#parts;
    if (!outputs.some(hasEmitId)) return outputs;
    return outputs.map((output, index) => {
      if (!hasEmitId(output)) return output;
      const topic = output.topic ?? (stage === null ? to : null) ?? inputTopic;
      const cause = (): string => deriveId(causeOf(input.delivery(), null), index);
      const own = withOwnIdentity(output.event, topic, { pipeline, round, cause });
      return own === output.event ? output : { ...output, event: own };
    });
  }

  /** Skips the discards of results. Those may belong to another key, and an erase would not find them in this key's timeline. */
  #noteDiscard(input: number, first: number): void {
    const own = this.output.discards.slice(first).find(({ isOfResult }) => !isOfResult);
    if (own !== undefined) this.discarded.set(input, own);
  }

  /**
   * The event has released more results than fit into one turn. The rest follow before the next event (applier.ts).
   * @returns false if the batch has become void
   */
  async #finishResults(state: PartitionState): Promise<boolean> {
    const { chain, seams } = this.#parts;
    const { isVoid } = this.#batch;
    await this.#applier.finish(() => chain.tick(state, seams.clock.now(), 0), { state, output: this.output }, isVoid);
    return !isVoid();
  }
}

/** Another program chooses its record's timestamp, and a delayed or redriven event arrives only now. */
function writtenMsOf({ event, offset, timeMs = Infinity }: Delivery): number {
  return offset < 0 || event.notbefore !== undefined || RECORD in event ? Infinity : timeMs;
}

function hasEmitId({ event, topic, kept, failure }: CompleteOutput): boolean {
  return failure === undefined && (kept === undefined || topic !== null) && isEmitId(event.emitid ?? event.id);
}

type Failed = Exclude<Applied, string>;

/**
 * Whether an operator has thrown because of this event. A full state would fail the later events too, although the next batch may have
 * room again. And an event whose result waits for an unavailable target has not thrown: fates.ts retries it.
 */
function isOwnFault(outcome: Failed): boolean {
  if (!hasThrown(outcome)) return false;
  return outcome.error instanceof OperatorError && !(outcome.error.cause instanceof StateFullError);
}

function reasonOf(outcome: Failed): Pick<FailedEvent, 'failure' | 'by' | 'thrown'> {
  if (!hasThrown(outcome)) return { failure: outcome.waitsFor };
  return outcome.error instanceof OperatorError ? describeThrow(outcome.error) : { failure: failureIn(outcome.error) };
}

/** @returns a function that undoes the whole batch */
function savepointOf({ states }: Batch): () => void {
  const undos = Array.from(states.values(), (state) => state.savepoint());
  return () => {
    for (const undo of undos) undo();
  };
}

function grown(times: Float64Array, more: number): Float64Array {
  const larger = new Float64Array(times.length + more);
  larger.set(times);
  return larger;
}
