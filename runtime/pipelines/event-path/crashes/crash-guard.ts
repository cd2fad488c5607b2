/**
 * The crash guard of a process. It gives each suspect, an event or a task of any pipeline, a turn in which a crash points to that
 * suspect alone (E87, E194). core/events/scheduling/crash-stages.ts says what is a suspect.
 *
 * Whatever ended the last process was unfinished then, so a turn holds up only leftover work. New work continues, because the suspect
 * may wait for it. event-suspects.ts and tasks/task-suspects.ts keep the records of one pipeline, and ask this guard before a start.
 */

import type { Clock, Restore } from '../../../../core/hooks/steps.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { raceAbort, until } from '../../../kit/race-abort.ts';
import { BackupWait, type RestoredBackup } from './backup-wait.ts';

/** Other leftover work gets this long before each turn. Most of it finishes meanwhile, and then holds up nothing behind it. */
const HEAD_START_MS = 1000;
const QUIET = { lookMs: 100, waitMsMax: 600_000 };

/** The events or the tasks of one pipeline. */
interface GuardedWork {
  /** Whether work from before the crash is running. Isolated suspects don't count. */
  runsLeftovers(): boolean;
  /** Work that has waited may be able to start. */
  onChange(): void;
}

interface Suspect {
  /** How long it needs to show whether it is the cause. */
  readonly turnMs: number;
  /** Aborted once its call is over, or will not begin. */
  readonly ended: AbortSignal;
  /** Records its start, and lets it run. */
  start(): Promise<void>;
  /** Its call or its time is over. Resolves once its record says so, or its pipeline has closed. Never rejects. */
  finish(): Promise<void>;
}

export class CrashGuard {
  /** Makes suspects wait for the backup. It is null unless this process has restored a backup after a crash. */
  readonly backup: BackupWait | null;
  /** Changes whenever a backup is restored, which can lose the record of a start. */
  readonly restoreId: string;
  readonly #clock: Clock;
  readonly #members = new Set<GuardedWork>();
  readonly #turns = new SerialQueue();
  #isolated: Suspect | null = null;

  constructor(seams: Seams, restored?: RestoredBackup, restore?: Restore | null) {
    this.restoreId = restore === undefined ? '-' : String(restore?.firstOffset ?? 0);
    this.#clock = seams.clock;
    this.backup = restored === undefined ? null : new BackupWait(restored, seams);
  }

  /** Whether a suspect has its turn, or waits for it. */
  get hasTurns(): boolean {
    return this.#turns.size > 0;
  }

  join(member: GuardedWork, until: AbortSignal): void {
    this.#members.add(member);
    until.addEventListener('abort', () => this.#members.delete(member), { once: true });
  }

  /** Whether such work has to wait. If so, `onChange` follows. */
  holds(work: 'leftover' | 'new'): boolean {
    if (this.#isolated === null) return false;
    // Until the backup has the suspect's end, it would be blamed for a crash in the new work that it has caused.
    return work === 'leftover' || (this.backup !== null && this.#isolated.ended.aborted);
  }

  isolate(suspect: Suspect): void {
    void this.#turns.run(() => this.#giveTurn(suspect));
  }

  async #giveTurn(suspect: Suspect): Promise<void> {
    const { ended, turnMs } = suspect;
    try {
      await this.#clock.wait(HEAD_START_MS, ended);
      this.#isolated = suspect;
      await this.#untilQuiet(suspect);
      await raceAbort(suspect.start(), ended);
      await this.#clock.wait(turnMs, ended);
    } catch {
      // The suspect has ended.
    }
    if (this.#isolated === null) return;
    await suspect.finish();
    await this.backup?.untilSafe();
    this.#isolated = null;
    for (const member of this.#members) member.onChange();
  }

  /** Waits for the leftover work that is running. A call that outlasts a whole turn has had its own chance to end the process. */
  async #untilQuiet({ turnMs, ended }: Suspect): Promise<void> {
    const endMs = this.#clock.elapsedMs() + Math.min(turnMs, QUIET.waitMsMax);
    const isBusy = (): boolean => [...this.#members].some((member) => member.runsLeftovers());
    await until(() => !isBusy(), { everyMs: QUIET.lookMs, endMs, clock: this.#clock, signal: ended });
    ended.throwIfAborted();
  }
}
