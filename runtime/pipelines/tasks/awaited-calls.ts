/**
 * Follows the tasks that this process owns, while their calls still run in another process (E357). That happens after a partition has
 * moved here. We don't start such a task. We commit what its call writes, and treat the call's end like the end of one of our own
 * attempts.
 *
 * detached-calls.ts is the other side, and core/events/scheduling/call-note.ts has the rules.
 */

import { labelOfTask } from '../../../core/events/entries/run-kind.ts';
import type { StateView } from '../../../core/events/entries/state-view.ts';
import type { Instant } from '../../../core/events/envelope/event-times.ts';
import {
  CALL_NOTES,
  type CallEnd,
  type CallNote,
  type CallWrite,
  callNoteName,
  callRecord,
  nextCallStep,
  refOfCallNote,
} from '../../../core/events/scheduling/call-note.ts';
import type { StoredTask } from '../../../core/events/tasks/task-record.ts';
import { logFailure } from '../../events/shared/pipeline-log.ts';
import type { Draft } from '../event-path/commit/draft.ts';
import type { RunningCall } from './detached-calls.ts';
import { Heartbeats } from './heartbeats.ts';
import { commitNotes, type SharedNotesOptions } from './shared-notes.ts';
import { recordsFor, type TaskRecords } from './task-records.ts';

/** How often we check that the other processes are alive. */
const LOOK_MS = 1000;

interface AwaitedOptions extends SharedNotesOptions {
  readonly view: StateView | undefined;
  readonly records: TaskRecords;
  /** Whether this process runs the partition, and is not handing it over. */
  readonly mayStartIn: (home: number) => boolean;
  /** See `CallFacts`. */
  readonly isBusy: (ref: string) => boolean;
  readonly onEnd: (task: StoredTask, ended: CallEnd) => void;
  /** Called when we stop waiting for the task's call in the other process. */
  readonly onFree: (task: StoredTask) => void;
}

/** A note as it is stored. */
interface Found {
  readonly ref: string;
  readonly partition: number;
  readonly note: CallNote;
}

export class AwaitedCalls {
  /** The elapsed time at which `step` has more to do. */
  nextMs = Infinity;
  readonly #options: AwaitedOptions;
  #heartbeats: Heartbeats | null = null;
  readonly #byRef = new Map<string, RunningCall>();
  /**
   * Sets of task refs. `#changed` has the notes to check now, `#open` those to check every `LOOK_MS`, and `#committing` those that a
   * commit is changing.
   */
  readonly #changed = new Set<string>();
  readonly #open = new Set<string>();
  readonly #committing = new Set<string>();

  constructor(options: AwaitedOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#byRef.size;
  }

  get tasks(): readonly StoredTask[] {
    return Array.from(this.#byRef.values(), ({ task }) => task);
  }

  has(ref: string): boolean {
    return this.#byRef.has(ref);
  }

  hasKey(key: string): boolean {
    return this.size > 0 && this.tasks.some((task) => task.key === key);
  }

  startOf(ref: string): number | undefined {
    return this.#byRef.get(ref)?.startedMs;
  }

  /** Partitions have come or gone. It reads the store. */
  reset(): void {
    const { mirror } = this.#options.intake.store;
    for (const ref of this.#open) this.#changed.add(ref);
    for (const name of mirror.read((records) => records.noteNames(CALL_NOTES)))
      this.#changed.add(refOfCallNote(name) ?? '');
  }

  /** A note has changed. */
  onRecord(name: string): void {
    const ref = refOfCallNote(name) ?? (this.#open.has(name) ? name : null);
    if (ref !== null) this.#changed.add(ref);
  }

  /** Call it before tasks start. It reads the store. */
  step({ elapsedMs }: Instant): void {
    if (elapsedMs >= this.nextMs) {
      for (const ref of this.#open) this.#changed.add(ref);
      this.nextMs = Infinity;
    }
    for (const ref of this.#changed) {
      if (!this.#committing.has(ref)) this.#follow(ref);
      this.#changed.delete(ref);
    }
    if (this.#open.size > 0) this.nextMs = Math.min(this.nextMs, elapsedMs + LOOK_MS);
  }

  #follow(ref: string): void {
    const { intake, records, mayStartIn, isBusy, onEnd } = this.#options;
    const [stored, task] = [intake.store.noteOf(callNoteName(ref)), records.read(ref)];
    const home = task?.home ?? stored?.partition ?? 0;
    if (stored === null || !mayStartIn(home)) return this.#release(ref);
    const note: CallNote = JSON.parse(stored.text);
    const found = { ref, partition: stored.partition, note };
    this.#heartbeats ??= new Heartbeats(this.#options);
    const step = nextCallStep(note, { task, isAlive: this.#heartbeats.isAlive(note.sign), isBusy: isBusy(ref) });
    this.#open.add(ref);
    if (task === null || step === 'remove') return this.#commit(found, null, home);
    this.#byRef.set(ref, { task, startedMs: note.startedMs });
    if (step === 'give up') this.#giveUp(found, task);
    if (step === 'write' && note.stage.type === 'write') this.#write(found, task, note.stage.write);
    if (step !== 'conclude' || note.stage.type !== 'ended') return;
    onEnd(task, note.stage);
    // These two ends leave the task as it is, so we remove the note ourselves. Any other end changes the task, which makes the note
    // outdated. Until that change is committed, the note must stay, because the next owner may need it.
    if (note.stage.end.type === 'interrupted' || note.stage.end.type === 'crashed') this.#commit(found, null, home);
  }

  #giveUp(found: Found, { name, key, home }: StoredTask): void {
    this.#commit(found, null, home);
    const text = `${labelOfTask({ name, key }, this.#options.view?.runs)} starts again`;
    const message = 'the process that ran it when its partition moved has ended, or is silent';
    logFailure(this.#options.seams.log, { kind: 'lost call', key, text }, { message });
  }

  /** The write and the response are one commit, so the next owner never repeats it. */
  #write(found: Found, task: StoredTask, write: CallWrite): void {
    const { records, mayStartIn } = this.#options;
    const { ref, partition, note } = found;
    const add = (stored: StoredTask, draft: Draft): void => {
      const sequence = records.addWrite(stored, write, draft);
      draft.add(callRecord(ref, partition, { ...note, stage: { type: 'written', sequence } }));
    };
    this.#committing.add(ref);
    records.write(task, { count: 1 + recordsFor(write), isRetried: false, add }, (isApplied) => {
      if (isApplied || !mayStartIn(task.home)) this.#onCommitted(ref);
      else this.#commit(found, { ...note, stage: { type: 'written', sequence: null } }, task.home);
    });
    void commitNotes(this.#options, []);
  }

  #commit({ ref, partition }: Found, note: CallNote | null, home: number): void {
    const { intake, onChange } = this.#options;
    this.#committing.add(ref);
    void commitNotes(this.#options, [callRecord(ref, partition, note)], intake.partitionOf(home) ?? home).then(
      (isCommitted) => {
        // After a refusal, the next look tries again.
        if (isCommitted) this.#onCommitted(ref);
        else this.#committing.delete(ref);
        onChange();
      },
    );
  }

  #onCommitted(ref: string): void {
    this.#committing.delete(ref);
    this.#changed.add(ref);
  }

  #release(ref: string): void {
    const call = this.#byRef.get(ref);
    this.#open.delete(ref);
    this.#byRef.delete(ref);
    if (call !== undefined) this.#options.onFree(call.task);
  }
}
