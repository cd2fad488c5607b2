/**
 * A sum without rounding errors, so that taking a number back leaves exactly the sum of the others.
 *
 * It is a list of doubles whose bits don't overlap, smallest first. Usual numbers need one to three.
 * Source: Shewchuk, "Adaptive Precision Floating-Point Arithmetic" (1997), which Python's `math.fsum` follows too.
 */

export type ExactSum = readonly number[];

/** No sum of such numbers overflows, whichever of them are taken back. */
const MAGNITUDE_MAX = 1e290;

/** @throws RangeError */
export function summable(number: number, what: string): number {
  if (Math.abs(number) <= MAGNITUDE_MAX) return number;
  throw new RangeError(`${what} is ${number}, and a sum takes numbers up to ${MAGNITUDE_MAX}`);
}

export function plus(sum: ExactSum, number: number): ExactSum {
  const parts: number[] = [];
  let carried = number;
  for (const part of sum) {
    const rounded = carried + part;
    const lost = Math.abs(carried) < Math.abs(part) ? carried - (rounded - part) : part - (rounded - carried);
    if (lost !== 0) parts.push(lost);
    carried = rounded;
  }
  if (carried !== 0) parts.push(carried);
  return parts;
}

/** The nearest double. It depends only on the numbers, and not on their order. */
export function nearestTo(sum: ExactSum): number {
  let total = 0;
  for (let at = sum.length - 1; at >= 0; at -= 1) {
    const part = sum[at] as number;
    const rounded = total + part;
    const lost = part - (rounded - total);
    total = rounded;
    if (lost === 0) continue;
    // If the loss is exactly half a step, the smaller parts break the tie.
    const beyond = total + 2 * lost;
    return Math.sign(sum[at - 1] ?? 0) === Math.sign(lost) && beyond - total === 2 * lost ? beyond : total;
  }
  return total;
}
