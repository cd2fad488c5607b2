/**
 * A call that ignores its signal outlasts the handover of its partition. Its process then keeps renewing a note, and the next owner does
 * not start the task while that is there (E351). The partition's other tasks don't wait.
 */

import type { StoredTask } from '../../../../../core/events/tasks/task-record.ts';
import { ringHash } from '../../../../../core/kit/placement/hash-ring.ts';
import type { Seams } from '../../../shared/seams.ts';
import type { Commits, RecordWriter } from '../../event-path/commit/commit.ts';
import { redrivesPath } from '../../event-path/dead-letters/resend.ts';
import type { TaskIntake } from './task-records.ts';

/** How often the note is renewed, and how often the next owner looks at it. */
export const LINGER_LOOK_MS = 1000;
/** How long it outlives its process. */
const KEEP_MS = 10_000;

const NOTES = { from: 'lingers/', before: 'lingers0', limit: Infinity } as const;

/** A task, or what stands for an event (lingering-events.ts). */
export type Call = Pick<StoredTask, 'ref' | 'home'>;

export interface LingeringOptions {
  readonly intake: TaskIntake;
  readonly commits: Pick<Commits, 'add'>;
  readonly seams: Seams;
  readonly signal: AbortSignal;
  readonly onChange: () => void;
}

export class LingeringCalls {
  /** Calls whose first note is not committed yet. */
  unannounced = 0;
  readonly #options: LingeringOptions;

  constructor(options: LingeringOptions) {
    this.#options = options;
  }

  get isEmpty(): boolean {
    const { intake, seams } = this.#options;
    return !intake.store.isShared || intake.store.notes(NOTES).every(({ expiresMs }) => expiresMs <= seams.clock.now());
  }

  has(call: Call): boolean {
    const { store } = this.#options.intake;
    return store.isShared && store.noteOf(nameOf(call)) !== null;
  }

  /** Keeps the note until the call has ended. Never rejects. */
  async announce(call: Call, isRunning: () => boolean): Promise<void> {
    const { seams, signal } = this.#options;
    this.unannounced += 1;
    await this.#write(call, 'true');
    this.unannounced -= 1;
    for (let isOver = false; !isOver && !signal.aborted; ) {
      await seams.clock.wait(LINGER_LOOK_MS, signal).catch(() => {}); // closed
      isOver = !isRunning();
      await this.#write(call, isOver ? null : 'true');
    }
  }

  #write(call: Call, text: string | null): Promise<unknown> {
    const { intake, commits, seams, onChange } = this.#options;
    const note = { type: 'note', partition: call.home, name: nameOf(call), text } as const;
    const writer: RecordWriter = {
      countOf: () => 1,
      addRecords: (_, draft) => draft.add({ ...note, expiresMs: draft.nowMs + KEEP_MS }),
    };
    const result = {
      znodes: [{ type: 'put', path: redrivesPath(intake.pipeline), data: String(seams.clock.now()) } as const],
    };
    return new Promise((onSettled) => {
      commits.add({
        type: 'records',
        what: 'a call that still runs',
        events: [],
        result,
        writer,
        isRetried: false,
        onSettled,
      });
      onChange();
    });
  }
}

/** By a hash, so that an erase need not find it. */
function nameOf({ ref }: Call): string {
  return `lingers/${ringHash(ref)}`;
}
