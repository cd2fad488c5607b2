/**
 * Fast leader election (FastLeaderElection.lookForLeader): peers exchange votes in numbered rounds until a quorum votes
 * for the same peer.
 *
 * In: notifications, links, time. Out: notifications, and the outcome. Never touches the log.
 *
 * ZooKeeper waits 200 ms after a quorum agrees, in case a better vote is on its way. Here the wait ends as soon as
 * every voter with a working link has voted: no better vote can come then (core/SPEC.md, D4).
 */

import type { PeerId } from '../../kit/ids.ts';
import { backoffMs } from '../../kit/retry.ts';
import type { Epoch, Zxid } from '../../kit/zxid.ts';
import type { Notification, PeerState } from '../jute/quorum.ts';
import type { Outbox } from './effects.ts';
import type { PeerOptions } from './options.ts';
import { isQuorum } from './quorum.ts';

/** A vote names a candidate and the end of its history (FastLeaderElection, Vote). */
export interface Vote {
  /** Null from a peer without a vote. */
  readonly leader: PeerId | null;
  readonly zxid: Zxid;
  readonly peerEpoch: Epoch;
}

/** The longest history in the latest epoch wins; the larger id breaks a tie. */
export function isBetter(a: Vote, b: Vote): boolean {
  if (a.peerEpoch !== b.peerEpoch) return a.peerEpoch > b.peerEpoch;
  if (a.zxid !== b.zxid) return a.zxid > b.zxid;
  return (a.leader ?? -1) > (b.leader ?? -1);
}

function isSameVote(a: Vote, b: Vote): boolean {
  return a.leader === b.leader && a.zxid === b.zxid && a.peerEpoch === b.peerEpoch;
}

export interface ElectionResult {
  readonly vote: Vote & { readonly leader: PeerId };
  readonly electionEpoch: number;
}

interface HeardVote {
  readonly vote: Vote;
  readonly state: PeerState;
  readonly electionEpoch: number;
}

export class Election {
  readonly #options: PeerOptions;
  readonly #outbox: Outbox;
  readonly #links: ReadonlySet<PeerId>;
  readonly #initialVote: Vote;
  readonly #mayVote: boolean;
  /** Votes of the current round. */
  readonly #received = new Map<PeerId, HeardVote>();
  /** Votes of peers that have elected a leader, in any round. */
  readonly #decided = new Map<PeerId, HeardVote>();
  readonly #abstaining = new Set<PeerId>();
  #electionEpoch: number;
  #proposal: Vote;
  #finalizeAtMs: number | null = null;
  #resendAtMs: number;
  #resends = 0;
  #nowMs: number;
  #outcome: ElectionResult | null = null;

  constructor(
    options: PeerOptions,
    outbox: Outbox,
    links: ReadonlySet<PeerId>,
    start: { readonly vote: Vote; readonly electionEpoch: number; readonly nowMs: number },
  ) {
    this.#options = options;
    this.#outbox = outbox;
    this.#links = links;
    this.#initialVote = start.vote;
    this.#proposal = start.vote;
    this.#mayVote = start.vote.leader !== null;
    this.#electionEpoch = start.electionEpoch;
    this.#nowMs = start.nowMs;
    this.#resendAtMs = start.nowMs + options.notificationMinMs;
    this.#broadcast();
    this.#maybeDecide();
  }

  get electionEpoch(): number {
    return this.#electionEpoch;
  }

  /** Set once, when this election is over. */
  get outcome(): ElectionResult | null {
    return this.#outcome;
  }

  onTick(nowMs: number): void {
    this.#nowMs = nowMs;
    if (this.#finalizeAtMs !== null && nowMs >= this.#finalizeAtMs)
      return this.#canReach(this.#proposal.leader) ? this.#decide() : this.#restart();
    if (nowMs < this.#resendAtMs) return;
    this.#resends += 1;
    this.#broadcast();
  }

  onLinkUp(peer: PeerId): void {
    this.#outbox.notify(peer, this.#notification());
  }

  /** No longer waits for a lost peer, and drops its vote. */
  onLinkDown(peer: PeerId): void {
    this.#received.delete(peer);
    this.#decided.delete(peer);
    this.#abstaining.delete(peer);
    if (this.#proposal.leader === peer) this.#restart();
    else this.#maybeDecide();
  }

  onNotification(from: PeerId, notification: Notification): void {
    if (this.#outcome !== null) return;
    const { state, electionEpoch } = notification;
    const vote: Vote = { leader: notification.leader, zxid: notification.zxid, peerEpoch: notification.peerEpoch };
    if (!this.#isVoter(from) || vote.leader === null || state === 'observing') return this.#onAbstention(from, state);
    this.#abstaining.delete(from);
    if (state === 'looking') this.#onLooking(from, { vote, state, electionEpoch });
    else this.#onDecided(from, { vote, state, electionEpoch });
  }

  /**
   * The sender is an observer, or a voter that may not vote now. It wants to know the leader; nobody waits for its
   * vote.
   */
  #onAbstention(from: PeerId, state: PeerState): void {
    // Only voters answer, and only peers that are looking; otherwise two peers could answer each other forever.
    if (this.#mayVote && state === 'looking') this.#outbox.notify(from, this.#notification());
    if (this.#abstaining.has(from)) return;
    this.#abstaining.add(from);
    this.#received.delete(from);
    this.#decided.delete(from);
    this.#maybeDecide();
  }

  #onLooking(from: PeerId, heard: HeardVote): void {
    if (heard.electionEpoch < this.#electionEpoch) {
      // A voter has no use for the round of a peer without a vote, and would only answer with its own again.
      if (this.#mayVote) this.#outbox.notify(from, this.#notification());
      return;
    }
    // It is looking again, so it has left its leader.
    this.#decided.delete(from);
    if (heard.electionEpoch > this.#electionEpoch) {
      this.#electionEpoch = heard.electionEpoch;
      this.#received.clear();
      this.#adopt(isBetter(heard.vote, this.#initialVote) ? heard.vote : this.#initialVote);
    } else if (isBetter(heard.vote, this.#proposal)) {
      this.#adopt(heard.vote);
    } else if (this.#received.get(from)?.state !== 'looking') {
      // It may still have had a leader when this round's votes were sent, and answered them instead of counting them.
      // Without this reply, once per peer and round, it would wait for the timer.
      this.#outbox.notify(from, this.#notification());
    }
    this.#received.set(from, heard);
    this.#maybeDecide();
  }

  #onDecided(from: PeerId, heard: HeardVote): void {
    this.#decided.set(from, heard);
    if (heard.electionEpoch === this.#electionEpoch) {
      this.#received.set(from, heard);
      if (this.#agree(this.#received, heard) && this.#isLeading(this.#received, heard)) return this.#join(heard);
    }
    if (this.#agree(this.#decided, heard) && this.#isLeading(this.#decided, heard)) return this.#join(heard);
    this.#maybeDecide();
  }

  #adopt(vote: Vote): void {
    this.#proposal = vote;
    this.#finalizeAtMs = null;
    this.#broadcast();
  }

  #maybeDecide(): void {
    if (this.#outcome !== null) return;
    if (!this.#hasQuorum()) {
      this.#finalizeAtMs = null;
      return;
    }
    const isUnanimous = this.#options.voters.every((voter) => this.#hasVoted(voter));
    if (isUnanimous && this.#canReach(this.#proposal.leader)) this.#decide();
    else this.#finalizeAtMs ??= this.#nowMs + this.#options.finalizeWaitMs;
  }

  #hasVoted(voter: PeerId): boolean {
    const isWaitedFor = voter !== this.#options.id && this.#links.has(voter);
    return !isWaitedFor || this.#received.has(voter) || this.#decided.has(voter) || this.#abstaining.has(voter);
  }

  #hasQuorum(): boolean {
    return isQuorum(this.#options.voters, (voter) => {
      if (voter === this.#options.id) return this.#mayVote;
      const heard = this.#received.get(voter);
      return heard !== undefined && isSameVote(heard.vote, this.#proposal);
    });
  }

  /** Whether a quorum names the same leader and epoch. Zxid and round may differ among peers that have decided. */
  #agree(votes: ReadonlyMap<PeerId, HeardVote>, { vote }: HeardVote): boolean {
    return isQuorum(this.#options.voters, (voter) => {
      const heard = votes.get(voter);
      return heard !== undefined && heard.vote.leader === vote.leader && heard.vote.peerEpoch === vote.peerEpoch;
    });
  }

  // Followers may name a leader that has died since, so the leader itself must say that it leads.
  #isLeading(votes: ReadonlyMap<PeerId, HeardVote>, { vote, electionEpoch }: HeardVote): boolean {
    if (vote.leader === this.#options.id) return electionEpoch === this.#electionEpoch;
    return vote.leader !== null && this.#canReach(vote.leader) && votes.get(vote.leader)?.state === 'leading';
  }

  #canReach(leader: Vote['leader']): boolean {
    return leader === this.#options.id || (leader !== null && this.#links.has(leader));
  }

  /** Starts a new round, because the candidate cannot be reached and its vote would keep winning this one. */
  #restart(): void {
    this.#electionEpoch += 1;
    this.#received.clear();
    this.#adopt(this.#initialVote);
    this.#maybeDecide();
  }

  #decide(): void {
    const { leader } = this.#proposal;
    if (leader === null) return;
    this.#outcome = { vote: { ...this.#proposal, leader }, electionEpoch: this.#electionEpoch };
  }

  #join({ vote, electionEpoch }: HeardVote): void {
    if (vote.leader === null) return;
    this.#electionEpoch = electionEpoch;
    this.#outcome = { vote: { ...vote, leader: vote.leader }, electionEpoch };
  }

  #isVoter(peer: PeerId): boolean {
    return this.#options.voters.includes(peer);
  }

  #broadcast(): void {
    const { id, voters, observers, notificationMinMs: delayMs, notificationMaxMs: maxDelayMs } = this.#options;
    this.#resendAtMs = this.#nowMs + backoffMs({ delayMs, maxDelayMs }, this.#resends + 1);
    for (const peer of voters) if (peer !== id) this.#outbox.notify(peer, this.#notification());
    for (const peer of observers) if (peer !== id) this.#outbox.notify(peer, this.#notification());
  }

  #notification(): Notification {
    // A peer without a vote must not repeat the votes of others, or they would count twice.
    const vote = this.#mayVote ? this.#proposal : this.#initialVote;
    return notificationOf('looking', vote, this.#electionEpoch);
  }
}

export function notificationOf(state: PeerState, vote: Vote, electionEpoch: number): Notification {
  return { type: 'notification', state, ...vote, electionEpoch };
}

/** A voter first proposes itself; a peer without a vote proposes nobody. */
export function initialVote(candidate: PeerId | null, zxid: Vote['zxid'], currentEpoch: Epoch): Vote {
  return { leader: candidate, zxid, peerEpoch: currentEpoch };
}
