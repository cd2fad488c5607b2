/** One side of `npm run bench -- timeline`, as a process: sends requests until it is killed, and keeps reporting their number. */

import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers';
import { type Side, startCounter } from './timeline-bench.ts';

const SAVE_EVERY_MS = 5000;

// This process runs only half of the time, so its store would be saved twice as often for the same work.
const { setTimeout: after } = timers;
const stretched = (act: (...values: unknown[]) => void, ms: number, ...values: unknown[]) =>
  after(act, ms === SAVE_EVERY_MS ? 2 * ms : ms, ...values);
for (const holder of [timers, globalThis]) Object.assign(holder, { setTimeout: stretched });
syncBuiltinESMExports();

process.on('disconnect', () => process.exit());
const side: Side = JSON.parse(process.argv[2] ?? '');
const runtime = await startCounter(side);
let sent = 0;
setInterval(() => process.send?.(sent), 50);

async function call(): Promise<never> {
  for (;;) await runtime.request('counts', { type: 'add', partitionkey: `k${sent++ % 10_000}`, data: { add: 1 } });
}

await Promise.all(Array.from({ length: side.callers }, call));
