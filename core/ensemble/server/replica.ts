/**
 * A replica as a step function: a ZooKeeper server without its machine (QuorumPeer and ZooKeeperServer, without the
 * threads). Each `on…` method is an input; the resulting work is returned by `takeEffects` and `takeDirty`.
 *
 * Connects parts that do not know each other: consensus orders txns (`core/ensemble/zab`), the tree applies them
 * (`core/ensemble/tree`), the request processor answers clients, and the leader's server decides on writes. It has no
 * rules of its own.
 *
 *       frames ─▶ RequestProcessor ─▶ Upstream ─▶ LeaderServer ─▶ Peer ──▶ effects
 *         ▲              ▲          (or a link)                    │
 *         └── output ────┴─────────── tree.apply ◀── commit ◀──────┘
 */

import { unreachable } from '../../kit/assert.ts';
import type { PeerId } from '../../kit/ids.ts';
import { JuteReader } from '../../kit/jute-reader.ts';
import type { Zxid } from '../../kit/zxid.ts';
import type { HistoryAnswer, HistoryTicket } from '../history/past-records.ts';
import { serverCapabilities } from '../jute/extensions.ts';
import { OpCode } from '../jute/op-code.ts';
import type { PeerMessage, QuorumPacket } from '../jute/quorum.ts';
import { type LoggedTxn, readEntry } from '../jute/txn.ts';
import { forEachEntry, type TxnBatch } from '../jute/txn-batch.ts';
import type { DataTree } from '../tree/data-tree.ts';
import { SnapshotReader } from '../tree/snapshot-reader.ts';
import type { PeerEffect, PeerInput, RoleReport } from '../zab/effects.ts';
import { Peer } from '../zab/peer.ts';
import type { Connection } from './connections/connection.ts';
import { limitsOf } from './connections/limits.ts';
import { DigestChecker } from './digest-check.ts';
import type { ReplicaEffect } from './effects.ts';
import { type EnsembleMember, Membership } from './ensemble-config.ts';
import { type LeaderReplies, type LeaderReport, LeaderServer } from './leader-server.ts';
import { HistoryRequests } from './reads/history-requests.ts';
import { type Clock, linkTime, type ReplicaOptions, type RestoredReplica } from './replica-options.ts';
import { RequestProcessor } from './request-processor.ts';
import { SessionIdSource } from './sessions/session-credentials.ts';
import { SnapshotSchedule, SnapshotTransfers } from './snapshots.ts';
import { ServerStatistics } from './statistics.ts';
import { RemoteLeader } from './upstream.ts';
import { EagerAclCheck } from './writes/eager-acl-check.ts';
import { WRITE_DEFAULTS, type WriteSettings } from './writes/write-rules.ts';

export type { Clock, ReplicaOptions, RestoredReplica } from './replica-options.ts';

export type ServerMode = 'standalone' | 'leader' | 'follower' | 'observer' | 'read-only';

export class Replica {
  readonly statistics: ServerStatistics;
  readonly #options: ReplicaOptions;
  readonly #writes: WriteSettings;
  readonly #peer: Peer;
  readonly #clients: RequestProcessor;
  readonly #history: HistoryRequests | null;
  readonly #sessionIds: SessionIdSource;
  readonly #transfers: SnapshotTransfers;
  readonly #entryReader = new JuteReader();
  readonly #leaderReplies: LeaderReplies;
  readonly #membership: Membership;
  readonly digests: DigestChecker;
  readonly #snapshots: SnapshotSchedule;
  #tree: DataTree;
  #leader: LeaderServer | null = null;
  #role: RoleReport = { state: 'looking', active: false, leader: null, epoch: null, syncedBy: null };
  #clock: Clock;
  #incoming: SnapshotReader | null = null;
  #effects: ReplicaEffect[] = [];
  #dirty: Connection[] = [];

  constructor(options: ReplicaOptions, restored: RestoredReplica, clock: Clock) {
    this.#options = options;
    this.#writes = { ...WRITE_DEFAULTS, ...options.writes };
    this.#clock = clock;
    this.#snapshots = new SnapshotSchedule(options, restored.replayedCount);
    this.statistics = new ServerStatistics(linkTime(clock));
    this.#tree = restored.tree;
    this.#peer = new Peer(options, { ...restored, appliedZxid: restored.tree.lastProcessedZxid }, linkTime(clock));
    const fromMs = options.sessionPasswords.idsFromMs;
    this.#sessionIds = SessionIdSource.above(restored, options.id, { wallMs: clock.wallMs, fromMs });
    this.#membership = new Membership(this.#peer, options.voters.length + options.observers.length);
    this.#membership.writeTo(this.#tree, clock.wallMs);
    const isEager = this.#writes.eagerAclCheck && !this.#membership.isStandalone;
    const lookUp = (ticket: HistoryTicket): void => void this.#effects.push({ type: 'lookUp', ticket });
    this.#history = options.keepsHistory === true ? new HistoryRequests(lookUp) : null;
    const policy = {
      ...options,
      history: this.#history,
      capabilities: serverCapabilities(options.keepsHistory === true),
      self: options.id,
      ids: this.#sessionIds,
      eagerAcls: isEager ? new EagerAclCheck(options.auth, this.#writes) : null,
      limits: limitsOf(options.limits, options.voters.length),
      // A replica that lost acknowledged txns must not serve reads.
      mayServeReadOnly: () => options.readOnlyMode === true && this.#peer.mayVote,
    };
    this.#clients = new RequestProcessor(restored.tree, policy, this.statistics);
    this.#transfers = new SnapshotTransfers((to, message) => this.#effects.push({ type: 'send', to, message }));
    const { counts } = this.statistics;
    this.#leaderReplies = {
      sessionExpired: () => {
        counts.sessionsExpired += 1;
      },
      syncReleased: (origin) => this.#answer(origin, { type: 'sync' }),
      revalidated: (origin, session, valid) => this.#answer(origin, { type: 'revalidated', session, valid }),
      notice: (text) => this.#effects.push({ type: 'notice', text }),
    };
    this.digests = new DigestChecker({ counts, alarm: (text) => this.#effects.push({ type: 'alarm', text }) });
    this.#performEffects();
  }

  get id(): PeerId {
    return this.#options.id;
  }

  get role(): RoleReport {
    return this.#role;
  }

  /** The server's mode for clients, in ZooKeeper's words (`Mode:` of srvr); null while it serves nobody. */
  get mode(): ServerMode | null {
    const { active, state } = this.#role;
    if (!active || state === 'looking') return this.#clients.isReadOnly ? 'read-only' : null;
    if (state === 'leading') return this.#membership.isStandalone ? 'standalone' : 'leader';
    return state === 'following' ? 'follower' : 'observer';
  }

  get tree(): DataTree {
    return this.#tree;
  }

  get peer(): Peer {
    return this.#peer;
  }

  get connectionCount(): number {
    return this.#clients.connectionCount;
  }

  /** Client requests that are not answered yet. */
  get outstandingCount(): number {
    return this.#clients.outstandingCount;
  }

  /** What only a leader knows and does; null on others. */
  get leading(): LeaderReport | null {
    return this.#leader;
  }

  /** Whether to call `onContinue`. */
  get hasBackgroundWork(): boolean {
    return !this.#transfers.isEmpty || this.#clients.hasBackgroundWork || this.#leader?.hasBackgroundWork === true;
  }

  /** On a leader, this proposes the txns that it has prepared since the last call. */
  takeEffects(): ReplicaEffect[] {
    this.#leader?.proposals.flush();
    this.#performEffects();
    const effects = this.#effects;
    this.#effects = [];
    return effects;
  }

  /** Connections that have output, or are to be closed. */
  takeDirty(): Connection[] {
    // Emptied, not replaced, because the connections keep a reference to the array.
    const taken = this.#dirty.splice(0);
    for (const connection of taken) connection.markClean();
    return taken;
  }

  /** Sets the time for the calls that follow. Cheap; call it at the start of each turn. */
  onClock(clock: Clock): void {
    this.#clock = clock;
    this.statistics.onClock(linkTime(clock));
    this.#leader?.onClock(clock);
  }

  /** Handles heartbeats, timeouts and expiries. Call it a few times per `heartbeatIntervalMs`. */
  onTick(clock: Clock): void {
    this.onClock(clock);
    this.#clients.onTick(linkTime(clock));
    this.#step({ type: 'tick', nowMs: linkTime(clock) });
    this.#leader?.onTick(clock.nowMs);
    this.#performEffects();
  }

  onPeerMessage(from: PeerId, message: PeerMessage): void {
    this.#step({ type: 'message', from, message });
  }

  onLinkUp(peer: PeerId): void {
    this.#step({ type: 'linkUp', peer });
  }

  onLinkDown(peer: PeerId): void {
    this.#transfers.stop(peer);
    this.#step({ type: 'linkDown', peer });
  }

  onSynced(zxid: Zxid): void {
    this.#step({ type: 'synced', zxid });
  }

  /** @param tree  the tree reloaded from disk, if the effect asked for it */
  onTruncated(zxid: Zxid, tree: DataTree | null): void {
    if (tree !== null) this.#replaceTree(tree);
    this.#step({ type: 'truncated', zxid });
  }

  onInstalled(zxid: Zxid): void {
    this.#snapshots.onInstalled();
    this.#step({ type: 'installed', zxid });
  }

  /** A question about the past was answered. @param ticket  the number in the effect's ticket */
  onLookedUp(ticket: number, answer: HistoryAnswer): void {
    this.#history?.onAnswer(this.#tree, ticket, answer);
  }

  onSnapshotSaved(): void {
    this.#snapshots.onEnded();
  }

  /** The addresses of all members: call this when they are known, and when they change. */
  onMembers(members: readonly EnsembleMember[]): void {
    this.#membership.onMembers(members);
    this.#membership.writeTo(this.#tree, this.#clock.wallMs);
  }

  /** An operator requests a snapshot. @returns false if one is being taken */
  onSnapshotWanted(): boolean {
    if (!this.#snapshots.begin()) return false;
    this.#beginSnapshot();
    return true;
  }

  /**
   * False: the disk of this replica is full, or those of so many that nothing can be committed. True: there is room
   * again.
   */
  onWritable(isWritable: boolean): void {
    this.#clients.setWritable(isWritable);
    this.#performEffects();
  }

  /** Does a slice of background work, between two turns. @param linksHaveRoom  for bulk data such as snapshots */
  onContinue({ linksHaveRoom } = { linksHaveRoom: true }): void {
    if (linksHaveRoom) this.#transfers.advance();
    this.#clients.onContinue();
    this.#leader?.onContinue();
    this.#performEffects();
  }

  /** @param certificate  the client's certificate in DER, verified by the host; null if it has none */
  onConnect(address: string, certificate: Uint8Array | null = null): Connection {
    const { wallMs } = this.#clock;
    const nowMs = linkTime(this.#clock);
    const connection = this.#clients.onConnect({ address, certificate, dirty: this.#dirty, wallMs, nowMs });
    connection.skipsAcl = this.#writes.skipAcl;
    return connection;
  }

  /** Gives the runtime's identity to a connection that this process relays for another one. */
  trust(connection: Connection): void {
    this.#clients.trust(connection);
  }

  /**
   * Like `trust`, and keeps the session alive while the connection is open. For clients in this process: the end of their
   * connection is reported at once, and their thread may be busy for longer than the session timeout.
   */
  keepAlive(connection: Connection): void {
    this.#clients.keepAlive(connection);
  }

  /** Handles one payload from a client, without its length. The bytes must never change afterwards. */
  onFrame(connection: Connection, bytes: Uint8Array, start: number, end: number): void {
    this.#clients.onFrame(connection, bytes, start, end);
    this.#performEffects();
  }

  onDisconnect(connection: Connection): void {
    this.#clients.onDisconnect(connection);
  }

  /** Closes all client connections, as before a stop. */
  closeConnections(): void {
    this.#clients.closeAll();
  }

  #step(input: PeerInput): void {
    this.#peer.step(input);
    this.#performEffects();
  }

  // Performing an effect can add new ones (a commit answers a client, whose next request is a write); they come last.
  #performEffects(): void {
    for (let effects = this.#peer.takeEffects(); effects.length > 0; effects = this.#peer.takeEffects()) {
      for (const effect of effects) this.#perform(effect);
    }
  }

  #perform(effect: PeerEffect): void {
    switch (effect.type) {
      case 'send':
        this.statistics.onPeerMessage(effect.message);
        return this.#transfers.send(effect.to, effect.message);
      case 'append':
        this.statistics.onAppended(this.#role, effect.batch);
        this.#effects.push(effect);
        return;
      case 'saveAcceptedEpoch':
      case 'saveCurrentEpoch':
      case 'completeResync':
        this.#effects.push(effect);
        return;
      case 'truncate':
        this.#effects.push({ ...effect, reload: this.#tree.lastProcessedZxid > effect.zxid });
        return;
      case 'streamSnapshot':
        return this.#transfers.begin(effect.to, effect.stream, this.#tree);
      case 'receiveSnapshot':
        return this.#receiveSnapshot(effect);
      case 'commit':
        return this.#commit(effect.batch);
      case 'role':
        return this.#onRole(effect.role, effect.reason);
      case 'deliver':
        return this.#onPacket(effect.from, effect.packet);
      default:
        unreachable(effect);
    }
  }

  #commit(batch: TxnBatch): void {
    const reader = this.#entryReader;
    forEachEntry(batch, (zxid, start, end) => {
      this.#apply(
        this.#leader?.proposals.take(zxid) ?? readEntry(reader.reset(batch.records, start, end)),
        end - start,
      );
    });
    this.statistics.onCommitted(this.#role, batch);
  }

  #apply({ header, txn, digest }: LoggedTxn, bytes: number): void {
    const result = this.#tree.apply(header, txn, this.#clients.beforeApply(header));
    if (header.type === OpCode.createSession) this.#sessionIds.onKnown(header.clientId);
    this.#leader?.onApplied(header);
    this.#options.onApplied?.();
    this.#clients.onApplied(header, result);
    if (digest !== null) this.digests.compare(this.#tree, digest, this.#clock.nowMs);
    if (this.#snapshots.onTxn(bytes, this.#tree.znodeCount)) this.#beginSnapshot();
  }

  #beginSnapshot(): void {
    this.#effects.push({ type: 'snapshot', zxid: this.#tree.lastProcessedZxid, tree: this.#tree });
  }

  #onRole(role: RoleReport, reason: string): void {
    this.#role = role;
    this.statistics.onRole(role);
    this.#leader = null;
    // A partly received snapshot belongs to the old role.
    this.#incoming = null;
    this.#effects.push({ type: 'role', role, reason });
    const { epoch } = role;
    if (!role.active || epoch === null) {
      this.#transfers.stopAll();
      this.#clients.onLeaderLost();
      return;
    }
    if (role.state === 'leading') {
      const own = { self: this.id, settings: this.#writes, membership: this.#membership };
      const options = { ...this.#options, ...this.#clock, ...own };
      this.#leader = new LeaderServer(this.#peer, this.#tree, this.#leaderReplies, options);
      this.#clients.onLeader(this.#leader, epoch);
    } else {
      this.#clients.onLeader(new RemoteLeader(this.#peer), epoch);
    }
  }

  #onPacket(from: PeerId, packet: QuorumPacket): void {
    switch (packet.type) {
      case 'revalidated':
        return this.#clients.onRevalidated(packet.session, packet.valid);
      case 'sync':
        return this.#clients.onSynced();
      default:
        return this.#leader?.onPacket(from, packet);
    }
  }

  #answer(origin: PeerId, packet: QuorumPacket & { readonly type: 'sync' | 'revalidated' }): void {
    if (origin !== this.#options.id) this.#peer.step({ type: 'sendToLearner', learner: origin, packet });
    else if (packet.type === 'sync') this.#clients.onSynced();
    else this.#clients.onRevalidated(packet.session, packet.valid);
  }

  #receiveSnapshot({ bytes, last, zxid, consistentFrom }: PeerEffect & { type: 'receiveSnapshot' }): void {
    this.#incoming ??= new SnapshotReader('stream', {
      ...this.#writes,
      digestEnabled: this.#tree.hasDigest,
      history: this.#tree.history.bounds,
    });
    this.#incoming.push(bytes);
    if (!last) return;
    const tree = this.#incoming.finish(zxid);
    this.#incoming = null;
    tree.consistentFrom = consistentFrom;
    this.#replaceTree(tree);
    this.#effects.push({ type: 'install', zxid, tree });
  }

  #replaceTree(tree: DataTree): void {
    this.#tree = tree;
    this.digests.restart();
    this.#sessionIds.onTree(tree);
    this.#snapshots.onEnded();
    this.#membership.writeTo(tree, this.#clock.wallMs);
    this.#clients.replaceTree(tree);
  }
}
