/**
 * The runs that a thread keeps in memory, each with its suspended function.
 *
 * A turn uses a cached run only if that has the token of the key's state. After a refused commit, a repair, or a time in another
 * process, the tokens differ, so the run is read and replayed again.
 */

import { type CacheAccount, type Entries, SerialQueue } from '../../../core/hooks/index.ts';
import { loadRun, type StoredState } from '../../compat/workflow/formats.ts';
import { heapBytesOf } from '../../runs/values.ts';
import { isHead, type RunHead } from '../stored/head.ts';
import type { StoredStep } from '../stored/records.ts';
import { Run } from '../stored/run.ts';
import type { Replay, RunServices } from './replay.ts';
import { startReplay } from './start-replay.ts';

/** The size estimate looks for strings in at most this many steps, because it runs at every turn. */
const WEIGHED_STEPS_MAX = 32;
/** A run that has waited this long may leave the cache. One replay is cheap beside such a wait. */
const KEEP_MS = 60_000;

export class CachedRun {
  readonly run: Run;
  readonly services: RunServices;
  /** Null: the next use replays `run`. */
  replay: Replay | null = null;
  /** An event of another trace has started the replay, so its async context is wrong for steps. */
  isInOtherTrace = false;
  /** While the run is being undone: the remaining steps, with the next one last. */
  toUndo: StoredStep[] | null = null;
  /** The token of the stored state that this copy matches. Null during a turn, and after a turn that has thrown. */
  token: string | null = null;
  readonly #queue = new SerialQueue();

  constructor(run: Run, services: RunServices) {
    this.run = run;
    this.services = services;
  }

  async replayed(): Promise<Replay> {
    this.replay ??= await startReplay(this.run, this.services);
    return this.replay;
  }

  /** The next use replays `run`, and looks for its undos again. */
  startOver(): void {
    this.replay = null;
    this.toUndo = null;
  }

  /** Turns and tasks both continue the replay, and must not interleave. */
  alone<Result>(use: () => Promise<Result>): Promise<Result> {
    return this.#queue.run(use);
  }
}

/** An attempt that is running on this thread. */
export interface RunningAttempt {
  readonly step: string;
  readonly attempt: number;
}

export class RunCache {
  readonly #servicesOf: (key: string) => RunServices;
  readonly #runs = new Map<string, CachedRun>();
  /** Reads in progress, by token and key. After a restart, the tasks of a run share one read. */
  readonly #reads = new Map<string, Promise<CachedRun>>();
  readonly #running = new Map<string, Set<RunningAttempt>>();
  readonly #account: CacheAccount | undefined;

  constructor(servicesOf: (key: string) => RunServices, account: CacheAccount | undefined) {
    this.#servicesOf = servicesOf;
    this.#account = account;
  }

  peek(key: string): Run | undefined {
    return this.#runs.get(key)?.run;
  }

  async forTurn(key: string, state: StoredState | undefined, entries: Entries): Promise<CachedRun> {
    const cached = this.#runs.get(key);
    if (isHead(state) && cached?.token === state.token) return cached;
    const services = this.#servicesOf(key);
    if (state === undefined) return new CachedRun(Run.empty(services.workflow.name), services);
    return new CachedRun(await loadRun(state, entries), services);
  }

  /** A task may read entries that are newer than its state. So a run that is loaded here gets no token, and no turn reuses it. */
  async forTask(key: string, state: RunHead, entries: Entries): Promise<CachedRun> {
    const cached = this.#runs.get(key);
    if (cached !== undefined && (cached.run.hasWritten(state) || cached.run.head.token === state.token)) return cached;
    const name = `${state.token}/${key}`;
    const read = async (): Promise<CachedRun> => {
      const found = new CachedRun(new Run(state, await entries.list()), this.#servicesOf(key));
      if (this.#runs.get(key) === cached) this.keep(key, found);
      return found;
    };
    const reading = this.#reads.getOrInsertComputed(name, () => read().finally(() => this.#reads.delete(name)));
    return await reading;
  }

  keep(key: string, cached: CachedRun): void {
    if (cached.run.head.status === 'running') this.#runs.set(key, cached);
    else {
      this.#runs.delete(key);
      // V8 keeps what a busy Map has held until its next full collection.
      cached.replay = null;
    }
    this.#weigh(key);
  }

  runningIn(key: string): Iterable<RunningAttempt> {
    return this.#running.get(key) ?? [];
  }

  /** Keeps the key's run from being evicted: the runtime counts it as work meanwhile. @returns what to call once the attempt has ended or is aborted */
  noteRunning(key: string, attempt: RunningAttempt): () => void {
    const attempts = this.#running.get(key) ?? new Set();
    this.#running.set(key, attempts.add(attempt));
    this.#weigh(key);
    return () => {
      if (attempts.delete(attempt) && attempts.size === 0) this.#running.delete(key);
      this.#weigh(key);
    };
  }

  #weigh(key: string): void {
    const run = this.peek(key);
    if (run === undefined || this.#running.has(key)) return this.#account?.release(key);
    this.#account?.hold(key, weightOf(run), () => this.#runs.delete(key), KEEP_MS);
  }
}

/** A result that is a string takes no more than its text, and `run` needs no copy of it. */
function weightOf({ head: { bytes, order, replacedUpTo = 0 }, steps }: Run): number {
  let chars = 0;
  if (steps.size <= WEIGHED_STEPS_MAX)
    for (const { result } of steps.values()) if (typeof result === 'string') chars += result.length;
  return heapBytesOf({ bytes: Math.max(0, bytes - chars), order, replacedUpTo }) + 1.5 * chars;
}
