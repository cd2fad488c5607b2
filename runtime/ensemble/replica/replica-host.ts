/**
 * Runs one core `Replica` on real storage, links and clients: performs its effects in their order, and reports the
 * results back. It decides nothing about the protocol.
 *
 * Inputs (frames from clients and peers, a finished sync, a tick) go into the core as they arrive. One turn of the
 * event loop later, all their effects are performed together, so they share one post per link, one write per client and
 * one write to the log.
 */

import type { ReplicaEffect } from '../../../core/ensemble/server/effects.ts';
import type { EnsembleMember } from '../../../core/ensemble/server/ensemble-config.ts';
import { Replica, type ReplicaOptions } from '../../../core/ensemble/server/replica.ts';
import type { RoleReport } from '../../../core/ensemble/zab/effects.ts';
import { quorumSize } from '../../../core/ensemble/zab/quorum.ts';
import { unreachable } from '../../../core/kit/assert.ts';
import { asError } from '../../../core/kit/errors.ts';
import type { PeerId, SessionId } from '../../../core/kit/ids.ts';
import { ZXID_ZERO, type Zxid } from '../../../core/kit/zxid.ts';
import type { Link } from '../../kit/bus/message-bus.ts';
import { preciseMs } from '../../kit/clock.ts';
import { describeError, type Log } from '../../kit/logger.ts';
import type { RecoveredState, ReplicaStorage, StorageListener } from '../storage/replica-storage.ts';
import { CLIENT_LIMITS, type ClientLimits, Clients } from './clients.ts';
import { DiskSpace } from './disk-space.ts';
import type { HistoryService, OnHistoryAnswer } from './history-service.ts';
import { PeerLinks } from './peer-links.ts';
import type { ReplicaMeters } from './replica-meters.ts';
import { ReplicaTime, type TestTime } from './replica-time.ts';
import type { AnswerWord } from './served-client.ts';
import { SnapshotTask } from './snapshot-task.ts';

/** Steps of simulated time between two pauses that let the thread show its pulse. */
const STEPS_AT_ONCE = 1000;
/** How long txns that are committed already may wait for their sync. */
const GATHERED_MS = 5;
/** A leader proposes after so many forwarded requests without waiting for the end of its turn, so that followers have work meanwhile. */
const REQUESTS_AT_ONCE = 100;

export interface ReplicaHostOptions {
  readonly replica: ReplicaOptions;
  readonly log: Log;
  /** Default: `CLIENT_LIMITS`. */
  readonly clientLimits?: Partial<ClientLimits>;
  readonly meters: ReplicaMeters;
  /** Set by tests. Default: the machine's time. */
  readonly time?: TestTime;
  readonly answerWord: AnswerWord | null;
  readonly openStorage: (listener: StorageListener) => { storage: ReplicaStorage; recovered: RecoveredState };
  readonly onRole: (role: RoleReport, reason: string) => void;
  /** The link to this peer was closed because the peer read too slowly: it needs a new one. */
  readonly onSlowLink?: (peer: PeerId) => void;
  /** `beat` shows that the thread makes progress. `hold` announces a long task that cannot beat. */
  readonly pulse?: { readonly beat: () => void; readonly hold: () => void };
  /** Answers questions about past states. null, the default: this replica keeps no history (`keepsHistory` is off). */
  readonly openHistory?: ((onAnswer: OnHistoryAnswer) => HistoryService) | null;
  /** The tree now reflects every input so far. */
  readonly onTurnEnd?: () => void;
  /** The disk is full, or takes writes again. */
  readonly onDiskSpace?: (hasSpace: boolean) => void;
  /** The replica cannot continue, and its thread should end. */
  readonly onFatal: (error: Error) => void;
}

export class ReplicaHost {
  readonly clients: Clients;
  readonly #options: ReplicaHostOptions;
  readonly #storage: ReplicaStorage;
  readonly #replica: Replica;
  readonly #links: PeerLinks;
  readonly #ticker: NodeJS.Timeout;
  /** Effects that wait for a truncation or an installation to finish. */
  #waiting: ReplicaEffect[] = [];
  #isBlocked = false;
  #snapshot: SnapshotTask | null = null;
  #snapshotBeganMs = 0;
  /** Set by `takeSnapshot` until its snapshot has ended. */
  #onSnapshotEnd: ((error: Error | null) => void) | null = null;
  readonly #history: HistoryService | null;
  #isTurnScheduled = false;
  /** Forwarded requests since the effects were last performed. */
  #forwardedCount = 0;
  /** Whether the log has entries that were not flushed. */
  #hasAppended = false;
  #syncTimer: NodeJS.Timeout | undefined;
  readonly #diskSpace: DiskSpace;
  readonly #time: ReplicaTime;
  #isClosed = false;

  constructor(options: ReplicaHostOptions) {
    this.#options = options;
    this.#time = new ReplicaTime(options.time ?? { aheadMs: 0, held: null });
    const openedMs = preciseMs();
    const { storage, recovered } = options.openStorage({
      onDurable: (zxid) => this.#onDurable(zxid),
      onFenced: (error) => (error.retryable ? this.#diskSpace.onFenced(error) : this.#fail(error)),
    });
    this.#storage = storage;
    this.#diskSpace = new DiskSpace({
      storage,
      log: options.log,
      onWritable: (isWritable) => {
        this.#scheduleTurn();
        this.#replica.onWritable(isWritable);
      },
      onDiskSpace: (hasSpace) => options.onDiskSpace?.(hasSpace),
    });
    const { openHistory = null } = options;
    this.#history =
      openHistory?.((ticket, answer) => {
        if (this.#isClosed) return;
        this.#scheduleTurn();
        this.#replica.onLookedUp(ticket, answer);
      }) ?? null;
    this.#history?.onDurable(recovered.lastZxid);
    options.meters.loadTime.record(Math.round(preciseMs() - openedMs));
    options.meters.loadedTxns.record(recovered.report.replayedCount);
    const { replayedCount } = recovered.report;
    const restored = { ...recovered, replayedCount, mayVote: storage.mayVote };
    this.#replica = new Replica({ ...options.replica, onApplied: options.pulse?.beat }, restored, this.#time.now());
    this.clients = new Clients(this.#replica, {
      ...options,
      limits: { ...CLIENT_LIMITS, ...options.clientLimits },
      scheduleTurn: () => this.#scheduleTurn(),
    });
    this.#links = new PeerLinks({
      onMessage: (from, message) => {
        this.#scheduleTurn();
        this.#replica.onPeerMessage(from, message);
        if (message.type === 'packet' && message.packet.type === 'request') this.#onForwarded();
      },
      onUp: (peer) => {
        this.#scheduleTurn();
        this.#replica.onLinkUp(peer);
      },
      onDown: (peer) => {
        this.#scheduleTurn();
        this.#replica.onLinkDown(peer);
      },
      onSlow: (peer) => options.onSlowLink?.(peer),
    });
    // Behind the waiting input: after the thread was blocked, messages from peers are read before any peer is judged
    // silent.
    const tick = (): void => void setImmediate(() => this.#onTick());
    this.#ticker = setInterval(tick, Math.ceil(options.replica.heartbeatIntervalMs / 2));
    this.#scheduleTurn();
  }

  get replica(): Replica {
    return this.#replica;
  }

  /** Whether a majority of the replicas has free disk space. */
  onQuorumDiskSpace(hasSpace: boolean): void {
    this.#diskSpace.onQuorumDiskSpace(hasSpace);
  }

  onMembers(members: readonly EnsembleMember[]): void {
    this.#scheduleTurn();
    this.#replica.onMembers(members);
  }

  /**
   * For tests: moves the time of sessions and znodes on. The links between replicas keep the machine's time.
   *
   * It moves by one tick at a time until every session that can expire has expired, because the session tracker takes a
   * larger step for a blocked thread; then from one container check to the next.
   * @param alive  sessions that count as active all the time
   */
  async advance(ms: number, alive: readonly SessionId[]): Promise<void> {
    // First read what peers have already sent: their signs of life belong to the time before.
    await new Promise((resolve) => setImmediate(resolve));
    const { tickMs, maxSessionTimeoutMs, writes } = this.#options.replica;
    const strideMs = Math.max(tickMs, writes?.containerCheckIntervalMs ?? tickMs);
    for (let passedMs = 0, steps = 1; passedMs < ms; steps++) {
      const stepMs = Math.min(passedMs <= maxSessionTimeoutMs + tickMs ? tickMs : strideMs, ms - passedMs);
      passedMs += stepMs;
      this.#time.pass(stepMs);
      this.#scheduleTurn();
      this.#replica.leading?.onAlive(alive);
      this.#replica.onTick(this.#time.now());
      // The supervisor must not take this thread for a hanging one.
      if (steps % STEPS_AT_ONCE === 0) await new Promise((resolve) => setImmediate(resolve));
    }
  }

  /** The sessions of the clients that are connected here. Also reports their latest activity to the leader. */
  connectedSessions(): SessionId[] {
    this.#onTick();
    return [...this.clients.list()].map(({ connection }) => connection.session);
  }

  /** @returns false when this replica is not the leader, or there is no such session */
  expire(session: SessionId): boolean {
    this.#scheduleTurn();
    const isEnding = this.#replica.leading?.expire(session) ?? false;
    this.#replica.onTick(this.#time.now());
    return isEnding;
  }

  addPeer(peer: PeerId, link: Link): void {
    this.#links.add(peer, link);
  }

  linkTo(peer: PeerId): Link | undefined {
    return this.#links.get(peer);
  }

  links(): Iterable<readonly [peer: PeerId, link: Link]> {
    return this.#links.entries();
  }

  /** The log is on disk up to this txn. Zero without files. */
  get durableZxid(): Zxid {
    return this.#history?.durableZxid ?? ZXID_ZERO;
  }

  /** Why writes are refused at the moment; null while they are accepted. */
  get storageProblem(): string | null {
    return this.#diskSpace.problem;
  }

  /**
   * Takes a snapshot now, in addition to the scheduled ones. Resolves to its zxid when it is durable.
   * @throws Error while another snapshot is being taken, or when it cannot be written
   */
  async takeSnapshot(): Promise<Zxid> {
    this.#scheduleTurn();
    const zxid = this.#replica.tree.lastProcessedZxid;
    if (!this.#replica.onSnapshotWanted()) throw new Error('another snapshot is being taken');
    await new Promise<void>((resolve, reject) => {
      this.#onSnapshotEnd = (error) => (error === null ? resolve() : reject(error));
    });
    return zxid;
  }

  /** Disconnects the clients, syncs the log, then closes the links to the peers. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#replica.closeConnections();
    this.#turn();
    this.#isClosed = true;
    clearInterval(this.#ticker);
    this.#flushLog();
    this.#endSnapshot(new Error('the replica is stopping'));
    await this.#history?.close();
    await this.#storage.close();
    this.#links.close();
  }

  // The first input after a turn updates the clock for all that follow, and schedules the next turn behind the events
  // that the loop already has, so that they share one write, one sync and one post.
  #scheduleTurn(): void {
    this.#options.pulse?.beat();
    if (this.#isTurnScheduled || this.#isClosed) return;
    this.#isTurnScheduled = true;
    this.#replica.onClock(this.#time.now());
    setImmediate(() => this.#turn());
  }

  #turn(): void {
    this.#isTurnScheduled = false;
    if (this.#isClosed) return;
    try {
      this.#continueInBackground();
      // Links first, so that the disks of followers work at the same time as this one. Nothing sent here claims that this
      // turn's log entries are durable; that follows their sync.
      this.#performAndPost();
      this.clients.flush();
      this.#syncLog();
      this.#options.onTurnEnd?.();
    } catch (error) {
      this.#fail(error);
    }
  }

  #onForwarded(): void {
    this.#forwardedCount += 1;
    if (this.#forwardedCount < REQUESTS_AT_ONCE || this.#isClosed) return;
    try {
      this.#performAndPost();
    } catch (error) {
      this.#fail(error);
    }
  }

  #performAndPost(): void {
    this.#forwardedCount = 0;
    this.#performAll(this.#replica.takeEffects());
    this.#links.flush(quorumSize(this.#options.replica.voters.length) - 1);
  }

  /**
   * Syncs at once what a quorum may need. Txns that are committed without this replica gather for a moment, and leave the disk to the
   * replicas that a client waits for.
   */
  #syncLog(): void {
    if (!this.#hasAppended) return;
    const { lastLogged, lastCommitted } = this.#replica.peer;
    if (lastLogged > lastCommitted) this.#flushLog();
    else this.#syncTimer ??= setTimeout(() => this.#flushLog(), GATHERED_MS);
  }

  #flushLog(): void {
    clearTimeout(this.#syncTimer);
    this.#syncTimer = undefined;
    this.#hasAppended = false;
    this.#storage.flush();
  }

  #continueInBackground(): void {
    if (this.#snapshot !== null && !this.#snapshot.advance()) this.#snapshot = null;
    if (this.#replica.hasBackgroundWork) this.#replica.onContinue({ linksHaveRoom: this.#links.isWritable });
    if (this.#snapshot !== null || this.#replica.hasBackgroundWork) setImmediate(() => this.#scheduleTurn());
  }

  #performAll(effects: readonly ReplicaEffect[]): void {
    for (const effect of effects) {
      if (this.#isBlocked) this.#waiting.push(effect);
      else this.#perform(effect);
    }
  }

  #perform(effect: ReplicaEffect): void {
    switch (effect.type) {
      case 'send':
        return this.#links.send(effect.to, effect.message);
      case 'append':
        this.#hasAppended = true;
        return this.#storage.append(effect.batch);
      case 'saveAcceptedEpoch':
        return this.#storage.saveAcceptedEpoch(effect.epoch);
      case 'saveCurrentEpoch':
        return this.#storage.saveCurrentEpoch(effect.epoch);
      case 'truncate':
        return this.#truncate(effect.zxid, effect.reload);
      case 'install': {
        this.#block();
        this.#abandonSnapshot();
        const { zxid, tree } = effect;
        // Written in slices like any snapshot: nothing is applied to the tree before the installation has finished.
        this.#snapshot = new SnapshotTask(tree, this.#storage.beginInstall(zxid), (error) =>
          this.#unblock(error, () => {
            this.#history?.onDurable(zxid);
            this.#replica.onInstalled(zxid);
          }),
        );
        return;
      }
      case 'snapshot':
        this.#snapshotBeganMs = preciseMs();
        this.#snapshot = new SnapshotTask(effect.tree, this.#storage.beginSnapshot(effect.zxid), (error) =>
          this.#onSnapshotDone(error),
        );
        return;
      case 'lookUp':
        return this.#history?.ask(effect.ticket);
      case 'completeResync':
        return this.#storage.completeResync();
      case 'role':
        return this.#options.onRole(effect.role, effect.reason);
      case 'alarm':
        return this.#options.log('error', `alarm: ${effect.text}`);
      case 'notice':
        return this.#options.log('warn', effect.text);
      default:
        unreachable(effect);
    }
  }

  // Before a truncation or an installation: the snapshot in progress shows a history that is about to be replaced.
  #abandonSnapshot(): void {
    if (this.#snapshot === null) return;
    this.#snapshot.abandon();
    this.#snapshot = null;
    this.#replica.onSnapshotSaved();
    this.#endSnapshot(new Error('the history was replaced before the snapshot was complete'));
  }

  #truncate(zxid: Zxid, reload: boolean): void {
    this.#block();
    this.#abandonSnapshot();
    this.#storage.truncate(zxid, (error) =>
      this.#unblock(error, () => {
        this.#history?.onDurable(zxid);
        if (reload) this.#options.pulse?.hold();
        this.#replica.onTruncated(zxid, reload ? this.#storage.recover().tree : null);
      }),
    );
  }

  #block(): void {
    this.#isBlocked = true;
  }

  #unblock(error: Error | null, proceed: () => void): void {
    if (this.#isClosed) return;
    if (error !== null) return this.#fail(error);
    this.#scheduleTurn();
    this.#isBlocked = false;
    const waiting = this.#waiting;
    this.#waiting = [];
    try {
      this.#performAll(waiting);
      proceed();
    } catch (reason) {
      this.#fail(reason);
    }
  }

  // A failed snapshot only means a longer log: the next one is due after another `snapCount` txns.
  #onSnapshotDone(error: Error | null): void {
    const { meters, log } = this.#options;
    if (error === null) meters.snapshotTime.record(Math.round(preciseMs() - this.#snapshotBeganMs));
    else {
      meters.failedSnapshotCount += 1;
      log('warn', `taking a snapshot failed: ${describeError(error)}`);
    }
    this.#replica.onSnapshotSaved();
    this.#endSnapshot(error);
  }

  #endSnapshot(error: Error | null): void {
    this.#onSnapshotEnd?.(error);
    this.#onSnapshotEnd = null;
  }

  #onDurable(zxid: Zxid): void {
    if (this.#isClosed) return;
    this.#scheduleTurn();
    this.#history?.onDurable(zxid);
    this.#replica.onSynced(zxid);
    this.#diskSpace.onDurable();
  }

  #onTick(): void {
    if (this.#isClosed) return;
    this.#scheduleTurn();
    this.#replica.onTick(this.#time.now());
    this.#diskSpace.onTick();
  }

  #fail(error: unknown): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    clearInterval(this.#ticker);
    this.#options.onFatal(asError(error));
  }
}
