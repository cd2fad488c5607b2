/**
 * Decides when this process takes over a data directory that several processes have joined.
 *
 *     owner's socket accepts ──▶ wait until the connection closes; an owner without pipelines is asked to hand over
 *     directory is locked    ──▶ its holder is starting or stopping, or has no socket yet: ask it for one
 *     directory is free      ──▶ leave it to newer guests for a while, then start the runtime
 *
 * The order of guests is only a preference. The directory's lock is what allows one owner, and the socket keeps guests from
 * taking the lock of a frozen owner in another container, which looks stale.
 * So a frozen owner must be killed, and a frozen guest delays the others by 2 s.
 */

import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import type { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { hasCode, messageOf } from '../../../../core/kit/errors.ts';
import { StandbyThreads } from '../../../ensemble/standby.ts';
import { AdminClient } from '../../../kit/admin/admin-client.ts';
import { monotonicMs, wallMs } from '../../../kit/clock.ts';
import { type DirectoryLock, lockDirectory } from '../../../kit/files/directory-lock.ts';
import { DataDirectoryError, DirectoryInUseError, fullDiskFix } from '../../../kit/files/storage-errors.ts';
import { createLog, type Log, setLogFormat } from '../../../kit/logger.ts';
import { refuseStartDuringCheck } from '../../../kit/plugin-phases.ts';
import { raceAbort, untilAborted } from '../../../kit/race-abort.ts';
import { runtimeClosedError } from '../../../kit/runtime-closed.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import { limitMemory } from '../../../kit/thread-memory.ts';
import { acceptGuests } from '../../api/sockets/owner-socket.ts';
import type { OwnersCode } from '../../api/sockets/owners-code.ts';
import type { Claimed, ClaimResponse } from '../../assembly/parts/stand-in.ts';
import { type HttpLink, linkToOwner, RuntimeConnectionError } from '../../calls/link/http-link.ts';
import type { PipelineNames } from '../../calls/operations/former-names.ts';
import { useOfDirectories } from '../../data/directory/data-directories.ts';
import { BEFORE_THE_LAST, connectTo, JoinFolder, type Rank, type Ticket } from '../../data/directory/join-folder.ts';
import { requireFreePorts } from '../../services/ensemble/ensemble.ts';
import {
  loadForStart,
  type OpenedRuntime,
  openLoaded,
  type StartOptions,
  warnOfIgnoredVariables,
} from '../start-runtime.ts';
import { OwnRoutes } from './own-routes.ts';
import {
  checkAgainstOwner,
  checkDirectories,
  checkPlugins,
  checkPropagators,
  checkSchemas,
  idlePipelines,
  loadOwnerCode,
  newPorts,
  startHandlerThreads,
} from './warm-up.ts';

/** A handover is watched closely at first. */
const POLL_MS = { first: 5, later: 100, firstFor: 3000 };
/** How long each newer guest gets to begin its takeover. One that takes longer is probably frozen. */
const HEAD_START_MS = 2000;
const ASK_EVERY_MS = 500;
const NEWS_AFTER_MS = 5000;
/** How long a process that will not be a guest waits for a silent owner, which may be a stand-in that is starting or stopping. */
const SILENCE_MAX_MS = 10_000;

/** The options of `start`, and one of `connectRuntime`. */
export interface JoinOptions extends StartOptions {
  /** How long a call waits while there is no owner, or the owner is frozen. Default 30,000. */
  readonly connectTimeoutMs?: number | undefined;
}

export type Start = Awaited<ReturnType<typeof loadForStart>>;

/** A thread of this process that makes its calls as a guest, and leaves the takeovers to this one. */
export interface GuestThread {
  /** Where it looks for the owner's socket. If that is a temporary folder, it removes the folder itself. */
  readonly joinedAt: string;
  /** This thread has become the owner, and can take that thread's calls without the socket. */
  onRuntime(runtime: OpenedRuntime['runtime']): void;
  /** An owner takes calls, so those that wait can try again. */
  onOwner(): void;
  onDeleted(cause: string): void;
}

export function hasPipelines({ loaded, start }: Start): boolean {
  return start.pipelines !== false && loaded.config.pipelines.length > 0;
}

export class Succession {
  readonly dataDir: string;
  /** Leads to the current owner, which may be this process. */
  readonly link: HttpLink;
  readonly log: Log;
  /** What the next takeover runs. */
  start: Start;
  /** See standby.ts. */
  isStandby = false;
  /** Called when this process owns the directory without pipelines or tables, and a guest has some. Without it, the process keeps it. */
  onClaim: ((what: Claimed) => void) | undefined;
  readonly #folder: JoinFolder;
  /** False in memory and with an external ensemble: the process is then the owner of a temporary folder. */
  readonly #isShared: boolean;
  readonly #guestThread: GuestThread | undefined;
  readonly #leaving = sharedAbort();
  #threads: StandbyThreads | null;
  #endHandlerThreads: (() => Promise<unknown>) | null = null;
  #ticket: Ticket | null = null;
  #isWarm = false;
  #isShuttingDown = false;
  /** The connection that shows the owner's end. */
  #owner: Socket | null = null;
  #isAccepted = false;
  #hasJoined = false;

  /** @throws ConfigError, DataDirectoryError */
  static async enter(options: JoinOptions, threads: StandbyThreads | null): Promise<Succession> {
    refuseStartDuringCheck();
    const start = await loadForStart(options);
    warnOfIgnoredVariables(options, start.loaded);
    return new Succession(start, threads, options.connectTimeoutMs);
  }

  /** @throws DataDirectoryError */
  constructor(start: Start, threads: StandbyThreads | null, connectTimeoutMs?: number, guestThread?: GuestThread) {
    const { inMemory, connect, dataDir, logFormat, memoryLimitMiB } = start.loaded.config.ensemble;
    setLogFormat(logFormat);
    limitMemory(memoryLimitMiB);
    this.start = start;
    this.#threads = threads;
    this.#guestThread = guestThread;
    this.#isShared = !inMemory && connect === null;
    this.log = start.start.log ?? createLog('runtime');
    this.dataDir = this.#isShared
      ? dataDir
      : (guestThread?.joinedAt ?? mkdtempSync(join(tmpdir(), 'threadkeeper-join-')));
    this.#folder = new JoinFolder(this.dataDir);
    this.link = linkToOwner(this.#folder, { dataDir: this.dataDir, log: this.log, connectTimeoutMs });
  }

  /** The pipelines in this process's configuration. */
  get pipelines(): PipelineNames {
    return this.start.loaded.config.pipelines;
  }

  /** Aborted by `leave`. */
  get leaving(): AbortSignal {
    return this.#leaving.signal;
  }

  /**
   * Waits for this process's turn, and starts the runtime. After a failure, another call waits behind all other guests.
   * @param onGuest  called once, when this process has passed its checks and an owner has answered that stays
   * @param notBeforeMs  an elapsed time
   * @returns null after `leave`
   * @throws the errors of `start`; DataDirectoryError if the owner's version is incompatible
   */
  async takeOver(onGuest: () => void, notBeforeMs = 0): Promise<OpenedRuntime | null> {
    try {
      for (;;) {
        const lock = await this.#untilLocked(onGuest, notBeforeMs).catch((error: unknown) => {
          if (!this.leaving.aborted) throw error;
        });
        if (lock === undefined) return null;
        const opened = await this.#open().finally(() => lock.release());
        if (opened !== null) return opened;
      }
    } finally {
      this.#dropTicket();
    }
  }

  /**
   * Like `takeOver`, for a process that will not be a guest: only a stand-in gives way to it.
   * @throws DirectoryInUseError for any other owner
   */
  async takeOverFromStandIn(): Promise<OpenedRuntime | null> {
    const refuse = (): void => {
      const holder = this.#holder();
      if (holder !== null) throw holder;
    };
    // First, because a guest's checks load its plugins.
    if (await this.#isOwnerBusy()) refuse();
    return await this.takeOver(refuse);
  }

  /** Whether a process has the directory, and has pipelines or stays silent. */
  async #isOwnerBusy(): Promise<boolean> {
    const endMs = monotonicMs() + SILENCE_MAX_MS;
    for (let holder = this.#holder(); holder !== null && !this.leaving.aborted; holder = this.#holder()) {
      const names = await this.#pipelinesOfOwner(holder.pid);
      if (names !== null) return names.length > 0;
      if (monotonicMs() > endMs) return true;
      await pause(POLL_MS.later);
    }
    return false;
  }

  /** @returns null if it does not respond yet */
  async #pipelinesOfOwner(pid: number): Promise<readonly string[] | null> {
    const owner = await connectTo(this.#folder.ownerSocket);
    if (typeof owner === 'string') return await this.#askForSocket(pid).then(() => null);
    owner.destroy();
    const signal = AbortSignal.timeout(ASK_EVERY_MS);
    return await this.link.call<readonly string[]>('join.pipelines', '{}', { signal }).catch((error: unknown) => {
      if (error instanceof RuntimeConnectionError && error.code === 'REFUSED') throw this.#refusalOf(error);
      return null;
    });
  }

  /** An owner of another release refuses every request. */
  #refusalOf({ cause }: RuntimeConnectionError): DataDirectoryError {
    const pid = this.#holder()?.pid;
    const holder = pid === undefined ? '' : `process ${pid} has it, and refuses this one: `;
    return new DataDirectoryError(this.dataDir, holder + messageOf(cause));
  }

  /** Makes the owner a guest before its stop, so that it may follow itself. */
  async queueAgain(): Promise<void> {
    [this.#isAccepted, this.#hasJoined] = [false, false];
    await this.#queue();
  }

  /** Makes a guest look at its rank and its owner again, after a change of `start`. */
  reconsider(): void {
    this.#owner?.destroy();
  }

  /** From now on, all other guests go first. */
  giveWay(): void {
    this.#isShuttingDown = true;
    this.reconsider();
  }

  /** This process no longer takes over, unless it has already begun to. */
  leave(): void {
    this.#leaving.abort();
    this.#dropTicket();
  }

  /** Whether another process has the directory or may take it. */
  async hasOthers(): Promise<boolean> {
    return this.#holder() !== null || (await this.#folder.countGuests()) > 0 || this.#holder() !== null;
  }

  async close(): Promise<void> {
    this.leave();
    this.link.close();
    await Promise.all([this.#threads?.close(), this.#endHandlerThreads?.()]);
    if (!this.#isShared && this.#guestThread === undefined) rmSync(this.dataDir, { recursive: true, force: true });
  }

  async #untilLocked(onGuest: () => void, notBeforeMs: number): Promise<DirectoryLock> {
    const signal = this.leaving;
    let [ownedMs, lockedMs, askedMs] = [monotonicMs(), monotonicMs(), 0];
    let hasTold = false;
    for (;;) {
      signal.throwIfAborted();
      const owner = await connectTo(this.#folder.ownerSocket);
      const holder = typeof owner === 'string' ? this.#holder() : null;
      if (typeof owner !== 'string') {
        await this.#whileGuest(owner, onGuest, notBeforeMs);
        [ownedMs, lockedMs, askedMs, hasTold] = [monotonicMs(), monotonicMs(), monotonicMs(), false];
      } else if (holder !== null || owner === 'busy') {
        await this.#warmUp();
        lockedMs = monotonicMs();
        if (holder !== null && lockedMs - askedMs > ASK_EVERY_MS) {
          await this.#askForSocket(holder.pid);
          askedMs = monotonicMs();
        }
        if (!hasTold && lockedMs - ownedMs > NEWS_AFTER_MS) {
          this.#warnOfSilence(holder === null ? 'its owner' : `process ${holder.pid}`);
          hasTold = true;
        }
      } else if (monotonicMs() >= notBeforeMs) {
        const ahead = await this.#folder.countGuests(this.#ticket ?? (this.#rank === 'last' ? null : BEFORE_THE_LAST));
        const lock = monotonicMs() - lockedMs >= ahead * HEAD_START_MS && !signal.aborted ? this.#lockTakeover() : null;
        if (lock !== null) return lock;
      }
      await pause(monotonicMs() - ownedMs < POLL_MS.firstFor ? POLL_MS.first : POLL_MS.later, null, { signal });
    }
  }

  #warnOfSilence(holder: string): void {
    const hint = this.#folder.holdsSockets
      ? ''
      : '. This disk cannot hold a Unix socket, so only processes with the same temp folder can share it. For containers, use a volume';
    this.log(
      'warn',
      `waiting for data directory ${this.dataDir}: ${holder} has it, and does not answer guests yet${hint}`,
    );
  }

  /** Resolves when the owner has gone. */
  async #whileGuest(owner: Socket, onGuest: () => void, notBeforeMs: number): Promise<void> {
    this.#owner = owner;
    const gone = sharedAbort();
    const closed = once(owner.resume(), 'close')
      .catch(() => {}) // a reset
      .then(() => gone.abort());
    const disconnect = (): void => void owner.destroy();
    this.leaving.addEventListener('abort', disconnect);
    try {
      this.leaving.throwIfAborted();
      this.#retryCalls();
      await this.#warmUp();
      if (!this.#isAccepted && !(await this.#greet(gone.signal))) return;
      // After a failed takeover it has no ticket, and stays behind the others.
      if (!this.#isAccepted || this.#ticket !== null) await this.#queue();
      this.#isAccepted = true;
      this.leaving.throwIfAborted();
      if (hasPipelines(this.start) && (await this.#claim(gone.signal, notBeforeMs))) return;
      if (await this.#claimForTables(gone.signal, notBeforeMs)) return;
      if (!this.#hasJoined) onGuest();
      this.#hasJoined = true;
      await closed;
    } finally {
      this.leaving.removeEventListener('abort', disconnect);
      disconnect();
    }
  }

  /** @returns false if the owner stays. Otherwise it is leaving or has not answered, and is asked again */
  async #claim(signal: AbortSignal, notBeforeMs: number): Promise<boolean> {
    try {
      await pause(Math.max(0, notBeforeMs - monotonicMs()), null, { signal });
      const response = await this.link.call<ClaimResponse>('join.claim', '{}', { signal });
      if (response === 'keeps')
        this.log('warn', `the owner of data directory ${this.dataDir} has no pipelines: none runs until you stop it`);
      if (response === 'has-pipelines') await this.#warnOfIdlePipelines(signal);
      // A later owner is a newer process.
      if (response === 'has-pipelines' && !this.#hasJoined) await this.#warnOfOtherCode(signal);
      if (response === 'hands-over') await this.#queue();
      return response === 'hands-over';
    } catch (error) {
      if (signal.aborted || error instanceof RuntimeConnectionError) return true;
      throw error;
    }
  }

  /** Like `#claim`, for a process that has only tables. */
  async #claimForTables(signal: AbortSignal, notBeforeMs: number): Promise<boolean> {
    if (!this.#isStandIn || this.#isShuttingDown || this.start.loaded.config.tables === undefined) return false;
    try {
      await pause(Math.max(0, notBeforeMs - monotonicMs()), null, { signal });
      if (!(await this.link.call<boolean>('join.claimForTables', '{}', { signal }))) return false;
      // The owner has just queued with the same rank, and the newer ticket wins.
      this.#dropTicket();
      await this.#queue();
      return true;
    } catch (error) {
      if (signal.aborted || error instanceof RuntimeConnectionError) return true;
      throw error;
    }
  }

  async #warnOfIdlePipelines(signal: AbortSignal): Promise<void> {
    const idle = await idlePipelines(this.start.loaded, this.link, signal);
    if (idle.length === 0) return;
    const cause = `another process owns data directory ${this.dataDir}, and only the owner runs handlers`;
    this.log(
      'warn',
      `${idle.join(', ')} will not run until this process takes over: ${cause}. Give every worker all handlers`,
    );
  }

  async #warnOfOtherCode(signal: AbortSignal): Promise<void> {
    try {
      const code = await this.link.call<OwnersCode>('join.code', '{}', { signal });
      const warning = (await import('../../api/sockets/owners-code.ts')).otherCodeWarning(this.start.loaded, code);
      if (warning !== null) this.log('warn', warning);
    } catch {
      // No hint is worth a failed start. Only the owner's end matters.
      signal.throwIfAborted();
    }
  }

  get #isStandIn(): boolean {
    return this.onClaim !== undefined && !hasPipelines(this.start);
  }

  get #rank(): Rank {
    return this.#isStandIn || this.#isShuttingDown ? 'last' : 'newest';
  }

  async #queue(): Promise<void> {
    if (this.#ticket?.rank === this.#rank) return;
    const ticket = await this.#folder.takeTicket(this.#rank);
    this.#dropTicket();
    this.#ticket = ticket;
  }

  /** @returns false if the owner has not answered */
  async #greet(signal: AbortSignal): Promise<boolean> {
    try {
      await this.link.call('runtime.hello', '{}', { signal });
      const { loaded, start } = this.start;
      checkDirectories(loaded);
      await this.#checkPorts(signal);
      if (start.pipelines !== false && !this.#isStandIn) {
        await checkPropagators(loaded, this.link, signal);
        await checkAgainstOwner(loaded, this.link, signal);
        await checkSchemas(loaded, this.link, signal, this.log);
      }
      await this.#checkBackup(signal);
      return true;
    } catch (error) {
      if (signal.aborted) return false;
      if (messageOf(error) === runtimeClosedError().message) {
        this.log('info', `waiting to join: the owner of data directory ${this.dataDir} is stopping`);
        await untilAborted(signal);
        return false;
      }
      if (!(error instanceof RuntimeConnectionError)) throw error;
      if (error.code === 'REFUSED') throw this.#refusalOf(error);
      this.log('warn', `waiting to join: ${error.message}`);
      return false;
    }
  }

  /** The check listens on each new port for a moment, so it must not overlap with a takeover or with another guest's check. */
  async #checkPorts(signal: AbortSignal): Promise<void> {
    const { loaded } = this.start;
    while ((await newPorts(loaded, this.link, signal)).length > 0) {
      const lock = this.#lockTakeover();
      try {
        // Asks again, because another guest may have taken over, with these ports, just before the lock.
        if (lock !== null)
          return await requireFreePorts(loaded.config.ensemble, await newPorts(loaded, this.link, signal));
      } finally {
        lock?.release();
      }
      await pause(POLL_MS.later, null, { signal });
    }
  }

  async #checkBackup(signal: AbortSignal): Promise<void> {
    const { ensemble: config } = this.start.loaded.config;
    if (config.backup === null) return;
    const { checkBackup } = await import('../../data/continuous-backup/prepare.ts');
    await checkBackup({ config, settings: config.backup, env: this.start.start.env, log: this.log, signal });
  }

  async #warmUp(): Promise<void> {
    if (!this.#isWarm) {
      if (this.start.start.pipelines !== false) await checkPlugins(this.start.loaded, this.log);
      await loadOwnerCode();
      this.#isWarm = true;
    }
    const count = this.start.loaded.config.ensemble.servers.length;
    this.#threads ??= new StandbyThreads({ count, storage: 'files' });
    if (this.start.start.pipelines !== false) this.#endHandlerThreads = startHandlerThreads(this.start.loaded);
  }

  /** A holder that is frozen, starting or in another container does not answer, and is asked again later. */
  async #askForSocket(pid: number): Promise<void> {
    const clients = await AdminClient.connectAll(pid).catch(() => []);
    const asking = clients.map(async (client) => {
      const timeout = AbortSignal.timeout(ASK_EVERY_MS);
      try {
        await raceAbort(client.ask('join.open', { dataDir: this.dataDir }), timeout);
      } catch (error) {
        // The first builds took no guests.
        if (!this.#isAccepted && hasCode(error, 'UNKNOWN_REQUEST'))
          throw new DataDirectoryError(this.dataDir, `incompatible versions: process ${pid} has it. Stop that first`);
      } finally {
        client.close();
      }
    });
    await Promise.all(asking);
  }

  /** One takeover at a time: a start checks its ports before it locks the directory, so two would find each other's checks. */
  #lockTakeover(): DirectoryLock | null {
    try {
      return lockDirectory(this.#folder.path, { onLost: () => {}, now: wallMs });
    } catch (error) {
      if (error instanceof DirectoryInUseError) return null;
      const fix = fullDiskFix(this.dataDir, error);
      // The same error, because callers may act on its code.
      throw fix === '' ? error : Object.assign(error as Error, { message: messageOf(error) + fix });
    }
  }

  /** @returns null if another process was faster, or this one has left while it waited for its backup */
  async #open(): Promise<OpenedRuntime | null> {
    if (this.#holder() !== null) return null;
    const threads = this.#threads ?? new StandbyThreads({ count: 0, storage: 'files' });
    this.#threads = null;
    const { loaded, start } = this.start;
    if (this.#isAccepted) this.log('info', `taking over data directory ${this.dataDir}`);
    try {
      const onClaim = this.#isStandIn ? this.onClaim : undefined;
      // The caller's signal is for the join, which may be long over.
      const opened = await openLoaded(loaded, threads, {
        ...start,
        onClaim,
        isStandby: () => this.isStandby,
        signal: this.leaving,
      });
      return this.serve(opened);
    } catch (error) {
      if (error instanceof DirectoryInUseError || (this.leaving.aborted && error === this.leaving.reason)) return null;
      throw error;
    }
  }

  /** Leads the calls of all processes to this runtime, once it has begun. */
  protected serve({ runtime, begun }: OpenedRuntime): OpenedRuntime {
    // Calls would otherwise wait for the next owner, and fail without the cause.
    runtime.onDeleted((cause) => {
      this.link.close(messageOf(cause));
      this.#guestThread?.onDeleted(messageOf(cause));
    });
    const accepting = begun.then(async () => {
      await acceptGuests(runtime, this.#folder, this.log).catch(async (error: unknown) => {
        await runtime.close();
        throw error;
      });
      const own = new OwnRoutes(runtime);
      runtime.parts.ports.add(own);
      if (!runtime.isStopping) {
        this.link.direct = own;
        this.#guestThread?.onRuntime(runtime);
      }
      this.#retryCalls();
    });
    return { runtime, begun: accepting };
  }

  #retryCalls(): void {
    this.link.retryNow();
    this.#guestThread?.onOwner();
  }

  #holder(): DirectoryInUseError | null {
    return this.#isShared ? useOfDirectories(this.start.loaded.config.ensemble) : null;
  }

  #dropTicket(): void {
    this.#ticket?.close();
    this.#ticket = null;
  }
}
