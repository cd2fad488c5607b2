/**
 * The leading role: discovery, synchronisation, broadcast (Leader, LearnerHandler).
 *
 *     discovery ──a quorum accepted the epoch──▶ synchronisation ──a quorum has our history──▶ broadcast
 *         └──────────────── timeout, or a quorum cannot be reached ──▶ give up ◀───────────────────┘
 *
 * In: packets of learners, links, time, synced. Out: packets, appends, commits, and `failure`: why it gave up. It must
 * never propose before a quorum has everything that earlier epochs committed, commit what is not durable on a quorum,
 * or lead an epoch that was led before.
 */

import { invariant } from '../../kit/assert.ts';
import type { PeerId } from '../../kit/ids.ts';
import {
  COUNTER_MAX,
  counterOf,
  type Epoch,
  epochOf,
  firstZxidOf,
  toEpoch,
  ZXID_ZERO,
  type Zxid,
} from '../../kit/zxid.ts';
import type { QuorumPacket } from '../jute/quorum.ts';
import type { TxnBatch } from '../jute/txn-batch.ts';
import type { Outbox } from './effects.ts';
import type { History } from './history.ts';
import type { PeerOptions } from './options.ts';
import { isQuorum, quorumZxid } from './quorum.ts';
import { planSync } from './recent-log.ts';

export type LearnerPhase = 'connected' | 'informed' | 'ready' | 'synchronising' | 'following';

/** What metrics show of a learner. */
export type LearnerReport = Readonly<Pick<LearnerHandler, 'id' | 'isVoter' | 'phase' | 'ackedZxid' | 'informedZxid'>>;

/**
 * The leader's view of one learner: how far its quorum connection and its log have come (LearnerHandler).
 *
 *     connected ──leaderInfo──▶ informed ──ackEpoch──▶ ready ──sync, newLeader──▶ synchronising ──ack──▶ following
 *
 * It receives new proposals from `synchronising` on; its acks count only from `following` on.
 */
export class LearnerHandler {
  readonly id: PeerId;
  readonly stream: number;
  readonly isVoter: boolean;
  phase: LearnerPhase = 'connected';
  /** The end of its log when it connected. */
  lastZxid: Zxid = ZXID_ZERO;
  /** The last zxid that it acknowledged in this epoch. */
  ackedZxid: Zxid = ZXID_ZERO;
  /** Last txn sent to it, for observers. */
  informedZxid: Zxid = ZXID_ZERO;
  lastHeardMs: number;

  constructor(id: PeerId, stream: number, isVoter: boolean, nowMs: number) {
    this.id = id;
    this.stream = stream;
    this.isVoter = isVoter;
    this.lastHeardMs = nowMs;
  }

  get receivesProposals(): boolean {
    return this.phase === 'synchronising' || this.phase === 'following';
  }
}

type LeaderPhase = 'discovery' | 'synchronisation' | 'broadcast';

export class Leader {
  readonly #options: PeerOptions;
  readonly #history: History;
  readonly #outbox: Outbox;
  readonly #links: ReadonlySet<PeerId>;
  readonly #learners = new Map<PeerId, LearnerHandler>();
  /** Voters that have sent their acceptedEpoch, before the new epoch is chosen. */
  readonly #learnerInfos = new Set<PeerId>();
  /** The highest acceptedEpoch of any voter or observer. Nobody could follow a leader of a lower epoch. */
  #highestAccepted: Epoch;
  /** Voters that have accepted the new epoch, and so will follow no older leader. */
  readonly #epochAcks = new Set<PeerId>();
  /** The end of the history that a quorum must have before anything new is proposed. */
  readonly #historyZxid: Zxid;
  #phase: LeaderPhase = 'discovery';
  #epoch: Epoch | null = null;
  #deadlineMs: number;
  #pingAtMs: number;
  #nowMs: number;
  #failure: string | null = null;

  constructor(options: PeerOptions, history: History, outbox: Outbox, links: ReadonlySet<PeerId>, nowMs: number) {
    this.#options = options;
    this.#history = history;
    this.#outbox = outbox;
    this.#links = links;
    this.#nowMs = nowMs;
    this.#historyZxid = history.lastLogged;
    this.#deadlineMs = nowMs + options.initLimitMs;
    this.#pingAtMs = nowMs;
    this.#highestAccepted = history.acceptedEpoch;
    this.#learnerInfos.add(options.id);
    this.#maybeChooseEpoch();
  }

  /** Why this peer no longer leads; null while it does. */
  get failure(): string | null {
    return this.#failure;
  }

  get isActive(): boolean {
    return this.#phase === 'broadcast';
  }

  get epoch(): Epoch | null {
    return this.#epoch;
  }

  /** The voters that have everything committed: this one, and its followers. */
  get syncedVoters(): readonly PeerId[] {
    const followers = [...this.#learners.values()].filter(({ isVoter, phase }) => isVoter && phase === 'following');
    return [this.#options.id, ...followers.map(({ id }) => id)];
  }

  get learners(): IterableIterator<LearnerHandler> {
    return this.#learners.values();
  }

  get nextZxid(): Zxid {
    return this.#history.nextZxid(this.#establishedEpoch);
  }

  onTick(nowMs: number): void {
    this.#nowMs = nowMs;
    if (this.#phase !== 'broadcast' && nowMs >= this.#deadlineMs) return this.#giveUp('no quorum followed it in time');
    for (const learner of this.#learners.values()) if (this.#isSilent(learner)) this.#disconnect(learner);
    if (this.#failure !== null || nowMs < this.#pingAtMs) return;
    this.#pingAtMs = nowMs + this.#options.heartbeatIntervalMs;
    const ping: QuorumPacket = { type: 'ping', zxid: this.#history.lastLogged, sessions: [] };
    for (const learner of this.#learners.values()) if (learner.receivesProposals) this.#send(learner, ping);
  }

  onLinkDown(peer: PeerId): void {
    this.#learners.delete(peer);
    this.#requireQuorum();
  }

  /**
   * Gives up if too many voters prefer another leader: a better candidate may have been linked just after the election.
   * Without this check, the ensemble would stall until the timeout.
   */
  checkSupport(prefersAnother: (voter: PeerId) => boolean): void {
    if (this.#phase === 'broadcast') return;
    const canHaveQuorum = isQuorum(this.#options.voters, (voter) => !prefersAnother(voter));
    if (!canHaveQuorum) this.#giveUp('a quorum prefers another leader');
  }

  /** A learner opens a quorum connection, which replaces its older one. */
  onLearnerInfo(from: PeerId, stream: number, packet: QuorumPacket & { type: 'followerInfo' | 'observerInfo' }): void {
    const isVoter = packet.type === 'followerInfo' && this.#options.voters.includes(from);
    const learner = new LearnerHandler(from, stream, isVoter, this.#nowMs);
    this.#learners.set(from, learner);
    if (this.#epoch === null) {
      if (isVoter) this.#learnerInfos.add(from);
      if (packet.acceptedEpoch > this.#highestAccepted) this.#highestAccepted = packet.acceptedEpoch;
      this.#maybeChooseEpoch();
    } else if (packet.acceptedEpoch > this.#epoch) {
      // It has accepted a later epoch, which never began. Only a leader of a still later epoch can bring it back.
      this.#giveUp(`peer ${from} has accepted epoch ${packet.acceptedEpoch}`);
    } else {
      this.#sendLeaderInfo(learner, this.#epoch);
    }
  }

  onPacket(from: PeerId, stream: number, packet: QuorumPacket): void {
    const learner = this.#learners.get(from);
    if (learner === undefined || learner.stream !== stream) return;
    learner.lastHeardMs = this.#nowMs;
    switch (packet.type) {
      case 'ackEpoch':
        return this.#onAckEpoch(learner, packet.lastZxid, packet.currentEpoch);
      case 'ack':
        return this.#onAck(learner, packet.zxid);
      case 'close':
        this.#learners.delete(from);
        return this.#requireQuorum();
      case 'ping':
        if (packet.sessions.length === 0) return;
        break;
    }
    // Requests, revalidations and pings of sessions are for the server, which exists only while this leader is active.
    if (learner.phase === 'following') this.#outbox.push({ type: 'deliver', from, packet });
  }

  propose(batch: TxnBatch): void {
    const { first: zxid } = batch;
    invariant(this.isActive, 'I7: only an active leader proposes', { zxid, phase: this.#phase });
    invariant(zxid === this.nextZxid, 'I4: proposals are contiguous', { zxid, next: this.nextZxid });
    this.#history.append(batch);
    const packet: QuorumPacket = { type: 'proposal', batch };
    for (const learner of this.#learners.values()) {
      if (learner.isVoter && learner.receivesProposals) this.#send(learner, packet);
    }
  }

  sendToLearner(id: PeerId, packet: QuorumPacket): void {
    const learner = this.#learners.get(id);
    if (learner?.phase === 'following') this.#send(learner, packet);
  }

  /** More of the log is durable here. This counts as the leader's own ack. */
  onDurable(): void {
    if (this.#phase === 'discovery') this.#maybeEndDiscovery();
    else if (this.#phase === 'synchronisation') this.#maybeStartBroadcast();
    else if (this.#phase === 'broadcast') this.#maybeCommit();
  }

  close(): void {
    for (const learner of this.#learners.values()) this.#send(learner, { type: 'close' });
    this.#learners.clear();
  }

  // --- discovery -----------------------------------------------------------------------------------------------------

  #maybeChooseEpoch(): void {
    if (this.#epoch !== null || !isQuorum(this.#options.voters, (voter) => this.#learnerInfos.has(voter))) return;
    const epoch = toEpoch(this.#highestAccepted + 1);
    this.#epoch = epoch;
    this.#history.acceptEpoch(epoch);
    for (const learner of this.#learners.values()) this.#sendLeaderInfo(learner, epoch);
    this.#onEpochAck(this.#options.id);
  }

  #sendLeaderInfo(learner: LearnerHandler, epoch: Epoch): void {
    learner.phase = 'informed';
    this.#send(learner, { type: 'leaderInfo', epoch });
  }

  #onAckEpoch(learner: LearnerHandler, lastZxid: Zxid, currentEpoch: Epoch | -1): void {
    if (learner.phase !== 'informed') return this.#disconnect(learner);
    learner.phase = 'ready';
    learner.lastZxid = lastZxid;
    if (this.#phase !== 'discovery') return this.#synchronise(learner);
    if (!learner.isVoter || currentEpoch === -1) return;
    const own = { currentEpoch: this.#history.currentEpoch, lastZxid: this.#history.lastLogged };
    const isAhead = currentEpoch > own.currentEpoch || (currentEpoch === own.currentEpoch && lastZxid > own.lastZxid);
    if (isAhead) return this.#giveUp(`peer ${learner.id} has a longer history`);
    this.#onEpochAck(learner.id);
  }

  #onEpochAck(voter: PeerId): void {
    this.#epochAcks.add(voter);
    this.#maybeEndDiscovery();
  }

  // In later elections the new currentEpoch vouches for this peer's history, so that history must be durable first.
  // Otherwise a crash could leave a peer with the epoch but without the end of the log that a quorum had committed.
  #maybeEndDiscovery(): void {
    if (this.#phase !== 'discovery' || !this.#history.isDurable) return;
    if (!isQuorum(this.#options.voters, (peer) => this.#epochAcks.has(peer))) return;
    this.#phase = 'synchronisation';
    this.#history.enterEpoch(this.#establishedEpoch);
    for (const learner of this.#learners.values()) if (learner.phase === 'ready') this.#synchronise(learner);
    this.#maybeStartBroadcast();
  }

  // --- synchronisation -----------------------------------------------------------------------------------------------

  /** What a learner may commit: before broadcast the whole history, because a quorum is about to have it. */
  get #committableZxid(): Zxid {
    return this.#phase === 'broadcast' ? this.#history.lastCommitted : this.#history.lastLogged;
  }

  #synchronise(learner: LearnerHandler): void {
    const { log } = this.#history;
    const plan = planSync(log, learner.lastZxid);
    let after: Zxid;
    if (plan.type === 'snap') {
      after = this.#history.lastCommitted;
      this.#send(learner, { type: 'snap', zxid: after });
      this.#outbox.push({ type: 'streamSnapshot', to: learner.id, stream: learner.stream });
    } else {
      after = plan.after;
      this.#send(learner, plan.type === 'diff' ? { type: 'diff', zxid: log.lastZxid } : { type: 'trunc', zxid: after });
    }
    const limit = learner.isVoter ? log.lastZxid : this.#committableZxid;
    for (const batch of log.between(after, limit)) {
      this.#send(learner, { type: learner.isVoter ? 'proposal' : 'inform', batch });
    }
    this.#send(learner, { type: 'commit', zxid: this.#committableZxid });
    learner.informedZxid = this.#committableZxid;
    learner.phase = 'synchronising';
    this.#send(learner, { type: 'newLeader', zxid: firstZxidOf(this.#establishedEpoch) });
  }

  #onAck(learner: LearnerHandler, zxid: Zxid): void {
    if (learner.phase === 'synchronising' && zxid === firstZxidOf(this.#establishedEpoch)) {
      learner.phase = 'following';
      if (this.#phase === 'broadcast') this.#sendUpToDate(learner);
      else this.#maybeStartBroadcast();
    } else if (learner.phase !== 'following' || zxid > this.#history.lastLogged) {
      return this.#disconnect(learner);
    }
    if (zxid <= learner.ackedZxid) return;
    learner.ackedZxid = zxid;
    if (this.#phase === 'broadcast' && learner.isVoter) this.#maybeCommit();
  }

  #maybeStartBroadcast(): void {
    const { voters, id } = this.#options;
    const isSynced = (voter: PeerId): boolean =>
      voter === id ? this.#history.isDurable : this.#learners.get(voter)?.phase === 'following';
    if (this.#phase !== 'synchronisation' || !isSynced(id) || !isQuorum(voters, isSynced)) return;
    this.#phase = 'broadcast';
    this.#history.commitThrough(this.#historyZxid);
    for (const learner of this.#learners.values()) if (learner.phase === 'following') this.#sendUpToDate(learner);
  }

  #sendUpToDate(learner: LearnerHandler): void {
    this.#send(learner, { type: 'upToDate' });
  }

  // --- broadcast -----------------------------------------------------------------------------------------------------

  // Only proposals of this epoch are counted: older ones were committed when a quorum had our history.
  #maybeCommit(): void {
    const zxid = quorumZxid(this.#options.voters.map((voter) => this.#durableAt(voter)));
    const isProposal = epochOf(zxid) === this.#epoch && counterOf(zxid) > 0;
    if (!isProposal || zxid <= this.#history.lastCommitted) return;
    for (const learner of this.#learners.values()) this.#sendCommit(learner, zxid);
    this.#history.commitThrough(zxid);
    if (counterOf(zxid) === COUNTER_MAX) this.#giveUp('the epoch has no zxid left');
  }

  #durableAt(voter: PeerId): Zxid {
    if (voter === this.#options.id) return this.#history.lastSynced;
    const learner = this.#learners.get(voter);
    return learner?.phase === 'following' ? learner.ackedZxid : (0 as Zxid);
  }

  #sendCommit(learner: LearnerHandler, zxid: Zxid): void {
    if (!learner.receivesProposals) return;
    if (learner.isVoter) return this.#send(learner, { type: 'commit', zxid });
    for (const batch of this.#history.log.between(learner.informedZxid, zxid)) {
      this.#send(learner, { type: 'inform', batch });
    }
    learner.informedZxid = zxid;
  }

  // --- leaving -------------------------------------------------------------------------------------------------------

  #isSilent({ phase, lastHeardMs }: LearnerHandler): boolean {
    const { syncLimitMs, initLimitMs } = this.#options;
    return this.#nowMs - lastHeardMs >= (phase === 'following' ? syncLimitMs : initLimitMs);
  }

  #disconnect(learner: LearnerHandler): void {
    this.#send(learner, { type: 'close' });
    this.#learners.delete(learner.id);
    this.#requireQuorum();
  }

  /** An active leader needs a quorum of followers; before that, a quorum must at least be reachable. */
  #requireQuorum(): void {
    const { voters, id } = this.#options;
    const isReachable = (voter: PeerId): boolean =>
      voter === id || (this.isActive ? this.#learners.get(voter)?.phase === 'following' : this.#links.has(voter));
    if (!isQuorum(voters, isReachable)) this.#giveUp('a quorum cannot be reached');
  }

  #giveUp(reason: string): void {
    this.#failure ??= reason;
  }

  get #establishedEpoch(): Epoch {
    const epoch = this.#epoch;
    invariant(epoch !== null, 'I9: a leader acts within an epoch', { phase: this.#phase });
    return epoch;
  }

  #send(learner: LearnerHandler, packet: QuorumPacket): void {
    this.#outbox.send(learner.id, learner.stream, packet);
  }
}
