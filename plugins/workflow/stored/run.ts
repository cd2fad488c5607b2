/**
 * A run as it is stored, and the changes that its next commit makes. A commit writes only what has changed.
 *
 *     state             `RunHead`: the status, and what else is small
 *     start, result     entries: the starting event, and what `run` has returned
 *     shown             an entry: what `run` has passed to `show`
 *     first             an entry: the data of the first round, with which a repeated start is compared
 *     starts, next      entries: the starts that the key remembers, and the one that waits for the run's end
 *     id/<number>       entries: the last other events that the key has had
 *     outcome/<number>  entries: how recently replaced runs have ended
 *     step/<number>     an entry for each step, sleep, wait, emit and call
 *     early/<number>    an entry for each event that no wait has taken
 */

import { randomUUID } from 'node:crypto';
import type { RunTaskSetting, UnreadEvent } from '../../../core/events/entries/run-kind.ts';
import type { CloudEvent, EmittedEvent, Entry, TaskSetting } from '../../../core/hooks/index.ts';
import { oldFieldsOf } from '../../compat/runs/old-records.ts';
import { recordIn } from '../../runs/errors.ts';
import type { KnownStarts } from '../../runs/known-starts.ts';
import { plainSizeOf } from '../../runs/plain-json.ts';
import { idOf, labelOf, type StepName } from '../../runs/run-state.ts';
import { sizeOf } from '../../runs/values.ts';
import { emptyHead, type RunHead } from './head.ts';
import { KNOWN_EVENT_PREFIX, type KnownEvent, KnownEvents } from './known-events.ts';
import { type Phase, phaseOf, type Row, rowOf } from './phases.ts';
import {
  type ChildAddress,
  entryName,
  isHeld,
  isLeftover,
  type NewStart,
  type NextRound,
  type StoredEvent,
  type StoredStart,
  type StoredStep,
  type TaskData,
  taskNameOf,
} from './records.ts';
import { addBytes, clearRun, holdRun, stampCommit, takeNumber } from './transitions.ts';

export const RUN_MAX = { steps: 50_000, bytes: 200_000_000 } as const;
/** Far enough below the runtime's limits for one result that the last change always fits. */
const COMMIT_MAX = { changes: 400, bytes: 2_000_000, letters: 50 } as const;
const LEFTOVERS_PER_COMMIT = 1000;
const UNITS = Object.entries({ h: 3_600_000, min: 60_000, s: 1000 });

/** The entries that a run has at most once, and seldom. */
interface Extras {
  shown?: { readonly value?: unknown } | undefined;
  first?: { readonly data?: unknown } | undefined;
  next?: NewStart | undefined;
  starts?: KnownStarts | undefined;
}

export class Run {
  readonly head: RunHead;
  start: StoredStart | undefined;
  result: { readonly value?: unknown; readonly nextRound?: NextRound } | undefined;
  /** By id, the oldest first. */
  readonly steps = new Map<string, StoredStep>();
  readonly pending = new Set<StoredStep>();
  /** The pending steps that wait for a retry. */
  readonly held = new Set<StoredStep>();
  readonly extras: Readonly<Extras> = {};
  /** By number, the oldest first. */
  readonly early = new Map<number, StoredEvent>();
  readonly knownEvents = new KnownEvents();
  /** The time of the current turn. */
  nowMs = 0;
  /** The prefix of all tokens that this object creates. */
  readonly #series = randomUUID().slice(-12);
  #commits = 0;
  #committedOrder: number;
  readonly #entries = new Map<string, unknown>();
  readonly #tasks = new Map<string, (TaskSetting<TaskData> & RunTaskSetting) | null>();
  readonly #events: EmittedEvent[] = [];
  readonly #unread: UnreadEvent[] = [];
  readonly #created = new Set<StoredStep>();
  #changedBytes = 0;
  /** A turn saves a step several times, and measures its result once. */
  #measured: { readonly result: unknown; readonly bytes: number } | undefined;
  /** The entries of a replaced run that are still stored. */
  readonly #leftovers: string[] = [];
  /** The events that a replaced run has kept, and that its successor does not get. The oldest first. */
  readonly #passedOver: StoredEvent[] = [];

  static empty(workflow: string): Run {
    return new Run(emptyHead(workflow), []);
  }

  constructor(head: RunHead, entries: readonly Entry[]) {
    this.head = head;
    this.#committedOrder = head.order;
    // The casts are safe, because an entry's name determines its type.
    for (const { name, value } of entries) {
      if (name === 'start') this.start = value as StoredStart;
      else if (name === 'result') this.result = value as Run['result'];
      else if (['shown', 'first', 'next', 'starts'].includes(name)) Object.assign(this.extras, { [name]: value });
      else if (name.startsWith(KNOWN_EVENT_PREFIX)) this.knownEvents.load(name, value as KnownEvent);
      else if (isLeftover(head, name) && name.startsWith('early/')) this.#passedOver.push(value as StoredEvent);
      else if (isLeftover(head, name)) this.#leftovers.push(name);
      else if (name.startsWith('step/')) this.#index(value as StoredStep);
      else if (name.startsWith('early/')) this.early.set((value as StoredEvent).number, value as StoredEvent);
    }
  }

  /** Its head, start and steps. The copy shares their values, which a replay only reads. */
  copyForReplay(): Run {
    const steps = Array.from(this.steps.values(), (step) => ({ name: entryName('step', step), value: { ...step } }));
    const copy = new Run({ ...this.head }, steps);
    copy.start = this.start && { ...this.start };
    return copy;
  }

  get phase(): Phase {
    return phaseOf(this.head);
  }

  /** What each input does now. */
  get row(): Row {
    return rowOf(this.head);
  }

  /** Whether only a retry or a cancel continues it. */
  get isStopped(): boolean {
    return this.head.stuck !== undefined;
  }

  /** Whether the next commit should take no more changes. */
  get isFull(): boolean {
    return (
      this.#entries.size >= COMMIT_MAX.changes || this.#unread.length >= COMMIT_MAX.letters || !this.hasRoomForTask
    );
  }

  get hasChanges(): boolean {
    return this.#entries.size > 0;
  }

  get hasRoomForTask(): boolean {
    return this.#tasks.size < COMMIT_MAX.changes && this.#changedBytes < COMMIT_MAX.bytes;
  }

  /** Whether this object has produced that state, and so has all its steps. */
  hasWritten({ token }: RunHead): boolean {
    return token.startsWith(this.#series);
  }

  /** Whether this turn has created the step. */
  isUncommitted(step: StoredStep): boolean {
    return this.#created.has(step);
  }

  /** Whether a retry has ended the step's hold, and the step has not started since. */
  isReleased(step: StoredStep): boolean {
    return step.heldIn !== undefined && !this.held.has(step);
  }

  /** Whether a pending step waits neither for its task nor for a retry. */
  needsStart(step: StoredStep): boolean {
    return step.heldIn === undefined ? step.task === undefined : this.isReleased(step);
  }

  setStart(start: StoredStart | undefined): void {
    this.start = start;
    this.#entries.set('start', start ?? null);
  }

  setResult(result: Run['result']): void {
    this.result = result;
    this.#entries.set('result', result ?? null);
  }

  setExtra<Name extends keyof Extras>(name: Name, value: Extras[Name]): void {
    if (value !== this.extras[name]) this.setEntry(name, value);
    Object.assign(this.extras, { [name]: value });
  }

  setEntry(name: string, value: unknown): void {
    this.#entries.set(name, value ?? null);
  }

  /** Makes room for the key's next run, which keeps the events after this number. */
  clear(earlyUpTo: number): void {
    for (const step of this.steps.values()) this.#leftovers.push(entryName('step', step));
    for (const all of [this.steps, this.pending, this.held]) all.clear();
    clearRun(this.head, earlyUpTo);
    for (const early of this.early.values()) {
      if (early.number > earlyUpTo) addBytes(this.head, sizeOf(early.event));
      else {
        this.early.delete(early.number);
        this.#passedOver.push(early);
      }
    }
    this.setResult(undefined);
    this.setExtra('first', undefined);
    this.setExtra('shown', undefined);
  }

  /** Makes room for the run's next round. Call it after `beginRound`. */
  clearRound(start: StoredStart): void {
    for (const step of this.steps.values()) this.#leftovers.push(entryName('step', step));
    this.steps.clear();
    this.setResult(undefined);
    this.setStart(start);
    addBytes(this.head, sizeOf(start.event.data));
    for (const { event } of this.early.values()) addBytes(this.head, sizeOf(event));
  }

  /** Records a step as pending. It may have been abandoned or reset before. */
  begin({ kind, name, nth }: StepName, fields?: Partial<StoredStep>): StoredStep {
    const before = this.steps.get(idOf({ kind, name, nth }));
    const order = this.#nextOrderOf(before);
    const step: StoredStep = { kind, name, nth, status: 'pending', startedAtMs: this.nowMs, number: order, order };
    if (before === undefined) this.#created.add(step);
    else {
      const { number, round, keepsOrder, repeat, checkpoint, wasUndone } = before;
      Object.assign(step, { number, round, keepsOrder, ...oldFieldsOf(before), repeat, checkpoint, wasUndone });
    }
    return this.save(step, fields);
  }

  end(step: StoredStep, status: 'done' | 'failed' | 'abandoned', fields?: Partial<StoredStep>): void {
    const order = this.#nextOrderOf(step);
    const reachesRun = status !== 'abandoned' && step.kind !== 'emit';
    Object.assign(step, { status, order, isNew: reachesRun || step.hasLost, endedAtMs: this.nowMs });
    Object.assign(step, { dueAtMs: undefined, unavailableSinceMs: undefined, task: undefined, keepsOrder: undefined });
    if (step.match !== undefined) step.match = undefined;
    if (step.sent !== undefined) Object.assign(step, { sent: undefined, sentAs: undefined });
    addBytes(this.head, this.#sizeOfResult(fields?.result));
    this.save(step, fields);
  }

  #nextOrderOf(step: StoredStep | undefined): number {
    return step?.keepsOrder ? step.order : takeNumber(this.head);
  }

  hold(step: StoredStep, fields: Partial<StoredStep>): void {
    const { retries = 0 } = this.head;
    const isAwaited = this.phase === 'advancing' && !step.hasLost && step.stop === undefined;
    if (isAwaited) step.heldAt ??= takeNumber(this.head);
    Object.assign(step, fields);
    const dueAtMs = step.thenEveryMs && Math.ceil(this.nowMs + step.thenEveryMs);
    this.save(step, { heldIn: retries, dueAtMs });
  }

  /** Ends a child's hold, if it has one. */
  release(step: StoredStep): void {
    const cleared = { heldIn: undefined, hasLetter: undefined, dueAtMs: undefined, error: undefined, stack: undefined };
    this.save(step, { ...cleared, thenEveryMs: undefined });
  }

  /** Ends an undo that has succeeded, with its events. @returns whether the step had one */
  commitUndo(step: StoredStep): boolean {
    if (step.undo?.events === undefined) return false;
    for (const event of step.undo.events) this.emit(event);
    step.undo = { status: 'done', attempts: step.undo.attempts, endedAtMs: this.nowMs };
    this.save(step);
    return true;
  }

  /** The commit stores the step as it is by then. */
  save(step: StoredStep, changes?: Partial<StoredStep>): StoredStep {
    Object.assign(step, changes);
    this.#index(step);
    this.#entries.set(entryName('step', step), step);
    this.#changedBytes += this.#sizeOfResult(step.result) + sizeOf(step.output) + sizeOf(step.checkpoint);
    return step;
  }

  remove(step: StoredStep): void {
    this.steps.delete(idOf(step));
    this.pending.delete(step);
    this.held.delete(step);
    this.#entries.set(entryName('step', step), null);
  }

  addEarly(early: StoredEvent): void {
    this.early.set(early.number, early);
    this.#entries.set(entryName('early', early), early);
    addBytes(this.head, sizeOf(early.event));
  }

  removeEarly(early: StoredEvent): void {
    if (!this.early.delete(early.number)) return;
    if (early.number > this.#committedOrder) this.#entries.delete(entryName('early', early));
    else this.#entries.set(entryName('early', early), null);
    addBytes(this.head, -sizeOf(early.event));
  }

  /** Makes a kept event a dead letter. */
  giveUp(early: StoredEvent, why: string): void {
    this.removeEarly(early);
    this.addLetter(early.event, why);
  }

  /** Makes dead letters of the events that `clear` has passed over. @returns false if the commit is full before the last */
  giveUpPassedOver(): boolean {
    while (!this.isFull) {
      const early = this.#passedOver.shift();
      if (early === undefined) break;
      this.#entries.set(entryName('early', early), null);
      this.addLetter(early.event, `event ${JSON.stringify(early.event.type)} is unread: another run has taken its key`);
    }
    return this.#passedOver.length === 0;
  }

  /** The commit stores the event as a dead letter. Unlike a throw, that never parks the key or stops the pipeline. */
  addLetter(event: CloudEvent, why: string): void {
    this.#unread.push({ event, why });
    this.#changedBytes += sizeOf(event);
  }

  /** Starts the task of a step, or of its undo once it has one. */
  startTask(step: StoredStep, setting: Omit<TaskSetting, 'data'>, child?: ChildAddress): void {
    const ref = this.#nextToken;
    (step.undo ?? step).task = ref;
    const { attempts: earlier = 0 } = step.undo ?? step;
    const resumes = step.undo === undefined && step.checkpoint !== undefined && { resumes: true };
    this.#tasks.set(taskNameOf(step), {
      data: { step: idOf(step), ref, ...(earlier > 0 && { earlier }), ...(child && { child }) },
      ...setting,
      ...resumes,
    });
    this.#changedBytes += sizeOf(setting.request?.event.data);
    this.save(step);
  }

  /** A commit sends its requests after its emits. This puts the step's request before the emits that are still to come. */
  sendNow(step: StoredStep): void {
    const name = taskNameOf(step);
    this.#tasks.set(name, { ...this.#tasks.get(name), sentBefore: this.#events.length });
  }

  /** @param redrive  false discards the dead letter */
  redriveTask(step: StoredStep, redrive: boolean): void {
    this.#tasks.set(taskNameOf(step), { redrive });
    this.save(step);
  }

  endBackoff(step: StoredStep): void {
    this.#tasks.set(taskNameOf(step), { endBackoff: true });
  }

  abortTask(step: StoredStep): void {
    if ((step.undo ?? step).task !== undefined) this.#tasks.set(taskNameOf(step), null);
  }

  /** The step that waits for this task, if any does. */
  stepOf(data: TaskData | undefined): StoredStep | undefined {
    const step = data && this.steps.get(data.step);
    return (step?.undo ?? step)?.task === data?.ref ? step : undefined;
  }

  /** Makes the run wait for a retry, because this step's undo has failed. */
  stopAtUndo(step: StoredStep, thenEveryMs?: number): void {
    holdRun(this.head, {
      error: `the undo of ${labelOf(step)} failed: ${step.undo?.error}${intervalText(thenEveryMs)}`,
      undo: thenEveryMs === undefined ? undefined : { step: idOf(step), thenEveryMs },
      stack: step.undo?.stack,
      failure: step.undo?.failure,
      hasLetter: step.undo?.status === 'stuck',
    });
  }

  emit(emitted: EmittedEvent): void {
    this.#events.push(emitted);
    this.#changedBytes += sizeOf(emitted.event.data);
  }

  /** The changes since the last call, as a handler's result. */
  takeChanges() {
    for (const name of this.#leftovers.splice(-LEFTOVERS_PER_COMMIT)) this.#entries.set(name, null);
    // This cannot happen sooner, because a turn remembers its own event last.
    for (const { event } of this.#unread) {
      const entry = this.knownEvents.noteDeadLetter(event);
      if (entry !== undefined) this.setEntry(...entry);
    }
    stampCommit(this.head, {
      stepCount: this.steps.size,
      earlyCount: this.early.size || undefined,
      held: this.whyHeld,
      token: this.#nextToken,
    });
    const changes = {
      state: this.head,
      entries: Object.fromEntries(this.#entries),
      ...(this.#tasks.size > 0 && { tasks: Object.fromEntries(this.#tasks) }),
      ...(this.#events.length > 0 && { events: this.#events.splice(0) }),
      ...(this.#unread.length > 0 && { unread: this.#unread.splice(0) }),
    };
    this.#commits += 1;
    this.#committedOrder = this.head.order;
    this.#changedBytes = 0;
    this.#entries.clear();
    this.#tasks.clear();
    this.#created.clear();
    return changes;
  }

  get whyHeld(): RunHead['held'] {
    const { stuck } = this.head;
    if (stuck) return { error: stuck.error, stack: stuck.stack };
    const [step] = this.held;
    return step && { error: holdTextOf(step), stack: step.stack, step: step.name, failure: recordIn(step) };
  }

  get #nextToken(): string {
    return this.#series + this.#commits.toString(36);
  }

  #sizeOfResult(result: unknown): number {
    if (result === undefined) return 0;
    if (this.#measured !== undefined && this.#measured.result === result) return this.#measured.bytes;
    const bytes = plainSizeOf(result) || sizeOf(result);
    this.#measured = { result, bytes };
    return bytes;
  }

  #index(step: StoredStep): void {
    const id = idOf(step);
    const before = this.steps.get(id);
    if (before !== undefined && (before !== step || step.status !== 'pending')) this.pending.delete(before);
    if (step.status === 'pending') this.pending.add(step);
    if (before !== undefined) this.held.delete(before);
    if (isHeld(this.head, step)) this.held.add(step);
    this.steps.set(id, step);
  }
}

function holdTextOf(step: StoredStep): string {
  const { kind, child, error, thenEveryMs } = step;
  const what = kind === 'child' ? `(key ${JSON.stringify(child?.key)} of ${child?.topic}) is held` : 'failed';
  return `${labelOf(step)} ${what}: ${error}${step.isKeyTaken ? '' : intervalText(thenEveryMs)}`;
}

function intervalText(thenEveryMs: number | undefined): string {
  if (!thenEveryMs) return '';
  const [unit, ms] = UNITS.find(([, one]) => thenEveryMs % one === 0) ?? ['ms', 1];
  return `. It is tried again every ${thenEveryMs / ms} ${unit} (thenEveryMs)`;
}
