/**
 * The interface of the consensus core: what happens to a peer (`PeerInput`), and what it wants done (`PeerEffect`).
 *
 * Perform effects strictly in order. A crash may strike between any two of them. `saveAcceptedEpoch` and
 * `saveCurrentEpoch` must be durable before the next effect is performed. `append` need only be written; the input
 * `synced` reports when it is durable. `truncate` and `receiveSnapshot` may take their time; the inputs `truncated` and
 * `installed` report their end.
 */

import type { PeerId } from '../../kit/ids.ts';
import type { Epoch, Zxid } from '../../kit/zxid.ts';
import type { Notification, PeerMessage, PeerState, QuorumPacket } from '../jute/quorum.ts';
import type { TxnBatch } from '../jute/txn-batch.ts';

export type PeerInput =
  /** The host's monotonic clock, in whole milliseconds. Never goes back; may jump. */
  | { readonly type: 'tick'; readonly nowMs: number }
  | { readonly type: 'message'; readonly from: PeerId; readonly message: PeerMessage }
  /** The link to this peer is up (again). Links are FIFO; what was sent before a `linkDown` may be lost. */
  | { readonly type: 'linkUp'; readonly peer: PeerId }
  /** The peer's thread has ended, or its link was cut. Reported at once, without a timeout. */
  | { readonly type: 'linkDown'; readonly peer: PeerId }
  /** Every entry up to and including `zxid` is durable in this peer's log. Reported in the order of the effects. */
  | { readonly type: 'synced'; readonly zxid: Zxid }
  /** The truncation is done and durable, and so is the log before it. */
  | { readonly type: 'truncated'; readonly zxid: Zxid }
  | { readonly type: 'installed'; readonly zxid: Zxid }
  /** Leader only: the next txns; the first zxid must be `nextZxid`. */
  | { readonly type: 'propose'; readonly batch: TxnBatch }
  /** A packet of the server layer for the leader (request, revalidate); dropped if there is no leader. */
  | { readonly type: 'sendToLeader'; readonly packet: QuorumPacket }
  /** A packet of the server layer for a learner of this leader (revalidated, sync); dropped if the learner is gone. */
  | { readonly type: 'sendToLearner'; readonly learner: PeerId; readonly packet: QuorumPacket };

export type PeerEffect =
  | { readonly type: 'send'; readonly to: PeerId; readonly message: PeerMessage }
  /** Write to the txn log, after all earlier entries. */
  | { readonly type: 'append'; readonly batch: TxnBatch }
  | { readonly type: 'saveAcceptedEpoch'; readonly epoch: Epoch }
  | { readonly type: 'saveCurrentEpoch'; readonly epoch: Epoch }
  /** Remove all log records after `zxid`. If the tree had applied one of them, the host reloads the tree from disk. */
  | { readonly type: 'truncate'; readonly zxid: Zxid }
  /** Stream the tree to a learner in snapshotChunk packets, before anything sent later on this stream. */
  | { readonly type: 'streamSnapshot'; readonly to: PeerId; readonly stream: number }
  /** A snapshotChunk has arrived. After the last, replace the tree, the snapshot files and the log, durably. */
  | {
      readonly type: 'receiveSnapshot';
      readonly bytes: Uint8Array;
      readonly last: boolean;
      readonly zxid: Zxid;
      /** With the last chunk: the tree is consistent once this txn is applied. */
      readonly consistentFrom: Zxid;
    }
  /** This peer has all committed txns again: record durably that it may vote. */
  | { readonly type: 'completeResync' }
  /** Apply to the tree. Each txn comes exactly once, in zxid order. */
  | { readonly type: 'commit'; readonly batch: TxnBatch }
  /**
   * This peer's role has changed, with the reason in words. `active` means synchronised with a quorum, so it may serve
   * clients.
   */
  | { readonly type: 'role'; readonly role: RoleReport; readonly reason: string }
  /** A packet of the server layer has arrived, from the leader or from a learner of this leader. */
  | { readonly type: 'deliver'; readonly from: PeerId; readonly packet: QuorumPacket };

export interface RoleReport {
  readonly state: PeerState;
  readonly active: boolean;
  /** The leader that this peer follows, or itself; null while looking. */
  readonly leader: PeerId | null;
  /** The epoch being served; null while not active. */
  readonly epoch: Epoch | null;
  /**
   * How the leader last brought this peer up to date: by extending its log (DIFF), truncating it (TRUNC), or replacing
   * its tree (SNAP).
   */
  readonly syncedBy: 'diff' | 'trunc' | 'snap' | null;
}

/** Collects the effects of a step, in order. */
export class Outbox {
  #effects: PeerEffect[] = [];

  push(effect: PeerEffect): void {
    this.#effects.push(effect);
  }

  notify(to: PeerId, message: Notification): void {
    this.#effects.push({ type: 'send', to, message });
  }

  send(to: PeerId, stream: number, packet: QuorumPacket): void {
    this.#effects.push({ type: 'send', to, message: { type: 'packet', stream, packet } });
  }

  report(role: RoleReport, reason: string): void {
    this.#effects.push({ type: 'role', role, reason });
  }

  take(): PeerEffect[] {
    const effects = this.#effects;
    if (effects.length > 0) this.#effects = [];
    return effects;
  }
}
