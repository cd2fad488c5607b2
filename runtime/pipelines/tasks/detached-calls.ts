/**
 * Looks after the calls that keep running in this process after their partition has moved (E357). Only a partition's owner may change
 * a task. So these calls send their writes and their ends to the new owner, in notes (core/events/scheduling/call-note.ts).
 * awaited-calls.ts is the owner's side.
 *
 * A call stays detached until it ends, even if its partition comes back. This process then plays both sides.
 */

import type { Instant } from '../../../core/events/envelope/event-times.ts';
import {
  type CallEnd,
  type CallNote,
  type CallStage,
  type CallWrite,
  callNoteName,
  callRecord,
  refOfCallNote,
} from '../../../core/events/scheduling/call-note.ts';
import type { StoreRecord } from '../../../core/events/state/record-format.ts';
import type { StoredTask } from '../../../core/events/tasks/task-record.ts';
import { SerialQueue } from '../../../core/kit/serial-queue.ts';
import { heartbeat } from './heartbeats.ts';
import { commitNotes, type SharedNotesOptions } from './shared-notes.ts';
import type { TaskRecords } from './task-records.ts';

/** How often this process renews the note that shows that it is alive, and checks the store for cancels. */
const LOOK_MS = 1000;

export interface RunningCall {
  readonly task: StoredTask;
  readonly startedMs: number;
}

interface Detached extends RunningCall {
  /** Makes the call's changes to its note run one after another. */
  readonly turns: SerialQueue;
  /** `announcing`: its first note is not committed. `lost`: the owner has removed the note. */
  status: 'announcing' | 'running' | 'lost';
  hasEnded: boolean;
  /** Set while a write waits for the owner. */
  onWritten: ((sequence: number | null) => void) | null;
}

interface DetachedOptions extends SharedNotesOptions {
  readonly records: TaskRecords;
  /** Gets the committed task of a call; null once the owner no longer waits for the call. */
  readonly onStored: (ref: string, task: StoredTask | null) => void;
  /** Called when the call has ended, and is no longer detached. */
  readonly onEnded: (task: StoredTask) => void;
}

export class DetachedCalls {
  /** The elapsed time at which `step` has more to do. */
  nextMs = Infinity;
  readonly #options: DetachedOptions;
  readonly #byRef = new Map<string, Detached>();
  #sign: string | undefined;
  #isRenewing = false;
  #hasNews = false;

  constructor(options: DetachedOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#byRef.size;
  }

  /** Whether the task has a detached call. That stays true until the call's end is committed. */
  has(ref: string): boolean {
    return this.#byRef.has(ref);
  }

  /** Whether the first note or the end of such a task is not committed yet. */
  isCommitting(matches: (task: StoredTask) => boolean): boolean {
    return [...this.#byRef.values()].some((one) => (one.status === 'announcing' || one.hasEnded) && matches(one.task));
  }

  /** Call it while the partition is still this process's, so that its next owner finds the note. */
  detach(running: RunningCall): void {
    const call = this.#add(running, 'announcing');
    void call.turns.run(async () => {
      const isCommitted = await this.#commit([this.#signOfLife(), this.#noteOf(call, { type: 'running' })]);
      call.status = 'running';
      if (!isCommitted) this.#lose(call);
      this.nextMs = Math.min(this.nextMs, this.#options.seams.clock.elapsedMs() + LOOK_MS);
      this.#options.onChange();
    });
  }

  /** Resolves once the owner has committed it. @returns the sequence of its chunks, or null if it was refused */
  async write(ref: string, write: CallWrite): Promise<number | null> {
    const call = this.#byRef.get(ref);
    if (call === undefined) return null;
    return await call.turns.run(async () => {
      if (call.status === 'lost' || !(await this.#commit([this.#noteOf(call, { type: 'write', write })]))) return null;
      const written = new Promise<number | null>((resolve) => (call.onWritten = resolve));
      // The owner may have responded already.
      this.#hasNews = true;
      this.#options.onChange();
      return await written.finally(() => (call.onWritten = null));
    });
  }

  /**
   * Reports a call's end to the owner. Also use it for a call that was never detached, if its partition may have been taken away.
   * @param ended  with null, the note is only removed
   */
  end(running: RunningCall, ended: CallEnd | null): void {
    const call = this.#byRef.get(running.task.ref) ?? this.#add(running, 'running');
    const { ref, home } = call.task;
    call.hasEnded = true;
    void call.turns.run(async () => {
      // The owner may have removed the note, so catch up first. If our store saw that removal only after our own write, it would lose
      // the write.
      await this.#options.intake.store.mirror.catchUp().catch(() => {}); // closed
      if (ended !== null) await this.#commit([this.#noteOf(call, ended)]);
      else if (call.status !== 'lost') await this.#commit([callRecord(ref, home, null)]);
      this.#byRef.delete(ref);
      this.#options.onEnded(call.task);
      this.#options.onChange();
    });
  }

  /** A note has changed. */
  onRecord(name: string): void {
    this.#hasNews ||= this.#byRef.has(refOfCallNote(name) ?? name);
  }

  /** It reads the store. */
  step({ elapsedMs }: Instant): void {
    const isDue = elapsedMs >= this.nextMs;
    if (!isDue && !this.#hasNews) return;
    for (const call of this.#byRef.values())
      if (call.status === 'running' && (!call.hasEnded || call.onWritten !== null)) this.#look(call);
    this.#hasNews = false;
    if (!isDue) return;
    this.nextMs = this.#byRef.size === 0 ? Infinity : elapsedMs + LOOK_MS;
    if (this.#byRef.size > 0 && !this.#isRenewing) void this.#renew();
  }

  #look(call: Detached): void {
    const { intake, records, onStored } = this.#options;
    const { ref } = call.task;
    const note: CallNote | null = JSON.parse(intake.store.noteOf(callNoteName(ref))?.text ?? 'null');
    if (note === null || note.sign !== this.#sign) return this.#lose(call);
    if (note.stage.type === 'written') call.onWritten?.(note.stage.sequence);
    onStored(ref, records.read(ref));
  }

  #lose(call: Detached): void {
    call.status = 'lost';
    call.onWritten?.(null);
    this.#options.onStored(call.task.ref, null);
  }

  /** Renews the sign of life. That commit also makes this process read the store, where it finds cancels. */
  async #renew(): Promise<void> {
    this.#isRenewing = true;
    await commitNotes(this.#options, [this.#signOfLife()]);
    this.#isRenewing = false;
  }

  #add(running: RunningCall, status: Detached['status']): Detached {
    const { task, startedMs } = running;
    const call = { task, startedMs, status, turns: new SerialQueue(), hasEnded: false, onWritten: null };
    this.#byRef.set(task.ref, call);
    return call;
  }

  get #signName(): string {
    const { random, clock } = this.#options.seams;
    this.#sign ??= `alive/${Math.floor(random() * 2 ** 48).toString(36)}${Math.floor(clock.now()).toString(36)}`;
    return this.#sign;
  }

  /** All calls of this process share one sign of life. The owner of partition 0 removes that note once it has expired. */
  #signOfLife(): StoreRecord {
    return heartbeat(this.#signName, 0, this.#options.seams.clock.now());
  }

  #noteOf({ task: { ref, home, id, attempt, dueMs }, startedMs }: Detached, stage: CallStage): StoreRecord {
    return callRecord(ref, home, { id, attempt, dueMs, sign: this.#signName, startedMs, stage });
  }

  #commit(records: readonly StoreRecord[]): Promise<boolean> {
    const committed = commitNotes(this.#options, records);
    this.#options.onChange();
    return committed;
  }
}
