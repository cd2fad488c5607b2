/** This thread's memory: its real limit, which is the heap's or the process's, the measured use, and its one budget. */

import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { setTimeout } from 'node:timers';
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import { getEnvironmentData, resourceLimits, setEnvironmentData } from 'node:worker_threads';
import { HIGH_USE, MemoryBudget, SWEEP_MS } from '../../core/kit/memory-budget.ts';
import { preciseMs } from './clock.ts';
import { inEmptyContext } from './empty-context.ts';

const MIB = 1 << 20;
/** A measurement reads a file. It holds for as long as a program would need to use up the room that it has found. */
const MEASURE = { minMs: 10, maxMs: 100, bytesPerMs: 10 * MIB };
/** Other threads, buffers and code need the rest of the process's limit. */
const THREAD_SHARE = 0.5;
/** A process may get fuller than a heap, which needs room to collect. */
const PROCESS_SLACK = 0.07;
/** The system and the platform's agents need the rest of a machine. */
const MACHINE_SHARE = 0.9;
/** Threads that start later inherit the setting under this name. */
const SETTING = 'threadkeeper.memoryLimitMiB';

interface HeapFacts {
  /** NODE_OPTIONS, then the command line. */
  readonly flags: string;
  /** A worker's `maxOldGenerationSizeMb`. */
  readonly workerMiB: number | undefined;
  readonly reportedBytes: number;
}

/** The limit that V8 reports includes the young generation, which keeps nothing: with 256 MB, it reports 448. */
export function heapLimitOf({ flags, workerMiB, reportedBytes }: HeapFacts): number {
  const flagMiB = lastValueOf('max-old-space-size', flags);
  return Math.min((flagMiB || workerMiB || Infinity) * MIB, 0.95 * reportedBytes);
}

export interface Generations {
  readonly oldBytes: number;
  readonly youngBytes: number;
}

/**
 * How V8 divides the limit that it reports. Unlike `heapLimitOf`, it knows every flag, so it may find less room.
 * @param memoryBytes  of the container or the machine
 */
export function generationsOf(facts: HeapFacts, memoryBytes: number): Generations {
  const { flags, reportedBytes } = facts;
  const ofPercentage = (lastValueOf('max-old-space-size-percentage', flags) / 100) * memoryBytes;
  // V8 rounds a semi-space up to a power of two, and reserves three.
  const ofSemiSpaces = 3 * MIB * 2 ** Math.ceil(Math.log2(lastValueOf('max-semi-space-size', flags)));
  const oldBytes = Math.min(
    ofPercentage || heapLimitOf(facts),
    ofSemiSpaces < reportedBytes ? reportedBytes - ofSemiSpaces : reportedBytes,
  );
  return { oldBytes, youngBytes: reportedBytes - oldBytes };
}

/** 0 without the flag. */
function lastValueOf(flag: string, flags: string): number {
  const pattern = new RegExp(`--${flag.replaceAll('-', '[-_]')}[= ]"?(\\d+(?:\\.\\d+)?)`, 'g');
  return Number([...flags.matchAll(pattern)].at(-1)?.[1] ?? 0);
}

const flags = [process.env.NODE_OPTIONS ?? '', ...process.execArgv].join(' ');
const heapFacts = {
  flags,
  workerMiB: resourceLimits?.maxOldGenerationSizeMb,
  reportedBytes: getHeapStatistics().heap_size_limit,
};
const heapBytes = heapLimitOf(heapFacts);

export const generations = generationsOf(heapFacts, Math.min(process.constrainedMemory() || Infinity, totalmem()));

interface ProcessLimit {
  readonly of: 'container' | 'machine' | 'memoryLimitMiB';
  readonly bytes: number;
}

let limit = systemLimit();

function systemLimit(): ProcessLimit {
  // Without a limit, Node.js reports 0, nothing, or 2^64.
  const container = process.constrainedMemory() || Infinity;
  const machine = MACHINE_SHARE * (totalmem() || Infinity);
  return container < machine ? { of: 'container', bytes: container } : { of: 'machine', bytes: machine };
}

/** What all threads together may use. */
export function processBytes(): number {
  return limit.bytes;
}

/** Applies `ensemble.memoryLimitMiB` to this thread, and to those that it starts later. It only ever lowers the limit. */
export function limitMemory(limitMiB: number | null): void {
  if (limitMiB === null || limitMiB * MIB >= limit.bytes) return;
  limit = { of: 'memoryLimitMiB', bytes: limitMiB * MIB };
  threadBudget.limitBytes = threadBytes();
  last = undefined;
  setEnvironmentData(SETTING, limitMiB);
}

function threadBytes(): number {
  return Math.min(heapBytes, THREAD_SHARE * limit.bytes);
}

export interface MemoryUse {
  /** From 0 to 1, garbage included. */
  readonly share: number;
  /** Whichever is fuller. */
  readonly of: 'heap' | ProcessLimit['of'];
  readonly limitBytes: number;
}

let last: { readonly use: MemoryUse; readonly atMs: number; readonly forMs: number } | undefined;

/** At most a few milliseconds old, unless there is plenty of room. */
export function memoryUse(): MemoryUse {
  const atMs = preciseMs();
  if (last !== undefined && Math.abs(atMs - last.atMs) < last.forMs) return last.use;
  const use = measure();
  const roomMs = ((HIGH_USE - use.share) * threadBytes()) / MEASURE.bytesPerMs;
  last = { use, atMs, forMs: Math.max(MEASURE.minMs, Math.min(MEASURE.maxMs, roomMs)) };
  return use;
}

function measure(): MemoryUse {
  const { used } = heapShares();
  const share = processUse();
  return share > used
    ? { share, of: limit.of, limitBytes: limit.bytes }
    : { share: used, of: 'heap', limitBytes: heapBytes };
}

/** Of the heap's limit, garbage included. */
export interface HeapShares {
  readonly used: number;
  /** V8 ends a process by these, and values of some sizes leave a third of each page empty. */
  readonly pages: number;
  /** The young generation, which the other two leave out. One collection can add all of it to them. */
  readonly young: number;
}

export function heapShares(): HeapShares {
  let [used, pages, young] = [0, 0, 0];
  for (const space of getHeapSpaceStatistics()) {
    if (space.space_name === 'new_space') {
      young = space.space_used_size;
    } else {
      used += space.space_used_size;
      pages += space.space_size;
    }
  }
  return { used: used / heapBytes, pages: pages / heapBytes, young: young / heapBytes };
}

/** Comparable to a share of the heap. */
export function processUse(): number {
  return residentBytes() / limit.bytes - PROCESS_SLACK;
}

/** Without mapped files, such as Node.js itself: the kernel drops those before it ends a process. */
function residentBytes(): number {
  if (process.platform !== 'linux') return process.memoryUsage.rss();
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

/** The timer would keep the context of whichever request has filled a cache. */
function scheduleSweep(sweep: () => void): void {
  inEmptyContext(() => setTimeout(sweep, SWEEP_MS).unref());
}

export const threadBudget = new MemoryBudget(threadBytes(), () => memoryUse().share, scheduleSweep);
limitMemory(Number(getEnvironmentData(SETTING)) || null);
