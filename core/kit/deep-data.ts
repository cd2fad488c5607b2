/** Turns a stack overflow in a copy of the user's data into a refusal. We don't measure the depth first, which would slow every call. */

import { JSON_LEVELS_MAX } from './json-text.ts';

/** Of an event's data, on a durable topic. */
export const EVENT_LEVELS_MAX = 64;

const TOO_DEEP = `the data is nested too deeply: use at most ${EVENT_LEVELS_MAX} levels in an event, and ${JSON_LEVELS_MAX} in a state or a result`;

/** Returns any other error as it is. */
export function explainOverflow(error: unknown): unknown {
  return String(error).startsWith('RangeError: Maximum call stack') ? new RangeError(TOO_DEEP) : error;
}

/** `JSON.stringify` for the user's data. */
export function stringifyData(value: unknown, replacer?: (name: string, value: unknown) => unknown): string {
  try {
    return JSON.stringify(value, replacer);
  } catch (error) {
    throw explainOverflow(error);
  }
}
