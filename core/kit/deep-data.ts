/** Turns a stack overflow in a copy of the user's data into a refusal. We don't measure the depth first, which would slow every call. */

import { JSON_LEVELS_MAX } from './json-text.ts';

/** Of an event's data, on a durable topic. */
export const EVENT_LEVELS_MAX = 64;

export function tooDeepError(): RangeError {
  const limits = `${EVENT_LEVELS_MAX} levels in an event, and ${JSON_LEVELS_MAX} in a state or a result`;
  return new RangeError(`the data is nested too deeply: use at most ${limits}`);
}

/** Returns any other error as it is. */
export function explainOverflow(error: unknown): unknown {
  return String(error).startsWith('RangeError: Maximum call stack') ? tooDeepError() : error;
}

/** `JSON.stringify` for the user's data. */
export function stringifyData(value: unknown): string {
  try {
    return JSON.stringify(value);
  } catch (error) {
    throw explainOverflow(error);
  }
}
