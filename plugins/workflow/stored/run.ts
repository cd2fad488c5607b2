/**
 * A run as it is stored, and the changes that its next commit makes. A commit writes only what has changed.
 *
 *     state             `RunHead`: the status, and what else is small
 *     start, result     entries: the starting event, and what `run` has returned
 *     shown             an entry: what `run` has passed to `show`
 *     starts, next      entries: the starts that the key remembers, and the one that waits for the run's end
 *     id/<number>       entries: the last other events that the key has had
 *     outcome/<number>  entries: how recently replaced runs have ended
 *     step/<number>     an entry for each step, sleep, wait, emit and call
 *     early/<number>    an entry for each event that no wait has taken
 */

import { randomUUID } from 'node:crypto';
import type { CloudEvent, EmittedEvent, Entry, LabelSettings, TaskSetting } from '../../../core/hooks/index.ts';
import type { Askers } from '../../runs/callers.ts';
import type { KnownStarts } from '../../runs/known-starts.ts';
import type { KeptOutcomes } from '../../runs/outcomes.ts';
import { plainSizeOf } from '../../runs/plain-json.ts';
import { type Refusal, showsRefusal } from '../../runs/refused-start.ts';
import {
  type EarlyEvent,
  type ErrorRecord,
  idOf,
  labelOf,
  ON_FAILURE,
  type StepName,
  type StepRecord,
  type UndoRecord,
  type WorkflowRun,
} from '../../runs/run-state.ts';
import { type SchemaOutput, sizeOf } from '../../runs/values.ts';
import { KNOWN_EVENT_PREFIX, type KnownEvent, KnownEvents } from './known-events.ts';
import { type Phase, phaseOf, type Row, type Rules, rowOf, rulesOf } from './phases.ts';

export const RUN_MAX = { steps: 50_000, bytes: 200_000_000 } as const;
/** Far enough below the runtime's limits for one result that the last change always fits. */
const COMMIT_MAX = { changes: 400, bytes: 2_000_000 } as const;
const LEFTOVERS_PER_COMMIT = 1000;
const LABEL_MAX = 200;
const UNITS = Object.entries({ h: 3_600_000, min: 60_000, s: 1000 });

export interface RunHead
  extends Refusal,
    Pick<
      WorkflowRun,
      | 'workflow'
      | 'id'
      | 'startedAtMs'
      | 'endedAtMs'
      | 'callers'
      | 'undoing'
      | 'error'
      | 'stack'
      | 'version'
      | 'dueAtMs'
    > {
  /** A held run is `running`, and has `held`. */
  status: Exclude<WorkflowRun['status'], 'held'>;
  /** Why it is held: derived at each commit, from `stuck` and its steps. */
  held?: { readonly error: string; readonly stack?: string | undefined; readonly step?: string } | undefined;
  /** How often it was retried. */
  retries?: number;
  /** See fit.ts. */
  consumed?: { readonly upTo: number; readonly putOffAfter?: number | undefined } | undefined;
  /** A hold has reported a swallowed event. Waits that had ended by this `order` don't hold the run again. */
  reportedUpTo?: number;
  /** What has failed the run. `step` is set for a `StepError`. */
  failure?: (ErrorRecord & { readonly step?: string | undefined }) | undefined;
  /** Tells the runs of its key apart. Absent for the first. */
  number?: number;
  /** Steps and events up to this number belong to a run that it has replaced. Each commit removes some. */
  replacedUpTo?: number;
  /** See results.ts. */
  asked?: { readonly waiting: Askers } | undefined;
  kept?: KeptOutcomes | undefined;
  /** Changes with each commit. A cached run is used only if its token matches. */
  token: string;
  /** Tells runs with the same `id` apart. Absent in a run of data format 6. */
  cause?: string;
  /** The last number that a step or an event was given. */
  order: number;
  /** The size of the run's results and early events. */
  bytes: number;
  stepCount?: number | undefined;
  earlyCount?: number | undefined;
  /** `run` has returned, so nothing will be undone. */
  hasReturned?: true;
  /** A cancel waits for running steps, whose results still reach `run`. */
  isCancelling?: true;
  /** A cancel has asked for no further undos. */
  skipsUndo?: true | undefined;
  /** For a child: the one of its `callers` that is its parent's latest request. */
  owner?: string | undefined;
  /** For a child: it has told its parent that a pause keeps it from ending. */
  isPaused?: true | undefined;
  /** `run` itself has thrown a NonRetryableError, so the failure needs no attention. */
  isExpected?: true;
  /** An item of `map` has thrown at a new point, so no deploy is at fault if a replay does the same. */
  hasItemThrown?: true;
  /** `requested`: it is retried once it is undone. `resetting`: its failed and undone steps are being reset. */
  retry?: 'requested' | 'resetting';
  /** The whole run waits for a retry. Without a `version`, its next timer becomes a dead letter. */
  stuck?: {
    readonly error: string;
    readonly stack?: string | undefined;
    readonly rejectsCallers?: boolean;
    hasLetter?: boolean;
    /** Set if older code has stopped it: the wait until it next looks for code of its version. */
    lookAfterMs?: number;
    /** Set if an undo with `thenEveryMs` has stopped it. */
    readonly undo?: { readonly step: string; readonly thenEveryMs: number } | undefined;
  };
}

/** Whatever runs as a task. */
interface TaskOwner {
  /** The `ref` of its task, until that has an outcome. */
  task?: string;
}

export interface StoredStep extends StepRecord, TaskOwner {
  /** Names its entry. */
  readonly number: number;
  /** A replay settles steps in this order. A step gets a new one when it ends. */
  order: number;
  /** `events`: the undo has succeeded, and these are not committed yet. */
  undo?: UndoRecord & TaskOwner & { events?: readonly EmittedEvent[]; thenEveryMs?: number | undefined };
  /** It has ended, and `run` has not yet continued from it without throwing. */
  isNew?: true;
  output?: SchemaOutput | undefined;
  /** For a wait: the number and the time of its event. */
  arrival?: Pick<StoredEvent, 'number' | 'storedAtMs'>;
  /** For a call: the event that cancels the child. */
  cancel?: EmittedEvent;
  /** The event that cancels the child has been sent. */
  isCancelled?: true;
  abortOnCancel?: true;
  /** Set once the run is ending: the attempt that may still finish, or 0 if the task is aborted. */
  lastAttempt?: number;
  /** The run's `retries` when this step used up its attempts. Raising `retries` thus releases all held steps in one write. */
  heldIn?: number | undefined;
  /**
   * The step's position among the run's outcomes when it was first held. In a `map`, each replay frees the step's slot at that same
   * point.
   */
  heldAt?: number;
  /** While it is held, it is tried again at this interval. */
  thenEveryMs?: number | undefined;
  /** For a child that the run no longer waits for. */
  stop?: ChildStop;
  /** For a held child: its start or its cancel is a dead letter. */
  hasLetter?: true | undefined;
  /** It is abandoned, and was never started or has thrown in every attempt. */
  hasNoEffect?: true;
  /** The checkpoint of the step's last task. */
  checkpoint?: unknown;
  /** For a call: how often it was sent before with the same idempotency key. */
  repeat?: number | undefined;
  /** For an open call of a run with a `version`: a digest of what it has sent. */
  sent?: string | undefined;
  /** Likewise, of that event's own id and key, if it has either. */
  sentAs?: string | undefined;
  /** For a call: a retry has sent another event than the first. */
  isCorrected?: true;
  /** For a call of a rewound run: it has had a reply, which was undone. */
  wasUndone?: true | undefined;
  /** Its `onExhausted` is `throw`. */
  throwsIfExhausted?: true;
  /** It has failed by using up its attempts. */
  isExhausted?: true;
  /** How often `retryRun` has given it a new id. */
  round?: number | undefined;
  /** `retryRun` has reset it, and `run` has not asked for it since. */
  isReset?: true;
  /** It is repeated after its undo, and keeps its `order`, so each race has the same winner as before. */
  keepsOrder?: true | undefined;
  /** Data format 6 has started it, with its name unescaped in its id. */
  hasRawId?: true | undefined;
}

export interface ChildStop {
  /** How many cancels were sent, and whether the last one was without undo. */
  sent: number;
  skipsUndo?: true | undefined;
  /** What `run` gets once the child has ended. */
  readonly timeout?: Pick<StepRecord, 'error' | 'code' | 'cause' | 'stack'>;
  /** The cancel has come too late, and the record has the child's result. */
  hasFinished?: true;
}

export interface StoredEvent extends EarlyEvent {
  readonly number: number;
  /** When its topic stored it. */
  readonly storedAtMs: number;
}

export interface StoredStart {
  readonly event: CloudEvent;
  readonly offset?: number;
  output?: SchemaOutput | undefined;
}

/** A start that has passed its schema. */
export interface NewStart extends Pick<RunHead, 'id' | 'cause' | 'dueAtMs' | 'callers'> {
  readonly number?: number | undefined;
  readonly start: StoredStart;
}

/** The entries that a run has at most once, and seldom. */
interface Extras {
  shown?: { readonly value?: unknown } | undefined;
  next?: NewStart | undefined;
  starts?: KnownStarts | undefined;
}

/** The `data` of each task. */
export interface TaskData {
  /** See `idOf`. */
  readonly step: string;
  /** Identifies the task, so that we cannot mistake it for a task of a run that was deleted or repaired. */
  readonly ref: string;
  /** For the request to a child: what a cancel needs once the run is gone. */
  readonly child?: ChildAddress | undefined;
}

export interface ChildAddress {
  readonly topic: string;
  readonly key: string;
  /** The attribute `workflowstep` of its start. */
  readonly callId: string;
}

export class Run {
  readonly head: RunHead;
  start: StoredStart | undefined;
  result: { readonly value?: unknown } | undefined;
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
  readonly #tasks = new Map<string, TaskSetting<TaskData> | null>();
  readonly #events: EmittedEvent[] = [];
  readonly #created = new Set<StoredStep>();
  #changedBytes = 0;
  /** A turn saves a step several times, and measures its result once. */
  #measured: { readonly result: unknown; readonly bytes: number } | undefined;
  /** The entries of a replaced run that are still stored. */
  readonly #leftovers: string[] = [];

  static empty(workflow: string): Run {
    return new Run({ workflow, status: 'not-started', callers: [], token: '', order: 0, bytes: 0 }, []);
  }

  constructor(head: RunHead, entries: readonly Entry[]) {
    this.head = head;
    this.#committedOrder = head.order;
    // The casts are safe, because an entry's name determines its type.
    for (const { name, value } of entries) {
      if (name === 'start') this.start = value as StoredStart;
      else if (name === 'result') this.result = value as Run['result'];
      else if (['shown', 'next', 'starts'].includes(name)) Object.assign(this.extras, { [name]: value });
      else if (name.startsWith(KNOWN_EVENT_PREFIX)) this.knownEvents.load(name, value as KnownEvent);
      else if (isLeftover(head, name)) this.#leftovers.push(name);
      else if (name.startsWith('step/')) this.#index(value as StoredStep);
      else if (name.startsWith('early/')) this.early.set((value as StoredEvent).number, value as StoredEvent);
    }
  }

  get rules(): Rules {
    return rulesOf(this.head);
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
    return this.head.stuck !== undefined && (!this.rules.stopsByLetter || this.head.stuck.hasLetter === true);
  }

  /** The next commit should take no more. */
  get isFull(): boolean {
    return this.#entries.size >= COMMIT_MAX.changes || !this.hasRoomForTask;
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

  /** Makes room for the key's next run. */
  clear(): void {
    const { head } = this;
    const { workflow, token, order, asked, kept, deadStart, refusedAtMs } = head;
    for (const step of this.steps.values()) this.#leftovers.push(entryName('step', step));
    for (const early of this.early.values()) this.#leftovers.push(entryName('early', early));
    for (const all of [this.steps, this.early, this.pending, this.held]) all.clear();
    for (const name of Object.keys(head)) Reflect.deleteProperty(head, name);
    Object.assign(head, Run.empty(workflow).head, {
      token,
      order,
      asked,
      kept,
      deadStart,
      refusedAtMs,
      replacedUpTo: order,
    });
    this.setResult(undefined);
    this.setExtra('shown', undefined);
  }

  /** Records a step as pending. It may have been abandoned or reset before. */
  begin({ kind, name, nth }: StepName, fields?: Partial<StoredStep>): StoredStep {
    const before = this.steps.get(idOf({ kind, name, nth }));
    const order = before?.keepsOrder ? before.order : ++this.head.order;
    const { number = order, round, keepsOrder, hasRawId, repeat, checkpoint } = before ?? {};
    const step: StoredStep = { kind, name, nth, status: 'pending', startedAtMs: this.nowMs, number, order };
    if (before === undefined) this.#created.add(step);
    else if (before.wasUndone) step.wasUndone = true;
    return this.save(Object.assign(step, before && { round, keepsOrder, hasRawId, repeat, checkpoint }, fields));
  }

  end(step: StoredStep, status: 'done' | 'failed' | 'abandoned', fields?: Partial<StoredStep>): void {
    const order = step.keepsOrder ? step.order : ++this.head.order;
    const isNew = (status !== 'abandoned' && step.kind !== 'emit') || step.hasLost;
    const cleared = { dueAtMs: undefined, unavailableSinceMs: undefined, task: undefined, keepsOrder: undefined };
    if (step.sent !== undefined) Object.assign(step, { sent: undefined, sentAs: undefined });
    this.head.bytes += this.#sizeOfResult(fields?.result);
    this.save(Object.assign(step, { status, order, isNew, endedAtMs: this.nowMs }, cleared, fields));
  }

  hold(step: StoredStep, fields: Partial<StoredStep>): void {
    const { head } = this;
    if (this.phase === 'advancing' && !step.hasLost && step.stop === undefined) step.heldAt ??= ++head.order;
    const { thenEveryMs } = Object.assign(step, fields);
    const dueAtMs = thenEveryMs && Math.ceil(this.nowMs + thenEveryMs);
    this.save(Object.assign(step, { heldIn: head.retries ?? 0, dueAtMs }));
  }

  /** Ends a child's hold, if it has one. */
  release(step: StoredStep): void {
    const cleared = { heldIn: undefined, hasLetter: undefined, dueAtMs: undefined, error: undefined, stack: undefined };
    this.save(Object.assign(step, cleared, { thenEveryMs: undefined }));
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
  save(step: StoredStep): StoredStep {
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
    this.head.bytes += sizeOf(early.event);
  }

  removeEarly(early: StoredEvent): void {
    if (!this.early.delete(early.number)) return;
    if (early.number > this.#committedOrder) this.#entries.delete(entryName('early', early));
    else this.#entries.set(entryName('early', early), null);
    this.head.bytes = Math.max(0, this.head.bytes - sizeOf(early.event));
  }

  /** Starts the task of a step, or of its undo once it has one. */
  startTask(step: StoredStep, setting: Omit<TaskSetting, 'data'>, child?: ChildAddress): void {
    const ref = this.#nextToken;
    (step.undo ?? step).task = ref;
    const resumes = step.undo === undefined && step.checkpoint !== undefined && { resumes: true };
    this.#tasks.set(taskNameOf(step), {
      data: { step: idOf(step), ref, ...(child && { child }) },
      ...setting,
      ...resumes,
    });
    this.#changedBytes += sizeOf(setting.request?.event.data);
    this.save(step);
  }

  /** @param redrive  false discards the dead letter */
  redriveTask(step: StoredStep, redrive: boolean): void {
    this.#tasks.set(taskNameOf(step), { redrive });
    this.save(step);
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
    this.head.stuck = {
      error: `the undo of ${labelOf(step)} failed: ${step.undo?.error}${intervalText(thenEveryMs)}`,
      undo: thenEveryMs === undefined ? undefined : { step: idOf(step), thenEveryMs },
      stack: step.undo?.stack,
      rejectsCallers: this.rules.stopsByLetter,
      hasLetter: step.undo?.status === 'stuck',
    };
  }

  emit(emitted: EmittedEvent): void {
    this.#events.push(emitted);
    this.#changedBytes += sizeOf(emitted.event.data);
  }

  /** The changes since the last call, as a handler's result. */
  takeChanges() {
    for (const name of this.#leftovers.splice(-LEFTOVERS_PER_COMMIT)) this.#entries.set(name, null);
    const counts = { stepCount: this.steps.size, earlyCount: this.early.size || undefined };
    const changes = {
      state: Object.assign(this.head, counts, { held: this.whyHeld, token: this.#nextToken }),
      entries: Object.fromEntries(this.#entries),
      ...(this.#tasks.size > 0 && { tasks: Object.fromEntries(this.#tasks) }),
      ...(this.#events.length > 0 && { events: this.#events.splice(0) }),
    };
    this.#commits += 1;
    this.#committedOrder = this.head.order;
    this.#changedBytes = 0;
    this.#entries.clear();
    this.#tasks.clear();
    this.#created.clear();
    return changes;
  }

  /** @param undoing  the step whose undo is next */
  labels(undoing?: StoredStep, awaited: ReadonlySet<StoredStep> = this.pending): LabelSettings {
    const { workflow, status, stuck, error = 'failed', isExpected, version, dueAtMs, startedAtMs } = this.head;
    const [oldest] = awaited;
    const more = awaited.size > 1 ? ` and ${awaited.size - 1} more` : '';
    const next = undoing === undefined ? oldest && labelOf(oldest) + more : `the undo of ${labelOf(undoing)}`;
    const held = this.whyHeld;
    const last = this.steps.get(idOf(ON_FAILURE));
    const failure = last?.status === 'failed' ? `onFailure failed: ${last.error}` : isExpected ? undefined : error;
    const short = (text?: string) => text?.slice(0, LABEL_MAX);
    // It has no `problem`, because its dead letter already counts as failed work.
    if (showsRefusal(this.head))
      return { workflow: short(workflow), status: 'failed', started: new Date(this.head.refusedAtMs ?? 0).toJSON() };
    return {
      workflow: short(workflow),
      status: held ? 'held' : status,
      waitsFor: held ? 'a retry' : stuck ? 'a redrive' : dueAtMs ? 'its delay' : short(next),
      problem: short(status === 'failed' ? failure : (held ?? stuck)?.error),
      version: version?.toString(),
      started: startedAtMs === undefined ? undefined : (new Date(startedAtMs).toJSON() ?? undefined),
      delayed: dueAtMs === undefined ? undefined : 'true',
    };
  }

  get whyHeld(): RunHead['held'] {
    const { stuck } = this.head;
    if (stuck && !this.rules.stopsByLetter) return { error: stuck.error, stack: stuck.stack };
    const [step] = this.held;
    return step && { error: holdTextOf(step), stack: step.stack, step: step.name };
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
  return `${labelOf(step)} ${what}: ${error}${intervalText(thenEveryMs)}`;
}

function intervalText(thenEveryMs: number | undefined): string {
  if (!thenEveryMs) return '';
  const [unit, ms] = UNITS.find(([, one]) => thenEveryMs % one === 0) ?? ['ms', 1];
  return `. It is tried again every ${thenEveryMs / ms} ${unit} (thenEveryMs)`;
}

/** The name of a step's task. Readers of the run's stream see that name, so an ordinary step's task has just the step's name. */
export function taskNameOf({ kind, name, nth, undo }: StepRecord): string {
  const isPlain = kind === undefined && nth === undefined && undo === undefined && !name.includes('#');
  return isPlain ? name : `${name}#${undo === undefined ? (kind ?? 'step') : `undo${kind ?? ''}`}${nth ?? 1}`;
}

export function isHeld({ retries = 0 }: RunHead, { status, heldIn }: StoredStep): boolean {
  return status === 'pending' && heldIn === retries;
}

export function isLeftover({ replacedUpTo }: RunHead, entry: string): boolean {
  return replacedUpTo !== undefined && Number(/^(?:step|early)\/(\d+)$/.exec(entry)?.[1]) <= replacedUpTo;
}

export function byOrder(a: Pick<StoredStep, 'order'>, b: Pick<StoredStep, 'order'>): number {
  return a.order - b.order;
}

function entryName(list: 'step' | 'early', { number }: { readonly number: number }): string {
  return `${list}/${String(number).padStart(8, '0')}`;
}
