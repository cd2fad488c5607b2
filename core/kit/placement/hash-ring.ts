/**
 * A consistent hash ring. When a member joins or leaves, only its own keys move.
 *
 * Each member has many points on the ring (virtual nodes), which evens out the load. A key belongs to the member with
 * the first point at or after the key's hash. Rings are immutable: adding or removing a member returns a new ring.
 * Source: Karger et al., "Consistent Hashing and Random Trees" (STOC 1997).
 */

import { murmur2OfText } from '../murmur2.ts';

/**
 * The number of points per member. With 128 points and 3 to 10 members, the largest share stays within about 1.3 times
 * the mean.
 */
export const VIRTUAL_NODES = 128;

/** Consistent hashing: assigns keys to members, so that few keys move when the members change. */
export class HashRing {
  /** In the order given, without duplicates. */
  readonly members: readonly string[];
  readonly #virtualNodes: number;
  /** Hashes of the points, ascending, and the member (index into `members`) at each. */
  readonly #points: Uint32Array;
  readonly #owners: Uint16Array;

  /** @throws RangeError if there are no virtual nodes, or more than 65,535 members */
  constructor(members: readonly string[], virtualNodes: number = VIRTUAL_NODES) {
    if (!Number.isInteger(virtualNodes) || virtualNodes < 1) throw new RangeError(`${virtualNodes} virtual nodes`);
    this.members = [...new Set(members)];
    if (this.members.length > 0xffff) throw new RangeError(`${this.members.length} members do not fit a ring`);
    this.#virtualNodes = virtualNodes;
    const points: { readonly hash: number; readonly owner: number; readonly name: string }[] = [];
    for (const [owner, name] of this.members.entries()) {
      for (let node = 0; node < virtualNodes; node += 1)
        points.push({ hash: ringHash(`${name}#${node}`), owner, name });
    }
    // Equal hashes are ordered by name, so that the order in which members were given decides nothing.
    points.sort((a, b) => a.hash - b.hash || (a.name < b.name ? -1 : 1));
    this.#points = Uint32Array.from(points, (point) => point.hash);
    this.#owners = Uint16Array.from(points, (point) => point.owner);
  }

  /** The member that owns the key, or null if the ring is empty. */
  ownerOf(key: string): string | null {
    for (const member of this.walkFrom(key)) return member;
    return null;
  }

  /** Yields each member once, in the key's fallback order: its owner first, then the next members on the ring. */
  *walkFrom(key: string): IterableIterator<string> {
    const count = this.#points.length;
    const start = this.#firstAtOrAfter(ringHash(key));
    const seen = new Set<number>();
    for (let step = 0; step < count && seen.size < this.members.length; step += 1) {
      const owner = this.#owners[(start + step) % count] ?? 0;
      if (seen.has(owner)) continue;
      seen.add(owner);
      const member = this.members[owner];
      if (member !== undefined) yield member;
    }
  }

  withMember(member: string): HashRing {
    return new HashRing([...this.members, member], this.#virtualNodes);
  }

  withoutMember(member: string): HashRing {
    return new HashRing(
      this.members.filter((other) => other !== member),
      this.#virtualNodes,
    );
  }

  #firstAtOrAfter(hash: number): number {
    let low = 0;
    let high = this.#points.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#points[middle] ?? 0) < hash) low = middle + 1;
      else high = middle;
    }
    return low === this.#points.length ? 0 : low;
  }
}

/** A string's position on the ring, from 0 to 2^32-1. */
export function ringHash(text: string): number {
  return murmur2OfText(text) >>> 0;
}
