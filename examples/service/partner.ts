/** Stand-ins for your own code. */

import { setTimeout as pause } from 'node:timers/promises';

export async function pollPartner(): Promise<void> {
  console.log('polled the partner');
}

/** @param fence  a database would refuse a lower one than the last */
export async function writeReport(fence: number, signal: AbortSignal) {
  const fromMs = Date.now();
  await pause(100, undefined, { signal });
  return { fence, fromMs, toMs: Date.now() };
}
