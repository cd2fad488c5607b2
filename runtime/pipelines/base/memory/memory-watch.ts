/**
 * Watches the memory of the pipelines' thread, and tells the next process whether it may have run out (E372).
 *
 * Such a process ends without a word, often within one turn of the event loop. So a file exists for as long as that could happen:
 * always on a small server, and otherwise from the first high use on. Any orderly end removes it.
 */

import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { SLOW_START_MS } from '../../../../core/events/scheduling/slow-start.ts';
import { HIGH_USE } from '../../../../core/kit/memory-budget.ts';
import { preciseMs } from '../../../kit/clock.ts';
import { isTight, limitGarbage, watchGarbage } from '../../../kit/container-garbage.ts';
import { collectGarbage } from '../../../kit/large-garbage.ts';
import { periodicChecks } from '../../../kit/periodic-checks.ts';
import { type MemoryUse, memoryUse, threadBudget } from '../../../kit/thread-memory.ts';
import { wholeProcess } from '../../../kit/whole-process.ts';
import type { MemoryStatus } from '../pipeline-status.ts';

/** No pipeline has this name. */
const FILE = '@low-memory';
const SMALL_BYTES = 1 << 30;
const FULL_USE = 0.8;
const LOOK_MS = 500;
/** Forced collections take at most one part in so many of the time. */
const COLLECT_RATIO = 50;
const SHOWN_MS = 60_000;

export class MemoryWatch {
  readonly budget = threadBudget;
  readonly #hasCrashed: boolean;
  readonly #startedMs = preciseMs();
  /** Null once it is written, or if there is no place for it. */
  #unwritten: string | null;
  readonly #signal: AbortSignal;
  #asked = { atMs: -1, isFull: false };
  #hasHeldWork = false;
  #collectAtMs = 0;
  #evicted = { count: threadBudget.evictions, atMs: -Infinity };

  /** @param directory  of the stores of keys */
  constructor(directory: string | null, signal: AbortSignal) {
    this.#signal = signal;
    this.#unwritten = directory && join(directory, FILE);
    this.#hasCrashed = this.#unwritten !== null && isLeftOver(this.#unwritten);
    if (this.hasCrashed || this.budget.limitBytes <= SMALL_BYTES) this.#writeFile();
    watchGarbage(signal);
    periodicChecks.add(LOOK_MS, () => this.#look(), signal);
  }

  /** Only at first, so that a later reload begins no slow start. */
  get hasCrashed(): boolean {
    return this.#hasCrashed && preciseMs() - this.#startedMs < SLOW_START_MS;
  }

  get use(): MemoryUse {
    const use = memoryUse();
    if (use.share > HIGH_USE) this.#writeFile();
    // A busy thread is late for its timers.
    if (isTight(use.share)) limitGarbage();
    return use;
  }

  /** Empty unless caches have just had to give way. */
  get status(): { readonly memory?: MemoryStatus } {
    const { limitBytes, bytesMax, cachedBytes, workBytes, evictions } = this.budget;
    if (evictions === this.#evicted.count && preciseMs() - this.#evicted.atMs > SHOWN_MS) return {};
    const limits = { limitBytes: Math.floor(limitBytes), budgetBytes: Math.floor(bytesMax) };
    return { memory: { ...limits, cachedBytes, workBytes, evictions } };
  }

  /** Whether work should wait. @param elapsedMs  saves a reading of the clock for each event */
  isFull(elapsedMs: number): boolean {
    if (elapsedMs !== this.#asked.atMs) this.#asked = { atMs: elapsedMs, isFull: this.use.share > FULL_USE };
    this.#hasHeldWork ||= this.#asked.isFull;
    return this.#asked.isFull;
  }

  #look(): void {
    const nowMs = preciseMs();
    this.budget.trim();
    if (this.budget.evictions !== this.#evicted.count) this.#evicted = { count: this.budget.evictions, atMs: nowMs };
    // Work that waits makes no garbage, so V8 would not collect.
    if (this.use.share > FULL_USE && this.#hasHeldWork && nowMs >= this.#collectAtMs) {
      collectGarbage();
      this.#collectAtMs = nowMs + COLLECT_RATIO * (preciseMs() - nowMs);
    }
    this.#hasHeldWork = false;
  }

  #writeFile(): void {
    const path = this.#unwritten;
    if (path === null || this.#signal.aborted) return;
    this.#unwritten = null;
    const remove = (): void => {
      offExit();
      attempt(() => rmSync(path));
    };
    const offExit = wholeProcess().onExit(remove);
    this.#signal.addEventListener('abort', remove, { once: true });
    attempt(() => mkdirSync(dirname(path), { recursive: true, mode: 0o700 }));
    attempt(() => writeFileSync(path, String(process.pid), { mode: 0o600 }));
  }
}

/** Processes may share the directory. In a container, each start has the same id. */
function isLeftOver(path: string): boolean {
  const pid = attempt(() => Number(readFileSync(path, 'latin1')));
  return pid !== undefined && (pid === process.pid || !(pid > 0) || !attempt(() => process.kill(pid, 0)));
}

/** The file is only a hint. Without it, the crash guard steps in after a few more crashes. */
function attempt<Result>(act: () => Result): Result | undefined {
  try {
    return act();
  } catch {
    return undefined;
  }
}

export function mebibytes(bytes: number): string {
  return `${Math.round(bytes / 2 ** 20)} MiB`;
}
