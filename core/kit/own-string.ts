/** In V8, a part of a string keeps the whole string in memory. */

/** A copy that does not. */
export function ownString(part: string): string {
  return ` ${part}`.slice(1);
}
