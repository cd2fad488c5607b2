/** Lets the host's requests in when many runs with large values continue at once (E374). All runs of a thread share the count. */

import { setImmediate as nextTurn } from 'node:timers/promises';

/** Smaller copies cost less than the rest of a step. */
const COUNTED_CHARS_MIN = 16 << 10;
/** About 10 ms of work. */
const TURN_CHARS = 400 << 10;

let copiedChars = 0;
let turn: Promise<void> | null = null;

export function noteCopy(chars: number): void {
  if (chars >= COUNTED_CHARS_MIN) copiedChars += chars;
}

/** Null unless the event loop needs a turn. Ask again after it: other runs may have used up the next one. */
export function dueTurn(): Promise<void> | null {
  if (copiedChars < TURN_CHARS) return null;
  turn ??= nextTurn().then(() => {
    [copiedChars, turn] = [0, null];
  });
  return turn;
}
