/** For calls that treat a missing or an existing znode as an ordinary answer. */

import { isOutcome } from '../../../core/kit/errors.ts';

/** @returns null if the call fails with NO_NODE */
export async function unlessAbsent<Value>(call: Promise<Value>): Promise<Value | null> {
  try {
    return await call;
  } catch (error) {
    if (isOutcome(error, 'NO_NODE')) return null;
    throw error;
  }
}

export function unlessExists(error: unknown): void {
  if (!isOutcome(error, 'NODE_EXISTS')) throw error;
}
