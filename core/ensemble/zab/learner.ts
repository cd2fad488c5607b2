/**
 * The following and observing roles: the learner's side of discovery, synchronisation and broadcast (Learner, Follower,
 * Observer).
 *
 *     connecting ──leaderInfo──▶ accepted ──diff | trunc | snap──▶ synchronising ──newLeader──▶ flushing
 *                                                                                                  │ all durable: ack
 *     active ◀──upToDate, and the tree shows only committed txns── acknowledged ◀──────────────────┘
 *
 * It must never acknowledge what is not durable, acknowledge an epoch before its acceptedEpoch is on disk, or apply a
 * commit before its history is known to be the leader's.
 */

import type { PeerId } from '../../kit/ids.ts';
import { counterOf, type Epoch, epochOf, firstZxidOf, formatZxid, ZXID_ZERO, type Zxid } from '../../kit/zxid.ts';
import type { QuorumPacket } from '../jute/quorum.ts';
import { isIntact, type TxnBatch } from '../jute/txn-batch.ts';
import type { Outbox, RoleReport } from './effects.ts';
import type { History } from './history.ts';
import type { PeerOptions } from './options.ts';

type LearnerRole = 'following' | 'observing';
export type LearnerPhase =
  'connecting' | 'accepted' | 'snapshot' | 'synchronising' | 'flushing' | 'acknowledged' | 'active';

export class Learner {
  readonly leader: PeerId;
  readonly role: LearnerRole;
  readonly stream: number;
  readonly #options: PeerOptions;
  readonly #history: History;
  readonly #outbox: Outbox;
  #phase: LearnerPhase = 'connecting';
  #epoch: Epoch | null = null;
  #syncedBy: RoleReport['syncedBy'] = null;
  /** The last commit of the leader; applied once this peer is up to date. */
  #commitZxid = ZXID_ZERO;
  #isUpToDate = false;
  #ackedZxid = ZXID_ZERO;
  #snapshotZxid = ZXID_ZERO;
  #lastHeardMs: number;
  #nowMs: number;
  #failure: string | null = null;

  constructor(
    options: PeerOptions,
    history: History,
    outbox: Outbox,
    start: { readonly leader: PeerId; readonly role: LearnerRole; readonly stream: number; readonly nowMs: number },
  ) {
    this.#options = options;
    this.#history = history;
    this.#outbox = outbox;
    this.leader = start.leader;
    this.stream = start.stream;
    this.#nowMs = start.nowMs;
    this.#lastHeardMs = start.nowMs;
    this.role = start.role;
    const { acceptedEpoch } = history;
    this.#send({ type: this.role === 'following' ? 'followerInfo' : 'observerInfo', acceptedEpoch });
  }

  /** Why this peer no longer follows; null while it does. */
  get failure(): string | null {
    return this.#failure;
  }

  get isActive(): boolean {
    return this.#phase === 'active';
  }

  get epoch(): Epoch | null {
    return this.#epoch;
  }

  get syncedBy(): RoleReport['syncedBy'] {
    return this.#syncedBy;
  }

  onTick(nowMs: number): void {
    this.#nowMs = nowMs;
    const { initLimitMs, syncLimitMs } = this.#options;
    const isSynchronised = this.#phase === 'acknowledged' || this.#phase === 'active';
    if (nowMs - this.#lastHeardMs >= (isSynchronised ? syncLimitMs : initLimitMs))
      this.#fail('the leader was silent for too long');
  }

  onPacket(packet: QuorumPacket): void {
    this.#lastHeardMs = this.#nowMs;
    switch (packet.type) {
      case 'leaderInfo':
        return this.#onLeaderInfo(packet.epoch);
      case 'diff':
        return this.#onDiff();
      case 'trunc':
        return this.#onTrunc(packet.zxid);
      case 'snap':
        return this.#onSnap(packet.zxid);
      case 'snapshotChunk':
        return this.#onSnapshotChunk(packet);
      case 'proposal':
        return this.#onProposal(packet.batch);
      case 'inform':
        return this.#onInform(packet.batch);
      case 'commit':
        return this.#onCommit(packet.zxid);
      case 'newLeader':
        return this.#onNewLeader(packet.zxid);
      case 'upToDate':
        return this.#onUpToDate();
      case 'ping':
        this.#ackProposals();
        return this.#send({ type: 'ping', zxid: packet.zxid, sessions: [] });
      case 'close':
        return this.#fail('the leader closed the connection');
      case 'sync':
      case 'revalidated':
        if (this.isActive) this.#outbox.push({ type: 'deliver', from: this.leader, packet });
        return;
      default:
        return this.#fail(`the leader sent ${packet.type}`);
    }
  }

  /** Packets of the server layer are sent only while this peer is synchronised with the leader. */
  sendToLeader(packet: QuorumPacket): void {
    if (this.isActive) this.#send(packet);
  }

  /** More of the log is durable, or a truncation or installation has ended. */
  onDurable(): void {
    if (this.#phase === 'flushing') this.#maybeAckNewLeader();
    // The leader does not wait for what is committed already: that ack goes with the next ping.
    else if (this.#history.lastSynced > this.#commitZxid) this.#ackProposals();
  }

  close(): void {
    this.#send({ type: 'close' });
  }

  #onLeaderInfo(epoch: Epoch): void {
    if (this.#phase !== 'connecting') return this.#fail('the leader sent leaderInfo twice');
    const { acceptedEpoch, currentEpoch, lastLogged } = this.#history;
    if (epoch < acceptedEpoch)
      return this.#fail(`the leader's epoch ${epoch} is older than the accepted epoch ${acceptedEpoch}`);
    this.#epoch = epoch;
    this.#phase = 'accepted';
    if (epoch > acceptedEpoch) this.#history.acceptEpoch(epoch);
    // This peer has accepted the epoch before, perhaps from another leader that failed: this ack must not count again.
    this.#send({ type: 'ackEpoch', lastZxid: lastLogged, currentEpoch: epoch > acceptedEpoch ? currentEpoch : -1 });
  }

  #onDiff(): void {
    if (!this.#expects('accepted', 'diff')) return;
    this.#syncedBy = 'diff';
    this.#phase = 'synchronising';
  }

  #onTrunc(zxid: Zxid): void {
    if (!this.#expects('accepted', 'trunc')) return;
    this.#syncedBy = 'trunc';
    this.#phase = 'synchronising';
    if (zxid < this.#history.lastLogged) this.#history.truncate(zxid);
  }

  #onSnap(zxid: Zxid): void {
    if (!this.#expects('accepted', 'snap')) return;
    this.#syncedBy = 'snap';
    this.#snapshotZxid = zxid;
    this.#phase = 'snapshot';
  }

  #onSnapshotChunk({ bytes, last, consistentFrom }: QuorumPacket & { readonly type: 'snapshotChunk' }): void {
    if (!this.#expects('snapshot', 'snapshotChunk')) return;
    const zxid = this.#snapshotZxid;
    if (last) {
      this.#phase = 'synchronising';
      this.#history.install(zxid);
    }
    this.#outbox.push({ type: 'receiveSnapshot', bytes, last, zxid, consistentFrom });
  }

  #onProposal(batch: TxnBatch): void {
    const { first: zxid } = batch;
    if (!this.#isReceiving) return this.#fail('the leader proposed before synchronising');
    if (!this.#history.isNext(zxid)) return this.#fail(`the leader's proposal ${formatZxid(zxid)} leaves a gap`);
    if (!isIntact(batch)) return this.#fail(`the leader's proposal ${formatZxid(zxid)} is damaged`);
    this.#history.append(batch);
  }

  /** Txns that are already committed, sent to observers. */
  #onInform(batch: TxnBatch): void {
    this.#onProposal(batch);
    if (this.#failure === null) this.#onCommit(batch.last);
  }

  #onCommit(zxid: Zxid): void {
    if (!this.#isReceiving) return this.#fail('the leader committed before synchronising');
    if (zxid > this.#history.lastLogged)
      return this.#fail(`the leader committed ${formatZxid(zxid)}, which was never proposed here`);
    if (zxid > this.#commitZxid) this.#commitZxid = zxid;
    if (this.isActive) this.#history.commitThrough(this.#commitZxid);
    else this.#maybeServe();
  }

  #onNewLeader(zxid: Zxid): void {
    if (!this.#expects('synchronising', 'newLeader')) return;
    if (epochOf(zxid) !== this.#epoch)
      return this.#fail(`the leader sent newLeader for epoch ${epochOf(zxid)} instead of ${this.#epoch}`);
    this.#phase = 'flushing';
    this.#maybeAckNewLeader();
  }

  // This ack promises that the leader's whole history is on this disk, and that this peer has entered its epoch.
  #maybeAckNewLeader(): void {
    const epoch = this.#epoch;
    if (epoch === null || !this.#history.isDurable) return;
    this.#history.enterEpoch(epoch);
    this.#phase = 'acknowledged';
    this.#ackedZxid = firstZxidOf(epoch);
    this.#send({ type: 'ack', zxid: this.#ackedZxid });
    this.#ackProposals();
  }

  #onUpToDate(): void {
    if (!this.#expects('acknowledged', 'upToDate')) return;
    this.#isUpToDate = true;
    this.#maybeServe();
  }

  // After a restart the tree shows the whole log, but clients must not see what the leader has not committed yet.
  #maybeServe(): void {
    const { lastCommitted } = this.#history;
    // The first zxid of an epoch, with counter 0, has no txn.
    const isCovered = lastCommitted <= this.#commitZxid || counterOf(lastCommitted) === 0;
    if (!this.#isUpToDate || !isCovered) return;
    this.#phase = 'active';
    this.#history.commitThrough(this.#commitZxid);
  }

  #ackProposals(): void {
    const { lastSynced } = this.#history;
    if (this.role === 'observing' || (this.#phase !== 'acknowledged' && this.#phase !== 'active')) return;
    if (lastSynced <= this.#ackedZxid) return;
    this.#ackedZxid = lastSynced;
    this.#send({ type: 'ack', zxid: lastSynced });
  }

  get #isReceiving(): boolean {
    return this.#phase !== 'connecting' && this.#phase !== 'accepted' && this.#phase !== 'snapshot';
  }

  #expects(phase: LearnerPhase, packetType: string): boolean {
    if (this.#phase === phase) return true;
    this.#fail(`the leader sent ${packetType} while this peer was ${this.#phase}`);
    return false;
  }

  #fail(reason: string): void {
    this.#failure ??= reason;
  }

  #send(packet: QuorumPacket): void {
    this.#outbox.send(this.leader, this.stream, packet);
  }
}
