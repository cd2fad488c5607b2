/**
 * Sorts the tasks in a store of keys, so that those which wait cost no memory. The entries follow from the tasks' notes.
 *
 *     J<partition>/<rank><ref>            ready tasks, in the order in which they start
 *     Y<JSON key>/<rank><ref>             the same by key, with the partition as value
 *     B<partition>/<time><order><ref>     `wake`: tasks in a backoff, aborted ones, and requests with a timeout
 *     Q<task id>                          the ref of an open request
 *     H, D                                the same by tenant: a lane index
 *     O<partition>/<time><order><ref>     `outcome`: tasks that have ended
 *
 * If a task names a limiter, `:<limiter>` follows the partition in J and the key in Y.
 *
 * Most tasks end within milliseconds. So the newest ready tasks are kept in memory instead, until `flush`.
 */

import { invariant } from '../../kit/assert.ts';
import { namesFrom, type OrderedStore } from '../store/ordered-store.ts';
import { DEFAULT_PRIORITY, type Lane, limiterTag, STAMPS_PER_MS, tenantOf } from '../tenants/lane.ts';
import { LaneIndex } from '../tenants/lane-index.ts';
import { ORDER_DIGITS, orderText } from './lineage.ts';
import { isOpen, namesIn, type StoredTask } from './task-record.ts';

export interface ReadyEntry extends Pick<StoredTask, 'ref' | 'key' | 'home' | 'limiter'> {
  /** Its position. Those of different partitions can be compared. */
  readonly at: string;
}

export interface TaskCounts {
  /** Tasks that run or wait, without requests. */
  open: number;
  /** Those of them that are in a backoff. */
  delayed?: number;
  /** Open requests, by the pipeline that replies. */
  requests?: readonly (readonly [pipeline: string, count: number])[];
  /** Outcomes that wait for `onTask`, and those in dead letters. */
  ended: number;
  dead: number;
}

export type TimedKind = 'wake' | 'outcome';
const PREFIXES = { wake: 'B', outcome: 'O' } as const;
/** The value of an entry that counts as `delayed`. Those of earlier releases don't. */
const BACKOFF = 'b';
const REF_AT = 2 * ORDER_DIGITS;
/** A rank is a priority, and the orders of a lineage and of its task. */
const RANK_DIGITS = 1 + REF_AT;
/** Each search passes over all of them. */
const RECENT_MAX = 256;

/** Tasks start in the order of these. */
export function rankOf({ lineage, order }: Pick<StoredTask, 'lineage' | 'order'>): string {
  return `${lineage.priority ?? DEFAULT_PRIORITY}${lineage.taskorder ?? order}${order}`;
}

export function readyEntryOf(task: StoredTask): ReadyEntry {
  const { ref, key, home, limiter } = task;
  return { at: rankOf(task) + ref, ref, key, home, limiter };
}

export function laneOf({ key, at, limiter }: ReadyEntry): Lane {
  return { tenant: tenantOf(key), priority: Number(at[0]), limiter };
}

function readyEntryAt({ at, home }: Pick<ReadyEntry, 'at' | 'home'>, limiter: string | undefined): ReadyEntry {
  const ref = at.slice(RANK_DIGITS);
  return { at, ref, key: namesIn(ref).key, home, limiter };
}

/** Null if the task waits for no time. */
export function timedEntryOf(task: StoredTask): { kind: TimedKind; at: string; dueMs: number } | null {
  const { status, isAborted, order, ref } = task;
  const kind = status === 'ended' ? 'outcome' : 'wake';
  if (kind === 'wake' && (status !== 'ready' || (!isAborted && task.dueMs === 0))) return null;
  const dueMs = kind === 'wake' && isAborted ? (task.lingersMs ?? 0) : task.dueMs;
  return { kind, at: `${orderText(dueMs)}${order}${ref}`, dueMs };
}

export class TaskIndex {
  readonly #lanes: LaneIndex;
  readonly #store: OrderedStore;
  readonly #countsOf: (partition: number) => { tasks?: TaskCounts };
  /** By ref: the ready tasks that have no entries yet. */
  readonly #recent = new Map<string, { readonly task: StoredTask; readonly entry: ReadyEntry }>();
  #recentMax = RECENT_MAX;

  constructor(store: OrderedStore, countsOf: (partition: number) => { tasks?: TaskCounts }) {
    this.#store = store;
    this.#countsOf = countsOf;
    this.#lanes = new LaneIndex(store, { entries: 'H', counts: 'D' });
  }

  /** Its readers follow each change, so from now on tasks get their entries at once. */
  get lanes(): LaneIndex {
    this.#recentMax = 0;
    this.flush();
    return this.#lanes;
  }

  /** Undefined for most tasks that wait: read their notes instead. */
  recent(ref: string): StoredTask | undefined {
    return this.#recent.get(ref)?.task;
  }

  flush(): void {
    if (this.#recent.size === 0) return;
    for (const { entry } of this.#recent.values()) this.#addEntries(entry);
    this.#recent.clear();
  }

  /** The limiters that a partition's ready tasks name. */
  limitersIn(home: number): string[] {
    const limiters: string[] = [];
    this.flush();
    for (;;) {
      const [name] = namesFrom(this.#store, `J${home}:`, limiters.length === 0 ? '' : `${limiters.at(-1)}0`);
      if (name === undefined) return limiters;
      limiters.push(name.slice(0, name.indexOf('/')));
    }
  }

  /** A partition's first ready task from a position on. */
  firstReady(home: number, from: string, limiter: string | undefined): ReadyEntry | null {
    const [at] = this.#positions(`J${home}${limiterTag(limiter)}`, from, 1);
    return this.#firstOf(
      at === undefined ? null : readyEntryAt({ at, home }, limiter),
      (one) => one.home === home && one.limiter === limiter && one.at >= from,
    );
  }

  /** A partition's first ready task that is not busy, for each limiter and priority. */
  *nextIn(home: number, isBusy: (ref: string) => boolean): Generator<ReadyEntry> {
    for (const limiter of [undefined, ...this.limitersIn(home)]) {
      for (let next = this.firstReady(home, '', limiter); next !== null;) {
        const isWaiting = !isBusy(next.ref);
        if (isWaiting) yield next;
        next = this.firstReady(home, isWaiting ? String(laneOf(next).priority + 1) : `${next.at}\0`, limiter);
      }
    }
  }

  firstInLane(lane: Lane, from: string, matches: (task: ReadyEntry) => boolean): ReadyEntry | null {
    const entry = this.lanes.first(lane, from, (one) => matches(readyEntryAt(one, lane.limiter)));
    return entry && readyEntryAt(entry, lane.limiter);
  }

  /** When the lane's first matching task was created, in wall time. Infinity if it has none. */
  sinceMsIn(lane: Lane, matches: (task: ReadyEntry) => boolean): number {
    const order = this.firstInLane(lane, '', matches)?.at.slice(1 + ORDER_DIGITS, RANK_DIGITS);
    return order === undefined ? Infinity : Number.parseInt(order, 36) / STAMPS_PER_MS;
  }

  /** A key's first ready task that is not busy, in a partition of this process. */
  firstReadyOf(
    { key, limiter }: Pick<ReadyEntry, 'key' | 'limiter'>,
    isBusy: (ref: string) => boolean,
    isOwn: (home: number) => boolean,
  ): ReadyEntry | null {
    const matches = (one: ReadyEntry): boolean =>
      one.key === key && one.limiter === limiter && isOwn(one.home) && !isBusy(one.ref);
    const stem = `Y${JSON.stringify(key)}${limiterTag(limiter)}`;
    for (let [from, limit] = ['', 4]; ; limit = 128) {
      const positions = this.#positions(stem, from, limit);
      for (const at of positions) {
        const ref = at.slice(RANK_DIGITS);
        const home = isBusy(ref) ? null : Number(this.#store.get(`${stem}/${at}`));
        if (home !== null && isOwn(home)) return this.#firstOf({ at, ref, key, home, limiter }, matches);
      }
      if (positions.length < limit) return this.#firstOf(null, matches);
      from = `${positions.at(-1)}\0`;
    }
  }

  /** The earliest first. Each `name` is a ref. */
  timed(kind: TimedKind, home: number, { from, limit }: { readonly from: string; readonly limit: number }) {
    return this.#positions(`${PREFIXES[kind]}${home}`, from, limit).map((at) => ({
      at,
      dueMs: Number.parseInt(at.slice(0, ORDER_DIGITS), 36),
      name: at.slice(REF_AT),
    }));
  }

  /** Null unless it is an open request. */
  refOfRequest(taskId: string): string | null {
    return this.#store.get(`Q${taskId}`);
  }

  /** The open requests of all partitions, by task id. */
  requestsAfter(taskId: string, limit: number): Pick<StoredTask, 'id' | 'ref'>[] {
    const names = this.#store.keys({ from: `Q${taskId}\0`, before: 'R', limit });
    return names.map((name) => ({ id: name.slice(1), ref: this.#store.get(name) ?? '' }));
  }

  /** The task's backoff is over. This needs no commit: after a rebuild it happens again. */
  wake(task: StoredTask): void {
    if (!task.request) this.#addEntries(readyEntryOf(task));
    this.#setTimed(task, null);
  }

  add(task: StoredTask): void {
    this.#count(task, 1);
    if (task.request && isOpen(task)) this.#store.set(`Q${task.id}`, task.ref);
    if (timedEntryOf(task) !== null) this.#setTimed(task, '');
    else if (task.status === 'ready' && !task.request) this.#recent.set(task.ref, { task, entry: readyEntryOf(task) });
    if (this.#recent.size > this.#recentMax) this.flush();
  }

  remove(task: StoredTask): void {
    this.#count(task, -1);
    if (this.#recent.delete(task.ref)) return;
    // After a seek, the request that replaces it has the same id.
    if (task.request && this.refOfRequest(task.id) === task.ref) this.#store.set(`Q${task.id}`, null);
    this.#setTimed(task, null);
    if (task.status === 'ready' && !task.request) this.#removeEntries(readyEntryOf(task));
  }

  /** The earliest of a stored task and the recent tasks that match. */
  #firstOf(stored: ReadyEntry | null, matches: (recent: ReadyEntry) => boolean): ReadyEntry | null {
    let first = stored;
    for (const { entry } of this.#recent.values())
      if (matches(entry) && (first === null || entry.at < first.at)) first = entry;
    return first;
  }

  #addEntries(ready: ReadyEntry): void {
    const { byHome, byKey, inLane } = entriesOf(ready);
    if (!this.#store.add(byHome, String(ready.home))) return;
    this.#store.add(byKey, String(ready.home));
    this.#lanes.add(inLane);
    this.#lanes.count(inLane, ready.home, 1);
  }

  #removeEntries(ready: ReadyEntry): void {
    const { byHome, byKey, inLane } = entriesOf(ready);
    if (this.#store.get(byHome) === null) return;
    this.#store.set(byHome, null);
    this.#store.set(byKey, null);
    this.#lanes.remove(inLane);
    this.#lanes.count(inLane, ready.home, -1);
  }

  #setTimed(task: StoredTask, value: '' | null): void {
    const entry = timedEntryOf(task);
    if (entry === null) return;
    const name = `${PREFIXES[entry.kind]}${task.home}/${entry.at}`;
    if (entry.kind !== 'wake' || task.request || task.isAborted) return this.#store.set(name, value);
    const { tasks } = this.#countsOf(task.home);
    const more = Number(value !== null) - Number(this.#store.get(name) === BACKOFF);
    if (tasks !== undefined) tasks.delayed = (tasks.delayed ?? 0) + more;
    this.#store.set(name, value === null ? null : BACKOFF);
  }

  #count({ home, status, request }: StoredTask, sign: 1 | -1): void {
    const counts = this.#countsOf(home);
    counts.tasks ??= { open: 0, ended: 0, dead: 0 };
    if (status === 'ended' || status === 'dead') counts.tasks[status] += sign;
    else if (request === undefined) counts.tasks.open += sign;
    else {
      const requests = new Map(counts.tasks.requests);
      requests.set(request.pipeline, (requests.get(request.pipeline) ?? 0) + sign);
      counts.tasks.requests = [...requests].filter(([, count]) => count > 0);
    }
    const { open, ended, dead } = counts.tasks;
    invariant(Math.min(open, ended, dead) >= 0, 'E323: the store removes only tasks that it has counted');
  }

  #positions(stem: string, from: string, limit: number): string[] {
    const names = this.#store.keys({ from: `${stem}/${from}`, before: `${stem}0`, limit });
    return names.map((name) => name.slice(stem.length + 1));
  }
}

function entriesOf(ready: ReadyEntry) {
  const { at, home, key, limiter } = ready;
  const rest = `${limiterTag(limiter)}/${at}`;
  return { byHome: `J${home}${rest}`, byKey: `Y${JSON.stringify(key)}${rest}`, inLane: { at, home, ...laneOf(ready) } };
}
