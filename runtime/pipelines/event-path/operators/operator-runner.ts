/**
 * Runs batches through a pipeline's operators, and their output through its handler: a runner whose batches build on each
 * other.
 *
 *     deliveries ─▶ by partition and offset ─▶ chain ─▶ handler, if any ─▶ one outcome: events, znodes, state changes
 *                                               └─▶ if an operator throws: a separate outcome for that event
 *
 * One batch runs at a time, and the next starts from its state without waiting for its commit. If that is refused, the state
 * returns to the last commit, and the later batches run again. Operators are
 * functions, so an event that makes one throw would fail again and is not retried. Later events of its partition move to the
 * next batch, so that none overtakes it.
 * Bound: a batch ends before the event that would bring it above `changesMax` outputs and changed keys.
 */

import type { Delivery, EmittedEvent } from '../../../../core/events/contracts.ts';
import { type EventInit, keyOf } from '../../../../core/events/envelope/envelope.ts';
import type { KeyMatcher } from '../../../../core/events/envelope/key-selection.ts';
import { addCounts } from '../../../../core/events/operators/discard-rate.ts';
import type { PartitionState } from '../../../../core/events/operators/partition-state.ts';
import { loggedNames, stateTopicOf } from '../../../../core/events/operators/state-log.ts';
import { StateFullError } from '../../../../core/events/operators/state-table.ts';
import { DUE_MAX } from '../../../../core/events/operators/time-index.ts';
import { setLimits } from '../../../../core/events/operators/time-limits.ts';
import { UnclearStateError } from '../../../../core/events/operators/unclear-state.ts';
import { flowOf } from '../../../../core/events/plan/config-shape.ts';
import { inRound } from '../../../../core/events/reprocess/round.ts';
import { type Failure, failureOf } from '../../../../core/events/results/failure.ts';
import { asRequest, type Reply } from '../../../../core/events/results/reply.ts';
import { NO_LIMITS } from '../../../../core/events/scheduling/handling-limits.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import { replyTopicOf } from '../../../../core/events/topics/names.ts';
import {
  type ChainDiscard,
  type ChainLink,
  type ChainOutput,
  OperatorChain,
  OperatorError,
} from '../../../../core/hooks/operator-chain.ts';
import type { HookTable } from '../../../../core/hooks/plugin-hooks.ts';
import type { StepContext } from '../../../../core/hooks/steps.ts';
import { logFailure } from '../../../events/shared/pipeline-log.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import { type CheckedPipeline, makeStep } from '../../base/config/check-pipelines.ts';
import { causeOf, deriveId, withOwnIdentity } from '../../base/handler/causes.ts';
import type {
  EntryKeyFinders,
  HandlerRunner,
  HeldRequest,
  HeldState,
  RunnerLimits,
  RunnerLoad,
  RunSource,
  TickKind,
} from '../../base/handler/handler-runner.ts';
import type { DoneOutcome, OperatorBatch, Outcome } from '../../base/handler/outcome.ts';
import { builtInUrl } from '../../base/plugins/built-in.ts';
import type { CompleteSubscription } from '../../base/plugins/complete-propagator.ts';
import { OperatorStates, type StagedTables } from '../../base/state/operator-states.ts';
import type { Topics } from '../../base/topics/topics.ts';
import type { Intake } from '../intake/intake.ts';
import type { Limiters } from '../limiters.ts';
import { BadResults, type PlacedResult } from './bad-results.ts';
import { type BatchCounts, Discards, type DiscardsByPipeline } from './discards.ts';
import { EntryErase } from './entry-erase.ts';
import { HandlerStage, pastOperators, type StageResult } from './handler-stage.ts';
import { HeldClocks, type Hold } from './held-clocks.ts';
import { type NotedResults, RefusedResults } from './refused-results.ts';
import type { ReplayClock } from './replay-clock.ts';
import { TickGate } from './tick-gate.ts';
import { TimeOrders } from './time-orders.ts';

/** The maximum outputs and changed keys per transaction, unless a topic takes fewer events at once. */
const CHANGES_MAX = 2000;
/** Such a batch comes from a backlog, and is quick enough for earlier results to wait for it. */
const QUICK_BATCH = { eventsMin: 250, msMax: 100 };

interface OperatorRunnerOptions {
  readonly pipeline: string;
  readonly storedName: string;
  readonly round: string | undefined;
  readonly topic: string;
  readonly links: readonly ChainLink[];
  readonly chain: OperatorChain;
  readonly badResults: BadResults;
  /** Null unless there can be results, and they may fail alone. */
  readonly refused: RefusedResults | null;
  /** @returns whether the error was a broken invariant, and has halted the pipeline */
  readonly haltIfBug: (error: unknown) => boolean;
  readonly entryKeyFinders: EntryKeyFinders;
  readonly subscription: CompleteSubscription;
  readonly states: OperatorStates;
  readonly discards: Discards;
  /** How often `lookup` has found no row for the event that is being applied. */
  readonly misses: { count: number };
  readonly isSourceDown: () => Promise<boolean>;
  /** Null without `window` and `join`. */
  readonly clocks: HeldClocks | null;
  readonly orders: TimeOrders;
  readonly replayClock: ReplayClock | null;
  /** Handles what passes the last operator; null: it goes to the topic `to`. */
  readonly stage: HandlerStage | null;
  /** Null: output without a topic is an error, unless there is a handler. */
  readonly to: string | null;
  /** The maximum outputs and changed keys per transaction. A single event may exceed it if the topics accept that. */
  readonly changesMax: number;
  readonly batchMax: number;
  readonly seams: Seams;
  /** Aborted by `close`: ends all waiting for the handler. */
  readonly closing: AbortController;
}

/** What one batch or tick has produced so far. */
interface BatchOutput {
  readonly discards: ChainDiscard[];
  readonly inputs: number[];
  withoutRow: number;
  /** The events that led to a discard, as `partition/offset`. */
  readonly unhandled: Set<string>;
  readonly states: Map<number, PartitionState>;
  readonly emitted: EmittedEvent[];
  /** Events for the handler. */
  readonly passed: Delivery[];
  /** For requests that no operator output carries on. */
  readonly replies: Reply[];
  readonly badResults: PlacedResult[];
  readonly results: NotedResults | undefined;
  hasMoreDue: boolean;
}

interface AppliedBatch {
  readonly done: readonly PendingEvent[];
  readonly left: readonly PendingEvent[];
  readonly failed: readonly Outcome[];
  readonly output: BatchOutput;
}

interface ApplyOptions {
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

type Applied = 'applied' | 'no room' | 'outage' | ReturnType<typeof failedBy>;

class OperatorRunner implements HandlerRunner {
  readonly unit = 'batch';
  readonly order = 'partition';
  /** The limits are the handler's, so its stage applies them. */
  readonly limits = NO_LIMITS;
  readonly #options: OperatorRunnerOptions;
  /** Only operators that act on time need the pause that a tick takes. */
  readonly tick: HandlerRunner['tick'];
  readonly clocks: HeldClocks | null;
  readonly #gate: TickGate;
  #onOutcomes: (outcomes: readonly Outcome[]) => void = () => {};
  #batch: readonly PendingEvent[] = [];
  /** How many batches were refused, and have taken the state back to the last commit. */
  #rollbacks = 0;
  readonly #erases = new WeakMap<KeyMatcher, EntryErase>();
  readonly #times = { meanMs: null as number | null, calls: 0, totalMs: 0 };

  constructor(options: OperatorRunnerOptions) {
    this.#options = options;
    this.#gate = new TickGate(options.subscription, options.seams.clock, options.isSourceDown);
    const { clocks } = options;
    const tick = (kind: TickKind = 'all') => this.#gate.during(() => (kind === 'all' ? this.#tick() : this.#release()));
    this.clocks = clocks;
    this.tick = !options.chain.ticks ? undefined : (kind) => clocks?.duringTick(() => tick(kind)) ?? tick(kind);
  }

  get load(): RunnerLoad {
    const running = Math.min(1, this.#batch.length);
    return this.#options.stage?.load ?? { slots: 1, running, waitedMs: 0, restarts: 0, ...this.#times };
  }

  /** A handler may take any time. */
  get hasMoreSoon(): boolean {
    const { length } = this.#batch;
    if (this.#options.stage !== null || length < QUICK_BATCH.eventsMin) return false;
    return length * (this.#times.meanMs ?? Infinity) <= QUICK_BATCH.msMax;
  }

  /** The operators' state. The next runner of the same operators takes it over if there is no change log. */
  get states(): OperatorStates {
    return this.#options.states;
  }

  /** Null if no operator acts on time. */
  get orders(): TimeOrders | null {
    return this.tick === undefined ? null : this.#options.orders;
  }

  get entryKeyFinders(): EntryKeyFinders {
    return this.#options.entryKeyFinders;
  }

  async held(request: HeldRequest): Promise<HeldState> {
    const { links, states, seams } = this.#options;
    const { heldFor } = await import('./held-state.ts');
    return await heldFor(request, { links, names: loggedNames(links), states, clock: seams.clock });
  }

  async ready(): Promise<void> {
    await this.#options.stage?.ready();
  }

  setLimits(changed: RunnerLimits): void {
    this.#options.stage?.setLimits(changed);
  }

  listen(onOutcomes: (outcomes: readonly Outcome[]) => void): void {
    this.#onOutcomes = onOutcomes;
  }

  feed(source: RunSource): void {
    const { stage, batchMax, seams } = this.#options;
    if (this.#batch.length > 0) return;
    this.states.follow();
    const batch = source.takeBatch(stage?.batchMax ?? batchMax);
    if (batch.length === 0) return;
    this.#batch = batch;
    const startedMs = seams.clock.elapsedMs();
    void this.#gate
      .during(() => this.#run(batch))
      .then((outcomes) => {
        const tookMs = seams.clock.elapsedMs() - startedMs;
        const { calls, totalMs } = this.#times;
        Object.assign(this.#times, {
          meanMs: tookMs / batch.length,
          calls: calls + batch.length,
          totalMs: totalMs + tookMs,
        });
        this.#batch = [];
        this.#onOutcomes(outcomes);
      });
  }

  /** A batch is applied as a whole, so there is nothing to return. Operators must not mistake the pause for an idle topic. */
  recall(): void {
    this.#gate.interrupt();
  }

  /** A partition that moves fences its batch at the commit. Only a stop aborts the handler. */
  abort(matches: (pending: PendingEvent) => boolean, reason: string): void {
    if (this.#batch.some((pending) => pending.status !== 'revoked' && matches(pending)))
      this.#options.stage?.abort(reason);
  }

  async #run(batch: readonly PendingEvent[]): Promise<readonly Outcome[]> {
    const states = await this.#statesOf(batch.map(({ partition }) => partition));
    if (states === null) return [{ status: 'returned', events: batch }];
    if (this.clocks !== null) await this.clocks.load(states, 'batch');
    this.#prepareTime(states);
    this.clocks?.beforeBatch(batch);
    const { done, left, failed, output } = await this.#applyAll(batch, states);
    for (const state of states.values()) if (!output.states.has(state.partition)) state.skip();
    const outcomes = [...failed, { status: 'returned', events: left } as const];
    if (done.length === 0) return outcomes;
    const outcome = await this.#outcomeOf(done, output);
    return outcome === null ? [{ status: 'returned', events: batch }] : [outcome, ...outcomes];
  }

  /**
   * Does what is due in the partitions of this member; null if nothing is. Skips partitions with unprocessed events: in event
   * time, they have not advanced beyond their last processed event.
   */
  async #tick(): Promise<DoneOutcome | null> {
    const { chain, seams, orders, replayClock } = this.#options;
    const states = await this.#statesOf([]);
    const output = emptyOutput(this.#options.refused?.begin('tick'));
    // The time first: a partition without a backlog has then processed all that came before it.
    const nowMs = seams.clock.now();
    const hasBacklog = await this.#gate.backlogs();
    const { runningMs, suppliedMs } = this.#gate;
    if (states === null) return null;
    if (this.clocks !== null) await this.clocks.load(states, 'tick');
    this.#prepareTime(states);
    for (const state of states.values()) {
      const isQuiet = !hasBacklog(state.partition);
      if (!isQuiet && !orders.isClosing(state)) continue;
      const isSilent = replayClock?.beforeTick(state, isQuiet) ?? isQuiet;
      setLimits(state, { suppliedMs: isSilent ? suppliedMs : 0 });
      const retry = this.clocks?.beforeTick(state);
      const sizeBefore = sizeOf(output);
      const roomMax = sizeBefore === 0 ? Number.POSITIVE_INFINITY : this.#options.changesMax;
      let tick = () => chain.tick(state, nowMs, runningMs);
      if (output.results?.isCareful) tick = await output.results.withoutRefused(tick, state);
      const outcome = this.#apply(tick, { state, offset: -1, output, roomMax });
      // The next tick does the rest.
      if (outcome === 'no room') {
        retry?.();
        break;
      }
      if (outcome === 'applied' && !chain.hasMoreDue && sizeOf(output) - sizeBefore < DUE_MAX) orders.onTicked(state);
      if (typeof outcome !== 'string') this.#reportTick(outcome.failure);
      if (!output.states.has(state.partition)) state.skip();
    }
    const outcome = sizeOf(output) > 0 ? await this.#outcomeOf([], output) : null;
    if (sizeOf(output) === 0) orders.onCommitted();
    this.clocks?.afterTick(nowMs, Math.min(runningMs, suppliedMs));
    return outcome;
  }

  /** Emits what the hold has released, or an event has left. Other operators get no such tick, because they count on one each second. */
  async #release(): Promise<DoneOutcome | null> {
    const { chain, seams, clocks, changesMax } = this.#options;
    const states = await this.#statesOf([]);
    if (states === null || clocks === null) return null;
    await clocks.load(states, 'tick');
    this.#prepareTime(states);
    const output = emptyOutput(this.#options.refused?.begin('tick'));
    for (const state of [...states.values()].filter((one) => clocks.isDue(one))) {
      const roomMax = sizeOf(output) === 0 ? Number.POSITIVE_INFINITY : changesMax;
      const { only, countsIdle } = clocks.extraTickOf(state);
      let tick = () => chain.tick(state, seams.clock.now(), countsIdle ? this.#gate.runningMs : 0, only);
      this.#options.replayClock?.beforeTick(state, true);
      const retry = clocks.beforeTick(state);
      if (output.results?.isCareful) tick = await output.results.withoutRefused(tick, state);
      const outcome = this.#apply(tick, { state, offset: -1, output, roomMax });
      if (outcome === 'no room') retry();
      if (typeof outcome !== 'string') this.#reportTick(outcome.failure);
      if (!output.states.has(state.partition)) state.skip();
    }
    return sizeOf(output) === 0 ? null : await this.#outcomeOf([], output);
  }

  #prepareTime(states: ReadonlyMap<number, PartitionState>): void {
    this.#options.orders.prepare(states.values());
    this.#options.replayClock?.prepare();
  }

  async erase(keys: KeyMatcher): Promise<DoneOutcome | null> {
    const { chain, changesMax, seams } = this.#options;
    const erase = this.#erases.get(keys) ?? new EntryErase({ keys, chain, changesMax, clock: seams.clock });
    this.#erases.set(keys, erase);
    for (const state of (await this.#statesOf('all'))?.values() ?? []) {
      const undo = state.savepoint();
      try {
        if (await erase.deleteSome(state))
          return await this.#outcomeOf([], { ...emptyOutput(), states: new Map([[state.partition, state]]) });
      } catch (error) {
        undo();
        if (state.failure === null) throw error;
        return await this.erase(keys);
      }
    }
    return null;
  }

  /** Idempotent. */
  async close(): Promise<void> {
    this.#options.closing.abort(new Error('the pipeline was closed'));
    await Promise.all([this.#options.stage?.close(), this.states.release()]);
  }

  /** Yields within the batch (E374). Ending the batch instead would write the same entries of the state many times. */
  async #applyAll(batch: readonly PendingEvent[], states: ReadonlyMap<number, PartitionState>): Promise<AppliedBatch> {
    const output = emptyOutput(this.#options.refused?.begin('batch'));
    const rollbacks = this.#rollbacks;
    const [done, left, failed]: [PendingEvent[], PendingEvent[], Outcome[]] = [[], [], []];
    const halted = new Set<number>();
    const { clock } = this.#options.seams;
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
      if (rollbacks !== this.#rollbacks || (mustYield && !(await this.#survivesTurn()))) {
        for (const undo of undos) undo();
        return { done: [], left: batch, failed: [], output: emptyOutput() };
      }
      const roomMax = done.length === 0 ? Number.POSITIVE_INFINITY : this.#options.changesMax;
      const { offset, timeMs, topicId, replyId } = delivery;
      const options = { state, offset, timeMs, topicId, replyId, output, roomMax };
      const { sharedValues } = state;
      const outcome = this.#apply(act, options);
      if (outcome !== 'applied' && state.sharedValues > sharedValues && done.length > 0) {
        // The event may have changed a large value in place, which only the start of the batch has as it was.
        for (const undo of undos) undo();
        const at = batch.indexOf(pending);
        const again = await this.#applyAll(batch.slice(0, at), states);
        return { ...again, left: [...again.left, ...batch.slice(at)] };
      }
      if (outcome === 'applied') done.push(pending);
      else if (outcome === 'outage') {
        left.push(pending);
        halted.add(delivery.partition);
      } else if (outcome === 'no room') {
        left.push(pending);
        for (const partition of states.keys()) halted.add(partition);
      } else {
        halted.add(delivery.partition);
        failed.push({ status: 'failed', events: [pending], ...outcome });
      }
    }
    return { done, left, failed, output };
  }

  /** Lets the host run. @returns false if the batch has to start again, because the state that it builds on is gone */
  async #survivesTurn(): Promise<boolean> {
    const { seams, closing } = this.#options;
    const rollbacks = this.#rollbacks;
    await takeTurn(seams.clock);
    return rollbacks === this.#rollbacks && !closing.signal.aborted;
  }

  #outputsOf(delivery: Delivery, state: PartitionState): readonly ChainOutput[] {
    const { chain, seams, stage, to, round, storedName: pipeline, replayClock } = this.#options;
    const { event } = delivery;
    const handled = stage === null ? null : pastOperators(event);
    if (handled !== null) return chain.bypass(handled);
    const nowMs = seams.clock.now();
    this.clocks?.beforeEvent(state);
    replayClock?.beforeEvent(delivery, state);
    const entry = this.#options.badResults.entryOf(event);
    const outputs = chain.apply(entry.event, state, nowMs, entry.at);
    return outputs.map((output, index) => {
      if (output.failure !== undefined) return output;
      const topic = output.topic ?? (stage === null ? to : null) ?? delivery.topic;
      const cause = (): string => deriveId(causeOf(delivery, null), index);
      const own = withOwnIdentity(output.event, topic, { pipeline, round, cause });
      return own === output.event ? output : { ...output, event: own };
    });
  }

  /** Applies one event or tick, completely or not at all. */
  #apply(act: () => readonly ChainOutput[], options: ApplyOptions): Applied {
    const { state, replyId, output, roomMax } = options;
    if (this.states.heldBecause !== null) return 'outage';
    const undo = state.savepoint();
    const { changedKeys: changedBefore, sharedValues } = state;
    this.#options.misses.count = 0;
    try {
      const outputs = act();
      // An operator may have caught it.
      if (state.failure !== null) throw state.failure;
      const size = sizeOf(output) + outputs.length + (output.states.has(state.partition) ? 0 : state.changedKeys);
      // A bad result may have changed a large value in place. So this runs again, as the first of a batch.
      const runsAgain = state.sharedValues > sharedValues && outputs.some(({ failure }) => failure !== undefined);
      output.hasMoreDue ||= size > roomMax || runsAgain || this.#options.chain.hasMoreDue;
      if (size > roomMax || runsAgain) {
        undo();
        return roomMax === Number.POSITIVE_INFINITY ? state.exactly(() => this.#apply(act, options)) : 'no room';
      }
      if (outputs.length > 0 || state.changedKeys > changedBefore) this.#take(outputs, options);
      if (replyId !== undefined && !outputs.some(isPassed)) output.replies.push(filtered(replyId, outputs));
      output.withoutRow += this.#options.misses.count;
      addCounts(output.inputs, this.#options.chain.inputs);
      this.clocks?.onApplied(state, options.offset < 0 ? 'tick' : 'event', this.#options.chain.hasMoreDue);
      state.endEvent();
      return 'applied';
    } catch (error) {
      undo();
      if (options.offset < 0) this.clocks?.onApplied(state, 'tick', false);
      const isFull = error instanceof OperatorError && error.cause instanceof StateFullError;
      if (isFull && this.clocks?.giveWay(state)) return this.#apply(act, options);
      if (error instanceof OperatorError && error.cause instanceof UnclearStateError) {
        this.states.hold(error.message);
        return 'outage';
      }
      return state.failure !== null || this.#options.haltIfBug(error) ? 'outage' : failedBy(error);
    }
  }

  /** Takes all outputs or none. @throws RangeError for an output without a destination */
  #take(outputs: readonly ChainOutput[], { state, offset, timeMs, topicId, replyId, output }: ApplyOptions): void {
    const { states, emitted, passed, discards } = output;
    const first = passed.length;
    const { stage, to } = this.#options;
    if (stage === null && to === null && outputs.some(isPassed)) {
      throw new RangeError('the output of the last operator has no destination: set a topic (to), or add a handler');
    }
    states.set(state.partition, state);
    if (offset >= 0 && outputs.some(({ discard }) => discard !== undefined))
      output.unhandled.add(`${state.partition}/${offset}`);
    // The first output that reaches the handler gets the reply.
    const request = replyId === undefined ? undefined : outputs.find(isPassed);
    for (const one of outputs) {
      const { event, topic, discard, failure } = one;
      if (failure !== undefined) {
        output.badResults.push({ ...failure, event, partition: state.partition });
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
          event: id === undefined ? event : asRequest(event, replyTopicOf(this.#options.storedName), id),
        });
      else {
        const { partition } = state;
        const [key, outputIndex] = [keyOf(event), passed.length - first];
        const delivery = { topic: this.#options.topic, partition, offset, key, event, timeMs, topicId, outputIndex };
        passed.push(id === undefined ? delivery : { ...delivery, replyId: id });
      }
    }
  }

  /** Null if the handler was aborted. */
  async #outcomeOf(events: readonly PendingEvent[], output: BatchOutput): Promise<DoneOutcome | null> {
    const { states, emitted, passed } = output;
    const { stage } = this.#options;
    const nothing: StageResult = { result: {}, letters: [], skipped: 0, givenUp: [] };
    const changes = this.states.changesOf(states.values());
    const handled = stage === null || passed.length === 0 ? nothing : await stage.run(passed);
    if (handled === null) return null;
    const { result, letters, skipped, givenUp } = handled;
    this.clocks?.onHandled(passed, result.events ?? []);
    const bad = this.#options.badResults.giveUp(output.badResults);
    for (const { partition, offset } of givenUp) if (offset >= 0) output.unhandled.add(`${partition}/${offset}`);
    const held = this.clocks?.stage([...states.values()], events);
    const tables = this.states.stage([...states.values()], changes);
    const published = [...this.#inRound(emitted), ...(result.events ?? []), ...changes.events];
    return {
      status: 'done',
      events,
      result: { ...result, events: published, replies: [...output.replies, ...(result.replies ?? [])] },
      batch: {
        ...this.#blameOf(output),
        staged: this.#staged(output, tables, held, {
          inputs: output.inputs,
          discards: output.discards,
          withoutRow: output.withoutRow,
        }),
        unhandled: output.unhandled.size,
        letters: [...bad.letters, ...letters],
        skipped: bad.skipped + skipped,
        // A user's operator cannot ask, so a large tick counts as asking.
        hasMoreDue: output.hasMoreDue || published.length >= DUE_MAX,
      },
    };
  }

  #blameOf({ results }: BatchOutput): Pick<OperatorBatch, 'blameResult' | 'isBlamed'> {
    const { refused } = this.#options;
    if (refused === null || results === undefined || results.outputs.length === 0) return {};
    return { blameResult: () => refused.blame(results), isBlamed: () => results.isBlamed };
  }

  /** Most operators keep the id of their input, which a later `dedupeMs` or `sql` may have seen before the reprocess. */
  #inRound(emitted: readonly EmittedEvent[]): readonly EmittedEvent[] {
    const { round } = this.#options;
    if (round === undefined) return emitted;
    return emitted.map((one) => ({ ...one, event: inRound(one.event, round) }));
  }

  #staged(
    { states, results }: BatchOutput,
    tables: StagedTables,
    held: ReturnType<HeldClocks['stage']> | undefined,
    counts: BatchCounts,
  ) {
    return {
      partitions: [...states.keys()],
      committed: () => {
        if (results !== undefined) this.#options.refused?.onCommitted(results);
        tables.committed();
        held?.committed();
        this.#options.orders.onCommitted();
        this.#options.discards.add(counts, this.#options.seams);
      },
      aborted: (why: 'refused' | 'fenced') => {
        this.#rollbacks += 1;
        tables.aborted(why);
        held?.aborted(results?.kind === 'tick' && results.isBlamed);
        this.#options.orders.onAborted();
      },
    };
  }

  /** Null once the pipeline closes. */
  async #statesOf(partitions: readonly number[] | 'all'): Promise<ReadonlyMap<number, PartitionState> | null> {
    try {
      return await (partitions === 'all' ? this.states.all() : this.states.of(partitions));
    } catch (error) {
      if (this.states.isClosed) return null;
      throw error;
    }
  }

  #reportTick({ message, stack }: Failure): void {
    this.#options.orders.onTickFailed(message);
    const notice = { kind: 'timed action', text: 'a timed action of its operators failed' };
    logFailure(this.#options.seams.log, notice, { message, stack });
  }
}

function emptyOutput(results?: NotedResults): BatchOutput {
  return {
    results,
    states: new Map(),
    emitted: [],
    passed: [],
    replies: [],
    badResults: [],
    hasMoreDue: false,
    discards: [],
    inputs: [],
    withoutRow: 0,
    unhandled: new Set(),
  };
}

function isPassed({ topic, discard, failure }: ChainOutput): boolean {
  return topic === null && discard === undefined && failure === undefined;
}

function filtered(id: string, outputs: readonly ChainOutput[]): Reply {
  const { discard } = outputs.find((one) => one.discard !== undefined) ?? {};
  const message =
    discard === undefined
      ? 'the operators dropped it, kept it, or sent it to another topic'
      : `operator ${discard.operator} discarded it (${discard.cause}): ${discard.detail}`;
  return { id, error: { reason: 'filtered', message } };
}

function sizeOf({ states, emitted, passed, discards, badResults }: BatchOutput): number {
  let size = emitted.length + passed.length + discards.length + badResults.length;
  for (const { changedKeys } of states.values()) size += changedKeys;
  return size;
}

function failedBy(error: unknown) {
  const { message, stack } = failureOf(error instanceof OperatorError ? error.cause : error);
  const failure = { message, stack, retryable: false };
  if (!(error instanceof OperatorError)) return { failure };
  return { failure, by: { plugin: error.plugin, hook: `operator ${error.operator}` } };
}

interface OperatorParts {
  readonly checked: CheckedPipeline;
  readonly intake: Pick<Intake, 'subscription' | 'store' | 'partitionOf' | 'haltIfBug'>;
  readonly context: StepContext;
  readonly isSourceDown: () => Promise<boolean>;
  /** Default: nothing holds the time. */
  readonly holdOf?: (clocks: HeldClocks, signal: AbortSignal) => Hold;
  /** Whether a reprocess pins the watermarks. Default: never. */
  readonly countsLate?: () => boolean;
  /** Default: the pipeline was never reprocessed. */
  readonly replayClock?: ReplayClock | null;
  /** State of the previous runner of the same operators: used if there is no change log. */
  readonly states?: OperatorStates | null;
}

interface OperatorServices {
  readonly limiters: Limiters;
  readonly hooks: HookTable;
  readonly seams: Seams;
  readonly topics: Topics;
  /** Where `status` finds the counts. */
  readonly discards?: DiscardsByPipeline;
}

/**
 * Creates the operator runner of a pipeline: its operators, their state and change log, and the handler after them.
 * @throws PluginError if one of them cannot be created
 */
export async function makeOperatorRunner(parts: OperatorParts, services: OperatorServices): Promise<OperatorRunner> {
  const { checked, intake, context } = parts;
  const { subscription } = intake;
  const { name: pipeline, storedName, topic, to } = checked.config;
  const { seams, topics } = services;
  const closing = sharedAbort();
  const links: ChainLink[] = [];
  const misses = { count: 0 };
  const onMissingRow = (): void => {
    misses.count += 1;
  };
  for (const step of checked.operators) {
    const { name, plugin, recipe } = step;
    const operator = await makeStep(step, 'operator', { ...context, onMissingRow });
    const isStateless = recipe.stateless === true;
    // One without state may get a stored value from an earlier one, such as the row of a `lookup`.
    const meetsState = !isStateless || links.some((earlier) => earlier.isStateless !== true);
    links.push({ name, plugin, operator, isStateless, changesValues: meetsState && !keepsValues(step) });
  }
  const stage = await makeStage(parts, services, closing.signal);
  const discards = services.discards?.get(pipeline) ?? new Discards();
  services.discards?.set(pipeline, discards);
  const badResults = new BadResults({
    config: checked.config,
    topic: topics.named(topic),
    operators: loggedNames(links),
    seams,
  });
  const complete = (event: EventInit) => topics.complete(event, `/pipelines/${storedName}`);
  const chain = new OperatorChain(links, complete, badResults.areGivenUp);
  return new OperatorRunner({
    pipeline,
    storedName,
    round: context.round,
    topic,
    links,
    chain,
    badResults,
    refused:
      chain.ticks && badResults.areGivenUp
        ? new RefusedResults({ topics, chain, to: stage === null ? to : null })
        : null,
    haltIfBug: (error) => intake.haltIfBug(error),
    entryKeyFinders: entryKeyFindersOf(links),
    subscription,
    states: makeStates(parts, links, services),
    discards,
    misses,
    isSourceDown: parts.isSourceDown,
    clocks: clocksOf(parts, links, closing.signal),
    orders: new TimeOrders({ links, countsLate: parts.countsLate ?? (() => false) }),
    replayClock: parts.replayClock ?? null,
    stage,
    to,
    changesMax: Math.min(CHANGES_MAX, topics.named(topic).batchMax),
    batchMax: checked.config.handling.batchMax,
    seams,
    closing,
  });
}

function clocksOf({ checked, holdOf }: OperatorParts, links: readonly ChainLink[], signal: AbortSignal) {
  const timed = links.flatMap(({ operator: { timed } }, at) => (timed === undefined ? [] : { at, timed }));
  if (holdOf === undefined || timed.length === 0) return null;
  const retimes = checked.config.operators
    .slice(0, (timed[0]?.at ?? 0) + 1)
    .some((step) => flowOf(step).timeFrom === 'part');
  return new HeldClocks(timed, retimes, (clocks) => holdOf(clocks, signal));
}

function makeStates(
  { checked, intake, states }: OperatorParts,
  links: readonly ChainLink[],
  { seams, topics }: OperatorServices,
): OperatorStates {
  const { subscription } = intake;
  const hasChangeLog =
    subscription.isTransactional && topics.get(stateTopicOf(checked.config.storedName)) !== undefined;
  if (!hasChangeLog && states) return states.takeOver();
  const operators = loggedNames(links);
  return new OperatorStates({
    operators,
    stateful: operators.filter((_, at) => links[at]?.isStateless !== true),
    // A later operator may change what an earlier one has stored and emitted, such as the row of a `lookup`.
    guardsValues: !checked.operators.every(keepsValues),
    subscription,
    isLoaded: (partition) => intake.partitionOf(partition) !== null,
    store: hasChangeLog ? intake.store : null,
    seams,
  });
}

/** These never change a value in place. */
function keepsValues({ name, plugin, recipe }: CheckedPipeline['operators'][number]): boolean {
  return recipe.keepsValues === true || (name === plugin && builtInUrl('operator', name) !== null);
}

async function makeStage(
  { checked, context }: OperatorParts,
  { seams, limiters, hooks }: OperatorServices,
  signal: AbortSignal,
) {
  const { config, handler } = checked;
  if (handler === null) return null;
  const { plugin, name, config: settings } = handler;
  const step = { plugin, hook: `handler ${name}` };
  const runner = await handler.open(context);
  return new HandlerStage({ pipeline: config.name, step, handler: settings, runner, limiters, hooks, seams, signal });
}

function entryKeyFindersOf(links: readonly ChainLink[]): EntryKeyFinders {
  const names = loggedNames(links);
  return new Map(
    links.flatMap(({ operator, isStateless }, at) =>
      isStateless === true ? [] : [[names[at] ?? '', operator.keyOfEntry?.bind(operator) ?? null] as const],
    ),
  );
}
