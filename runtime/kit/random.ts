/**
 * The only source of randomness.
 */

import { randomBytes } from 'node:crypto';

/** In [0, 1). */
export function chance(): number {
  return Math.random();
}

/** Unpredictable bytes. */
export function randomKey(size: number): Uint8Array {
  return new Uint8Array(randomBytes(size));
}
