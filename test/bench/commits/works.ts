/** The rows of the `commits` benchmark, and how a process measures one. */

import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

export interface Work {
  readonly callers: number;
  /** Requests or runs, after as many for warming up. */
  readonly calls: number;
  /** Absent for a request to a counter. */
  readonly steps?: number;
  readonly emits?: true;
  /** The handler runs on the main thread. */
  readonly isInline?: true;
}

export const WORKS = {
  'request with state, one caller': { callers: 1, calls: 3000 },
  'request that also emits, one caller': { callers: 1, calls: 2000, emits: true },
  'request with state, 64 callers': { callers: 64, calls: 15_000 },
  'step in a run of 200': { callers: 1, calls: 15, steps: 200 },
  'step in runs of three, 64 callers': { callers: 64, calls: 3000, steps: 3 },
  'step in a run of 200, main thread': { callers: 1, calls: 15, steps: 200, isInline: true },
  'step in a run of three, main thread': { callers: 1, calls: 700, steps: 3, isInline: true },
} as const satisfies Record<string, Work>;

export interface Side {
  readonly kind: 'checkout' | 'openworkflow';
  /** Where its code is. */
  readonly path: string;
}

/** For each request or step, except the memory. */
export type Cost = Readonly<Record<'syncs' | 'messages' | 'cpuMs' | 'ms' | 'rssMiB', number>>;

/** Runs a request or a workflow to its end. */
export type Call = (number: number) => Promise<void>;

export async function costOf(work: Work, side: Side, dataDir: string): Promise<Cost> {
  const counters = new URL('./counters.js', import.meta.url).href;
  const program = fileURLToPath(new URL('./side.js', import.meta.url));
  const args = ['--import', counters, program, JSON.stringify({ work, side, dataDir })];
  return JSON.parse((await promisify(execFile)(process.execPath, args)).stdout);
}

/** Long runs have results of 1 KB. */
export function resultBytesOf(steps: number): number {
  return steps > 3 ? 1000 : 10;
}
