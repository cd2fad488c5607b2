/** Encodes the leader's txns as records of the log, and proposes them in batches: at the end of a turn, or when 64 KiB are full. */

import { Fifo } from '../../kit/fifo.ts';
import { JuteWriter } from '../../kit/jute-writer.ts';
import { COUNTER_MAX, counterOf, type Epoch, epochOf, type Zxid } from '../../kit/zxid.ts';
import { type LoggedTxn, writeTxnBody, writeTxnDigest, writeTxnHeader } from '../jute/txn.ts';
import { beginRecord, endRecord } from '../jute/txn-log.ts';
import type { Peer } from '../zab/peer.ts';

/** Batches are encoded one after another into memory of this size, and stay there. */
const MEMORY_BYTES = 64 << 10;
/** With less room than this, the batch is proposed and the next one gets new memory. */
const ROOM_BYTES = 4 << 10;

type LeadingPeer = Pick<Peer, 'nextZxid' | 'epoch' | 'step'>;

export class Proposals {
  readonly #peer: LeadingPeer;
  readonly #epoch: Epoch;
  readonly #writer = new JuteWriter(MEMORY_BYTES);
  /** Kept until they are committed, so that the leader need not decode what it has encoded. */
  readonly #outstanding = new Fifo<LoggedTxn>();
  /** Where the batch that is not proposed yet begins: in the writer, and by zxid. */
  #start = 0;
  #first: Zxid;
  #last: Zxid;

  /** @param peer  an active leader */
  constructor(peer: LeadingPeer) {
    this.#peer = peer;
    this.#first = peer.nextZxid;
    this.#last = (this.#first - 1) as Zxid;
    this.#epoch = epochOf(this.#first);
  }

  /** The zxid of the next txn; null if the epoch has none left. */
  get nextZxid(): Zxid | null {
    return counterOf(this.#last) === COUNTER_MAX ? null : ((this.#last + 1) as Zxid);
  }

  /** Txns that are not committed, oldest first. */
  outstanding(): Iterable<LoggedTxn> {
    return this.#outstanding.items();
  }

  /** @param logged  has the zxid `nextZxid` */
  add(logged: LoggedTxn): void {
    const writer = this.#writer;
    const start = beginRecord(writer);
    writeTxnHeader(writer, logged.header);
    writeTxnBody(writer, logged.txn);
    if (logged.digest !== null) writeTxnDigest(writer, logged.digest);
    endRecord(writer, start);
    this.#outstanding.push(logged);
    if (writer.length > MEMORY_BYTES) this.#proposeAlone(start, logged.header.zxid);
    else this.#last = logged.header.zxid;
    if (writer.length + ROOM_BYTES <= MEMORY_BYTES) return;
    this.flush();
    writer.detach(MEMORY_BYTES);
    this.#start = 0;
  }

  /** Proposes what was added since the last call. */
  flush(): void {
    if (this.#last >= this.#first) this.#propose(this.#writer.view(this.#start));
  }

  /** The decoded form of a txn that is now committed, if this leader made it. */
  take(zxid: Zxid): LoggedTxn | null {
    const oldest = this.#outstanding.peek();
    if (oldest === undefined || oldest.header.zxid !== zxid) return null;
    this.#outstanding.shift();
    return oldest;
  }

  /**
   * A txn that has outgrown the memory. Together with others it could exceed the largest write to a log. Both are copied out of the
   * enlarged memory, so that they hold no more than their size.
   */
  #proposeAlone(start: number, zxid: Zxid): void {
    const records = this.#writer.view(this.#start);
    const before = start - this.#start;
    if (before > 0) this.#propose(Buffer.from(records.subarray(0, before)));
    this.#last = zxid;
    this.#propose(Buffer.from(records.subarray(before)));
  }

  #propose(records: Uint8Array): void {
    const batch = { first: this.#first, last: this.#last, records };
    this.#first = (this.#last + 1) as Zxid;
    this.#start += records.length;
    // The peer may have lost its role a moment ago. Clients submit their requests to the next leader again.
    if (this.#peer.epoch === this.#epoch) this.#peer.step({ type: 'propose', batch });
  }
}
