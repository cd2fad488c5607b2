/**
 * Makes crashes count where each process starts on an empty disk (E148). The next process knows only what is in the backup. So after a
 * restore that follows a crash, leftover work waits until the backup has the record of its start.
 *
 * The cause may be a task that no backup has, such as the next step of a leftover run. So the new tasks of leftover keys wait too.
 * Once crashes repeat, all tasks do, because leftover work can also start those of other keys.
 */

import { messageOf } from '../../../../core/kit/errors.ts';
import type { Seams } from '../../../events/shared/seams.ts';

/** Each wait takes an upload, which would slow a backlog down for hours. After either time, only work with recorded crashes waits. */
const WARY = { waitedMs: 30_000, sinceStartMs: 600_000 };
/** With more leftover keys than this, new tasks are behind a backlog anyway. */
const KEYS_MAX = 10_000;

export const WAITS_FOR_BACKUP = 'the last process has crashed, so leftover work waits until the backup has its start';

/** The continuous backup from which this process has restored its data after a crash. */
export interface RestoredBackup {
  /** Whether the last process had restored it too, and crashed before it added anything. */
  readonly isRepeated: boolean;
  /** Resolves once the backup has everything that is stored now. Rejects if the backup keeps failing. */
  untilSafe(): Promise<void>;
}

export class BackupWait {
  readonly #backup: RestoredBackup;
  readonly #seams: Seams;
  readonly #startedMs: number;
  readonly #leftoverKeys = new Set<string>();
  #isRepeated: boolean;
  #hasFailed = false;
  /** Waits that overlap count once. */
  #waitedMs = 0;
  #lastWaitEndMs = -Infinity;

  constructor(backup: RestoredBackup, seams: Seams) {
    this.#backup = backup;
    this.#seams = seams;
    this.#startedMs = seams.clock.elapsedMs();
    this.#isRepeated = backup.isRepeated;
  }

  /** Whether leftover work waits although it has no recorded crash. */
  get isWary(): boolean {
    return this.#waitedMs < WARY.waitedMs && this.#seams.clock.elapsedMs() - this.#startedMs < WARY.sinceStartMs;
  }

  /** @param crashes  the recorded ones of that work */
  onLeftover(key: string | null, crashes: number): void {
    if (crashes > 0) this.#isRepeated = true;
    if (key !== null && this.#leftoverKeys.size < KEYS_MAX) this.#leftoverKeys.add(key);
  }

  /** Whether a new task of this key has to record its start, and wait. */
  coversNewTask(key: string): boolean {
    return (this.#isRepeated || this.#leftoverKeys.has(key)) && this.isWary;
  }

  /** Never rejects: an outage of the backup must not stop the work for good. */
  async untilSafe(): Promise<void> {
    if (this.#hasFailed) return;
    const { clock } = this.#seams;
    const beganMs = clock.elapsedMs();
    await this.#backup.untilSafe().catch((error: unknown) => this.#giveUp(error));
    this.#waitedMs += clock.elapsedMs() - Math.max(beganMs, this.#lastWaitEndMs);
    this.#lastWaitEndMs = clock.elapsedMs();
  }

  #giveUp(error: unknown): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    this.#seams.log.warn(`leftover work no longer waits for the backup, so a crash may not count: ${messageOf(error)}`);
  }
}
