/**
 * The handler's side of a pool thread: loads the plugin once, then turns batches into outcomes.
 *
 * In: the handler's origin (worker data) and one `HandlerTask` per call. Out: a `TaskReply` of plain data. It never throws,
 * because an error would lose its fields between threads, and Piscina would take an early one for a broken pool.
 */

import { getHeapStatistics } from 'node:v8';
import { workerData } from 'node:worker_threads';
import type { Delivery } from '../../../../core/events/contracts.ts';
import type { Handler, PluginLog } from '../../../../core/hooks/steps.ts';
import { sharedNs } from '../../../kit/clock.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import { logPluginErrors } from '../../shared/pipeline-log.ts';
import { systemClock } from '../../shared/seams.ts';
import { checkOptions } from '../plugins/check-options.ts';
import { PluginLoader, type PluginSource } from '../plugins/plugin-loader.ts';
import { type EventStarted, failAll, handleBatch, type Outcome } from './handle-batch.ts';

/** Everything that a thread needs to create its handler. Plain data. */
export interface HandlerOrigin {
  readonly source: PluginSource;
  readonly name: string;
  readonly options: unknown;
  /** How many events of different keys an asynchronous handler may process at once. */
  readonly concurrency: number;
  /** Also the limit of the memory outside the heap. */
  readonly memoryMiB: number;
  readonly pipeline: string;
  readonly topic: string;
  readonly directory: string;
}

/** Exit codes with which a thread ends itself without blaming an event. The pool recognises them. */
export const EXIT_OUT_OF_MEMORY = 78;
export const EXIT_OUT_OF_DESCRIPTORS = 79;

/** When the oldest running event started, in memory that both threads share. Nanoseconds, by the clock of the process. */
export type OldestStart = BigInt64Array<SharedArrayBuffer>;

/** An empty batch only loads the handler. */
export interface HandlerTask {
  readonly deliveries: readonly Delivery[];
  readonly oldestStart: OldestStart;
}

interface HandlerLine {
  readonly level: 'info' | 'warn';
  readonly text: string;
  readonly stack?: string | undefined;
}

export interface TaskReply {
  readonly outcomes: readonly Outcome[];
  /** What the handler logged, in order: at most `LOG_LINES_MAX` lines for each task; the rest is counted. */
  readonly lines: readonly HandlerLine[];
  /** Why this thread could not load the handler; null: it did. */
  readonly loadError: string | null;
}

const LOG_LINES_MAX = 100;
const MIB = 1024 * 1024;

let lines: HandlerLine[] = [];
let dropped = 0;
const log: PluginLog = {
  info: (text) => note({ level: 'info', text }),
  warn: (text, stack) => note({ level: 'warn', text, stack }),
};

let loading: Promise<Handler> | null = null;
/** Batches handled so far. The first is never refused, or a handler that starts above its limit would never run. */
let batches = 0;

export default async function run({ deliveries, oldestStart }: HandlerTask): Promise<TaskReply> {
  let outcomes: readonly Outcome[];
  let loadError: string | null = null;
  try {
    const origin = originIn(workerData);
    if (batches > 0 && getHeapStatistics().external_memory > origin.memoryMiB * MIB) process.exit(EXIT_OUT_OF_MEMORY);
    if (deliveries.length > 0) batches += 1;
    loading ??= loadHandler(origin);
    const handler = await loading;
    const started = noteStarts(oldestStart);
    outcomes = deliveries.length === 0 ? [] : await handleBatch(handler, deliveries, origin.concurrency, started);
  } catch (error) {
    // The next task tries again.
    loading = null;
    loadError = error instanceof Error ? error.message : String(error);
    // Node.js never retries a module that it could not read. A new thread can.
    if (isOutOfDescriptors(loadError)) process.exit(EXIT_OUT_OF_DESCRIPTORS);
    outcomes = failAll(deliveries, loadError);
  }
  return { outcomes, lines: takeLines(), loadError };
}

async function loadHandler(origin: HandlerOrigin): Promise<Handler> {
  const { source, name, options, pipeline, topic, directory } = origin;
  const report = logPluginErrors(log);
  const loader = new PluginLoader({ directory, thread: 'handler', log, report });
  await loader.loadSource(name, source);
  loader.hooks.seal();
  const recipe = loader.hooks.handler.recipeOf(name);
  if (recipe === null) throw new Error(`the plugin defines no handler ${name} on handler threads`);
  const checked = await checkOptions(recipe, options, { origin: 'configuration', key: `${pipeline}.handler.options` });
  // A pool thread is ended from outside: this signal is never aborted.
  const { signal } = sharedAbort();
  return await recipe.create(checked, {
    pipeline,
    topic,
    directory,
    log,
    clock: systemClock,
    signal,
    checkpoint: null,
  });
}

function originIn(data: unknown): HandlerOrigin {
  if (typeof data === 'object' && data !== null && 'source' in data) return data as HandlerOrigin;
  throw new Error('the thread was started without a handler');
}

function note(line: HandlerLine): void {
  if (lines.length < LOG_LINES_MAX) lines.push(line);
  else dropped += 1;
}

function takeLines(): readonly HandlerLine[] {
  const taken = dropped === 0 ? lines : [...lines, { level: 'warn', text: `… and ${dropped} more lines` } as const];
  lines = [];
  dropped = 0;
  return taken;
}

/** Whether a message reports the limit of open files, of the system or of the process. The shortage is temporary. */
export function isOutOfDescriptors(message: string): boolean {
  return /\bE[MN]FILE\b/.test(message);
}

/** Keeps `oldest` up to date. The pool watches it, so it notices an event that takes too long even if this thread hangs. */
function noteStarts(oldest: OldestStart): EventStarted {
  // In order of their start, so the first one is the oldest.
  const starts = new Set<{ readonly atNs: bigint }>();
  return () => {
    const start = { atNs: sharedNs() };
    starts.add(start);
    if (starts.size === 1) Atomics.store(oldest, 0, start.atNs);
    return () => {
      starts.delete(start);
      const [next] = starts;
      Atomics.store(oldest, 0, next?.atNs ?? sharedNs());
    };
  };
}
