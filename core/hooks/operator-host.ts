/**
 * Calls a pipeline's operators: it gives each its table and its scope, and completes its outputs. The steps decide where those go.
 *
 *     a stream      event ─▶ its one operator, which has all its steps (plugins/streams/operator.ts)
 *     an rc file    event ─▶ step ─▶ step ─▶ …, each of which calls an operator (plugins/streams/rc/linked-operators.ts)
 *
 * An event is applied atomically: a throw rolls back its changes in every table. Each output is a complete event, and inherits the trace of
 * its input unless it has its own. One event or tick can have at most `OUTPUTS_MAX` outputs.
 *
 * A result that comes from the state fails alone (E540). With `onPoison: 'park'` or `'stop'`, nothing may pass a failure, so its event fails.
 */

import { type CloudEvent, type EventInit, keyOf } from '../events/envelope/envelope.ts';
import type { KeyMatcher } from '../events/envelope/key-selection.ts';
import { withTraceOf } from '../events/envelope/trace-context.ts';
import type { ErasedKeys } from '../events/erase/erased-keys.ts';
import type { AbsentParts } from '../events/notices/absent-parts.ts';
import { addCounts } from '../events/operators/discard-rate.ts';
import { newestMsIn } from '../events/operators/event-clock.ts';
import { LentRows } from '../events/operators/lent-rows.ts';
import type { PartitionState } from '../events/operators/partition-state.ts';
import { keysIn } from '../events/operators/shared-entries.ts';
import { ShownSteps } from '../events/operators/shown-steps.ts';
import { NO_STATE } from '../events/operators/state-table.ts';
import { copyOf } from '../events/operators/state-values.ts';
import type { InnerSteps, StepCounts } from '../events/operators/step-counts.ts';
import type { KeptValue } from '../events/state/kept-values.ts';
import type { Lateness } from '../events/time/late-events.ts';
import { TimeMovers } from '../events/time/time-movers.ts';
import { InvariantViolation } from '../kit/assert.ts';
import { messageOf } from '../kit/errors.ts';
import type { CheckResult, Discard, Operator, OperatorOutput, OperatorScope, SetAsideLetter } from './operator.ts';

export const OUTPUTS_MAX = 4096;

export interface OperatorLink {
  /** The name of the operator, and of the plugin that provides it. */
  readonly name: string;
  readonly plugin: string;
  readonly operator: Operator;
  /** Its index in the rc file's list. A stream is always a pipeline's first operator, wherever its steps are. Default: its own index. */
  readonly position?: number | undefined;
  /** Default false. */
  readonly isStateless?: boolean;
  /** Whether it may change a value after it has put that into an output. Default false. */
  readonly changesValues?: boolean;
  /** It sees each input. Absent if the operator names no parts. */
  readonly parts?: AbsentParts | undefined;
  readonly erasedKeys?: Pick<ErasedKeys, 'isEmpty' | 'has'> | undefined;
}

/** An output as a complete event. */
export interface CompleteOutput {
  readonly event: CloudEvent;
  /** Null if it passed the last operator, or was discarded without a topic. */
  readonly topic: string | null;
  readonly discard?: PlacedDiscard;
  /** Set if it is a result that has failed alone. Its batch gives it up. */
  readonly failure?: ResultFailure;
  /** Set for a value of `keep`. The host then does not complete `event`. */
  readonly kept?: KeptValue;
  /** Set for a discard that becomes a dead letter. */
  readonly letter?: SetAsideLetter;
}

export interface PlacedDiscard extends Discard {
  readonly operator: string;
  /** The operator's index among the links. */
  readonly at: number;
  /** For a late event of an operator that declares its clock. */
  readonly lateness?: Lateness | undefined;
}

export interface ResultFailure {
  /** The place in `order` of the operator after which a redrive continues. Null if the event itself, or `topic`, says where. */
  readonly at: number | null;
  readonly error: OperatorError;
  /** Set if its operator has sent it straight to this topic. */
  readonly topic?: string;
}

/** An operator failed, or returned an invalid event. */
export class OperatorError extends Error {
  readonly plugin: string;
  readonly operator: string;

  constructor({ name, plugin }: Pick<OperatorLink, 'name' | 'plugin'>, cause: unknown) {
    super(messageOf(cause), { cause });
    this.name = 'OperatorError';
    this.plugin = plugin;
    this.operator = name;
  }
}

/** The operators of an rc file, as linked steps. Each call returns the outputs of its event or tick. */
export interface OperatorSteps {
  /** By the places in `order`. */
  readonly counts: StepCounts;
  push(event: CloudEvent, place: number): readonly CompleteOutput[];
  tick(runningMs: number, only: readonly number[] | undefined): readonly CompleteOutput[];
}

export interface HostOptions {
  /** Fills in an output's missing attributes, and throws if it is not an event. */
  readonly complete: (event: EventInit) => CloudEvent;
  /** Called unless its only operator is a stream. */
  readonly link: (host: OperatorHost) => OperatorSteps;
  /** If false, a result fails its whole event or tick. Default true. */
  readonly resultsFailAlone?: boolean;
}

/** The indexes of the operators, in the order in which an event passes them. */
export function orderOf(links: readonly Pick<OperatorLink, 'position'>[]): readonly number[] {
  const positionOf = (at: number): number => links[at]?.position ?? at;
  return [...links.keys()].sort((a, b) => positionOf(a) - positionOf(b));
}

type OpenScope = { -readonly [Name in keyof OperatorScope]: OperatorScope[Name] };

export class OperatorHost {
  readonly links: readonly OperatorLink[];
  readonly order: readonly number[];
  readonly resultsFailAlone: boolean;
  /** How many events each operator has got in the last call. */
  readonly inputs: number[];
  /** Set if its only operator is a stream. */
  readonly inner: InnerSteps | undefined;
  /** Set if that takes plain records. Call it with the scope of `begin`, and pass what it gives to `completeAll` or `errorOf`. */
  readonly read: Operator['read'];
  /** What the tools show as its steps. */
  readonly steps: ShownSteps;
  /** Whether an operator has asked for another tick in the last call. */
  hasMoreDue = false;
  /** The caller sets it, and each operator gets it in its scope. */
  checkResult: CheckResult | undefined;
  /** Of the event or tick at hand. */
  state!: PartitionState;
  readonly movers = new TimeMovers();
  readonly lentRows = new LentRows();
  /** The caller sets the members from `topic` on before each event. A lone stream gets this very object, and any other operator a copy. */
  readonly scope: OpenScope = {
    state: NO_STATE,
    partition: 0,
    // Not a number yet, so that V8 shares the box of each later one (shared-numbers.ts).
    nowMs: undefined as never,
    tickAgain: () => {
      this.hasMoreDue = true;
    },
    movers: this.movers,
    checkResult: undefined,
    topic: undefined,
    place: undefined,
    prepared: undefined,
    eventMs: undefined,
    isTimeUp: undefined,
  };
  readonly #stream: InnerSteps | undefined;
  readonly #linked: OperatorSteps | null;
  readonly #complete: HostOptions['complete'];

  constructor(links: readonly OperatorLink[], { complete, link, resultsFailAlone = true }: HostOptions) {
    const first = links[0]?.operator;
    this.links = links;
    this.order = orderOf(links);
    this.resultsFailAlone = resultsFailAlone;
    this.inputs = links.map(() => 0);
    this.#complete = complete;
    this.#stream = first?.steps;
    this.inner = links.length === 1 ? this.#stream : undefined;
    this.read = this.inner !== undefined && !first?.calls ? first?.read : undefined;
    this.#linked = this.inner === undefined ? link(this) : null;
    this.steps = new ShownSteps(this.#stream, this.#linked && { links, order: this.order });
  }

  /** Whether any operator has a `tick`. */
  get ticks(): boolean {
    return this.links.some(({ operator }) => operator.tick !== undefined);
  }

  /** @param place  where in `order` it enters @throws OperatorError, with the state rolled back */
  apply(event: CloudEvent, state: PartitionState, nowMs: number, place = 0): readonly CompleteOutput[] {
    // `atomically` would cost each event a closure.
    const savepoints = state.savepoints();
    this.begin(state, nowMs);
    try {
      return this.#linked?.push(event, place) ?? this.completeAll(this.call(0, event), event);
    } catch (error) {
      state.undoTo(savepoints);
      throw error;
    }
  }

  /** For an event that has passed the operators before. */
  bypass(event: CloudEvent, state: PartitionState, nowMs: number): readonly CompleteOutput[] {
    this.begin(state, nowMs);
    return [{ event, topic: null }];
  }

  /**
   * Runs each operator's `tick`, and returns the outputs.
   * @param runningMs  as in `TickScope`; default: the pipeline never paused
   * @param only  the indexes of those that tick; default: all
   * @throws OperatorError, with the state rolled back
   */
  tick(
    state: PartitionState,
    nowMs: number,
    runningMs = Infinity,
    only?: readonly number[],
  ): readonly CompleteOutput[] {
    this.begin(state, nowMs);
    return atomically(state, () => {
      if (this.#linked !== null) return this.#linked.tick(runningMs, only);
      return only?.includes(0) === false ? [] : this.completeAll(this.callTick(0, runningMs), null);
    });
  }

  /** Begins an event or a tick. @returns the scope of a lone stream */
  begin(state: PartitionState, nowMs: number): OperatorScope {
    const { scope, inputs } = this;
    this.state = state;
    this.hasMoreDue = false;
    scope.state = this.links[0]?.isStateless === true ? NO_STATE : (state.only ?? NO_STATE);
    scope.partition = state.partition;
    scope.nowMs = nowMs;
    scope.checkResult = this.checkResult;
    // The loop is faster than `fill`, which would leave optimized code for each event.
    for (let at = 0; at < inputs.length; at += 1) inputs[at] = 0;
    if (this.#stream !== undefined) this.#stream.counts.length = 0;
    if (this.#linked !== null) this.#linked.counts.length = 0;
    return scope;
  }

  /** Adds the counts of the last event or tick to those of its batch. */
  addCountsTo({ inputs, stepCounts }: { readonly inputs: number[]; readonly stepCounts: number[] }): void {
    if (this.#linked === null) inputs[0] = (inputs[0] ?? 0) + (this.inputs[0] as number);
    else addCounts(inputs, this.inputs);
    this.#stream?.counts.addTo(stepCounts);
    this.#linked?.counts.addTo(stepCounts, this.#stream?.outlines.length);
  }

  /** For a stream, whose outputs all leave. @param cause  null in a tick */
  completeAll(made: Iterable<OperatorOutput>, cause: CloudEvent | null): readonly CompleteOutput[] {
    const outputs: CompleteOutput[] = [];
    for (const output of made)
      outputs.push(
        output.kept === undefined ? this.complete(output, 0, cause, cause === null) : (output as CompleteOutput),
      );
    return outputs;
  }

  // One operator, during an event or a tick

  /** @throws OperatorError, also while you iterate */
  call(at: number, event: CloudEvent, isInResult = false): Iterable<OperatorOutput> {
    const link = this.links[at] as OperatorLink;
    link.parts?.see(event);
    this.inputs[at] = (this.inputs[at] ?? 0) + 1;
    const table = link.operator.timed && this.state.tables[at];
    const beforeMs = table && newestMsIn(table);
    let made: Iterable<OperatorOutput>;
    try {
      made = link.operator.apply(event, this.#scopeOf(at, isInResult));
    } catch (cause) {
      throw errorOf(link, cause);
    }
    const afterMs = table && newestMsIn(table);
    if (table && afterMs !== beforeMs)
      this.movers.note(table, afterMs as number, event, keyOf(event), this.scope.nowMs);
    return Array.isArray(made) ? made : attributedEach(link, made);
  }

  /** @throws like `call` */
  callTick(at: number, runningMs: number): Iterable<OperatorOutput> {
    const link = this.links[at] as OperatorLink;
    const due = attributed(link, () => link.operator.tick?.({ ...this.#scopeOf(at), runningMs }) ?? []);
    return Array.isArray(due) ? due : attributedEach(link, due);
  }

  #scopeOf(at: number, isInResult = false): OperatorScope {
    if (this.inner !== undefined) return this.scope;
    const { tables, partition } = this.state;
    const { isStateless, operator } = this.links[at] as OperatorLink;
    const state = isStateless === true ? NO_STATE : tables[at];
    if (state === undefined) throw new RangeError(`partition ${partition} has no state for operator ${at + 1}`);
    const { nowMs, tickAgain, topic, place, prepared, isTimeUp } = this.scope;
    // A stream among other operators knows neither the time of its input, nor what becomes of its outputs.
    const checkResult = operator.steps === undefined ? this.checkResult : undefined;
    return {
      state,
      partition,
      nowMs,
      tickAgain,
      topic,
      place,
      isInResult,
      prepared,
      checkResult,
      isTimeUp,
    } as OperatorScope;
  }

  /**
   * @param cause  the operator's input; null in a tick
   * @param isOfResult  whether a result has led to it
   * @throws OperatorError if it is no event, or a failed result that has to fail its event
   */
  complete(output: OperatorOutput, at: number, cause: CloudEvent | null, isOfResult: boolean): CompleteOutput {
    const link = this.links[at] as OperatorLink;
    let event: CloudEvent;
    try {
      event = this.#complete(cause === null ? output.event : withTraceOf(cause, output.event));
    } catch (error) {
      throw errorOf(link, error);
    }
    const { topic, discard, failure } = output;
    if (failure !== undefined) {
      const error = new OperatorError(link, failure.error);
      if (!this.resultsFailAlone) throw error;
      return { event, topic: null, failure: { at: null, error } };
    }
    if (discard === undefined) return { event, topic };
    const by = {
      ...this.#discarder(event, discard, at),
      ...((isOfResult || discard.isOfResult) && { isOfResult: true }),
    };
    const letter = typeof output.letter === 'object' ? output.letter : this.#letterAt(at, event, output.letter);
    return {
      ...discarded(event, topic, discard, by),
      ...(letter && { letter: isOfResult ? { ...letter, isInput: false } : letter }),
    };
  }

  /** @throws OperatorError if the event or tick can have no further output */
  requireRoom(outputs: readonly CompleteOutput[], at: number): void {
    if (outputs.length < OUTPUTS_MAX) return;
    throw new OperatorError(this.links[at] as OperatorLink, new RangeError(`more than ${OUTPUTS_MAX} events at once`));
  }

  /**
   * Copies the output's data. A table may hold the same object, and the operator may change it later.
   * @param taker  the next operator, if nothing else gets the output
   */
  withOwnData(output: OperatorOutput, at: number, taker: OperatorLink | undefined): OperatorOutput {
    const { event } = output;
    // Reading `data` through a getter would parse it.
    const data: unknown = event == null ? undefined : Object.getOwnPropertyDescriptor(event, 'data')?.value;
    if (typeof data !== 'object' || data === null) return output;
    const copy = mayBorrow(taker)
      ? this.lentRows.copyOf(data, (value) => this.#snapshotOfRow(value, at))
      : copyOf(data);
    return { ...output, event: { ...event, data: copy } };
  }

  /** Finds the snapshot of a stored row. Only an earlier operator that never changes its values can lend one. */
  #snapshotOfRow(value: object, at: number) {
    for (const earlier of this.order) {
      if (earlier === at) break;
      const snapshot = this.links[earlier]?.changesValues ? undefined : this.state.tables[earlier]?.snapshotOf(value);
      if (snapshot !== undefined) return snapshot;
    }
    return undefined;
  }

  #letterAt(at: number, event: CloudEvent, kind: true | 'partly' | undefined): SetAsideLetter | undefined {
    if (kind === undefined) return undefined;
    const step = { name: this.steps.nameOf({ at }), ...(kind === 'partly' && { isPartly: true as const }) };
    return { event, steps: [step], isInput: true };
  }

  #discarder(event: CloudEvent, { cause, isExpected, advice }: Discard, at: number) {
    const { name, operator } = this.links[at] as OperatorLink;
    const [table, { timed }] = [this.state.tables[at], operator];
    // A reprocess drops what the first pass has dropped, so that says nothing of the senders' clocks now.
    if (cause === 'too-early' && table?.limits.storedMs != null) return { operator: name, at, isExpected: true };
    if (advice !== undefined) return { operator: name, at, advice };
    if (cause !== 'late' || isExpected || table === undefined || timed === undefined) return { operator: name, at };
    return { operator: name, at, lateness: this.movers.latenessOf(event, timed, table, this.scope.nowMs) };
  }

  // Erasing keys

  /** Whether the operator at this position tells which key an entry belongs to. */
  canErase(at: number): boolean {
    return this.links[at]?.operator.keyOfEntry !== undefined;
  }

  /**
   * Deletes those of these entries of one operator that belong to the keys.
   * @returns how many @throws OperatorError, with the state rolled back
   */
  erase(keys: KeyMatcher, state: PartitionState, { at, names }: { at: number; names: readonly string[] }): number {
    const [link, table] = [this.links[at], state.tables[at]];
    if (link === undefined || table === undefined) return 0;
    const { operator } = link;
    const erased = attributed(link, () => names.filter((name) => keys.has(operator.keyOfEntry?.(name) ?? null)));
    atomically(state, () => {
      for (const name of erased) {
        attributed(link, () => operator.onErase?.(name, table));
        table.delete(name);
      }
    });
    return erased.length;
  }

  /** Takes the keys out of this shared entry of one operator. @returns whether it had any @throws like `erase` */
  split(keys: KeyMatcher, state: PartitionState, { at, name }: { at: number; name: string }): boolean {
    const [link, table] = [this.links[at], state.tables[at]];
    if (link?.operator.splitEntry === undefined || table === undefined) return false;
    if (!keysIn(table.peek(name)).some((key) => keys.has(key))) return false;
    atomically(state, () => attributed(link, () => link.operator.splitEntry?.(name, table, keys)));
    return true;
  }
}

/** A throw undoes all that `act` has changed, in the tables of all operators. */
function atomically<Result>(state: PartitionState, act: () => Result): Result {
  const undo = state.savepoint();
  try {
    return act();
  } catch (error) {
    undo();
    throw error;
  }
}

/** Such an operator may get a stored row without a copy: it stores nothing, and its own outputs are copied (lent-rows.ts). */
function mayBorrow(link: OperatorLink | undefined): boolean {
  return link?.isStateless === true && link.changesValues === true;
}

function discarded(
  event: CloudEvent,
  topic: string | null,
  discard: Discard,
  by: Omit<PlacedDiscard, 'cause' | 'detail'>,
): CompleteOutput {
  // Plugins in JavaScript may return anything.
  const [cause, detail] = [String(discard.cause), String(discard.detail)];
  return {
    event: { ...event, discardcause: cause },
    topic,
    discard: {
      ...by,
      cause,
      detail,
      ...(discard.isExpected && { isExpected: true }),
      ...(discard.step !== undefined && { step: discard.step }),
    },
  };
}

/** Names the operator in what the call throws. */
export function attributed<Result>(link: OperatorLink, call: () => Result): Result {
  try {
    return call();
  } catch (cause) {
    throw errorOf(link, cause);
  }
}

export function errorOf(link: OperatorLink, cause: unknown): unknown {
  return cause instanceof OperatorError || cause instanceof InvariantViolation ? cause : new OperatorError(link, cause);
}

/** An operator may be written as a generator function, and then throws when it is asked for the next output. */
function* attributedEach(link: OperatorLink, made: Iterable<OperatorOutput>): Iterable<OperatorOutput> {
  const outputs = attributed(link, () => made[Symbol.iterator]());
  for (;;) {
    const next = attributed(link, () => outputs.next());
    if (next.done === true) return;
    yield next.value;
  }
}
