/** For calls that treat a missing znode as an ordinary answer. */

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
