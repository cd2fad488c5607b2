/**
 * The last commits and what they changed, for clients that reconnect, or begin to follow from an earlier zxid. In: the
 * changes of each txn as it is applied, with the ACLs that protect them. Out: the commits after a zxid, in order, or
 * the answer that they are gone.
 *
 * Commits are encoded into chunks, so the garbage collector sees a few dozen buffers and not ten thousand commits. A
 * full chunk is sealed, and the oldest chunks are dropped when the total exceeds a bound. There is never a gap: the
 * history has every commit after `oldest`. Commits that changed no znode (sessions, errors) are not stored.
 *
 *     commit  long zxid; long time; int changes; then for each: int acl; int parentAcl; and a Change (core/ensemble/jute/follow.ts)
 */

import { invariant } from '../../kit/assert.ts';
import { JuteReader } from '../../kit/jute-reader.ts';
import { JuteWriter } from '../../kit/jute-writer.ts';
import { toZxid, ZXID_ZERO, type Zxid } from '../../kit/zxid.ts';
import type { Acl } from '../jute/acl.ts';
import { readFollowedChange, writeFollowedChange } from '../jute/follow.ts';
import { EventType } from '../jute/request.ts';

export interface HistoryBounds {
  /** Number of commits. Default 10 000. */
  readonly historyCount: number;
  /** Total bytes. Default 8 MiB. At the bound the oldest chunk is dropped, a sixteenth of the total. */
  readonly historyBytes: number;
}

export const HISTORY_DEFAULTS: HistoryBounds = Object.freeze({ historyCount: 10_000, historyBytes: 8 << 20 });

/** One znode that a commit changed. */
export interface CommittedChange {
  /** One of nodeCreated, nodeDeleted, nodeDataChanged. */
  readonly type: number;
  readonly path: string;
  /** The znode's ACL; for a deletion, its last one. */
  readonly acl: readonly Acl[];
  /** The parent's ACL, which decides who may learn the name. For a change of data, the znode's own. */
  readonly parentAcl: readonly Acl[];
  /** The encoded Change (core/ensemble/jute/follow.ts) is at `bytes[start…end)`; valid until the next commit. */
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
}

export interface Commit {
  readonly zxid: Zxid;
  /** The leader's clock, milliseconds since 1970. */
  readonly timeMs: number;
  readonly changes: readonly CommittedChange[];
}

interface Chunk {
  readonly bytes: Uint8Array;
  readonly count: number;
  readonly lastZxid: Zxid;
  readonly acls: readonly (readonly Acl[])[];
}

/** How many chunks make up the total. */
const CHUNK_SHARE = 16;
/** The memory of a chunk is a multiple of this, so that the next one fits although it is a little longer. */
const MEMORY_STEP = 1 << 14;
const COUNT_AT = 16;
const NO_DATA_VERSION = 0;

export class CommitHistory {
  readonly bounds: HistoryBounds;
  readonly #sealed: Chunk[] = [];
  readonly #open = new JuteWriter();
  #openCount = 0;
  #spare: ArrayBufferLike | null = null;
  /** The ACLs that commits in the open chunk refer to by number. */
  #openAcls = new AclNumbers();
  #openLast: Zxid = ZXID_ZERO;
  #sealedCount = 0;
  #sealedBytes = 0;
  #oldest: Zxid = ZXID_ZERO;
  /** Where the current commit begins in the open chunk; -1 if none is being recorded. */
  #begin = -1;
  /** Where the last recorded commit begins. */
  #lastBegin = 0;
  #zxid: Zxid = ZXID_ZERO;
  #timeMs = 0;
  #changes = 0;

  constructor(bounds: Partial<HistoryBounds> = {}) {
    this.bounds = { ...HISTORY_DEFAULTS, ...bounds };
  }

  /** The history has every commit after this one. */
  get oldest(): Zxid {
    return this.#oldest;
  }

  get count(): number {
    return this.#sealedCount + this.#openCount;
  }

  get bytes(): number {
    return this.#sealedBytes + this.#open.length;
  }

  /** Clears the history, and records from the commit after `zxid` on. */
  startAfter(zxid: Zxid): void {
    this.#sealed.length = 0;
    this.#sealedCount = 0;
    this.#sealedBytes = 0;
    this.#resetOpen();
    this.#oldest = zxid;
  }

  /**
   * A txn is about to be applied. It is recorded only if it is after `oldest`: otherwise its changes may be incomplete.
   */
  begin(zxid: Zxid, timeMs: number): void {
    this.#begin = zxid > this.#oldest ? this.#open.length : -1;
    this.#zxid = zxid;
    this.#timeMs = timeMs;
    this.#changes = 0;
  }

  onCreated(path: string, data: Uint8Array | null, acl: readonly Acl[], parentAcl: readonly Acl[]): void {
    this.#record({ type: EventType.nodeCreated, path, version: NO_DATA_VERSION, data }, acl, parentAcl);
  }

  onDataChanged(path: string, change: { data: Uint8Array | null; version: number }, acl: readonly Acl[]): void {
    const { data, version } = change;
    this.#record({ type: EventType.nodeDataChanged, path, version, data }, acl, acl);
  }

  onDeleted(path: string, acl: readonly Acl[], parentAcl: readonly Acl[]): void {
    this.#record({ type: EventType.nodeDeleted, path, version: NO_DATA_VERSION, data: null }, acl, parentAcl);
  }

  /** The txn has been applied. @returns whether any change was recorded */
  end(): boolean {
    const start = this.#begin;
    this.#begin = -1;
    if (start < 0 || this.#changes === 0) return false;
    this.#open.patchInt(start + COUNT_AT, this.#changes);
    this.#openCount += 1;
    this.#openLast = this.#zxid;
    this.#lastBegin = start;
    return true;
  }

  /** The commit that `end` has just recorded; valid until `trim`. */
  last(): Commit {
    const bytes = this.#open.view();
    return readCommit(new JuteReader(bytes, this.#lastBegin, bytes.length), this.#openAcls.lists);
  }

  /**
   * Visits the commits after `after` in order, at most `countMax`.
   * @returns the zxid of the last one visited, to continue from; `after` if none was; null if some were dropped
   */
  read(after: Zxid, countMax: number, visit: (commit: Commit) => void): Zxid | null {
    if (after < this.#oldest) return null;
    let last = after;
    let left = countMax;
    const take = (commit: Commit): boolean => {
      if (left <= 0) return false;
      left -= 1;
      last = commit.zxid;
      visit(commit);
      return true;
    };
    for (const chunk of this.#sealed) {
      if (chunk.lastZxid > last && !eachAfter(chunk.bytes, chunk.acls, after, take)) return last;
    }
    eachAfter(this.#open.view(), this.#openAcls.lists, after, take);
    return last;
  }

  /** Enforces the bounds. Views of the last commit are invalid afterwards. */
  trim(): void {
    const { historyBytes, historyCount } = this.bounds;
    const isFull = this.#open.length * CHUNK_SHARE >= historyBytes || this.#openCount * CHUNK_SHARE >= historyCount;
    if (!isFull) return;
    this.#seal();
    while (this.#sealedBytes > historyBytes || this.#sealedCount > historyCount) this.#dropOldest();
  }

  #record(change: Parameters<typeof writeFollowedChange>[1], acl: readonly Acl[], parentAcl: readonly Acl[]): void {
    if (this.#begin < 0) return;
    const writer = this.#open;
    if (this.#changes === 0) {
      writer.writeLong(this.#zxid);
      writer.writeLong(this.#timeMs);
      writer.writeInt(0);
    }
    this.#changes += 1;
    writer.writeInt(this.#openAcls.numberOf(acl));
    writer.writeInt(this.#openAcls.numberOf(parentAcl));
    writeFollowedChange(writer, change);
  }

  #seal(): void {
    const bytes = this.#keep(this.#open.view());
    this.#sealed.push({ bytes, count: this.#openCount, lastZxid: this.#openLast, acls: this.#openAcls.lists });
    this.#sealedBytes += bytes.length;
    this.#sealedCount += this.#openCount;
    this.#resetOpen();
  }

  /** Copies into the memory of the last chunk that was dropped. With new memory for each, V8 collected its whole heap far more often. */
  #keep(content: Uint8Array): Uint8Array {
    const spare = this.#spare;
    this.#spare = null;
    const size = Math.ceil(content.length / MEMORY_STEP) * MEMORY_STEP;
    const memory = spare !== null && spare.byteLength >= content.length ? spare : new ArrayBuffer(size);
    const bytes = new Uint8Array(memory, 0, content.length);
    bytes.set(content);
    return bytes;
  }

  #resetOpen(): void {
    this.#open.reset();
    this.#openCount = 0;
    this.#openAcls = new AclNumbers();
  }

  #dropOldest(): void {
    const chunk = this.#sealed.shift();
    invariant(chunk !== undefined, 'a history above its bounds has a sealed chunk');
    this.#spare = chunk.bytes.buffer;
    this.#sealedBytes -= chunk.bytes.length;
    this.#sealedCount -= chunk.count;
    this.#oldest = chunk.lastZxid;
  }
}

/**
 * Numbers ACLs in order of appearance. Compares by identity: the tree returns the same array for the same ACL while it
 * is in use.
 */
class AclNumbers {
  readonly lists: (readonly Acl[])[] = [];
  readonly #numbers = new Map<readonly Acl[], number>();

  numberOf(acl: readonly Acl[]): number {
    if (acl === this.lists[0]) return 0;
    const known = this.#numbers.get(acl);
    if (known !== undefined) return known;
    const number = this.lists.push(acl) - 1;
    this.#numbers.set(acl, number);
    return number;
  }
}

/** @returns false if `take` has stopped the iteration */
function eachAfter(
  bytes: Uint8Array,
  acls: readonly (readonly Acl[])[],
  after: Zxid,
  take: (commit: Commit) => boolean,
): boolean {
  const reader = new JuteReader(bytes);
  while (reader.remaining > 0) {
    const commit = readCommit(reader, acls);
    if (commit.zxid > after && !take(commit)) return false;
  }
  return true;
}

function readCommit(reader: JuteReader, acls: readonly (readonly Acl[])[]): Commit {
  const zxid = toZxid(reader.readLong());
  const timeMs = reader.readLong();
  const changes: CommittedChange[] = [];
  for (let left = reader.readInt(); left > 0; left--) {
    const acl = aclOf(acls, reader.readInt());
    const parentAcl = aclOf(acls, reader.readInt());
    const start = reader.position;
    const { type, path } = readFollowedChange(reader);
    changes.push({ type, path, acl, parentAcl, bytes: reader.bytes, start, end: reader.position });
  }
  return { zxid, timeMs, changes };
}

function aclOf(acls: readonly (readonly Acl[])[], number: number): readonly Acl[] {
  const acl = acls[number];
  invariant(acl !== undefined, 'a commit refers to an ACL of its chunk', { number });
  return acl;
}
