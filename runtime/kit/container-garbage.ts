/**
 * Collects this thread's garbage when the container or the machine gets full. V8 does not know how full that is: each thread would let garbage grow up
 * to its own heap's limit, and keep 64 MiB of dead buffers besides.
 */

import { getHeapStatistics } from 'node:v8';
import { HIGH_USE } from '../../core/kit/memory-budget.ts';
import { collectGarbage } from './large-garbage.ts';
import { periodicChecks } from './periodic-checks.ts';
import { processBytes, processUse } from './thread-memory.ts';

const LOOK_MS = 100;
/** Threads can allocate this much between two looks, which matters in a small container. */
const MARGIN_BYTES = 144 << 20;
/** How much new garbage is worth a collection, which takes time in proportion to what is alive. */
const GARBAGE = { ofAlive: 0.5, ofLimitMin: 0.04, ofLimitMax: 0.1 } as const;

let aliveBytes = 0;

/** Whether garbage must be limited at this use of the process's limit. */
export function isTight(use: number): boolean {
  return use > HIGH_USE || (1 - use) * processBytes() < MARGIN_BYTES;
}

export function limitGarbage(): void {
  const bytes = allocatedBytes();
  aliveBytes = Math.min(aliveBytes, bytes);
  const worth = Math.max(GARBAGE.ofAlive * aliveBytes, GARBAGE.ofLimitMin * processBytes());
  if (bytes - aliveBytes < Math.min(worth, GARBAGE.ofLimitMax * processBytes()) || !isTight(processUse())) return;
  collectGarbage();
  aliveBytes = allocatedBytes();
}

export function watchGarbage(signal?: AbortSignal): void {
  periodicChecks.add(LOOK_MS, limitGarbage, signal);
}

export function allocatedBytes(): number {
  const heap = getHeapStatistics();
  return heap.used_heap_size + heap.external_memory;
}
