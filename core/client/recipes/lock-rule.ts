/**
 * Which contenders hold a lock, and for which one each of the others waits: the rule behind mutex, read/write lock, leader
 * latch and leader selector. And which leases of a semaphore are held. In: the line. Out: a verdict for one contender.
 *
 * R1: if two hold a lock at the same time, both are readers. (A writer waits for all contenders before it, a reader for all
 *     writers before it.)
 * R2: a waiting contender waits for one that is before it. So there are no cycles, and the first of a line holds the lock.
 * R3: no herd: the end of one contender wakes at most one writer. A reader waits for the last writer before it, so readers
 *     that wake together hold the lock together.
 * R4: at most `leasesMax` leases are held at a time, as long as all clients name the same maximum: a lease is held while
 *     fewer than that are before it. If the maximum is lowered, no lease is lost; new ones wait until there is room.
 *
 * A `held` verdict stays true as long as the contender's znode exists, because new contenders queue behind it. One
 * exception preserves that: a writer may also take the read lock, and keep it. While its write znode exists, its read
 * znode takes the same position, ahead of all waiters. At the end of the queue, it would deadlock with them.
 */

import { type Contender, lineOf } from './contender.ts';
import type { Czxids } from './sequence.ts';

interface Line {
  /** All children of the znode that the contenders are below, in any order. */
  readonly names: readonly string[];
  /** The czxids of znodes whose sequence numbers are spent. */
  readonly czxids?: Czxids | undefined;
}

export type LockVerdict =
  | { readonly type: 'held' }
  /** Read the line again when this one, which is before ours, is gone. */
  | { readonly type: 'waits'; readonly behind: string }
  /** It is not in the line: another client removed it, or it is not a contender. */
  | { readonly type: 'absent' };

interface LockInput extends Line {
  readonly own: string;
  /** The writer whose number this reader shares, and for which it does not wait. */
  readonly alsoOwn?: string | undefined;
}

export function lockVerdict({ names, czxids, own, alsoOwn }: LockInput): LockVerdict {
  const line = lineOf(names, czxids);
  const index = line.findIndex(({ name }) => name === own);
  const contender = line[index];
  if (contender === undefined) return { type: 'absent' };
  const blocker = line.slice(0, index).findLast((other) => other.name !== alsoOwn && blocks(other, contender));
  return blocker === undefined ? { type: 'held' } : { type: 'waits', behind: blocker.name };
}

/** The contenders that hold the lock: the first writer, or the readers before it. */
export function holdersIn(line: readonly Contender[]): readonly Contender[] {
  const firstWriter = line.findIndex(({ kind }) => kind === 'write');
  if (firstWriter < 0) return line;
  return firstWriter > 0 ? line.slice(0, firstWriter) : line.filter(({ sequence }) => sequence === line[0]?.sequence);
}

/** Whether the earlier of two contenders blocks the later one. */
function blocks(earlier: Contender, later: Contender): boolean {
  return earlier.kind === 'write' || later.kind === 'write';
}

interface LeaseInput extends Line {
  /** The names of the leases that are acquired together. */
  readonly own: readonly string[];
  readonly leasesMax: number;
}

/**
 * One client at a time acquires leases (under a lock), so the newest ones are always those that are being acquired. Processes
 * of Curator's InterProcessSemaphoreV2 may share the line: they count, and we look at ranks, which gives the same answer.
 */
export function leaseVerdict({ names, czxids, own, leasesMax }: LeaseInput): 'held' | 'waits' | 'absent' {
  const line = lineOf(names, czxids).map(({ name }) => name);
  const ranks = own.map((name) => line.indexOf(name));
  if (ranks.some((rank) => rank < 0)) return 'absent';
  return ranks.every((rank) => rank < leasesMax) ? 'held' : 'waits';
}
