/**
 * The linked steps of one partition, and the event or tick that runs through them: its time, its outputs, and their bounds.
 *
 * The time follows the values. A step has the lower of the stream's time and the earliest time that a step before it may still emit. What
 * is due goes in pieces, from the last step to the first, so no step gets more while it has a backlog of its own.
 *
 * Bound: one event or tick takes about `DUE_MAX` results from the state, or fewer if they emit or store much or take long. It leaves the
 * rest to the next one.
 */

import type { OperatorOutput, OperatorScope } from 'threadkeeper/plugin';
import { originalOf } from '../../core/compat/merged-copies.ts';
import { DUE_MAX } from '../../core/events/operators/time-index.ts';
import type { Cause } from '../../core/events/records/cause.ts';
import type { Node } from './graph.ts';
import { eventOf } from './item.ts';
import { shown } from './leaving.ts';
import { CHANGES_MAX, LinkedStep, type StreamParts } from './linked-step.ts';
import { type Refusal, withLetters } from './refusals.ts';
import type { Refused, StepNode, StepState } from './step.ts';

/** Once its outputs and changes add up to this, an event or tick takes no more results. */
const CHANGES_ENOUGH = 1000;

export class Run {
  readonly parts: StreamParts;
  /** See `StepNode`. */
  readonly isErased: StepNode['isErased'];
  /** The latest time for which `advance` has done something. */
  reachedMs = -Infinity;
  /** As of the last `look`: no step has work before this time. */
  dueMs = Infinity;
  /** By their positions in the graph. */
  readonly steps: readonly LinkedStep[];
  readonly stateful: readonly LinkedStep[];
  /** Whether an earlier step may hold back the time of a later one. */
  readonly #hasLimits: boolean;

  // Of the event or tick at hand
  scope!: OperatorScope;
  outputs: OperatorOutput[] = [];
  /** The stream's time as the steps have it: now, and before this event or tick. */
  watermarkMs: number;
  firstWatermarkMs = -Infinity;
  /** The stream's time once the event has moved the clock. The steps follow it in `advance`. */
  clockMs = -Infinity;
  /** Whether the time of the value that `from` has read last was filled in. */
  hasFilledTime = false;
  /** Whether the value on its way has come from the state. */
  isInResult = false;
  /** Whether a result may have taken time. */
  hasResults = false;
  /** The discards among the outputs that become dead letters. Null if there are none. */
  refusals: Map<OperatorOutput, Refusal> | null = null;
  #changedBefore = 0;
  /** The outputs of records are read at once, so all use the same array. */
  readonly #recordOutputs: OperatorOutput[] = [];

  /** @param states  of the steps that have one @param table  for the others */
  constructor(parts: StreamParts, states: readonly StepState[], table: StepState) {
    const { erasedKeys } = parts;
    this.parts = parts;
    this.watermarkMs = -Infinity;
    this.isErased = (key, item) =>
      erasedKeys?.isEmpty === false && erasedKeys.has(key, item.timeMs, this.isInResult ? this : this.scope);
    this.steps = parts.steps.map((placed) => new LinkedStep(placed, states[placed.stateAt] ?? table, this));
    this.stateful = this.steps.filter(({ hasState }) => hasState);
    for (const { node, upstream } of parts.steps) {
      const own = this.stepAt(node.at);
      for (const { at, side } of node.consumers) own.consumers.push({ to: this.stepAt(at), side });
      for (const { at, lagMs } of upstream) own.upstream.push({ from: this.stepAt(at), lagMs });
    }
    this.#hasLimits = this.stateful.some(({ upstream }) => upstream.length > 0);
  }

  stepAt(at: number): LinkedStep {
    return this.steps[at] as LinkedStep;
  }

  /** @param watermarkMs  the stream's time so far @param isRecord  see `Operator.read` */
  begin(scope: OperatorScope, watermarkMs: number, isRecord = false): void {
    const { steps } = this;
    const { partition, nowMs } = scope;
    this.scope = scope;
    this.outputs = isRecord ? this.#recordOutputs : [];
    // Setting the length would give up the array's room.
    while (this.outputs.length > 0) this.outputs.pop();
    this.watermarkMs = watermarkMs;
    this.firstWatermarkMs = watermarkMs;
    this.clockMs = -Infinity;
    this.hasFilledTime = false;
    this.isInResult = false;
    this.hasResults = false;
    this.refusals = null;
    this.#changedBefore = scope.state.changedKeys ?? 0;
    if (steps[0]?.nowMs !== nowMs || steps[0].partition !== partition)
      for (const linked of steps) {
        linked.partition = partition;
        linked.nowMs = nowMs;
      }
    if (this.#hasLimits) this.look(-Infinity, 'first');
  }

  /** Its outputs. @param input  its event, or null for a tick */
  end(input: Cause | null): readonly OperatorOutput[] {
    if (this.refusals === null) return this.outputs;
    const event = input && (originalOf(input.event)?.event ?? input.event);
    return withLetters(this.outputs, this.refusals, { pipeline: this.parts.pipeline, input: event });
  }

  // Outputs

  setAside(node: Node, { item, discard, discarded, isPartly }: Refused, side: number): void {
    const isOfResult = this.isInResult;
    const ofStep = { ...discard, step: node.at, isOfResult, detail: `step ${node.name}: ${discard.detail}` };
    const output = { event: eventOf(shown(item)), topic: discarded ?? null, discard: ofStep };
    this.stepAt(node.at).leave(output);
    if (discarded !== undefined) return;
    this.refusals ??= new Map();
    // A step may only have borrowed the item.
    this.refusals.set(output, { node, side, item: item.copy(item.value), isOfResult, isPartly });
  }

  // Bounds

  /** Whether a result that can wait has to. */
  takesNoResult(): boolean {
    // Time counts only for due results of the one step with state. Otherwise the order of outputs would depend on speed.
    return this.#isFull(this.isInResult && this.stateful.length === 1);
  }

  /** @throws RangeError if no transaction could take them */
  checkChanges(): void {
    if ((this.scope.state.changedKeys ?? 0) - this.#changedBefore > CHANGES_MAX)
      throw new RangeError(`more than ${CHANGES_MAX} changes of the state at once`);
  }

  #isFull(countsTime: boolean): boolean {
    const { scope } = this;
    if (this.outputs.length + (scope.state.changedKeys ?? 0) - this.#changedBefore >= CHANGES_ENOUGH) return true;
    return countsTime && this.hasResults && scope.isTimeUp?.() === true;
  }

  // Time

  /** The clock goes back only if it was wrong. The steps then restart too, or they would treat all further values as late. */
  restart(watermarkMs: number): void {
    this.watermarkMs = watermarkMs;
    for (const { step, state } of this.stateful) step.onRestart?.(state);
    this.look(-Infinity, 'first');
  }

  /**
   * Reads the outlook of each step whose state has changed, and sets the limits of the later ones. Those stay while a value or a piece of
   * results is on its way.
   * @param when  `first` at the start of an event or tick
   * @returns the last step that has work at this time, which no step before it holds up
   */
  look(timeMs = -Infinity, when?: 'first'): LinkedStep | null {
    let last: LinkedStep | null = null;
    let dueMs = Infinity;
    for (let at = 0; at < this.stateful.length; at += 1) {
      const linked = this.stateful[at] as LinkedStep;
      const { counters } = linked.state;
      if (linked.isTimed && linked.version !== (linked.isByNames ? counters.headChanges : counters.changes))
        linked.look();
      let limitMs = Infinity;
      for (let index = 0; index < linked.upstream.length; index += 1) {
        const { from, lagMs } = linked.upstream[index] as LinkedStep['upstream'][number];
        limitMs = Math.min(limitMs, from.pendingMs - lagMs);
      }
      linked.limitMs = limitMs;
      if (when === 'first') linked.firstLimitMs = limitMs;
      if (linked.dueMs < dueMs) dueMs = linked.dueMs;
      if (linked.dueMs <= timeMs && linked.dueMs <= limitMs) last = linked;
    }
    this.dueMs = dueMs;
    return last;
  }

  /** Does what is due at this time. @returns whether more is due */
  advance(watermarkMs: number): boolean {
    this.reachedMs = -Infinity;
    // The event may have closed windows already. As many again would not fit, and would be stored in the backlog.
    for (let taken = this.outputs.length; ;) {
      const linked = this.look(watermarkMs);
      if (linked === null) return false;
      if (taken >= DUE_MAX || this.#isFull(true)) return true;
      const { dueMs, given } = linked;
      this.reachedMs = Math.max(this.reachedMs, dueMs);
      // Idle time counts only as far as it has closed something, so that it makes no other value late.
      linked.watermarkMs = dueMs;
      if (dueMs > this.watermarkMs) this.watermarkMs = linked.watermarkMs;
      linked.takeDue();
      taken += Math.max(1, linked.given - given);
    }
  }

  /** Lets the steps clean up their state, at a tick after which nothing is due. */
  tidy(): void {
    this.look();
    for (const linked of this.stateful.filter(({ step }) => step.tidies)) {
      linked.enter(0);
      linked.isTidying = true;
      try {
        linked.takeDue();
      } finally {
        linked.isTidying = false;
      }
    }
  }
}
