/**
 * The linked steps of one partition, and the event or tick that runs through them.
 *
 * The time follows the values. A step has the lower of the stream's time and the earliest time that a step before it may still emit. What
 * is due goes in pieces, from the last step to the first, so no step gets more while it has a backlog of its own.
 *
 * Bound: one event or tick takes about `DUE_MAX` results from the state, or fewer if they emit or store much or take long. It leaves the
 * rest to the next one.
 */

import type { OperatorScope } from 'threadkeeper/plugin';
import { DUE_MAX } from '../../core/events/operators/time-index.ts';
import { AtHand, type StreamParts } from './at-hand.ts';
import { errorIn, LinkedStep } from './linked-step.ts';
import type { StepState } from './step.ts';

export class Run {
  readonly atHand: AtHand;
  /** The latest time for which `advance` has done something. */
  reachedMs = -Infinity;
  /** By their positions in the graph. */
  readonly steps: readonly LinkedStep[];
  readonly stateful: readonly LinkedStep[];
  /** Those of them that may wait for the time. */
  readonly #timed: readonly LinkedStep[];
  /** Those whose time an earlier step may hold back. */
  readonly #held: readonly LinkedStep[];

  /** @param states  of the steps that have one @param table  for the others */
  constructor(parts: StreamParts, states: readonly StepState[], table: StepState) {
    this.atHand = new AtHand(parts, () => this.look());
    this.steps = parts.steps.map((placed) => new LinkedStep(placed, states[placed.stateAt] ?? table, this.atHand));
    this.stateful = this.steps.filter(({ hasState }) => hasState);
    for (const { node, upstream } of parts.steps) {
      const own = this.stepAt(node.at);
      for (const { at, side } of node.consumers) own.consumers.push({ to: this.stepAt(at), side });
      for (const { at, lagMs } of upstream) own.upstream.push({ from: this.stepAt(at), lagMs });
    }
    this.#timed = this.stateful.filter(({ step }) => step.outlook !== undefined);
    this.#held = this.stateful.filter(({ upstream }) => upstream.length > 0);
  }

  stepAt(at: number): LinkedStep {
    return this.steps[at] as LinkedStep;
  }

  /** @param watermarkMs  the stream's time so far */
  begin(scope: OperatorScope, watermarkMs: number): void {
    this.atHand.begin(scope, watermarkMs);
    if (this.#held.length > 0) this.#beginLimits();
  }

  // Time

  /** The clock goes back only if it was wrong. The steps then restart too, or they would treat all further values as late. */
  onClockMoved(watermarkMs: number): void {
    this.atHand.clockMs = watermarkMs;
    if (this.atHand.watermarkMs <= watermarkMs) return;
    this.atHand.watermarkMs = watermarkMs;
    for (const { step, state } of this.stateful) step.onRestart?.(state);
    this.#beginLimits();
  }

  /** Reads the outlook of each step whose state has changed. @returns no step has work before this time */
  look(): number {
    let firstMs = Infinity;
    for (const linked of this.#timed) {
      const { step, state } = linked;
      const { known, counters } = state;
      if (known.version !== (known.outlook?.isByNames === true ? counters.headChanges : counters.changes)) {
        known.outlook = step.outlook?.(state) ?? null;
        known.version = known.outlook?.isByNames === true ? counters.headChanges : counters.changes;
      }
      linked.dueMs = known.outlook?.dueMs ?? Infinity;
      linked.pendingMs = known.outlook?.pending.timeMs ?? Infinity;
      if (linked.dueMs < firstMs) firstMs = linked.dueMs;
    }
    return firstMs;
  }

  /** As of the last `look`. They stay while a value or a piece of results is on its way. */
  setLimits(): void {
    for (const linked of this.#held) {
      linked.limitMs = Infinity;
      for (const { from, lagMs } of linked.upstream) linked.limitMs = Math.min(linked.limitMs, from.pendingMs - lagMs);
    }
  }

  #beginLimits(): void {
    this.look();
    this.setLimits();
    for (const linked of this.#held) linked.firstLimitMs = linked.limitMs;
  }

  /** Does what is due at this time. @returns whether more is due */
  advance(watermarkMs: number): boolean {
    this.reachedMs = -Infinity;
    // The event may have closed windows already. As many again would not fit, and would be stored in the backlog.
    for (let taken = this.atHand.outputs.length; this.look() <= watermarkMs;) {
      const linked = this.#lastDue(watermarkMs);
      if (linked === null) break;
      if (taken >= DUE_MAX || this.atHand.isFull() || this.atHand.isTimeUp()) return true;
      const { dueMs, given } = linked;
      this.reachedMs = Math.max(this.reachedMs, dueMs);
      // Idle time counts only as far as it has closed something, so that it makes no other value late.
      this.atHand.watermarkMs = Math.max(this.atHand.watermarkMs, dueMs);
      linked.enter(0);
      linked.watermarkMs = dueMs;
      linked.earlierMs = dueMs;
      this.#takeDue(linked);
      taken += Math.max(1, linked.given - given);
    }
    return false;
  }

  /** The last step that has work at this time, which no step before it holds up. */
  #lastDue(timeMs: number): LinkedStep | null {
    if (this.#held.length > 0) this.setLimits();
    for (let at = this.#timed.length - 1; at >= 0; at -= 1) {
      const linked = this.#timed[at] as LinkedStep;
      if (linked.dueMs <= timeMs && linked.dueMs <= linked.limitMs) return linked;
    }
    return null;
  }

  #takeDue(linked: LinkedStep): void {
    this.atHand.isInResult = true;
    try {
      linked.step.takeDue?.(linked);
    } catch (cause) {
      throw errorIn(linked.node.name, cause);
    }
  }

  /** Lets the steps clean up their state, at a tick after which nothing is due. */
  tidy(): void {
    this.look();
    this.setLimits();
    for (const linked of this.stateful.filter(({ step }) => step.tidies)) {
      linked.enter(0);
      linked.isTidying = true;
      try {
        this.#takeDue(linked);
      } finally {
        linked.isTidying = false;
      }
    }
  }
}
