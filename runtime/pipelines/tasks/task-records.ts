/**
 * Every change of a stored task. Each reads the task from the transaction's draft, so changes apply in the order of their commits, and
 * one for a task that has ended or was erased meanwhile does nothing (E190).
 */

import type { CallWrite } from '../../../core/events/scheduling/call-note.ts';
import { NEVER } from '../../../core/events/state/record-format.ts';
import type { RequestEnd } from '../../../core/events/task-requests/task-reply.ts';
import { raisedTo, withoutPriority } from '../../../core/events/tasks/lineage.ts';
import {
  type EndedTask,
  endText,
  firstRef,
  isInBackoff,
  isOpen,
  type NewTask,
  nextRef,
  rangeOfRef,
  rebalanceNoteName,
  refRange,
  type StoredTask,
  type TaskChange,
  type TaskProgress,
  taskIn,
  valueNameOf,
} from '../../../core/events/tasks/task-record.ts';
import {
  addressOf,
  type Commit,
  type CommitPart,
  type Commits,
  type RecordWriter,
  valueRecordsOf,
} from '../event-path/commit/commit.ts';
import { type Draft, taskNote } from '../event-path/commit/draft.ts';
import type { Intake, StoreView } from '../event-path/intake/intake.ts';
import type { ChunkWriter } from '../keys/key-streams/stream-writer.ts';

const REBALANCE_KEEP_MS = 86_400_000;

export function charsIn(write: CallWrite): number {
  return (write.type === 'checkpoint' ? write.text : (write.lines ?? '')).length;
}

/** At most how many records `addWrite` adds. */
export function recordsFor(write: CallWrite): number {
  return 3 + valueRecordsOf(charsIn(write));
}

export type TaskIntake = StoreView &
  Pick<
    Intake,
    | 'pipeline'
    | 'scheduler'
    | 'topic'
    | 'isStarted'
    | 'guard'
    | 'crashGuard'
    | 'partitionOf'
    | 'stillOwns'
    | 'loadOf'
    | 'renewLoad'
    | 'loads'
    | 'settings'
    | 'subscription'
    | 'partitions'
    | 'arriving'
    | 'hasRoom'
    | 'haltIfBug'
    | 'mayHoldUpPriority'
  >;

/** A change of a task that is committed by itself. */
export interface TaskWrite {
  /** At most how many records it adds. */
  readonly count: number;
  /** Whether it is tried again after a refusal. */
  readonly isRetried: boolean;
  add(task: StoredTask, draft: Draft): void;
}

export class TaskRecords implements CommitPart {
  readonly streams: ChunkWriter;
  readonly #intake: TaskIntake;
  readonly #commits: Pick<Commits, 'add'>;
  /** For each draft: the last ref that it has given to each task name, by the refs' prefix. */
  readonly #lastRefs = new WeakMap<Draft, Map<string, string>>();

  constructor(intake: TaskIntake, commits: Pick<Commits, 'add'>, streams: ChunkWriter) {
    this.streams = streams;
    this.#intake = intake;
    this.#commits = commits;
  }

  /** The task as it is committed, or as a draft leaves it. */
  read(ref: string, draft?: Draft): StoredTask | null {
    const added = draft?.newTask(ref);
    if (added !== undefined) return added;
    if (draft?.changesNote(ref)) return taskIn(draft.noteOf(ref));
    return this.#intake.store.mirror.read((records) => records.task(ref));
  }

  /** Its committed checkpoint or end; empty if it has none. */
  valueOf({ ref, hasValue }: StoredTask): string {
    return (hasValue && this.#intake.store.noteOf(valueNameOf(ref))?.text) || '';
  }

  /** The task's committed checkpoint, including one that its current attempt has written. */
  checkpointOf(task: StoredTask): string | undefined {
    return this.#intake.store.mirror.attempt(() => this.valueOf({ ...task, hasValue: true }));
  }

  countOf({ result }: Commit): number {
    let count = result.clearsStream ? 1 : 0;
    if (result.tasks === undefined) return count;
    for (const { task, imported, resumes, discards } of result.tasks) {
      if (discards) count += 2;
      count += (resumes ? 4 : 3) + valueRecordsOf((task?.data.length ?? 0) + (imported?.value.length ?? 0));
      if (imported?.lines) count += 2 + valueRecordsOf(imported.lines.length);
    }
    return count;
  }

  addRecords({ events, result: { tasks, clearsStream } }: Commit, draft: Draft): void {
    if (clearsStream) this.streams.clear(addressOf(events), draft);
    if (tasks === undefined) return;
    for (const change of tasks) this.#change(addressOf(events), change, draft, events[0]?.delivery.isUncertain);
  }

  /** Whether any task is committed. While all tasks run with a single commit, this saves three searches for each. */
  get hasStored(): boolean {
    return this.#intake.store.mirror.read(hasTasks);
  }

  /** Whether the key has no committed task of this one's name. @param task  from `firstTask` */
  isFirst({ ref }: StoredTask): boolean {
    return !this.hasStored || this.#lastRefIn(rangeOfRef(ref)) === undefined;
  }

  #lastRefIn({ from, before }: ReturnType<typeof refRange>): string | undefined {
    if (!this.hasStored) return undefined;
    return this.#intake.store.mirror.read((records) => records.noteNames({ from, before, limit: 1, reverse: true }))[0];
  }

  /** The task as a commit stores it if its key has no other of this name. */
  firstTask({ key, partition: home }: ReturnType<typeof addressOf>, name: string, task: NewTask): StoredTask {
    const ref = firstRef(key, name);
    const load = this.#intake.loadOf(home).id;
    const dueMs = task.request && task.timeoutMs ? Math.ceil(task.request.sentMs + task.timeoutMs) : 0;
    const lineage = this.#intake.settings.fairness?.priorities ? task.lineage : withoutPriority(task.lineage);
    return { ref, home, key, name, load, status: 'ready', attempt: 1, dueMs, ...task, lineage };
  }

  /** Commits a change of a ready task. @param onSettled  gets false if it was refused, or the task is no longer ready here */
  write({ ref, id, home, key }: StoredTask, write: TaskWrite, onSettled: (isApplied: boolean) => void): void {
    const partition = this.#intake.partitionOf(home) ?? home;
    const isOurs = this.#intake.stillOwns([partition]);
    let isApplied = false;
    const writer: RecordWriter = {
      countOf: () => write.count,
      addRecords: (_, draft) => {
        const task = isOurs() ? this.read(ref, draft) : null;
        isApplied = task?.id === id && task.status === 'ready';
        if (task === null || !isApplied) return;
        draft.guards.add(partition);
        draft.conditions.push(isOurs);
        write.add(task, draft);
      },
    };
    const commit = { type: 'records', what: 'a task', key, events: [], result: {}, writer } as const;
    this.#commits.add({ ...commit, isRetried: write.isRetried, onSettled: (isDone) => onSettled(isDone && isApplied) });
  }

  /** Tells the process that takes a task over that this one has not crashed. The task's own note is no longer ours to change. */
  noteRebalance(home: number, load: string): void {
    const note = { type: 'note', partition: home, name: rebalanceNoteName(home, load), text: '' } as const;
    const writer: RecordWriter = {
      countOf: () => 1,
      addRecords: (_, draft) => draft.add({ ...note, expiresMs: draft.nowMs + REBALANCE_KEEP_MS }),
    };
    this.#commits.add({ type: 'records', what: 'a rebalance', events: [], result: {}, writer, isRetried: false });
  }

  wasRebalanced(home: number, load: string): boolean {
    return this.#intake.store.noteOf(rebalanceNoteName(home, load)) !== null;
  }

  update(task: StoredTask, progress: Partial<TaskProgress>, draft: Draft): void {
    put({ ...task, ...progress, load: this.#intake.loadOf(task.home).id }, draft);
  }

  /** @returns the sequence of its chunks; 0 for a checkpoint */
  addWrite(task: StoredTask, write: CallWrite, draft: Draft): number {
    const { streams } = this;
    if (write.type === 'chunks')
      return write.lines === null ? streams.reset(task, draft) : streams.write(task, write.lines, draft);
    this.#setCheckpoint(task, write.text, draft);
    if (write.kept !== null) streams.keep(task, write.kept, draft);
    return 0;
  }

  #setCheckpoint(task: StoredTask, text: string, draft: Draft): void {
    const { store, storeRoom, storeLimit } = this.#intake;
    if (!store.mirror.isOnDisk && text.length - this.valueOf(task).length > Math.max(0, storeRoom))
      throw new RangeError(`state and tasks have reached ${storeLimit}: raise it, or delete state`);
    if (!task.hasValue) put({ ...task, hasValue: true }, draft);
    putNote(task, valueNameOf(task.ref), text, draft);
  }

  /**
   * Ends a ready task. This happens once for each task, unless its key is erased.
   * @param status  `taken`: the same commit has the result of `onTask`, so nothing is stored
   */
  end(
    stored: StoredTask,
    { task, end }: EndedTask<StoredTask>,
    status: 'ended' | 'dead' | 'taken',
    draft: Draft,
  ): void {
    // A task that replaces another has aborted it.
    const next = stored.isAborted ? this.read(nextRef(task.ref), draft) : null;
    if (next?.status === 'blocked') this.update({ ...next, status: 'ready' }, {}, draft);
    this.streams.end(task, end.type, draft);
    if (status === 'taken') return this.take(stored, status, draft);
    putNote(task, valueNameOf(task.ref), endText(end), draft);
    put({ ...task, status, hasValue: true }, draft);
  }

  /** Tells `onTask` of an open request's dead letter, with the outcome of a task that is stored as ended. */
  reportLetter(stored: StoredTask, letterId: string, { progress, end }: RequestEnd, draft: Draft): void {
    if (stored.letter?.id === letterId || stored.isAborted) return;
    const { key, home: partition, data, lineage, order } = stored;
    const id = `${stored.id}-${letterId}`;
    const imported = { id, attempt: 1, dueMs: 0, hasEnded: true, value: endText(end) };
    put({ ...stored, ...progress, letter: { id: letterId } }, draft);
    this.#change(
      { key, partition },
      { name: `${stored.name}#dead-letter`, task: { id, data, lineage, order }, imported },
      draft,
    );
  }

  /** Its outcome is handled, or is a dead letter. */
  take(task: StoredTask, status: 'dead' | 'taken', draft: Draft): void {
    if (status === 'dead') return put({ ...task, status }, draft);
    putNote(task, task.ref, null, draft);
    if (task.hasValue) putNote(task, valueNameOf(task.ref), null, draft);
  }

  /** Only the last task of a name can still need an abort. */
  #change(
    { key, partition }: ReturnType<typeof addressOf>,
    { name, task, imported, redrives, endsBackoff, discards, priority, isEager, resumes }: TaskChange,
    draft: Draft,
    isUncertain?: true,
  ): void {
    const first = task && this.firstTask({ key, partition }, name, task);
    const range = first === null ? refRange(key, name) : rangeOfRef(first.ref);
    // Repeating an import does no harm.
    if (imported && this.#intake.store.notes({ ...range, limit: 100 }).some((one) => taskIn(one)?.id === imported.id))
      return;
    const lastRefs = this.#lastRefs.get(draft) ?? new Map<string, string>();
    const lastRef = lastRefs.get(range.from) ?? this.#lastRefIn(range);
    const last = lastRef === undefined ? null : this.read(lastRef, draft);
    const replaces = last !== null && isOpen(last);
    if (redrives !== undefined && replaces && last.letter)
      put({ ...last, letter: { ...last.letter, isToRedrive: true, discards: !redrives } }, draft);
    if (endsBackoff && replaces && isInBackoff(last, draft.nowMs))
      this.update(last, { dueMs: Math.floor(draft.nowMs) }, draft);
    if (redrives !== undefined || endsBackoff) return;
    if (discards && last?.status === 'ready' && !last.isAborted) {
      this.streams.discard(last, draft);
      return this.take(last, 'taken', draft);
    }
    if (replaces && imported?.hasEnded)
      throw new RangeError(`another task ${name} has not ended, so this one cannot be imported`);
    const hasPriorities = this.#intake.settings.fairness?.priorities;
    if (replaces && !last.isAborted)
      put({ ...last, isAborted: true, lineage: raisedTo(last.lineage, hasPriorities ? priority : undefined) }, draft);
    if (first === null) return;
    const added: StoredTask =
      lastRef === undefined ? first : { ...first, ref: nextRef(lastRef), status: replaces ? 'blocked' : 'ready' };
    this.#lastRefs.set(draft, lastRefs.set(range.from, added.ref));
    if (imported !== undefined) return this.#import(added, imported, draft);
    if (resumes) this.streams.resume(added, draft);
    // An earlier crash may have been this eager task's fault. With an empty `load`, the task counts as left over from that crash. So
    // its next start is recorded, and another crash counts against it.
    draft.addNewTask(isEager && isUncertain ? { ...added, isUncertain, load: '' } : added);
  }

  #import(added: StoredTask, imported: NonNullable<TaskChange['imported']>, draft: Draft): void {
    const { hasEnded, value, lines, ...progress } = imported;
    // An imported outcome comes after the topic's current events. An imported open task may have run before its export.
    const end = hasEnded && ({ status: 'ended', dueMs: Math.floor(draft.nowMs) } as const);
    put(
      { ...added, ...progress, ...end, isUncertain: progress.isUncertain || !hasEnded, hasValue: value !== '' },
      draft,
    );
    if (value !== '') putNote(added, valueNameOf(added.ref), value, draft);
    if (lines) this.streams.restore({ ...added, id: imported.id }, lines, draft);
  }
}

function hasTasks(records: { readonly hasTasks: boolean }): boolean {
  return records.hasTasks;
}

function put(task: StoredTask, draft: Draft): void {
  draft.add(taskNote(task));
}

function putNote({ home: partition }: StoredTask, name: string, text: string | null, draft: Draft): void {
  draft.add({ type: 'note', partition, name, text, expiresMs: NEVER });
}
