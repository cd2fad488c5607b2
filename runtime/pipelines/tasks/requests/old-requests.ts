/**
 * Names the oldest request that has no timeout and has waited for a day. The other key may have forgotten it, or may still reply:
 * the caller cannot tell, so a person has to decide. A workflow's child always replies at its end, so it may take any time.
 */

import { labelOfTask } from '../../../../core/events/entries/run-kind.ts';
import type { StateView } from '../../../../core/events/entries/state-view.ts';
import type { StoredTask } from '../../../../core/events/tasks/task-record.ts';
import { type Seams, systemTimer } from '../../../events/shared/seams.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import { openRequests } from './open-requests.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

interface OldRequestsOptions {
  readonly intake: Pick<Intake, 'store' | 'partitionOf'>;
  readonly view: StateView | undefined;
  readonly seams: Seams;
  /** Aborted when the sink closes. */
  readonly signal: AbortSignal;
}

export class OldRequests {
  readonly #options: OldRequestsOptions;
  #stopTimer: (() => void) | null = null;
  #oldest: StoredTask | null = null;

  constructor(options: OldRequestsOptions) {
    this.#options = options;
    options.signal.addEventListener('abort', () => this.#stopTimer?.(), { once: true });
  }

  get problem(): string | null {
    const { intake, view, signal } = this.#options;
    if (this.#oldest === null || signal.aborted) return null;
    const [{ mirror }, { id, name, key, request }] = [intake.store, this.#oldest];
    if (request === undefined || !mirror.attempt(() => mirror.read(({ tasks }) => tasks.refOfRequest(id)))) return null;
    const [task, since] = [labelOfTask({ name, key }, view?.runs), new Date(request.sentMs)];
    return `${task} has waited for pipeline ${request.pipeline} since ${since.toISOString()}, without a timeout: abort it if you no longer expect a reply`;
  }

  /** Looks after an hour, and then daily while requests are open. Idempotent. */
  watch(afterMs = HOUR_MS): void {
    const { seams, signal } = this.#options;
    if (signal.aborted) return;
    this.#stopTimer ??= (seams.startTimer ?? systemTimer)(afterMs, async () => {
      // It fails if the store is closed or rebuilt meanwhile.
      const hasRequests = await this.#look().catch(() => true);
      this.#stopTimer = null;
      if (hasRequests) this.watch(DAY_MS);
    });
  }

  /** @returns whether any request is open */
  async #look(): Promise<boolean> {
    const { intake, view, seams } = this.#options;
    // In wall time, because `sentMs` is stored.
    let [untilMs, hasRequests] = [seams.clock.now() - DAY_MS, false];
    for await (const page of openRequests(intake.store)) {
      hasRequests ||= page.length > 0;
      for (const task of page) {
        if (view?.runs?.isChildTask?.(task.name)) continue;
        if (task.timeoutMs === undefined && task.request.sentMs <= untilMs && intake.partitionOf(task.home) !== null)
          [this.#oldest, untilMs] = [task, task.request.sentMs];
      }
    }
    if (this.problem !== null) seams.log.warn(this.problem);
    return hasRequests;
  }
}
