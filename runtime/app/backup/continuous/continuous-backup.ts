/**
 * The main thread's part of a continuous backup: takes a moment every `everyMs` (moment.ts), hands it to the writer's thread
 * (writer.ts), and knows how old the newest safe moment is. A failure never reaches the application, except for a lost lease.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { messageOf } from '../../../../core/kit/errors.ts';
import type { BackupStatus } from '../../../ensemble/admin/metrics/runtime-report.ts';
import type { BackupSettings } from '../../../ensemble/replica/ensemble-config.ts';
import { type ControlLink, openControl } from '../../../kit/bus/control.ts';
import { makeControlPorts } from '../../../kit/bus/control-ports.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import type { Log } from '../../../kit/logger.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import type { MomentKeeper } from '../moment.ts';
import { ageOf, readClaim } from './claim.ts';
import type { BackupWriter, WriterReport } from './writer.ts';

/** The thread starts after this, so that it takes no processor from a takeover. */
const FIRST_AFTER_MS = 500;
/** How long a stop waits for the last moment. */
const STOP_MS_MAX = 10_000;
/** How long a stop waits for the thread to end. One that waits for a hanging share cannot, but it runs no more code either. */
const END_MS_MAX = 1000;
/** The pause doubles with each failure in a row, up to this or `everyMs`. */
const RETRY_MS_MAX = 10_000;
/** A moment is late once it is this much older than `everyMs`. */
const LATE_MS = 30_000;

export interface BackupPlan {
  readonly settings: BackupSettings;
  readonly dataDir: string;
  readonly env: Readonly<Record<string, string | undefined>>;
}

interface WriterThread {
  readonly worker: Worker;
  readonly writer: ControlLink<BackupWriter>;
}

export function maintainEveryMs({ leaseMs }: BackupSettings): number {
  return Math.min(1000, leaseMs / 10);
}

export class ContinuousBackup {
  readonly #plan: BackupPlan;
  readonly #log: Log;
  readonly #startedAtMs = monotonicMs();
  /** No more moments but the last. */
  readonly #stopping = new AbortController();
  readonly #closed = new AbortController();
  readonly #problems: Record<'moment' | 'lease', string | null> = { moment: null, lease: null };
  #traffic = { requests: 0, sentBytes: 0 };
  #safeAtMs: number | null;
  /** The same moment on the clock of elapsed time, or else the start. */
  #safeSinceMs: number;
  #thread: WriterThread | null = null;
  #keeperOf: (() => Promise<MomentKeeper>) | null = null;
  #sending: Promise<unknown> = Promise.resolve();
  #isHandedOver = false;

  constructor(plan: BackupPlan, log: Log) {
    this.#plan = plan;
    this.#log = log;
    const claim = readClaim(plan.dataDir, plan.settings.to);
    this.#safeAtMs = claim.safeAtMs;
    this.#safeSinceMs = monotonicMs() - ageOf(claim);
  }

  get status(): BackupStatus {
    const { to, everyMs } = this.#plan.settings;
    const ageMs = monotonicMs() - this.#safeSinceMs;
    const isLate = Math.min(ageMs, monotonicMs() - this.#startedAtMs) > everyMs + LATE_MS;
    const problem = this.#problems.moment ?? this.#problems.lease;
    return { to, safeAtMs: this.#safeAtMs, ageMs, isLate, problem, ...this.#traffic };
  }

  /** Call it once the data directory is locked. */
  begin(keeperOf: () => Promise<MomentKeeper>): void {
    if (this.#stopping.signal.aborted) return;
    this.#keeperOf = keeperOf;
    this.#sending = this.#keepSending().catch(() => undefined);
    this.#keepLease().catch(() => undefined);
  }

  /** The next process on this directory continues the backup, so `close` neither sends a moment nor releases the lease. */
  handOver(): void {
    this.#isHandedOver = true;
  }

  /** Sends the last moment, and releases the lease. Never rejects. */
  async close(): Promise<void> {
    this.#stopping.abort();
    if (!this.#isHandedOver && this.#keeperOf !== null) {
      const timer = setTimeout(() => this.#closed.abort(), STOP_MS_MAX);
      await this.#sending;
      if (await this.#sendMoment()) await this.#call((writer) => writer.call('release'));
      else {
        const since =
          this.#safeAtMs === null
            ? 'has nothing yet'
            : `lacks what came after ${new Date(this.#safeAtMs).toISOString()}`;
        const cause = this.status.problem ?? `no success within ${STOP_MS_MAX / 1000} s`;
        this.#log('error', `the backup ${since} (${cause}): keep ${this.#plan.dataDir}, and start on it again`);
      }
      clearTimeout(timer);
    }
    this.#closed.abort();
    const ended = Promise.race([this.#thread?.worker.terminate(), pause(END_MS_MAX, null, { ref: false })]);
    await Promise.all([ended, this.#sending]);
  }

  async #keepSending(): Promise<void> {
    const { everyMs } = this.#plan.settings;
    let failures = 0;
    for (let waitMs = FIRST_AFTER_MS; ; ) {
      await pause(waitMs, undefined, { signal: this.#stopping.signal });
      const startMs = monotonicMs();
      failures = (await this.#sendMoment()) ? 0 : failures + 1;
      const retryMs = Math.min(RETRY_MS_MAX, Math.min(everyMs, 500) * 2 ** failures);
      waitMs = failures > 0 ? retryMs : Math.max(0, startMs + everyMs - monotonicMs());
    }
  }

  async #keepLease(): Promise<void> {
    for (let waitMs = FIRST_AFTER_MS; ; waitMs = maintainEveryMs(this.#plan.settings)) {
      await pause(waitMs, undefined, { signal: this.#stopping.signal });
      this.#note('lease', await this.#call((writer) => writer.call('maintain')));
    }
  }

  /** @returns whether the backup has it */
  async #sendMoment(): Promise<boolean> {
    const { signal } = this.#closed;
    const takenMs = monotonicMs();
    let keeper: MomentKeeper | undefined;
    try {
      keeper = await raceAbort(Promise.resolve(this.#keeperOf?.()), signal);
      let attempts = 0;
      for await (const taken of keeper?.take(signal) ?? []) {
        attempts += 1;
        if (typeof taken === 'string') {
          // One failed attempt is ordinary while topics are created.
          if (attempts > 2) this.#note('moment', taken);
          continue;
        }
        const problem = await this.#call((writer) => writer.call('send', taken, keeper?.folders ?? []));
        if (problem === null) [this.#safeAtMs, this.#safeSinceMs] = [taken.timeMs, takenMs];
        this.#note('moment', problem);
        return problem === null;
      }
    } catch (error) {
      this.#note('moment', messageOf(error));
    } finally {
      await keeper?.release().catch(() => undefined);
    }
    return false;
  }

  /** @returns the problem */
  async #call(call: (writer: ControlLink<BackupWriter>) => Promise<WriterReport>): Promise<string | null> {
    try {
      this.#closed.signal.throwIfAborted();
      this.#thread ??= this.#startThread();
      const { problem, isSuperseded, ...traffic } = await raceAbort(call(this.#thread.writer), this.#closed.signal);
      this.#traffic = traffic;
      if (!isSuperseded) return problem;
      // As for a lost directory lock: two processes must not run the same handlers.
      this.#log('error', `data directory ${this.#plan.dataDir}: ${problem}; exiting immediately`);
      process.exit(1);
    } catch (error) {
      return messageOf(error);
    }
  }

  #startThread(): WriterThread {
    const { port1, port2: port } = makeControlPorts();
    // The flags of the process may be invalid for a thread, or load the application's own modules into it.
    const worker = new Worker(new URL('./writer-thread.js', import.meta.url), {
      workerData: { ...this.#plan, port },
      transferList: [port],
      execArgv: [],
    });
    worker.on('error', (error) => this.#log('error', `the thread of the backup has failed: ${messageOf(error)}`));
    worker.on('exit', () => {
      this.#thread = null;
    });
    return { worker, writer: openControl(port1) };
  }

  #note(kind: 'moment' | 'lease', problem: string | null): void {
    if (this.#closed.signal.aborted) return;
    const before = this.status.problem;
    this.#problems[kind] = problem;
    const now = this.status.problem;
    if (now === before) return;
    if (now === null) this.#log('info', `the backup in ${this.#plan.settings.to} works again`);
    else this.#log('warn', `the backup is failing, and the application continues: ${now}`);
  }
}
