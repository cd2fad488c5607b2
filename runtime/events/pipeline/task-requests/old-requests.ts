/**
 * Names the oldest request that has no timeout and has waited for a day. Its event may be lost, or the other key may still reply: the
 * caller cannot tell, so a person has to decide.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { type StoredTask, taskIn } from '../../../../core/events/tasks/task-record.ts';
import { type Seams, systemTimer } from '../../shared/seams.ts';
import type { Intake } from '../intake/intake.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const PAGE = 200;

interface OldRequestsOptions {
  readonly intake: Pick<Intake, 'store' | 'partitionOf'>;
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
    const { intake, signal } = this.#options;
    if (this.#oldest === null || signal.aborted) return null;
    const [{ mirror }, { id, name, key, request }] = [intake.store, this.#oldest];
    if (request === undefined || !mirror.attempt(() => mirror.read(({ tasks }) => tasks.refOfRequest(id)))) return null;
    const [task, since] = [`task ${JSON.stringify(name)} of key ${JSON.stringify(key)}`, new Date(request.sentMs)];
    return `${task} has waited for pipeline ${request.pipeline} since ${since.toISOString()}, without a timeout: abort it if retention, a seek or dedupeMs has dropped its event`;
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
    const { intake, seams } = this.#options;
    // In wall time, because `sentMs` is stored.
    let [untilMs, hasRequests] = [seams.clock.now() - DAY_MS, false];
    for await (const task of this.#requests()) {
      const { sentMs = Infinity } = task.request ?? {};
      hasRequests = true;
      if (task.timeoutMs === undefined && sentMs <= untilMs && intake.partitionOf(task.home) !== null)
        [this.#oldest, untilMs] = [task, sentMs];
    }
    if (this.problem !== null) seams.log.warn(this.problem);
    return hasRequests;
  }

  async *#requests(): AsyncIterable<StoredTask> {
    const { intake, signal } = this.#options;
    const { mirror } = intake.store;
    for (let after = ''; !signal.aborted; await nextTurn()) {
      const page = await mirror.whenReady(() =>
        mirror.read((all) => all.tasks.requestsAfter(after, PAGE).flatMap(({ ref }) => taskIn(all.note(ref)) ?? [])),
      );
      yield* page;
      if (page.length < PAGE) return;
      after = page.at(-1)?.id ?? '';
    }
  }
}
