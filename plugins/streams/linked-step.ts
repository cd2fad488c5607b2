/**
 * One step in one partition, linked to those that get its values. Values go depth first.
 *
 * What a throw undoes depends on where the value has come from:
 * - The event's own value, and what steps such as `map` and `scan` make of it: the error leaves the steps, and the whole event is undone.
 * - A *result*, which a step releases from its state, such as a closed window: it fails alone, and the event continues (`#runResult`).
 *   With `park` or `stop`, the engine then fails the whole event.
 */

import {
  isError,
  type OperatorOutput,
  type OperatorScope,
  type StepContext,
  type UnavailableError,
} from 'threadkeeper/plugin';
import type { Cell } from '../../core/events/operators/cells.ts';
import { StateFullError } from '../../core/events/operators/state-table.ts';
import { copyOf, isFlat } from '../../core/events/operators/state-values.ts';
import type { StepCounts } from '../../core/events/operators/step-counts.ts';
import type { Timer } from '../../core/events/operators/time-index.ts';
import type { Discarded } from '../../core/hooks/keyed-operators.ts';
import { OperatorError } from '../../core/hooks/operator-host.ts';
import { DefinitionStepError } from '../../core/hooks/step-error.ts';
import { InvariantViolation, invariant } from '../../core/kit/assert.ts';
import type { Node } from './graph.ts';
import { type Item, isTimeFilled, withId, withOwnValue, withTime } from './item.ts';
import { KEEPS_KEYS } from './keeping.ts';
import { kindOf } from './kinds.ts';
import { dropOf, isDeletion } from './leaving.ts';
import { letterOf } from './letters.ts';
import { LACK_ENTRY, lackIn, markedIfLacking, mixesValues, noteLack } from './partial.ts';
import type { PlacedStep } from './placed-steps.ts';
import type { Reason, Routes } from './routes.ts';
import {
  type Drop,
  type LackingWindow,
  type LazyResult,
  partlyLate,
  passResult,
  type Refused,
  type Result,
  type Step,
  type StepNode,
  type StepOutlook,
  type StepState,
} from './step.ts';
import { putWaiting, WAITING } from './steps/waiting.ts';

/** The most outputs that fit into a transaction, and the most changes of the state. */
export const CHANGES_MAX = 4000;

/** What all partitions of a stream share. */
export interface StreamParts {
  readonly pipeline: string;
  readonly discarded: Discarded;
  readonly steps: readonly PlacedStep[];
  readonly counts: StepCounts;
  readonly aroundResult: StepContext['aroundResult'];
  readonly erasedKeys?: StepContext['erasedKeys'];
}

/** What a step uses of its partition's `Run`, which explains these. */
interface StepRun extends Pick<StepNode, 'isErased'> {
  readonly parts: StreamParts;
  readonly scope: OperatorScope;
  readonly outputs: OperatorOutput[];
  readonly firstWatermarkMs: number;
  readonly clockMs: number;
  readonly hasFilledTime: boolean;
  watermarkMs: number;
  isInResult: boolean;
  hasResults: boolean;
  readonly dueMs: number;
  look(): void;
  setAside(node: Node, refused: Refused, side: number): void;
  takesNoResult(): boolean;
  checkChanges(): void;
}

export function inStep<Value>(name: string, call: () => Value): Value {
  try {
    return call();
  } catch (cause) {
    throw errorIn(name, cause);
  }
}

/** Errors of the engine stay as they are, because it acts on their class. So does that of a later step. */
export function errorIn(name: string, cause: unknown): unknown {
  if (cause instanceof StateFullError || cause instanceof InvariantViolation) return cause;
  if (cause instanceof DefinitionStepError || cause instanceof OperatorError) return cause;
  const error = new DefinitionStepError(name, cause);
  const { unavailable, retryAfterMs } = (cause ?? {}) as Partial<UnavailableError>;
  // A result waits for such a step (waiting-results.ts).
  const outage = unavailable === true && { unavailable, retryAfterMs };
  return Object.assign(error, isError(cause) && { stack: cause.stack }, outage);
}

export class LinkedStep implements StepNode {
  readonly node: Node;
  readonly step: Step;
  readonly state: StepState;
  readonly hasState: boolean;
  /** Whether it may wait for the time. */
  readonly isTimed: boolean;
  readonly isErased: StepNode['isErased'];
  /** The steps that get its values, and at which of their inputs. */
  readonly consumers: { readonly to: LinkedStep; readonly side: number }[] = [];
  /** The steps with state before it, and how far it stays behind their earliest result. */
  readonly upstream: { readonly from: LinkedStep; readonly lagMs: number }[] = [];

  /** `Run` sets these two. */
  partition = 0;
  /** These begin as undefined, so that V8 shares their numbers with the event (shared-numbers.ts). */
  nowMs: number;
  watermarkMs: number;
  /** The stream's clock counts the idle time. */
  readonly runningMs = 0;
  /** Otherwise `Run` sees for itself what is left. */
  isTidying = false;
  readonly tickAgain = (): void => {
    if (this.isTidying) this.#run.scope.tickAgain?.();
  };

  /** As of the last `look`, which was at this count of its state's changes. */
  outlook: StepOutlook | null = null;
  version = -1;
  isByNames = false;
  dueMs = Infinity;
  pendingMs = Infinity;
  /** The earliest time that the steps before it may still emit: now, and before this event or tick. */
  limitMs = Infinity;
  firstLimitMs = Infinity;
  /** Counts its results, refusals and outputs. */
  given = 0;
  leavesFor: Reason | null = null;

  readonly #run: StepRun;
  readonly #counts: StepCounts;
  readonly #canSkipQueue: boolean;
  /** Whether a late value may have to be a dead letter. */
  readonly #needsOrder: boolean;
  /** For `checkResult`. */
  readonly #place: string;
  readonly #lack: Cell<number> | null;
  #backlog: Timer | undefined;
  /** For a step that only borrows its items: the one that it gets in a branch. */
  #borrowed: Item | undefined;
  /** The input of the value at hand. */
  #side = 0;
  #hasRefused = false;
  /** Whether the step has passed on the row that leaves. */
  #hasPassed = false;

  constructor({ node, step, stateAt, upstream, isOnlyWay }: PlacedStep, state: StepState, run: StepRun) {
    this.nowMs = Number.NaN;
    this.watermarkMs = -Infinity;
    this.node = node;
    this.step = step;
    this.state = state;
    this.hasState = stateAt >= 0;
    this.isTimed = step.outlook !== undefined;
    this.isErased = run.isErased;
    this.#run = run;
    this.#counts = run.parts.counts;
    this.#lack = this.hasState ? state.cell(LACK_ENTRY) : null;
    this.#canSkipQueue = step.pushDue !== undefined && isOnlyWay && upstream.length === 0;
    this.#needsOrder = node.isKeptLater && node.plan.orderedSides !== undefined;
    this.#place = `step ${node.name}`;
  }

  /** Gives an item to the step. */
  push(item: Item, side: number): void {
    const { node } = this;
    if (item.value === null && this.#isDeletion(item, side)) return this.#takeLast(item, 'deleted', side);
    if (item.lent !== undefined) invariant(node.kind === 'keep', 'E549: only keep gets a draft');
    const counts = this.#counts;
    counts.log[counts.length++] = 2 * node.at;
    this.#side = side;
    if (this.limitMs === Infinity) this.watermarkMs = this.#run.watermarkMs;
    else this.enter(side);
    const { watermarkMs } = this;
    if (this.hasState && item.origin.isPartial && mixesValues(node, side)) noteLack(this.state, item.timeMs);
    if (this.#canSkipQueue && side === 0 && this.leavesFor === null && this.#skipsQueue(item)) return;
    this.#hasRefused = false;
    // A later step may change the item.
    const given = this.#needsOrder && item.timeMs < watermarkMs ? item.copy(item.value) : null;
    // `inStep` would cost each step of each value a closure.
    try {
      this.step.push(item, this, side);
    } catch (cause) {
      throw errorIn(node.name, cause);
    }
    if (this.#needsOrder && (given ?? item).timeMs < watermarkMs) this.#onBehind(given ?? item, side);
  }

  /** `mapAsync` gets the results of its calls, so its null is an output, like that of `map`. */
  #isDeletion(item: Item, side: number): boolean {
    const { kind, routes } = this.node;
    return this.leavesFor === null && kind !== 'mapAsync' && isDeletion(item, routes[side] as Routes);
  }

  look(): void {
    const { counters } = this.state;
    const outlook = this.step.outlook?.(this.state) ?? null;
    this.outlook = outlook;
    this.isByNames = outlook?.isByNames === true;
    this.version = this.isByNames ? counters.headChanges : counters.changes;
    // With `??`, V8 would allocate each number.
    this.dueMs = outlook === null ? Infinity : outlook.dueMs;
    this.pendingMs = outlook === null ? Infinity : outlook.pending.timeMs;
  }

  /** Sets the step's scope. Earlier steps that still have values may hold its time back. */
  enter(side: number): void {
    const run = this.#run;
    this.#side = side;
    if (!this.hasState) return;
    // A late value that waits in an earlier step takes back no time, or a tick would decide whether it is late here.
    const earlierMs = Math.min(run.firstWatermarkMs, this.firstLimitMs);
    this.watermarkMs = Math.min(run.watermarkMs, Math.max(this.limitMs, earlierMs));
  }

  /**
   * A value that its step would only queue, for `Run` to take it at once, goes straight on, with the same effect (E719). That needs that
   * nothing else is due, and that its event does nothing else in between. @returns false if it has done nothing
   */
  #skipsQueue(item: Item): boolean {
    const run = this.#run;
    if (item.timeMs < run.watermarkMs || item.timeMs > run.clockMs) return false;
    run.look();
    if (run.dueMs <= run.clockMs) return false;
    let result: Result | null;
    try {
      result = this.step.pushDue?.(item, this) ?? null;
    } catch (cause) {
      throw errorIn(this.node.name, cause);
    }
    if (result === null) return false;
    run.watermarkMs = item.timeMs;
    this.#runResult(result);
    return true;
  }

  /** Lets the step take some of what is due at its time. */
  takeDue(): void {
    this.#side = 0;
    this.#run.isInResult = true;
    try {
      this.step.takeDue?.(this);
    } catch (cause) {
      throw errorIn(this.node.name, cause);
    }
  }

  /** Most steps cannot tell what such a value has missed. So if it may spoil a table, it is a dead letter. */
  #onBehind(item: Item, side: number): void {
    if (this.#hasRefused || !this.node.plan.orderedSides?.includes(side)) return;
    if (!this.step.missesNothing?.(item, this.state)) this.refusePartly(item);
  }

  // What the step calls

  /** A function may change its value in place, so each branch gets its own. */
  next(own: Item): void {
    if (this.leavesFor !== null) return this.nextLast(own, this.leavesFor);
    const { consumers, state } = this;
    const counts = this.#counts;
    const isMarked =
      this.#lack !== null && (this.#lack.value ?? state.addedAtMs ?? state.outdatedMs ?? state.round) !== undefined;
    const item = isMarked ? this.#marked(own) : own;
    counts.log[counts.length++] = 2 * this.node.at + 1;
    const last = consumers.length - 1;
    const isShallow = last > 0 && isFlat(item.value);
    for (let at = 0; at <= last; at += 1) {
      const { to, side } = consumers[at] as (typeof consumers)[number];
      if (at === last || item.lent !== undefined) to.push(item, side);
      else {
        const copy = item.copy(isShallow ? { ...(item.value as object) } : copyOf(item.value), to.#borrowed);
        if (to.step.borrowsItems) to.#borrowed = copy;
        to.push(copy, side);
      }
    }
  }

  /** The item as the later steps get it. After a backfill, the count in its id may repeat an earlier one. */
  #marked(own: Item): Item {
    const { round } = this.state;
    const item = round === undefined ? own : withId(own, `${own.id}~b${round}`);
    const untilMs = lackIn(this.state);
    return untilMs === undefined ? item : markedIfLacking(this.node, item, untilMs);
  }

  nextLast(own: Item, reason: Reason): void {
    const item = this.hasState ? this.#marked(own) : own;
    this.#hasPassed = true;
    this.#counts.onOut(this.node.at);
    // A null says it by itself.
    for (const { to, side } of this.consumers)
      if (item.value === null) to.push(withOwnValue(item), side);
      else to.#takeLast(withOwnValue(item), reason, side);
  }

  drop(drop: Drop): void {
    this.#hasPassed = true;
    for (const { to, side } of this.consumers) to.#takeDrop(drop, side);
  }

  /** The step gets the value if it or a later one needs that. If it then passes nothing on, the deletion still goes on. */
  #takeLast(item: Item, reason: Reason, side: number): void {
    const { takesDeletion, takesValue } = (this.node.routes[side] as Routes)[reason];
    if (!takesDeletion) return this.push(item, side);
    const drop = dropOf(item, reason);
    // A table refuses a value without a key.
    if (!takesValue && item.key !== '') return this.#takeDrop(drop, side);
    this.leavesFor = reason;
    // A step that waits for the time has taken it.
    this.#hasPassed = kindOf(this.node.kind).waitsForTime === true;
    try {
      this.push(item, side);
    } finally {
      this.leavesFor = null;
    }
    if (!this.#hasPassed) this.#takeDrop(drop, side);
  }

  /** Only a step with results counts it, because no function gets it. Without a key, it has no row. */
  #takeDrop(drop: Drop, side: number): void {
    const { step, node, given } = this;
    if (!(node.routes[side] as Routes)[drop.reason].takesDeletion || drop.item.key === '') return;
    this.enter(side);
    inStep(node.name, () => step.drop?.(drop, this, side));
    if (this.given > given) this.#counts.onIn(node.at);
  }

  /** It goes to each table that has the window's results under their own key. */
  markLacking(window: LackingWindow): void {
    for (const { to } of this.consumers) {
      if (to.step.markPartial !== undefined) to.step.markPartial(window, to);
      else if (KEEPS_KEYS.includes(to.node.kind)) to.markLacking(window);
    }
  }

  leave(output: OperatorOutput): void {
    const counts = this.#counts;
    if (this.#run.outputs.push(output) > CHANGES_MAX) throw new RangeError(`more than ${CHANGES_MAX} events at once`);
    this.given += 1;
    if (output.discard === undefined && output.failure === undefined)
      counts.log[counts.length++] = 2 * this.node.at + 1;
  }

  /** A value whose time was filled in is never late: it gets the step's time (E598). So does a pair that it has completed. */
  refuse(refused: Refused): void {
    const [run, side] = [this.#run, this.#side];
    const { item, openMs = -Infinity } = refused;
    const isFilled = isTimeFilled(item) || (run.hasFilledTime && !run.isInResult);
    this.given += 1;
    if (isFilled && !refused.isPartly && openMs > item.timeMs) {
      this.enter(side);
      this.step.push(withTime(item, openMs), this, side);
    } else if (!isFilled || !refused.isPartly) run.setAside(this.node, refused, side);
    this.#hasRefused = true;
  }

  /** If the stream has the option `discarded`, this does nothing: the value has counted, so it is not a discard. */
  refusePartly(item: Item): void {
    if (this.#run.parts.discarded === undefined) this.refuse(partlyLate(item));
  }

  /** Whether `lackIn` gives a time. */
  get #mayLack(): boolean {
    return (this.#lack?.value ?? this.state.addedAtMs ?? this.state.outdatedMs) !== undefined;
  }

  result(result: Result | LazyResult): void {
    this.given += 1;
    if (result.type === 'lazy') this.#runResult(this.#mayLack ? result.build() : result);
    else if (result.canWait && this.#hasBacklog()) putWaiting(this.state, result.item);
    else this.#runResult(result);
  }

  /** Nothing is left to decide, so it goes straight to the outputs. It still counts in both steps. */
  repeat(result: LazyResult): void {
    const { outputs } = this.#run;
    const isWhole = (this.#lack?.value ?? this.state.addedAtMs ?? this.state.outdatedMs) === undefined;
    if (!isWhole || !result.mayRepeat || this.consumers.length > 1 || outputs.length === CHANGES_MAX)
      return this.result(result);
    const { at } = (this.consumers[0] as LinkedStep['consumers'][number]).to.node;
    const counts = this.#counts;
    counts.log[counts.length++] = 2 * this.node.at + 1;
    counts.log[counts.length++] = 2 * at;
    counts.log[counts.length++] = 2 * at + 1;
    this.given += 1;
    outputs.push(result);
  }

  /** If the event or tick is full or out of time, a result joins its step's backlog. So does each later one, to keep their order. */
  #hasBacklog(): boolean {
    this.#backlog ??= WAITING.in(this.state);
    return this.#run.takesNoResult() || this.#backlog.firstMs < Infinity;
  }

  // Results

  /**
   * Sends a result through the later steps, inside a savepoint of its own. That begins after the step has taken the result from its
   * state. So if a later step throws, the undo takes back only what the result has caused, and the result does not come again.
   */
  #runResult(result: Result | LazyResult): void {
    const run = this.#run;
    const { scope, isInResult } = run;
    const { length } = run.outputs;
    const counted = this.#counts.length;
    const savepoint = scope.state.savepoint?.();
    run.isInResult = true;
    try {
      if (result.type === 'lazy') this.#keepLazy(result);
      else {
        this.#releaseCopy(result);
        run.checkChanges();
        if (run.outputs.length > length) scope.checkResult?.(this.#place, result.item.key, run.outputs.slice(length));
      }
    } catch (error) {
      if (savepoint === undefined || error instanceof InvariantViolation) throw error;
      scope.state.undoTo?.(savepoint);
      this.#counts.length = counted;
      run.outputs.length = length;
      if (result.type === 'lazy') result.mayRepeat = false;
      this.#reportFailed(result.type === 'lazy' ? result.build() : result, error);
    }
    run.isInResult = isInResult;
    run.hasResults ||= result.type !== 'lazy';
  }

  /** Later steps get a copy, so that a dead letter has the result as it was. */
  #releaseCopy(result: Result): void {
    const { aroundResult } = this.#run.parts;
    const own = { ...result, item: withOwnValue(result.item) };
    if (aroundResult === undefined) return this.release(own);
    // A retry recognizes the result by this name.
    const { key, timeMs, id } = own.item;
    aroundResult(`${this.node.name} ${timeMs} ${id} ${key}`, () => this.release(own));
  }

  /** Sends a result of this step on. A redrive enters here too. */
  release(result: Result): void {
    if (this.step.release === undefined) return passResult(result, this);
    this.enter(0);
    try {
      this.step.release(result, this);
    } catch (cause) {
      throw errorIn(this.node.name, cause);
    }
  }

  /** A lazy result goes only to `keep`, which builds its value later, if at all (E726). No function of the user runs here. */
  #keepLazy(result: LazyResult): void {
    const counts = this.#counts;
    counts.log[counts.length++] = 2 * this.node.at + 1;
    for (let at = 0; at < this.consumers.length; at += 1) {
      const { to } = this.consumers[at] as LinkedStep['consumers'][number];
      if (to.step.pushLazy === undefined) throw new InvariantViolation('E726: only keep gets a lazy result', {});
      counts.log[counts.length++] = 2 * to.node.at;
      to.enter(0);
      try {
        to.step.pushLazy(result, to);
      } catch (cause) {
        throw errorIn(to.node.name, cause);
      }
    }
  }

  /**
   * The result becomes an output with a `failure`, which its batch gives up. The exception is a value of `lookup` or `process` whose
   * target is unavailable: that may wait in the state, and holds up only its key.
   */
  #reportFailed(result: Result, error: unknown): void {
    const { node } = this;
    // It cannot wait if a later step changes the key: other values with the new key would overtake it.
    if (!node.isRekeyedLater && result.waitAlone?.(error) === true) return;
    if (result.failed !== undefined) return void this.#run.outputs.push(result.failed(error));
    const event = letterOf(result, `${this.#run.parts.pipeline}/${node.name}`);
    this.#run.outputs.push({ event, topic: null, failure: { error } });
  }
}
