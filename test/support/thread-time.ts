/** Stops this thread's precise clock, so that a test decides how long each piece of work takes. */

import { setImmediate as nextTurn } from 'node:timers/promises';

export async function withThreadTime(test: (work: (ms: number) => void) => Promise<void>): Promise<void> {
  // Earlier work may have used up this turn.
  await nextTurn();
  const { now } = performance;
  let nowMs = Math.ceil(performance.now());
  performance.now = () => nowMs;
  try {
    await test((ms) => {
      nowMs += ms;
    });
  } finally {
    performance.now = now;
    await nextTurn();
  }
}
