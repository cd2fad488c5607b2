/**
 * Chooses the thread for each call of a handler with tasks (E199). A thread may cache a key, as a workflow does its run, so each key
 * has a preferred thread, and leaves it only for a reason:
 *
 *     the key has a call on a thread             ──▶ that thread, so that its events see its running tasks
 *     a task's record is not the key's latest    ──▶ the thread of its last event: another may have cached the older record
 *     that one is blocked, or has no free slot   ──▶ the thread with the least work
 *     otherwise                                  ──▶ its preferred thread
 *
 * A thread is blocked if it has not started its work, and its pulse stands still. That work is taken back, and the thread gets no new
 * keys until its pulse changes. So each block takes work back once, and no messages pile up at a thread that reads none.
 */

import { ringHash } from '../../../../core/kit/placement/hash-ring.ts';
import type { StartTimer } from '../../../events/shared/seams.ts';
import type { Outcome } from './outcome.ts';
import type { SentRuns } from './sent-runs.ts';
import type { SentTasks } from './sent-tasks.ts';

const LOOK_MS = 20;
/**
 * If the other threads have waiting work too, a busy thread keeps its work for this many checks. It may just be in the middle of an
 * ordinary job, as they are, and moving its work would gain nothing.
 */
const PATIENT_LOOKS = 50;
/** How many keys `#away` keeps. Older keys can be forgotten, because their events were committed long ago. */
const AWAY_KEYS_MAX = 25_000;

interface KeyWorker {
  /** A new one for each thread. */
  readonly sent: SentRuns;
  readonly overMemoryLimit: unknown;
  readonly loadProblem: string | null;
}

interface KeyThreadsOptions<Worker> {
  readonly workers: readonly Worker[];
  readonly tasks: SentTasks;
  readonly startTimer: StartTimer;
  /** Takes back the work that the thread has not started. */
  readonly onBlocked: (worker: Worker) => void;
  readonly onUnblocked: () => void;
}

interface Stillness {
  readonly pulse: number;
  looks: number;
  isBlocked: boolean;
}

export class KeyThreads<Worker extends KeyWorker> {
  readonly #options: KeyThreadsOptions<Worker>;
  /** The thread of each key's last event, unless that is its preferred thread. */
  readonly #away = new Map<string, Worker>();
  readonly #still = new WeakMap<SentRuns, Stillness>();
  #stopTimer: (() => void) | null = null;
  #isClosed = false;

  constructor(options: KeyThreadsOptions<Worker>) {
    this.#options = options;
  }

  isBlocked({ sent, loadProblem }: Worker): boolean {
    if (loadProblem !== null) return true;
    const still = this.#still.get(sent);
    return still?.isBlocked === true && still.pulse === sent.table.pulse;
  }

  /**
   * An event stays on its key's preferred thread even if that has no free slot, because events are short. It moves only if that thread is
   * blocked.
   */
  forEvent(key: string): Worker | undefined {
    const preferred = this.#preferredFor(key);
    const used = this.#inUseBy(key);
    if (used !== undefined || preferred === undefined || !this.isBlocked(preferred)) return used ?? preferred;
    return this.#leastBusy(({ sent }) => sent.runs, Infinity);
  }

  /** @param slots  of each thread @returns undefined if the task has to wait */
  forTask(key: string, record: string | null, slots: number): Worker | undefined {
    const { tasks } = this.#options;
    const used = this.#inUseBy(key);
    if (used !== undefined) return used;
    const last = this.#away.get(key) ?? this.#preferredFor(key);
    const loadOf = ({ sent }: Worker): number => tasks.keysOn(sent).size;
    if (last !== undefined && this.#isOpen(last) && loadOf(last) < slots) return last;
    return tasks.isLatest(key, record) ? this.#leastBusy(loadOf, slots) : last;
  }

  onOutcomes(worker: Worker, outcomes: readonly Outcome[]): void {
    for (const { status, events } of outcomes) {
      if (status !== 'done') continue;
      const key = events[0]?.delivery.key ?? '';
      this.#away.delete(key);
      if (worker !== this.#preferredFor(key)) this.#away.set(key, worker);
    }
    if (this.#away.size <= 2 * AWAY_KEYS_MAX) return;
    for (const key of [...this.#away.keys()].slice(0, -AWAY_KEYS_MAX)) this.#away.delete(key);
  }

  /** Call this after you send work to a thread. It checks for blocked threads every `LOOK_MS`, until all work has started. */
  watch(): void {
    if (!this.#isClosed) this.#stopTimer ??= this.#options.startTimer(LOOK_MS, this.#look);
  }

  close(): void {
    this.#isClosed = true;
    this.#stopTimer?.();
  }

  readonly #look = (): void => {
    const { workers, onBlocked, onUnblocked } = this.#options;
    this.#stopTimer = null;
    for (const worker of workers) {
      const { sent } = worker;
      const [still, { pulse }] = [this.#still.get(sent), sent.table];
      if (this.isBlocked(worker)) continue;
      if (!this.#hasUnstarted(worker)) this.#still.delete(sent);
      else if (still?.pulse !== pulse) this.#still.set(sent, { pulse, looks: 0, isBlocked: false });
      else still.isBlocked = this.#canOthersHelp(worker, ++still.looks);
      if (still?.isBlocked !== true) continue;
      if (still.pulse === pulse) onBlocked(worker);
      else onUnblocked();
    }
    if (workers.some(({ sent }) => this.#still.has(sent))) this.watch();
  };

  #canOthersHelp(worker: Worker, looks: number): boolean {
    const others = this.#options.workers.filter((other) => other !== worker && this.#isOpen(other));
    return others.some((other) => looks >= PATIENT_LOOKS || !this.#hasUnstarted(other));
  }

  #hasUnstarted({ sent }: Worker): boolean {
    return sent.hasUnstarted || this.#options.tasks.hasUnstarted(sent);
  }

  #isOpen(worker: Worker): boolean {
    return worker.overMemoryLimit === null && !worker.sent.isExclusive && !this.isBlocked(worker);
  }

  #preferredFor(key: string): Worker | undefined {
    const { workers } = this.#options;
    return workers[ringHash(key) % workers.length];
  }

  #inUseBy(key: string): Worker | undefined {
    const { workers, tasks } = this.#options;
    return workers.find(({ sent }) => sent.keys?.has(key) || tasks.keysOn(sent).has(key));
  }

  #leastBusy(loadOf: (worker: Worker) => number, below: number): Worker | undefined {
    const open = this.#options.workers.filter((worker) => this.#isOpen(worker) && loadOf(worker) < below);
    return open.sort((a, b) => loadOf(a) - loadOf(b))[0];
  }
}
