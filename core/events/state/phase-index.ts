/**
 * Sorts the open runs of a job or a workflow by what they wait for, so that a list or a count need not read them (E403). It is derived
 * from the keys' records and tasks, and exists only in the local store.
 *
 *     Pk<key>              the run's `Entry`
 *     Pg<group>/<key>      the runs of a group
 *     Pt<time>/<key>       the runs that have a time, also once it has passed
 *     Pp                   a position in Pt. The runs before it are `ready`, and the others `delayed`
 *     Pc<name>             counts: of each group, and as `due/<partition>` of the ready runs that have the label `delayed`
 *
 * Changes gather in memory, so a run that ends soon never gets an entry. Call `catchUp` before you read.
 */

import { invariant } from '../../kit/assert.ts';
import { DELAYED_LABEL, type Labels } from '../labels/labels.ts';
import { firstKeys, type KeyRange, namesIn, type OrderedStore, pageRange } from '../store/ordered-store.ts';
import { StoredCounts } from '../store/stored-counts.ts';
import { ORDER_DIGITS, orderText } from '../tasks/lineage.ts';
import type { StoredTask } from '../tasks/task-record.ts';
import { type KeyRecord, labelsTextOf, parseKeyRecord, TIME_MAX_MS } from './key-record.ts';

const CHANGED_MAX = 256;
const WRITTEN_AT_ONCE = 16;
const STEP_KEYS = 64;
const OPEN_LABEL = '"status":"running"';

/** What an open run waits for. A number is the wall time from which it needs only a slot. `unsure`: each list has to read the run. */
export type Standing = number | 'suspended' | 'held' | 'unsure';

/** A run with the label `status: 'running'`. */
export interface OpenRun {
  readonly labels: Labels;
  /** When its first task may start: 0, unless all are in a backoff. Undefined if it has no tasks, or only requests. */
  readonly taskDueMs: number | undefined;
  readRecord(): KeyRecord;
}

export type StandingRule = (run: OpenRun) => Standing;

/** `ready` includes the runs that are running, because the start of a task is not stored. */
export type PhaseGroup = 'ready' | 'delayed' | Exclude<Standing, number>;

/** The partition is set only for a run with the label `delayed`. */
type Entry = readonly [standing: Standing, partition?: number];

interface Records {
  key(key: string): { readonly partition: number; readonly text: string } | null;
  tasksOf(key: string): Iterable<StoredTask>;
  openKeys(range: KeyRange): string[];
}

export class PhaseIndex {
  /** Called when time has moved a run between `delayed` and `ready`. */
  onMoved: ((key: string) => void) | null = null;
  readonly #store: OrderedStore;
  readonly #records: Records;
  readonly #counts: StoredCounts;
  readonly #changed = new Set<string>();
  #rule: StandingRule | undefined;
  /** Set while entries may be wrong or missing: the last key that is right again. */
  #repair: { readonly after: string | undefined } | null = null;

  constructor(store: OrderedStore, records: Records, rule?: StandingRule) {
    this.#store = store;
    this.#records = records;
    this.#rule = rule;
    this.#counts = new StoredCounts(store, 'Pc');
  }

  get needsRepair(): boolean {
    return this.#repair !== null;
  }

  /** @param rule  undefined if the handler has no runs. The index is then empty */
  setRule(rule: StandingRule | undefined): void {
    if ((rule === undefined) !== (this.#rule === undefined)) this.distrust();
    this.#rule = rule;
  }

  /** The records may have changed without this index. */
  distrust(): void {
    this.#repair = { after: undefined };
  }

  /** A key's record changes. The labels are JSON, or empty. */
  onRecord(key: string, before: string, after: string): void {
    if (before.includes(OPEN_LABEL) || after.includes(OPEN_LABEL)) this.onChange(key);
  }

  onChange(key: string): void {
    if (this.#rule === undefined && this.#repair === null) return;
    if (this.#changed.add(key).size > CHANGED_MAX) this.flush(WRITTEN_AT_ONCE);
  }

  /** @param count  of the keys that have changed first. Default: all */
  flush(count = Infinity): void {
    const kept = this.#changed.size - count;
    for (const key of this.#changed) {
      if (this.#changed.size <= kept) break;
      this.#update(key);
      this.#changed.delete(key);
    }
    this.#counts.flush();
  }

  /** Does a bounded amount of work. @returns whether the index is now right for this wall time */
  catchUp(nowMs: number): boolean {
    this.repairSome();
    this.flush();
    return this.#passTo(orderText(Math.floor(nowMs) + 1)) && !this.needsRepair;
  }

  repairSome(): void {
    if (this.#repair === null) return;
    const range = pageRange({ after: this.#repair.after, limit: STEP_KEYS });
    const keys = firstKeys([...namesIn(this.#store, 'Pk', range), ...this.#records.openKeys(range)], range);
    for (const key of keys) this.#update(key);
    this.#repair = keys.length < STEP_KEYS ? null : { after: keys.at(-1) };
  }

  keysIn(group: PhaseGroup, range: KeyRange): string[] {
    return namesIn(this.#store, `Pg${group}/`, range);
  }

  /** Null unless the key has an open run. */
  groupOf(key: string): PhaseGroup | null {
    const entry = this.#entryOf(key);
    return entry && this.#groupFor(key, entry);
  }

  /** Whether a `ready` or `delayed` run was still delayed at this wall time, if its records have not changed since. */
  wasDelayedAt(key: string, wallMs: number): boolean {
    return Number(this.#entryOf(key)?.[0]) > wallMs;
  }

  countOf(group: PhaseGroup): number {
    return Number(this.#store.get(`Pc${group}`));
  }

  /** How many runs of a partition still have the label `delayed`, although their time has come. */
  dueIn(partition: number): number {
    return Number(this.#store.get(`Pcdue/${partition}`));
  }

  #update(key: string): void {
    const [before, after] = [this.#entryOf(key), this.#deriveEntry(key)];
    if (before?.[0] === after?.[0] && before?.[1] === after?.[1]) return;
    if (before !== null) this.#list(key, before, -1);
    if (after !== null) this.#list(key, after, 1);
    this.#store.set(`Pk${key}`, after && JSON.stringify(after));
  }

  #deriveEntry(key: string): Entry | null {
    const stored = this.#records.key(key);
    const labelsText = labelsTextOf(stored?.text ?? null);
    if (this.#rule === undefined || stored === null || !labelsText.includes(OPEN_LABEL)) return null;
    const labels: Labels = JSON.parse(labelsText);
    const taskDueMs = firstDueMsOf(this.#records.tasksOf(key));
    const readRecord = (): KeyRecord => parseKeyRecord(stored.text);
    const standing = taskDueMs === 'unsure' ? taskDueMs : this.#rule({ labels, taskDueMs, readRecord });
    return DELAYED_LABEL in labels ? [standing, stored.partition] : [standing];
  }

  #entryOf(key: string): Entry | null {
    return JSON.parse(this.#store.get(`Pk${key}`) ?? 'null');
  }

  #list(key: string, entry: Entry, sign: 1 | -1): void {
    this.#listInGroup(key, entry, sign);
    const position = timePositionOf(key, entry);
    if (position === null) return;
    this.#store.set(`Pt${position}`, sign > 0 ? '' : null);
    if (sign > 0 || !this.#passed.startsWith(position)) return;
    // The key may have been erased, so its name must not stay in Pp. This passes no other run.
    const end = `${position.slice(0, ORDER_DIGITS)}0`;
    const [next = end] = namesIn(this.#store, 'Pt', { from: this.#passed, before: end, limit: 1 });
    this.#store.set('Pp', next);
  }

  #listInGroup(key: string, entry: Entry, sign: 1 | -1): void {
    const [, partition] = entry;
    const group = this.#groupFor(key, entry);
    this.#store.set(`Pg${group}/${key}`, sign > 0 ? '' : null);
    this.#counts.add(group, sign);
    if (group === 'ready' && partition !== undefined) this.#counts.add(`due/${partition}`, sign);
  }

  #groupFor(key: string, entry: Entry): PhaseGroup {
    const [standing] = entry;
    if (typeof standing !== 'number') return standing;
    const position = timePositionOf(key, entry);
    return position === null || position < this.#passed ? 'ready' : 'delayed';
  }

  get #passed(): string {
    return this.#store.get('Pp') ?? '';
  }

  /** Moves some runs between `delayed` and `ready`: backwards if the clock was set back. @returns whether that was all */
  #passTo(target: string): boolean {
    const reverse = target < this.#passed;
    const [from, before] = reverse ? [target, this.#passed] : [this.#passed, target];
    const positions = namesIn(this.#store, 'Pt', { from, before, limit: STEP_KEYS, reverse });
    for (const position of positions) {
      const key = position.slice(ORDER_DIGITS + 1);
      const entry = this.#entryOf(key);
      invariant(entry !== null, 'E403: each run with a time has an entry');
      this.#listInGroup(key, entry, -1);
      this.#store.set('Pp', reverse ? position : `${position}\0`);
      this.#listInGroup(key, entry, 1);
      this.onMoved?.(key);
    }
    this.#counts.flush();
    return positions.length < STEP_KEYS;
  }
}

/** Null if the run has no time. */
function timePositionOf(key: string, [standing]: Entry): string | null {
  if (typeof standing !== 'number' || standing <= 0) return null;
  return `${orderText(Math.min(Math.ceil(standing), TIME_MAX_MS))}/${key}`;
}

/** `unsure` if a task is ending or being replaced. That passes soon, and only the run knows what it means. */
function firstDueMsOf(tasks: Iterable<StoredTask>): OpenRun['taskDueMs'] | 'unsure' {
  let firstMs: number | undefined;
  for (const { request, status, isAborted, dueMs, lingersMs, failure } of tasks) {
    if (request !== undefined) continue;
    if (status !== 'ready' || isAborted || (dueMs > 0 && dueMs === lingersMs)) return 'unsure';
    firstMs = Math.min(firstMs ?? Infinity, failure === undefined ? 0 : dueMs);
  }
  return firstMs;
}
