/** Majority quorums: floor(n/2) + 1 of the voters, so that any two share a peer (QuorumMaj). */

import type { PeerId } from '../../kit/ids.ts';
import type { Zxid } from '../../kit/zxid.ts';

export function quorumSize(voterCount: number): number {
  return Math.floor(voterCount / 2) + 1;
}

export function isQuorum(voters: readonly PeerId[], has: (voter: PeerId) => boolean): boolean {
  let count = 0;
  for (const voter of voters) if (has(voter)) count++;
  return count >= quorumSize(voters.length);
}

/** The largest zxid that a quorum has reached. `zxids` has one entry per voter. */
export function quorumZxid(zxids: readonly Zxid[]): Zxid {
  // For a handful of voters, counting is faster than sorting.
  let largest = 0 as Zxid;
  for (const zxid of zxids) {
    let count = 0;
    for (const other of zxids) if (other >= zxid) count++;
    if (zxid > largest && count >= quorumSize(zxids.length)) largest = zxid;
  }
  return largest;
}
