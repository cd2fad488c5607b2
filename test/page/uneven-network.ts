/**
 * Finds the races of a page test. The parts of a screen poll separately, so one can be ahead of another. Here the page polls sooner,
 * and so catches states that pass quickly, and some of its responses come late.
 */

import type { BrowserContext } from 'playwright-core';

export async function makeNetworkUneven(context: BrowserContext, seed: number): Promise<void> {
  await context.addInitScript(install, seed);
}

/** It runs in the browser, so it can import nothing. */
function install(seed: number): void {
  const { fetch, setTimeout } = globalThis;
  let state = seed;
  const random = (): number => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return state / 2 ** 32;
  };
  const lag = () => new Promise((resolve) => setTimeout(resolve, random() < 0.2 ? 1500 * random() : 0));
  const isPoll = (ms: number): boolean => ms >= 1000 && ms <= 5000;
  Object.assign(globalThis, {
    setTimeout: (run: (...args: unknown[]) => void, ms = 0, ...args: unknown[]) =>
      setTimeout(run, isPoll(ms) ? ms * random() ** 4 : ms, ...args),
    async fetch(...request: Parameters<typeof fetch>) {
      await lag();
      return await fetch(...request).finally(lag);
    },
  });
}
