/**
 * The paused pipelines, in a znode, so that a pause survives restarts and reloads, and applies to all processes that share the pipelines.
 * While this process writes a change, it ignores the znode, which still has the old state.
 */

import { SerialQueue } from '../../../core/kit/serial-queue.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { jsonIn, updateJson, type Znodes } from '../../events/shared/znodes.ts';
import { idleTimer, within } from '../../kit/race-abort.ts';
import { retry } from '../../kit/retry.ts';

export const PAUSED_PATH = '/threadkeeper/paused';
const CLOSE_MS = 1000;

/** The options of `pause`. */
export interface PauseOptions {
  /** `tasks`: no task or step starts, but events, timers and cancels are still handled. Default: everything pauses. */
  readonly only?: 'tasks' | undefined;
}

/**
 * Lets `names.map(app.pause, app)` compile. `map` passes an index as the options, which TypeScript accepts only if they share a
 * property with a number. An overload would do that too, but would break users' fakes of `pause`.
 * @inline
 */
export type MapIndex = { readonly toFixed?: unknown };

interface PausesOptions {
  readonly znodes: Znodes;
  readonly time: Seams;
  readonly signal: AbortSignal;
}

export class Pauses {
  readonly #options: PausesOptions;
  /** Stored names, and `<name>/tasks` where only those are paused. */
  #paused: ReadonlySet<string> = new Set();
  readonly #writes = new SerialQueue();
  /** The last write. */
  #written: Promise<void> = Promise.resolve();

  constructor(options: PausesOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#paused.size;
  }

  has(storedName: string, { only }: PauseOptions = {}): boolean {
    return this.#paused.has(entryOf(storedName, only));
  }

  /** Waits while the ensemble is unavailable. */
  async load(): Promise<void> {
    this.follow((await retry(() => this.#options.znodes.read(PAUSED_PATH), this.#options))?.data ?? null);
  }

  /** Takes the data of the znode. */
  follow(data: Uint8Array | null): void {
    if (this.#writes.size === 0) this.#paused = namesIn(jsonIn(data));
  }

  /** A pipeline was paused or resumed here. A resume ends both kinds of pause. Resolves once that is durable. */
  change(storedName: string, isPaused: boolean, { only }: PauseOptions = {}): Promise<void> {
    const entries = isPaused ? [entryOf(storedName, only)] : [storedName, entryOf(storedName, 'tasks')];
    if (entries.every((entry) => this.#paused.has(entry) === isPaused))
      return this.#writes.size > 0 ? this.#written : Promise.resolve();
    const changed = (paused: ReadonlySet<string>): readonly string[] =>
      [...paused].filter((entry) => !entries.includes(entry)).concat(isPaused ? entries : []);
    this.#paused = new Set(changed(this.#paused));
    this.#written = this.#writes.run(() =>
      updateJson({ ...this.#options, path: PAUSED_PATH }, (value) => changed(namesIn(value)).toSorted()),
    );
    return this.#written;
  }

  /** A program may close right after a pause, without waiting for it. Gives that write a moment. */
  async untilWritten(): Promise<void> {
    if (this.#writes.size > 0) await within(CLOSE_MS, this.#writes.settled(), idleTimer);
  }
}

function entryOf(storedName: string, only: PauseOptions['only']): string {
  return only === undefined ? storedName : `${storedName}/${only}`;
}

function namesIn(value: unknown): ReadonlySet<string> {
  return new Set(Array.isArray(value) ? value.map(String) : []);
}
