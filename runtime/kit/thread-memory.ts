/** This thread's memory: its real limit, which is the heap's or the container's, the measured use, and its one budget. */

import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import { resourceLimits } from 'node:worker_threads';
import { MemoryBudget } from '../../core/kit/memory-budget.ts';
import { preciseMs } from './clock.ts';

const MIB = 1 << 20;
const MEASURE_MS = 10;
/** Other threads, buffers and code need the rest of a container. */
const CONTAINER_SHARE = 0.5;
/** A container may get fuller than a heap, which needs room to collect. */
const CONTAINER_SLACK = 0.07;

interface HeapFacts {
  /** NODE_OPTIONS, then the command line. */
  readonly flags: string;
  /** A worker's `maxOldGenerationSizeMb`. */
  readonly workerMiB: number | undefined;
  readonly reportedBytes: number;
}

/** The limit that V8 reports includes the young generation, which keeps nothing: with 256 MB, Node.js 24 reports 448. */
export function heapLimitOf({ flags, workerMiB, reportedBytes }: HeapFacts): number {
  const flagMiB = Number([...flags.matchAll(/--max[-_]old[-_]space[-_]size[= ]"?(\d+)/g)].at(-1)?.[1]);
  return Math.min((flagMiB || workerMiB || Infinity) * MIB, 0.95 * reportedBytes);
}

const flags = [process.env.NODE_OPTIONS ?? '', ...process.execArgv].join(' ');
const heapBytes = heapLimitOf({
  flags,
  workerMiB: resourceLimits?.maxOldGenerationSizeMb,
  reportedBytes: getHeapStatistics().heap_size_limit,
});
/** Without a limit, Node.js reports 0, nothing, or 2^64. */
const constrainedBytes = process.constrainedMemory?.() || Infinity;
export const containerBytes = constrainedBytes < totalmem() ? constrainedBytes : Infinity;

export interface MemoryUse {
  /** From 0 to 1, garbage included. */
  readonly share: number;
  /** Whichever is fuller. */
  readonly of: 'heap' | 'container';
  readonly limitBytes: number;
}

let last: { readonly use: MemoryUse; readonly atMs: number } | undefined;

/** At most a few milliseconds old. */
export function memoryUse(): MemoryUse {
  const atMs = preciseMs();
  if (last === undefined || Math.abs(atMs - last.atMs) >= MEASURE_MS) last = { use: measure(), atMs };
  return last.use;
}

function measure(): MemoryUse {
  let used = 0;
  for (const space of getHeapSpaceStatistics()) if (space.space_name !== 'new_space') used += space.space_used_size;
  const share = containerUse();
  return share > used / heapBytes
    ? { share, of: 'container', limitBytes: containerBytes }
    : { share: used / heapBytes, of: 'heap', limitBytes: heapBytes };
}

/** Comparable to a share of the heap. */
export function containerUse(): number {
  return containerBytes === Infinity ? 0 : residentBytes() / containerBytes - CONTAINER_SLACK;
}

/** Without mapped files, such as Node.js itself: the kernel drops those before it ends a process. */
function residentBytes(): number {
  try {
    return 1024 * Number(/RssAnon:\s*(\d+)/.exec(readFileSync('/proc/self/status', 'latin1'))?.[1] ?? 0);
  } catch {
    return 0; // the heap's limit still applies
  }
}

/** The limit of a handler's thread that has this `memoryMiB`. */
export function workerLimitOf(workerMiB: number): number {
  return heapLimitOf({ flags, workerMiB, reportedBytes: Infinity });
}

export const threadBudget = new MemoryBudget(
  Math.min(heapBytes, CONTAINER_SHARE * containerBytes),
  () => memoryUse().share,
);
