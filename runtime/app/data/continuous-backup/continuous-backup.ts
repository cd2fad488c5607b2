/**
 * The main thread's part of a continuous backup: takes a moment every `everyMs` (moment.ts), hands it to the writer's thread
 * (writer.ts), and knows how old the newest safe moment is. A failure never reaches the application, except for a lost lease, and
 * for the calls that wait under `acknowledge` (waiting-calls.ts). Those get a moment sooner.
 */

import { setTimeout as pause } from 'node:timers/promises';
import type { MessagePort, Worker } from 'node:worker_threads';
import { messageOf } from '../../../../core/kit/errors.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import type { BackupStatus } from '../../../ensemble/replicas.ts';
import type { BackupCredentials, BackupSettings } from '../../../ensemble/settings.ts';
import { systemClock } from '../../../events/shared/seams.ts';
import { type ControlLink, exposeControl, openControl } from '../../../kit/bus/control.ts';
import { makeControlPorts } from '../../../kit/bus/control-ports.ts';
import { machineMs, monotonicMs, wallMs } from '../../../kit/clock.ts';
import { hasLockFile, refuseIfInUse } from '../../../kit/files/directory-lock.ts';
import { mayWrite } from '../../../kit/files/file-system.ts';
import { DirectoryInUseError } from '../../../kit/files/storage-errors.ts';
import type { Log } from '../../../kit/logger.ts';
import { moduleUrl } from '../../../kit/own-files.ts';
import { ownThread } from '../../../kit/own-handles.ts';
import { idleTimer, raceAbort, untilAborted, within } from '../../../kit/race-abort.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import { startThread } from '../../../kit/thread-entry.ts';
import { wholeProcess } from '../../../kit/whole-process.ts';
import type { RestoredBackup } from '../../../pipelines/event-path/crashes/backup-wait.ts';
import type { MomentKeeper } from '../backup/moment.ts';
import { ageOf, readClaim } from './claim.ts';
import { readCredentials } from './credentials.ts';
import { WaitingCalls } from './waiting-calls.ts';
import type { BackupWriter, WriterReport } from './writer.ts';

/** The thread starts after this, so that it takes no processor from a takeover. */
const FIRST_AFTER_MS = 500;
/** How long a stop waits for the last moment, or for a guest to take over. */
export const STOP_MS_MAX = 10_000;
const STOP_RETRY_MS = 500;
const TAKEOVER_POLL_MS = 10;
/** How long a stop waits for the thread to end. One that waits for a hanging share cannot, but it runs no more code either. */
const END_MS_MAX = 1000;
/** The pause doubles with each failure in a row, up to this or `everyMs`. */
const RETRY_MS_MAX = 10_000;
/** Each moment costs requests and a pause of the replicas, so calls that wait get at most five per second. */
const WAITED_EVERY_MS = 200;
/** And one attempt per second after a failure. */
const WAITED_RETRY_MS = 1000;
const WAIT_MS = 30_000;
/** How long a stop keeps its entry points open for such calls. */
const LAST_WAIT_MS = 3000;
/** A moment is late once it is this much older than `everyMs`. */
const LATE_MS = 30_000;

export interface BackupPlan {
  readonly settings: BackupSettings;
  readonly dataDir: string;
  readonly env: Readonly<Record<string, string | undefined>>;
}

/** The crash after which this process has restored the backup. `repeated`: the process that crashed had added no moment. */
export type CrashBefore = 'none' | 'first' | 'repeated';

export interface WriterData extends BackupPlan {
  readonly port: MessagePort;
  /** Leads to the user's function, which stays on the main thread. */
  readonly credentialsPort: MessagePort | null;
}

export interface CredentialsSource {
  get(): Promise<BackupCredentials>;
}

interface WriterThread {
  readonly worker: Worker;
  readonly writer: ControlLink<BackupWriter>;
}

export function maintainEveryMs({ leaseMs }: BackupSettings): number {
  return Math.min(1000, leaseMs / 10);
}

export class ContinuousBackup {
  /** For the crash guard. Undefined unless this process has restored the backup after a crash. */
  readonly restored: RestoredBackup | undefined;
  readonly #plan: BackupPlan;
  readonly #log: Log;
  readonly #startedAtMs = monotonicMs();
  readonly #begun = new AbortController();
  readonly begun = untilAborted(this.#begun.signal);
  /** No more moments but the last. */
  readonly #stopping = new AbortController();
  readonly #closed = new AbortController();
  readonly #problems: Record<'moment' | 'lease', string | null> = { moment: null, lease: null };
  readonly #waiting = new WaitingCalls(() => this.status.problem);
  #traffic = { requests: 0, sentBytes: 0 };
  #safeAtMs: number | null;
  /** The same moment on the clock of elapsed time, or else the start. */
  #safeSinceMs: number;
  #thread: WriterThread | null = null;
  #keeperOf: (() => Promise<MomentKeeper>) | null = null;
  #sending: Promise<unknown> = Promise.resolve();
  #hasGuests: (() => Promise<boolean>) | null = null;
  #outcome: 'complete' | 'incomplete' | 'handedOver' = 'complete';
  #isVersioningChecked = false;

  constructor(plan: BackupPlan, log: Log, crash: CrashBefore) {
    if (crash !== 'none')
      this.restored = { isRepeated: crash === 'repeated', untilSafe: () => this.#untilSafeOrFailing() };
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
    const waiting = this.acknowledges ? { waitingCalls: this.#waiting.count } : {};
    return { to, safeAtMs: this.#safeAtMs, ageMs, isLate, problem, ...this.#traffic, ...waiting };
  }

  get acknowledges(): boolean {
    return this.#plan.settings.acknowledge === true;
  }

  /** Resolves once the backup has everything that is stored now. Rejects with the code `NOT_BACKED_UP`. */
  untilSafe(timeoutMs = WAIT_MS): Promise<void> {
    return this.#waiting.wait(timeoutMs);
  }

  /** A large moment may take longer than a call waits, so only a failure or the stop ends this wait. */
  async #untilSafeOrFailing(): Promise<void> {
    while (!this.#closed.signal.aborted) {
      try {
        return await this.untilSafe();
      } catch {
        const { problem } = this.status;
        if (problem !== null) throw new Error(problem);
      }
    }
  }

  /** For a stop: lets the calls that wait get their responses. Never rejects. */
  async finishCalls(): Promise<void> {
    if (this.#waiting.count > 0) await this.untilSafe(LAST_WAIT_MS).catch(() => {}); // they have their own errors
  }

  get hasBegun(): boolean {
    return this.#begun.signal.aborted;
  }

  /** Call it once the data directory is locked. */
  begin(keeperOf: () => Promise<MomentKeeper>): void {
    if (this.#stopping.signal.aborted) return;
    this.#keeperOf = keeperOf;
    this.#begun.abort();
    this.#sending = this.#keepSending().catch(() => undefined);
    this.#keepLease().catch(() => undefined);
  }

  /** A guest continues the backup, so while one waits, `close` neither sends a moment nor releases the lease. */
  handOver(hasGuests: () => Promise<boolean>): void {
    this.#hasGuests = hasGuests;
  }

  /** Sends nothing more, so that a deleted data directory never becomes the newest moment. The lease expires, as after a crash. */
  abandon(): void {
    this.#stopping.abort();
    this.#closed.abort();
    this.#waiting.close();
  }

  /** Sends the last moment, and releases the lease. Never rejects. */
  async close(): Promise<void> {
    this.#stopping.abort();
    if (await this.#hasGuests?.()) this.#outcome = 'handedOver';
    else if (!this.hasBegun || this.#closed.signal.aborted || !(await this.#sendLastMoment()))
      this.#outcome = 'incomplete';
    this.#closed.abort();
    this.#waiting.close();
    const ended = within(END_MS_MAX, this.#thread?.worker.terminate(), idleTimer);
    await Promise.all([ended, this.#sending]);
  }

  /** Whether the backup has everything, or a guest continues it. Call it after `close`, once the directory is released. */
  async confirm(): Promise<boolean> {
    if (this.#outcome === 'complete' || (this.#outcome === 'handedOver' && (await this.#isTakenOver()))) return true;
    const since =
      this.#safeAtMs === null ? 'has nothing yet' : `lacks what came after ${new Date(this.#safeAtMs).toISOString()}`;
    const failure =
      this.status.problem ??
      (this.hasBegun ? `no success within ${STOP_MS_MAX / 1000} s` : 'the start has not finished');
    const cause = this.#outcome === 'handedOver' ? 'no guest has taken over' : failure;
    this.#log('error', `the backup ${since} (${cause}): keep ${this.#plan.dataDir}, and start on it again`);
    return false;
  }

  async #isTakenOver(): Promise<boolean> {
    for (const endMs = monotonicMs() + STOP_MS_MAX; ; await pause(TAKEOVER_POLL_MS)) {
      // In this order, because a guest takes the lock before it stops being a guest.
      const mayCome = monotonicMs() < endMs && (await this.#hasGuests?.());
      try {
        refuseIfInUse(this.#plan.dataDir, wallMs());
      } catch (error) {
        return error instanceof DirectoryInUseError;
      }
      if (!mayCome) return false;
    }
  }

  async #sendLastMoment(): Promise<boolean> {
    const timer = setTimeout(() => this.#closed.abort(), STOP_MS_MAX);
    await this.#sending;
    while (!(await this.#sendMoment())) {
      if (this.#closed.signal.aborted) return false;
      await pause(STOP_RETRY_MS);
    }
    await this.#call((writer) => writer.call('release'));
    clearTimeout(timer);
    return true;
  }

  async #keepSending(): Promise<void> {
    const { everyMs } = this.#plan.settings;
    let failures = 0;
    await this.#rest({ ms: FIRST_AFTER_MS, ifWantedMs: 0 });
    for (;;) {
      const startMs = monotonicMs();
      failures = (await this.#sendMoment()) ? 0 : failures + 1;
      const retryMs = backoffMs({ delayMs: 2 * Math.min(everyMs, 500), maxDelayMs: RETRY_MS_MAX }, failures);
      const tookMs = monotonicMs() - startMs;
      if (failures > 0) await this.#rest({ ms: retryMs, ifWantedMs: WAITED_RETRY_MS });
      else await this.#rest({ ms: everyMs - tookMs, ifWantedMs: WAITED_EVERY_MS - tookMs });
    }
  }

  /** Pauses for `ms`. While a call waits, `ifWantedMs` is enough. @throws once it stops */
  async #rest({ ms, ifWantedMs }: { readonly ms: number; readonly ifWantedMs: number }): Promise<void> {
    const { signal } = this.#stopping;
    const leastMs = Math.max(0, Math.ceil(Math.min(ms, ifWantedMs)));
    await systemClock.wait(leastMs, signal);
    if (ms > leastMs) {
      const rest = (until: AbortSignal) => systemClock.wait(ms - leastMs, until);
      await withAnySignal([signal, this.#waiting.wanted], rest).catch(() => signal.throwIfAborted());
    }
  }

  async #keepLease(): Promise<void> {
    for (let waitMs = FIRST_AFTER_MS; ; waitMs = maintainEveryMs(this.#plan.settings)) {
      await systemClock.wait(waitMs, this.#stopping.signal);
      this.#note('lease', await this.#call((writer) => writer.call('maintain')));
      if (this.#problems.lease === null && !this.#isVersioningChecked) void this.#warnOfVersioning();
    }
  }

  async #warnOfVersioning(): Promise<void> {
    this.#isVersioningChecked = true;
    if (!(await this.#thread?.writer.call('keepsVersions').catch(() => false))) return;
    const problem = `the bucket of ${this.#plan.settings.to} has versioning, so it keeps expired moments and erased data for good`;
    const rule = 'NoncurrentVersionExpiration (NoncurrentDays: 1) and ExpiredObjectDeleteMarker';
    this.#log('warn', `${problem}, unless it has a lifecycle rule with ${rule}`);
  }

  /** @returns whether the backup has it */
  async #sendMoment(): Promise<boolean> {
    const { signal } = this.#closed;
    const takenMs = monotonicMs();
    const answerCalls = this.#waiting.beginMoment();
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
        const atMs = machineMs();
        const problem = await this.#call((writer) => writer.call('send', taken, keeper?.folders ?? [], atMs));
        if (problem === null) [this.#safeAtMs, this.#safeSinceMs] = [taken.timeMs, takenMs];
        this.#note('moment', problem);
        if (problem === null) answerCalls();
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
      const { problem, isSuperseded, isLost, ...traffic } = await raceAbort(
        call(this.#thread.writer),
        this.#closed.signal,
      );
      this.#traffic = traffic;
      if (isLost) this.#safeAtMs = null;
      if (!isSuperseded) return problem;
      // A deleted or replaced directory only looks superseded, and its lock stops the runtime.
      const { dataDir } = this.#plan;
      if (!hasLockFile(dataDir) || !mayWrite(dataDir)) return 'the data directory was deleted';
      // As for a lost directory lock: two processes must not run the same handlers.
      return wholeProcess().exitAtOnce(`data directory ${dataDir}: ${problem}`, this.#log);
    } catch (error) {
      return messageOf(error);
    }
  }

  #startThread(): WriterThread {
    const { port1, port2: port } = makeControlPorts();
    const { credentials, ...settings } = this.#plan.settings;
    const credentialsPort = credentials ? serveCredentials(credentials) : null;
    const worker = startThread(moduleUrl('./writer-thread.ts', import.meta.url), {
      name: 'backup',
      workerData: { ...this.#plan, settings, port, credentialsPort } satisfies WriterData,
      transferList: credentialsPort === null ? [port] : [port, credentialsPort],
      flags: process.execArgv.filter((flag) => /^--(no-)?use[-_]env[-_]proxy\b/.test(flag)),
    });
    ownThread(worker);
    worker.on('message', (stall: string) => this.#log('warn', `the backup is held up: ${stall}`));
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
    const effect = this.acknowledges ? 'calls that change data wait for it' : 'the application continues';
    if (now === null) this.#log('info', `the backup in ${this.#plan.settings.to} works again`);
    else this.#log('warn', `the backup is failing, and ${effect}: ${now}`);
  }
}

function serveCredentials(provider: CredentialsSource['get']): MessagePort {
  const { port1, port2 } = makeControlPorts();
  exposeControl({ get: async () => readCredentials(await provider()) } satisfies CredentialsSource, port1);
  return port2;
}
