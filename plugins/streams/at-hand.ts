/** The event or tick that is running through the steps of a partition: its time, its outputs, and their bounds. */

import type { OperatorOutput, OperatorScope, StepContext } from 'threadkeeper/plugin';
import { originalOf } from '../../core/compat/merged-copies.ts';
import type { StepCounts } from '../../core/events/operators/step-counts.ts';
import type { Cause } from '../../core/events/records/cause.ts';
import type { Discarded } from '../../core/hooks/keyed-operators.ts';
import type { Node } from './graph.ts';
import { eventOf } from './item.ts';
import { shown } from './leaving.ts';
import type { PlacedStep } from './placed-steps.ts';
import { type Refusal, withLetters } from './refusals.ts';
import type { Refused, StepNode } from './step.ts';

/** The most outputs that fit into a transaction, and the most changes of the state. */
const CHANGES_MAX = 4000;
/** Once its outputs and changes add up to this, an event or tick takes no more results. */
const CHANGES_ENOUGH = 1000;

/** What all partitions of a stream share. */
export interface StreamParts {
  readonly pipeline: string;
  readonly discarded: Discarded;
  readonly steps: readonly PlacedStep[];
  readonly counts: StepCounts;
  readonly aroundResult: StepContext['aroundResult'];
  readonly isErasedKey?: StepContext['isErasedKey'];
}

export class AtHand {
  readonly pipeline: string;
  readonly discarded: Discarded;
  readonly counts: StepCounts;
  readonly aroundResult: StepContext['aroundResult'];
  /** See `StepNode`. */
  readonly isErased: StepNode['isErased'];
  /** See `Run.look`. */
  readonly firstDueMs: () => number;
  readonly #hasOneState: boolean;

  scope!: OperatorScope;
  outputs: OperatorOutput[] = [];
  /** The stream's time as the steps have it: now, and before this event or tick. */
  watermarkMs = -Infinity;
  firstWatermarkMs = -Infinity;
  /** The stream's time once the event has moved the clock. The steps follow it in `advance`. */
  clockMs = -Infinity;
  /** Whether the time of the value that `from` has read last was filled in. */
  hasFilledTime = false;
  /** Whether the value on its way has come from the state. */
  isInResult = false;
  /** Whether a result may have taken time. */
  hasResults = false;
  #changedBefore = 0;
  /** The discards among the outputs that become dead letters. Null if there are none. */
  #refusals: Map<OperatorOutput, Refusal> | null = null;

  constructor(parts: StreamParts, firstDueMs: () => number) {
    this.pipeline = parts.pipeline;
    this.discarded = parts.discarded;
    this.counts = parts.counts;
    this.aroundResult = parts.aroundResult;
    const { isErasedKey } = parts;
    this.isErased = isErasedKey && ((key, { timeMs }) => isErasedKey(key, { timeMs, place: this.#storedPlace() }));
    this.firstDueMs = firstDueMs;
    this.#hasOneState = parts.steps.filter(({ stateAt }) => stateAt >= 0).length === 1;
  }

  /** @param watermarkMs  the stream's time so far */
  begin(scope: OperatorScope, watermarkMs: number): void {
    this.scope = scope;
    this.outputs = [];
    this.watermarkMs = watermarkMs;
    this.firstWatermarkMs = watermarkMs;
    this.clockMs = -Infinity;
    this.hasFilledTime = false;
    this.isInResult = false;
    this.hasResults = false;
    this.#changedBefore = scope.state.changedKeys ?? 0;
    this.#refusals = null;
  }

  /** Its outputs. @param input  its event, or null for a tick */
  end(input: Cause | null): readonly OperatorOutput[] {
    if (this.#refusals === null) return this.outputs;
    const event = input && (originalOf(input.event)?.event ?? input.event);
    return withLetters(this.outputs, this.#refusals, { pipeline: this.pipeline, input: event });
  }

  /** The output leaves the steps: an event for a topic, a kept value, a discard or a failure. */
  add(output: OperatorOutput): void {
    if (this.outputs.length >= CHANGES_MAX) throw new RangeError(`more than ${CHANGES_MAX} events at once`);
    this.outputs.push(output);
  }

  setAside(node: Node, { item, discard, discarded, isPartly }: Refused, side: number): void {
    const isOfResult = this.isInResult;
    const ofStep = { ...discard, step: node.at, isOfResult, detail: `step ${node.name}: ${discard.detail}` };
    const output = { event: eventOf(shown(item)), topic: discarded ?? null, discard: ofStep };
    this.add(output);
    if (discarded !== undefined) return;
    this.#refusals ??= new Map();
    this.#refusals.set(output, { node, side, item, isOfResult, isPartly });
  }

  /** Undefined unless the value on its way is that of an event in a topic. */
  #storedPlace(): OperatorScope['place'] {
    const { place } = this.scope;
    return this.isInResult || place === undefined || place.offset < 0 ? undefined : place;
  }

  // Bounds

  /** Whether a result that can wait has to. */
  takesNoResult(): boolean {
    // Time counts only for due results of the one step with state. Otherwise the order of outputs would depend on speed.
    return this.isFull() || (this.isInResult && this.#hasOneState && this.isTimeUp());
  }

  /** @throws RangeError if no transaction could take them */
  checkChanges(): void {
    if (this.#changed() > CHANGES_MAX) throw new RangeError(`more than ${CHANGES_MAX} changes of the state at once`);
  }

  /** How many entries of the state it has added to the transaction. */
  #changed(): number {
    return (this.scope.state.changedKeys ?? 0) - this.#changedBefore;
  }

  isFull(): boolean {
    return this.outputs.length + this.#changed() >= CHANGES_ENOUGH;
  }

  isTimeUp(): boolean {
    return this.hasResults && this.scope.isTimeUp?.() === true;
  }
}
