/**
 * Placement by modulo: h(x) = (x mod p) + 1.
 *
 * It is simple and even, but moves almost every key when p changes, which the hash ring avoids. You can select it, and
 * it is the baseline that the ring is measured against.
 */

/**
 * Maps the number x to one of p slots.
 * @param x  a non-negative integer
 * @param p  the number of slots, at least 1
 * @returns a slot from 1 to p
 * @throws RangeError if x or p is out of range
 */
export function placeByModulo({ x, p }: { readonly x: number; readonly p: number }): number {
  if (!Number.isSafeInteger(x) || x < 0) throw new RangeError(`x is ${x}, not a whole number of 0 or more`);
  if (!Number.isSafeInteger(p) || p < 1) throw new RangeError(`p is ${p}, not a whole number of 1 or more`);
  return (x % p) + 1;
}
