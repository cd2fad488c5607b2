/** Lets the host's requests in between the pieces of long work that never waits, however many callers have such work (E374). */

import { nextTick } from 'node:process';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Fifo } from '../../core/kit/fifo.ts';
import { preciseMs } from './clock.ts';

const SLICE_MS = 10;

const waiting = new Fifo<() => void>();
let isServing = false;

/** Await it before each piece. Callers continue one after another, and the event loop gets a turn every few milliseconds. */
export function takeTurn(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve);
    if (!isServing) void serve();
  });
}

async function serve(): Promise<void> {
  isServing = true;
  for (let endMs = preciseMs() + SLICE_MS; waiting.size > 0; ) {
    if (preciseMs() >= endMs) {
      await nextTurn();
      endMs = preciseMs() + SLICE_MS;
    }
    waiting.shift()?.();
    // A tick that a microtask requests comes after all other microtasks, so the piece is over by then.
    await Promise.resolve();
    await new Promise((resolve) => nextTick(resolve));
  }
  isServing = false;
}
