/**
 * A task's backoff is a duration, but it is stored in wall time. So when the clock is set back, this moves the stored times along,
 * a page at a time. A clock that is set forward only makes each task's next attempt early.
 */

import type { Instant } from '../../../core/events/envelope/event-times.ts';
import { isLeftover } from '../../../core/events/scheduling/task-retry.ts';
import type { StoredTask } from '../../../core/events/tasks/task-record.ts';
import type { TaskIntake, TaskRecords, TaskWrite } from './task-records.ts';

/** A smaller step is not worth the writes. */
const STEP_MIN_MS = 1000;
const PAGE = 256;

interface Sweep {
  readonly home: number;
  readonly byMs: number;
  /** The last time that the old clock showed. Backoffs that end before it were set by the new one. Null after downtime. */
  readonly afterMs: number | null;
  from: string;
}

export class BackoffShift {
  readonly #intake: TaskIntake;
  readonly #records: TaskRecords;
  readonly #onChange: () => void;
  readonly #sweeps: Sweep[] = [];
  #last: Instant | null = null;
  #writes = 0;

  constructor(intake: TaskIntake, records: TaskRecords, onChange: () => void) {
    this.#intake = intake;
    this.#records = records;
    this.#onChange = onChange;
  }

  /** Call it when partitions have been loaded. */
  followDowntime(homes: readonly number[]): void {
    for (const home of homes) {
      const byMs = this.#intake.store.mirror.clockGap.takeForTasks(home);
      if (byMs > 0) this.#sweeps.push({ home, byMs, afterMs: null, from: '' });
    }
  }

  follow(now: Instant): void {
    const { mirror } = this.#intake.store;
    const last = this.#last ?? now;
    const byMs = Math.round(last.wallMs - last.elapsedMs - (now.wallMs - now.elapsedMs));
    if (byMs > STEP_MIN_MS) {
      for (const home of Object.keys(mirror.counts.partitions).map(Number))
        this.#sweeps.push({ home, byMs, afterMs: last.wallMs, from: '' });
    }
    this.#last = now;
    for (let sweep = this.#sweeps[0]; sweep !== undefined && this.#writes === 0; sweep = this.#sweeps[0]) {
      const { home, from } = sweep;
      const isOwn = this.#intake.partitionOf(home) !== null;
      const entries = isOwn ? mirror.read(({ tasks }) => tasks.timed('wake', home, { from, limit: PAGE })) : [];
      for (const { name, at } of entries) {
        const task = this.#records.read(name);
        if (task !== null) this.#move(task, sweep);
        sweep.from = `${at}\0`;
      }
      if (entries.length < PAGE) this.#sweeps.shift();
    }
  }

  #move(task: StoredTask, { byMs, afterMs }: Sweep): void {
    const load = this.#intake.loadOf(task.home);
    const isOfNewClock = afterMs === null ? task.load === load.id : task.dueMs < afterMs;
    // A write would hide that a leftover task may have run.
    if (task.request || task.isAborted || isOfNewClock || isLeftover(task, load)) return;
    // By the old clock, it may have come due and begun.
    const progress = { dueMs: Math.max(1, task.dueMs - byMs), ...(afterMs === null && { isUncertain: true }) };
    const add: TaskWrite['add'] = (stored, draft) => {
      if (stored.dueMs === task.dueMs) this.#records.update(stored, progress, draft);
    };
    this.#writes += 1;
    this.#records.write(task, { count: 1, isRetried: true, add }, () => {
      this.#writes -= 1;
      if (this.#writes === 0) queueMicrotask(this.#onChange);
    });
  }
}
