/**
 * Finds the first task that may start among ready tasks that stay in the store: those of one limiter, or of one lane.
 *
 * A cursor passes over each sorted range once, and opens the tasks' keys. An open key finds its own tasks until it has none left. So a
 * ready task is ahead of its cursor or its key is open, and a key with many tasks hides no other.
 */

import type { ReadyEntry } from '../tasks/task-index.ts';
import { positionAfter } from '../tenants/lane-index.ts';

/** With more open keys than this, a task behind a cursor moves the cursor back instead. */
const OPEN_KEYS_USUAL = 256;
/** With so many open keys that wait for their rates, other keys wait too. */
const OPEN_KEYS_MAX = 4096;
/** After it has passed over so many tasks, the event loop gets a turn. */
const PASSES_MAX = 1000;
/** After every position. */
const END = '\uffff';

export interface TaskSearch {
  firstIn(range: number, from: string, limiter: string | undefined): ReadyEntry | null;
  /** Null closes the key. */
  firstOf(key: string, limiter: string | undefined): ReadyEntry | null;
  mayStart(key: string): boolean;
  /** Whether the limiter lets the task start. Ask in the order of their ranks, and only for those that need nothing else. */
  hasRoom(task: ReadyEntry): boolean;
  /** How many keys have calls running. */
  readonly busyKeys: number;
  readonly hasSlot: boolean;
}

interface Cursor {
  from: string;
  /** Undefined: not read yet. */
  first: ReadyEntry | null | undefined;
}

export class TaskLine {
  readonly #limiter: string | undefined;
  readonly #cursors = new Map<number, Cursor>();
  /** Each with its next task, if that has been read. */
  readonly #open = new Map<string, ReadyEntry | undefined>();

  constructor(limiter: string | undefined) {
    this.#limiter = limiter;
  }

  get hasOpenKeys(): boolean {
    return this.#open.size > 0;
  }

  /** Reads the range from its start. */
  follow(range: number): void {
    this.#cursors.set(range, { from: '', first: undefined });
  }

  /** Passes over all tasks that are ready now, without opening their keys. */
  skipAll(): void {
    for (const range of this.#cursors.keys()) this.#cursors.set(range, { from: END, first: null });
  }

  open(key: string): void {
    this.#open.set(key, undefined);
  }

  onReady(range: number, { key, at }: ReadyEntry): void {
    const { from = '' } = this.#cursors.get(range) ?? {};
    if ((at < from && this.#open.size < OPEN_KEYS_USUAL) || this.#open.has(key)) this.open(key);
    else this.#cursors.set(range, { from: at < from ? at : from, first: undefined });
  }

  onChanged(key: string): void {
    if (this.#open.has(key)) this.open(key);
  }

  /** @returns `later` if it has to search on after a turn of the event loop */
  first(search: TaskSearch): ReadyEntry | 'later' | null {
    let best: ReadyEntry | null = null;
    for (const key of this.#open.keys()) best = earlier(best, this.#nextOf(key, search));
    for (let passes = 0; passes < PASSES_MAX; passes += 1) {
      const mayOpen = search.hasSlot && this.#open.size < OPEN_KEYS_MAX + search.busyKeys;
      const cursor = mayOpen ? this.#firstCursor(search) : null;
      if (cursor?.first == null || (best !== null && best.at <= cursor.first.at)) return best;
      const { key } = cursor.first;
      cursor.from = positionAfter(cursor.first);
      cursor.first = undefined;
      if (this.#open.has(key)) continue;
      this.open(key);
      best = earlier(best, this.#nextOf(key, search));
    }
    return 'later';
  }

  #firstCursor(search: TaskSearch): Cursor | null {
    let first: Cursor | null = null;
    for (const [range, cursor] of this.#cursors) {
      if (cursor.first === undefined) cursor.first = search.firstIn(range, cursor.from, this.#limiter);
      if (earlier(first?.first ?? null, cursor.first) === cursor.first) first = cursor;
    }
    return first;
  }

  #nextOf(key: string, search: TaskSearch): ReadyEntry | null {
    const next = this.#open.get(key) ?? search.firstOf(key, this.#limiter);
    if (next === null) this.#open.delete(key);
    else this.#open.set(key, next);
    return next !== null && search.mayStart(key) ? next : null;
  }
}

/** The lines of a pipeline whose tenants don't take turns: one for each limiter, with a range for each partition. */
export class LimiterLines {
  readonly #lines = new Map<string | undefined, TaskLine>();

  lineFor({ limiter }: Pick<ReadyEntry, 'limiter'>): TaskLine {
    const line = this.#lines.get(limiter) ?? new TaskLine(limiter);
    this.#lines.set(limiter, line);
    return line;
  }

  skipAll(): void {
    for (const line of this.#lines.values()) line.skipAll();
  }

  open(key: string): void {
    for (const line of this.#lines.values()) line.open(key);
  }

  onChanged(key: string): void {
    for (const line of this.#lines.values()) line.onChanged(key);
  }

  first(search: TaskSearch): ReadyEntry | 'later' | null {
    const firsts: ReadyEntry[] = [];
    for (const line of this.#lines.values()) {
      const next = line.first(search);
      if (next === 'later') return next;
      if (next !== null) firsts.push(next);
    }
    if (firsts.length > 1) firsts.sort((a, b) => (a.at < b.at ? -1 : 1));
    return firsts.find(search.hasRoom) ?? null;
  }
}

function earlier(a: ReadyEntry | null, b: ReadyEntry | null): ReadyEntry | null {
  return a === null || (b !== null && b.at < a.at) ? b : a;
}
