/** Runs what is due in the operators without an event: a tick each second, and extra ticks for what the hold releases. */

import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import { DUE_MAX } from '../../../core/events/operators/time-index.ts';
import { setLimits } from '../../../core/events/operators/time-limits.ts';
import { untilIdleDueMs } from '../../../core/events/operators/timed-operator.ts';
import type { Failure } from '../../../core/events/results/failure.ts';
import type { Ticker } from '../../../core/hooks/steps.ts';
import { logFailure } from '../../events/shared/pipeline-log.ts';
import type { DoneOutcome } from '../../pipelines/base/handler/outcome.ts';
import { hasThrown } from './applier.ts';
import type { BatchOutcomes } from './batch-outcomes.ts';
import { emptyOutput, sizeOf } from './batch-output.ts';
import { failureIn } from './failed-events.ts';
import { prepareTime, type RunnerParts, statesOf } from './runner-parts.ts';
import type { TickGate } from './tick-gate.ts';

export class Ticks implements Ticker {
  readonly #parts: RunnerParts;
  readonly #outcomes: BatchOutcomes;
  readonly #gate: TickGate;
  /** The states of the last regular tick, if that has done nothing. */
  #resting: readonly PartitionState[] | null = null;

  constructor(parts: RunnerParts, outcomes: BatchOutcomes, gate: TickGate) {
    this.#parts = parts;
    this.#outcomes = outcomes;
    this.#gate = gate;
  }

  /**
   * Does what is due in the partitions of this member; null if nothing is. Skips partitions with unprocessed events: in event
   * time, they have not advanced beyond their last processed event.
   */
  async all(): Promise<DoneOutcome | null> {
    const { site, seams, orders, replayClock } = this.#parts;
    const states = await statesOf(this.#parts, []);
    const output = emptyOutput(this.#parts.refused?.begin('tick'));
    // The time first: a partition without a backlog has then processed all that came before it.
    const nowMs = seams.clock.now();
    const hasBacklog = await this.#gate.backlogs();
    const { runningMs, suppliedMs } = this.#gate;
    // While a source is down, ticks time that wait for the log.
    let mayRest = suppliedMs > 0;
    this.#resting = null;
    if (states === null) return null;
    // Once retention has removed markers, nothing else shows that they were no events (E970).
    if (this.#parts.gaps !== null) this.#parts.subscription.savePassed().catch(() => {}); // the next commit fails too
    if (this.#parts.clocks !== null) await this.#parts.clocks.load(states, 'tick');
    prepareTime(this.#parts, states);
    for (const state of states.values()) {
      const isQuiet = !hasBacklog(state.partition) && !this.#parts.calls?.waitsIn(state.partition);
      if (!isQuiet && !orders.isClosing(state)) continue;
      if (site.holdsTick(state.partition)) {
        mayRest = false;
        continue;
      }
      const isSilent = replayClock?.beforeTick(state, isQuiet) ?? isQuiet;
      setLimits(state, { suppliedMs: isSilent ? suppliedMs : 0 });
      const retry = this.#parts.clocks?.beforeTick(state);
      const sizeBefore = sizeOf(output);
      const roomMax = sizeBefore === 0 ? Number.POSITIVE_INFINITY : this.#parts.changesMax;
      const { outcome, hasMoreDue } = await site.tick(state, { nowMs, runningMs, roomMax }, output);
      mayRest &&= outcome === 'applied' && !hasMoreDue && !orders.isClosing(state);
      // The next tick does the rest.
      if (outcome === 'no room') {
        retry?.();
        break;
      }
      if (outcome === 'applied' && !hasMoreDue && sizeOf(output) - sizeBefore < DUE_MAX) orders.onTicked(state);
      if (hasThrown(outcome)) this.#reportTick(failureIn(outcome.error));
    }
    const outcome = sizeOf(output) > 0 ? await this.#outcomes.of([], output) : null;
    if (sizeOf(output) === 0) orders.onCommitted();
    this.#parts.clocks?.afterTick(nowMs, Math.min(runningMs, suppliedMs));
    if (mayRest && sizeOf(output) === 0) this.#resting = [...states.values()];
    return outcome;
  }

  /** After a tick that has done nothing, only idle time can make something due. A user's operator does not say when. */
  restMs(): number {
    const { links, seams } = this.#parts;
    if (this.#resting === null) return 0;
    const now = { nowMs: seams.clock.now(), runningMs: this.#gate.runningMs };
    let restMs = Infinity;
    for (const [at, { operator }] of links.entries()) {
      if (operator.tick === undefined) continue;
      if (operator.timed === undefined) return 0;
      for (const table of this.#resting.flatMap(({ tables }) => tables[at] ?? []))
        restMs = Math.min(restMs, untilIdleDueMs(operator.timed, table, now));
    }
    return restMs;
  }

  onSkipped(ms: number): void {
    this.#gate.onSkipped(ms);
  }

  /** Emits what the hold has released, or an event has left. Other operators get no such tick, because they count on one each second. */
  async release(): Promise<DoneOutcome | null> {
    const { site, seams, clocks, changesMax } = this.#parts;
    const states = await statesOf(this.#parts, []);
    if (states === null || clocks === null) return null;
    await clocks.load(states, 'tick');
    prepareTime(this.#parts, states);
    const output = emptyOutput(this.#parts.refused?.begin('tick'));
    for (const state of [...states.values()].filter((one) => clocks.isDue(one))) {
      const roomMax = sizeOf(output) === 0 ? Number.POSITIVE_INFINITY : changesMax;
      const { only, countsIdle } = clocks.extraTickOf(state);
      this.#parts.replayClock?.beforeTick(state, true);
      const retry = clocks.beforeTick(state);
      const isIdle = countsIdle && !this.#parts.calls?.waitsIn(state.partition);
      const [nowMs, runningMs] = [seams.clock.now(), isIdle ? this.#gate.runningMs : 0];
      const { outcome } = await site.tick(state, { nowMs, runningMs, only, roomMax }, output);
      if (outcome === 'no room') retry();
      if (hasThrown(outcome)) this.#reportTick(failureIn(outcome.error));
    }
    return sizeOf(output) === 0 ? null : await this.#outcomes.of([], output);
  }

  #reportTick({ message, stack }: Failure): void {
    this.#parts.orders.onTickFailed(message);
    const notice = { kind: 'timed action', text: 'a timed action of its operators failed' };
    logFailure(this.#parts.seams.log, notice, { message, stack });
  }
}
