/**
 * A peer of the ensemble as a step function: Zab (Junqueira, Reed, Serafini, DSN 2011) as ZooKeeper implements it.
 *
 *                     ┌──────────── a quorum elected me ───────▶ leading ───┐
 *     start ──▶ looking                                                     ├─ lost quorum, leader or link ─▶ looking
 *                     └── a quorum elected another ────────▶ following,  ───┘
 *                                                            observing
 *
 * In: `PeerInput`. Out: `PeerEffect`s, in the order in which they must be performed. This file holds the role and what
 * outlives a role; the phases of each role are in election.ts, leader.ts and learner.ts.
 */

import { unreachable } from '../../kit/assert.ts';
import type { PeerId } from '../../kit/ids.ts';
import type { Epoch, Zxid } from '../../kit/zxid.ts';
import type { Notification, PeerState, QuorumPacket } from '../jute/quorum.ts';
import { Outbox, type PeerEffect, type PeerInput, type RoleReport } from './effects.ts';
import { Election, type ElectionResult, initialVote, isBetter, notificationOf } from './election.ts';
import { History } from './history.ts';
import { Leader, type LearnerReport } from './leader.ts';
import { Learner } from './learner.ts';
import type { PeerOptions, RestoredPeer } from './options.ts';

export type { LogEntry, PeerOptions, RestoredPeer } from './options.ts';

type Role =
  | { readonly type: 'looking'; readonly election: Election }
  | { readonly type: 'leading'; readonly leader: Leader; readonly outcome: ElectionResult }
  | { readonly type: 'learning'; readonly learner: Learner; readonly outcome: ElectionResult };

type LearnerInfo = QuorumPacket & { type: 'followerInfo' | 'observerInfo' };

export class Peer {
  readonly #options: PeerOptions;
  readonly #outbox = new Outbox();
  readonly #history: History;
  readonly #links = new Set<PeerId>();
  /** Learners that connected before this peer knew that it leads. */
  readonly #earlyLearnerInfos = new Map<PeerId, { readonly stream: number; readonly packet: LearnerInfo }>();
  /** The last notification of each linked peer, which says which leader it prefers. */
  readonly #notifications = new Map<PeerId, Notification>();
  #mayVote: boolean;
  #role: Role;
  #reported: RoleReport;
  /** Why this peer has its current role. */
  #reason = 'it starts';
  #electionEpoch = 0;
  #lastStream = 0;
  #nowMs: number;

  constructor(options: PeerOptions, restored: RestoredPeer, nowMs: number) {
    this.#options = options;
    this.#nowMs = nowMs;
    this.#history = new History(options, restored, this.#outbox);
    this.#mayVote = restored.mayVote;
    this.#role = this.#look();
    this.#reported = this.#describeRole();
    this.#outbox.report(this.#reported, this.#reason);
    this.#updateRole();
  }

  get id(): PeerId {
    return this.#options.id;
  }

  get state(): PeerState {
    if (this.#role.type === 'learning') return this.#role.learner.role;
    return this.#role.type;
  }

  get active(): boolean {
    return this.#describeRole().active;
  }

  get leader(): PeerId | null {
    return this.#describeRole().leader;
  }

  get epoch(): Epoch | null {
    return this.#describeRole().epoch;
  }

  /** False while this peer lacks txns that it had acknowledged. */
  get mayVote(): boolean {
    return this.#mayVote;
  }

  get acceptedEpoch(): Epoch {
    return this.#history.acceptedEpoch;
  }

  get currentEpoch(): Epoch {
    return this.#history.currentEpoch;
  }

  get lastLogged(): Zxid {
    return this.#history.lastLogged;
  }

  get lastCommitted(): Zxid {
    return this.#history.lastCommitted;
  }

  /** On a leader: the voters that have everything committed. Empty on others. */
  get syncedVoters(): readonly PeerId[] {
    return this.#role.type === 'leading' ? this.#role.leader.syncedVoters : [];
  }

  /** On a leader: all learners with a quorum connection, in any phase. Empty on others. */
  get learners(): Iterable<LearnerReport> {
    return this.#role.type === 'leading' ? this.#role.leader.learners : [];
  }

  /** On an active leader: the zxid of the next proposal; counter 0 means that the epoch has none left. */
  get nextZxid(): Zxid {
    if (this.#role.type !== 'leading') return this.#history.nextZxid(this.#history.currentEpoch);
    return this.#role.leader.nextZxid;
  }

  takeEffects(): PeerEffect[] {
    return this.#outbox.take();
  }

  step(input: PeerInput): void {
    switch (input.type) {
      case 'tick':
        this.#onTick(input.nowMs);
        break;
      case 'message':
        if (input.message.type === 'notification') this.#onNotification(input.from, input.message);
        else this.#onPacket(input.from, input.message.stream, input.message.packet);
        break;
      case 'linkUp':
        this.#onLinkUp(input.peer);
        break;
      case 'linkDown':
        this.#onLinkDown(input.peer);
        break;
      case 'synced':
        this.#history.onSynced(input.zxid);
        this.#onDurable();
        break;
      case 'truncated':
      case 'installed':
        this.#history.onRewritten(input.zxid);
        this.#onDurable();
        break;
      case 'propose':
        if (this.#role.type === 'leading') this.#role.leader.propose(input.batch);
        break;
      case 'sendToLeader':
        if (this.#role.type === 'learning') this.#role.learner.sendToLeader(input.packet);
        break;
      case 'sendToLearner':
        if (this.#role.type === 'leading') this.#role.leader.sendToLearner(input.learner, input.packet);
        break;
      default:
        unreachable(input);
    }
    this.#updateRole();
  }

  #onTick(nowMs: number): void {
    this.#nowMs = nowMs;
    if (this.#role.type === 'looking') this.#role.election.onTick(nowMs);
    else if (this.#role.type === 'leading') this.#role.leader.onTick(nowMs);
    else this.#role.learner.onTick(nowMs);
  }

  #onLinkUp(peer: PeerId): void {
    this.#links.add(peer);
    const role = this.#role;
    if (role.type === 'looking') role.election.onLinkUp(peer);
    // Both peers may have been elected while there was no link between them, but only one of them can have a quorum.
    else this.#outbox.notify(peer, this.#roleNotification(role.outcome));
  }

  #onLinkDown(peer: PeerId): void {
    this.#links.delete(peer);
    this.#earlyLearnerInfos.delete(peer);
    this.#notifications.delete(peer);
    const role = this.#role;
    if (role.type === 'looking') role.election.onLinkDown(peer);
    else if (role.type === 'leading') role.leader.onLinkDown(peer);
    else if (role.learner.leader === peer) this.#becomeLooking(`the link to its leader ${peer} went down`);
  }

  #onNotification(from: PeerId, notification: Notification): void {
    const role = this.#role;
    this.#notifications.set(from, notification);
    if (role.type === 'looking') {
      this.#rejectOutdated(from, notification, role.election.electionEpoch);
      return role.election.onNotification(from, notification);
    }
    if (role.type === 'leading') role.leader.checkSupport((voter) => this.#prefersAnother(voter, role.outcome));
    // Answer only peers that are looking: otherwise two peers could answer each other forever.
    if (notification.state === 'looking') this.#outbox.notify(from, this.#roleNotification(role.outcome));
  }

  /** This peer is in another round now, so a learner that follows it by an earlier one would wait in vain. */
  #rejectOutdated(from: PeerId, { state, leader, electionEpoch }: Notification, round: number): void {
    const early = this.#earlyLearnerInfos.get(from);
    if (early === undefined || state === 'looking' || leader !== this.id || electionEpoch === round) return;
    this.#earlyLearnerInfos.delete(from);
    this.#outbox.send(from, early.stream, { type: 'close' });
  }

  /**
   * Whether a voter has elected another leader than this peer, or is about to, with a better candidate or in a later
   * round.
   */
  #prefersAnother(voter: PeerId, { vote, ...won }: ElectionResult): boolean {
    const last = this.#notifications.get(voter);
    if (last === undefined || last.leader === this.id) return false;
    if (last.state !== 'looking' || last.electionEpoch > won.electionEpoch) return true;
    return last.electionEpoch === won.electionEpoch && isBetter(last, vote);
  }

  #roleNotification({ vote, electionEpoch }: ElectionResult): Notification {
    return notificationOf(this.state, { ...vote, peerEpoch: this.epoch ?? vote.peerEpoch }, electionEpoch);
  }

  #onPacket(from: PeerId, stream: number, packet: QuorumPacket): void {
    const role = this.#role;
    if (packet.type === 'followerInfo' || packet.type === 'observerInfo')
      return this.#onLearnerInfo(from, stream, packet);
    if (role.type === 'leading') return role.leader.onPacket(from, stream, packet);
    if (role.type === 'learning' && role.learner.leader === from && role.learner.stream === stream) {
      return role.learner.onPacket(packet);
    }
    if (packet.type === 'close' && this.#earlyLearnerInfos.get(from)?.stream === stream)
      this.#earlyLearnerInfos.delete(from);
  }

  #onLearnerInfo(from: PeerId, stream: number, packet: LearnerInfo): void {
    const role = this.#role;
    if (role.type === 'leading') return role.leader.onLearnerInfo(from, stream, packet);
    // It decided before this peer did, and may be right.
    if (role.type === 'looking') this.#earlyLearnerInfos.set(from, { stream, packet });
    else this.#outbox.send(from, stream, { type: 'close' });
  }

  #onDurable(): void {
    if (this.#role.type === 'leading') this.#role.leader.onDurable();
    else if (this.#role.type === 'learning') this.#role.learner.onDurable();
  }

  /** Changes the role if the step decided an election or made the role fail, and reports changes. */
  #updateRole(): void {
    for (;;) {
      const role = this.#role;
      if (role.type === 'looking') {
        this.#electionEpoch = role.election.electionEpoch;
        if (role.election.outcome === null) break;
        this.#takeRole(role.election.outcome);
      } else {
        const failure = role.type === 'leading' ? role.leader.failure : role.learner.failure;
        if (failure === null && !this.#hasRecovered(role)) break;
        this.#becomeLooking(failure ?? 'it has recovered its history and may vote again');
      }
      this.#report();
    }
    this.#report();
  }

  /** A peer that had lost txns has them all again, so it may vote, and joins once more as a voter. */
  #hasRecovered(role: Role): boolean {
    if (this.#mayVote || role.type !== 'learning' || !role.learner.isActive) return false;
    this.#mayVote = true;
    this.#outbox.push({ type: 'completeResync' });
    return true;
  }

  get #isVoter(): boolean {
    return this.#mayVote && this.#options.voters.includes(this.#options.id);
  }

  #takeRole(outcome: ElectionResult): void {
    const { leader } = outcome.vote;
    this.#reason = `a quorum elected ${leader} in round ${outcome.electionEpoch}`;
    const nowMs = this.#nowMs;
    if (leader !== this.#options.id) {
      this.#lastStream += 1;
      const role = this.#isVoter ? 'following' : 'observing';
      const start = { leader, role, stream: this.#lastStream, nowMs } as const;
      this.#role = {
        type: 'learning',
        learner: new Learner(this.#options, this.#history, this.#outbox, start),
        outcome,
      };
      for (const [from, { stream }] of this.#earlyLearnerInfos) this.#outbox.send(from, stream, { type: 'close' });
    } else {
      const leading = new Leader(this.#options, this.#history, this.#outbox, this.#links, nowMs);
      this.#role = { type: 'leading', leader: leading, outcome };
      for (const [from, { stream, packet }] of this.#earlyLearnerInfos) leading.onLearnerInfo(from, stream, packet);
      leading.checkSupport((voter) => this.#prefersAnother(voter, outcome));
    }
    this.#earlyLearnerInfos.clear();
    // Other voters may still count on this peer's earlier vote.
    for (const peer of this.#options.voters) {
      if (peer !== this.id) this.#outbox.notify(peer, this.#roleNotification(outcome));
    }
  }

  #becomeLooking(reason: string): void {
    this.#reason = reason;
    if (this.#role.type === 'leading') this.#role.leader.close();
    else if (this.#role.type === 'learning') this.#role.learner.close();
    this.#role = this.#look();
  }

  #look(): Role {
    this.#electionEpoch += 1;
    const candidate = this.#isVoter ? this.#options.id : null;
    const vote = initialVote(candidate, this.#history.lastLogged, this.#history.currentEpoch);
    const start = { vote, electionEpoch: this.#electionEpoch, nowMs: this.#nowMs };
    return { type: 'looking', election: new Election(this.#options, this.#outbox, this.#links, start) };
  }

  #report(): void {
    const role = this.#describeRole();
    const before = this.#reported;
    const isSame = role.state === before.state && role.active === before.active && role.leader === before.leader;
    if (isSame && role.epoch === before.epoch) return;
    this.#reported = role;
    this.#outbox.report(role, this.#reason);
  }

  #describeRole(): RoleReport {
    const role = this.#role;
    if (role.type === 'looking') {
      return { state: 'looking', active: false, leader: null, epoch: null, syncedBy: null };
    }
    if (role.type === 'leading') {
      const { isActive, epoch } = role.leader;
      const state = 'leading';
      return { state, active: isActive, leader: this.id, epoch: isActive ? epoch : null, syncedBy: null };
    }
    const { isActive, epoch, leader, role: state, syncedBy } = role.learner;
    return { state, active: isActive, leader, epoch: isActive ? epoch : null, syncedBy };
  }
}
