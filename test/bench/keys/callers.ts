/** Callers that each wait for a reply before they send their next request. A wrong sum ends the benchmark. */

import { cpuSeconds } from '../process-cost.ts';
import { type Command, percentile } from './work.ts';

export interface Load {
  readonly callers: number;
  readonly keys: number;
  /** The start of its keys' names. No earlier load may have used it. */
  readonly prefix: string;
  readonly warmup: number;
  readonly seconds: number;
}

export interface LoadSample {
  readonly perSecond: number;
  readonly p50Ms: number;
  /** Of the server's processes, for each request. */
  readonly cpuMs: number;
}

type Call = (command: Command) => Promise<unknown>;

export async function runCallers(load: Load, pids: readonly number[], call: Call): Promise<LoadSample> {
  const highest = new Map<string, number>();
  let sent = 0;
  const run = async (seconds: number): Promise<number[]> => {
    const latencies: number[] = [];
    const endMs = performance.now() + seconds * 1000;
    const caller = async (): Promise<void> => {
      for (let sentMs = performance.now(); sentMs < endMs; sentMs = performance.now()) {
        const key = `${load.prefix}${sent++ % load.keys}`;
        const sum = Number(await call({ key, add: 1 }));
        latencies.push(performance.now() - sentMs);
        highest.set(key, Math.max(highest.get(key) ?? 0, sum));
      }
    };
    await Promise.all(Array.from({ length: load.callers }, caller));
    return latencies;
  };
  await run(load.warmup);
  const [startMs, cpuBefore] = [performance.now(), cpuSeconds(pids)];
  const latencies = await run(load.seconds);
  const [elapsedMs, cpuMs] = [performance.now() - startMs, (cpuSeconds(pids) - cpuBefore) * 1000];
  const total = [...highest.values()].reduce((a, b) => a + b, 0);
  if (total !== sent) throw new Error(`after ${sent} requests, the keys' sums add up to ${total}`);
  return {
    perSecond: (latencies.length * 1000) / elapsedMs,
    p50Ms: percentile(latencies, 0.5),
    cpuMs: cpuMs / latencies.length,
  };
}
