/**
 * A handler's call that ignores its signal outlasts the handover of its partition. Its process then keeps renewing a note, and the next
 * owner starts nothing of that key while the note is there (E351). The partition's other keys don't wait.
 */

import { ringHash } from '../../../core/kit/placement/hash-ring.ts';
import { Heartbeats, heartbeat } from '../tasks/heartbeats.ts';
import { commitNotes, type SharedNotesOptions } from '../tasks/shared-notes.ts';

/** How often the note is renewed, and how often the next owner looks at it. */
export const LINGER_LOOK_MS = 1000;

const NOTES = { from: 'lingers/', before: 'lingers0', limit: Infinity } as const;

export interface LingeringCall {
  /** Names the queue that has to wait. */
  readonly ref: string;
  readonly home: number;
}

export class LingeringCalls {
  /** Calls whose first note is not committed yet. */
  unannounced = 0;
  readonly #options: SharedNotesOptions;
  readonly #heartbeats: Heartbeats;

  constructor(options: SharedNotesOptions) {
    this.#options = options;
    this.#heartbeats = new Heartbeats(options);
  }

  get isEmpty(): boolean {
    const { store } = this.#options.intake;
    // It looks at every note, so that their silences are measured side by side.
    return !store.isShared || store.notes(NOTES).filter(({ name }) => this.#heartbeats.isAlive(name)).length === 0;
  }

  has(call: LingeringCall): boolean {
    const { store } = this.#options.intake;
    return store.isShared && this.#heartbeats.isAlive(nameOf(call));
  }

  /** Keeps the note until the call has ended. Never rejects. */
  async announce(call: LingeringCall, isRunning: () => boolean): Promise<void> {
    const { seams, signal } = this.#options;
    const pause = () => seams.clock.wait(LINGER_LOOK_MS, signal).catch(() => {}); // closed
    this.unannounced += 1;
    // A refused note tells the next owner nothing, so the handover keeps waiting.
    while (!(await this.#write(call, 'true')) && isRunning() && !signal.aborted) await pause();
    this.unannounced -= 1;
    for (let isOver = false; !isOver && !signal.aborted;) {
      await pause();
      isOver = !isRunning();
      await this.#write(call, isOver ? null : 'true');
    }
  }

  #write(call: LingeringCall, text: 'true' | null): Promise<boolean> {
    const { seams, onChange } = this.#options;
    const committed = commitNotes(this.#options, [heartbeat(nameOf(call), call.home, seams.clock.now(), text)]);
    onChange();
    return committed;
  }
}

/** By a hash, so that an erase need not find it. */
function nameOf({ ref }: LingeringCall): string {
  return `lingers/${ringHash(ref)}`;
}
