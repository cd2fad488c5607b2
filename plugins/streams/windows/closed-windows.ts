/**
 * The closed windows of a step whose results go only to `keep`. Each takes late values for as long as a table keeps its result (E840).
 *
 *     open ──closes──▶ in the history ──historyMs──▶ its key's last ──a later one follows, or ttlMs──▶ forgotten
 *
 * State: `k <end> <start><key>` is a window in the history, and `l <key>` the last one that has left it. `x <end> <key>` says when to look
 * at that again, if its tables have a `ttlMs`. `m <closed> <end><start><key>` lets the members of `distinct` and `top` expire (E842).
 * `!kept` says what the state lacks, so that a part of a window never replaces its result (E841).
 *
 * Only a late value reads a window again, so these entries are the first that a table leaves to its copy on disk.
 */

import { ringHash, type StateStore, timeKey, timeOfKey } from 'threadkeeper/plugin';
import { DUE_MAX, TimeIndex } from '../../../core/events/operators/time-index.ts';
import { type Accumulator, type AggregateRules, hasMembers } from './aggregates.ts';
import { newAggregates } from './changes.ts';
import { release } from './pieces.ts';
import { SEPARATOR, type WindowPlace } from './windows.ts';

/** How long the tables behind a window keep its results, in event time. */
export interface Keeping {
  /** 0 without a history. */
  readonly historyMs: number;
  /** For a key's latest result. Infinity without a `ttlMs`. */
  readonly latestMs: number;
  /** A filter may drop results, so a table may hold an earlier one than its key's last. */
  readonly mayHoldEarlier: boolean;
}

export interface ClosedWindow {
  readonly sum: Accumulator;
  readonly revision: number;
  readonly isPartial: boolean;
}

interface Stored {
  /** Absent once its members have expired. */
  readonly sum?: Accumulator;
  readonly revision: number;
  /** Names the aggregates that it was counted under. */
  readonly form: number;
  readonly isPartial?: true;
  /** By the system clock. Only if it has members. */
  readonly closedMs?: number;
}

interface Last extends Stored, Omit<WindowPlace, 'key'> {}

/** Stretches of event time. JSON has no Infinity. */
type Spans = readonly (readonly [fromMs: number, toMs: number])[];

interface Notes {
  /** A window that ends by this time, and has no entry, may still have had values. */
  readonly forgottenMs: number;
  /** A window that overlaps one of these lacks values that its result may have. */
  readonly lost: Spans;
  readonly forms: Readonly<Record<number, AggregateRules>>;
}

const IN_HISTORY = new TimeIndex({ prefix: `k${SEPARATOR}` });
const LAST = `l${SEPARATOR}`;
const LAST_END = 'l\u0001';
const HINTS = new TimeIndex({ prefix: `x${SEPARATOR}` });
const MEMBERS = new TimeIndex({ prefix: `m${SEPARATOR}` });
export const NOTES_ENTRY = '!kept';
/** Absent while the inputs keep their events for ever. Then the name up to which `MEMBERS` lists the windows. */
export const LISTED_ENTRY = '!members';
const TIME_LENGTH = timeKey(0).length;
const NEVER = Number.MIN_SAFE_INTEGER;
const NO_NOTES: Notes = { forgottenMs: NEVER, lost: [], forms: {} };

interface ClosedWindowRules extends Keeping {
  readonly aggregates: AggregateRules;
  readonly nowMs: () => number;
  /** How long the inputs keep their events, by the system clock. */
  readonly inputsKeepMs: () => number;
}

export class ClosedWindows {
  readonly historyMs: number;
  readonly #rules: ClosedWindowRules;
  readonly #form: number;
  readonly #hasMembers: boolean;

  constructor(rules: ClosedWindowRules) {
    this.historyMs = rules.historyMs;
    this.#rules = rules;
    this.#form = ringHash(JSON.stringify(rules.aggregates));
    this.#hasMembers = hasMembers(rules.aggregates);
  }

  /** Call it before any other method. @param closedByMs  gives the time up to which the step has closed windows so far */
  begin(state: StateStore, closedByMs: (state: StateStore) => number): void {
    const stored = state.get(NOTES_ENTRY) as Notes | undefined;
    if (stored?.forms[this.#form] !== undefined) return;
    const notes = stored ?? { ...NO_NOTES, forgottenMs: Math.max(NEVER, closedByMs(state)) };
    const aggregates: AggregateRules = JSON.parse(JSON.stringify(this.#rules.aggregates));
    state.put(NOTES_ENTRY, { ...notes, forms: { ...notes.forms, [this.#form]: aggregates } });
  }

  /** Takes over a window that has just closed. */
  keep(state: StateStore, place: WindowPlace, window: ClosedWindow): void {
    const stored = this.#stored(window, this.#hasMembers ? Math.floor(this.#rules.nowMs()) : undefined);
    if (this.historyMs > 0) {
      const name = historyNameOf(place);
      // A window opens again if a wrong clock has closed it.
      discard(state, place, state.get(name) as Stored | undefined);
      state.put(name, stored);
    } else if (!this.#offerLast(state, place, stored)) return;
    if (state.get(LISTED_ENTRY) !== undefined) list(state, place, stored);
  }

  /**
   * Counts a late value.
   * @param add  returns the window's sum with the value
   * @returns `unkept` if no table keeps the window, and `gone` if one may keep a result whose state is gone
   */
  amend(
    state: StateStore,
    place: WindowPlace,
    watermarkMs: number,
    add: (before: Accumulator | null) => Accumulator,
  ): ClosedWindow | 'unkept' | 'gone' {
    const found = find(state, place);
    const notes = notesIn(state);
    const isLost = notes.lost.some(([fromMs, toMs]) => place.startMs < toMs && fromMs < place.endMs);
    const before = found?.stored;
    if (before === undefined && !this.#mayBeKept(state, place, watermarkMs)) return 'unkept';
    if (isLost && before?.isPartial !== true) return 'gone';
    if (found === undefined) {
      if (place.endMs <= Math.max(notes.forgottenMs, lastOf(state, place.key)?.endMs ?? NEVER)) return 'gone';
      const first = { sum: add(null), revision: 0, isPartial: false };
      this.keep(state, place, first);
      return first;
    }
    const earlier = this.#read(state, found.stored, notes);
    if (earlier === null) return 'gone';
    const next = { sum: add(earlier.sum), revision: earlier.revision + 1, isPartial: earlier.isPartial };
    const closedMs = found.stored.closedMs ?? (this.#hasMembers ? Math.floor(this.#rules.nowMs()) : undefined);
    const stored = this.#stored(next, closedMs);
    if (closedMs !== found.stored.closedMs && state.get(LISTED_ENTRY) !== undefined) list(state, place, stored);
    replace(state, found.name, place, stored);
    return next;
  }

  /** Forgets some windows that no table keeps any more. @returns whether more may be due */
  expire(state: StateStore, watermarkMs: number): boolean {
    const leaving = IN_HISTORY.takeDue(state, watermarkMs - this.historyMs);
    for (const { timeMs, rest, value } of leaving.entries)
      this.#offerLast(state, placeOf(timeMs, rest), value as Stored);
    if (this.#rules.latestMs === Infinity) return leaving.hasMore;
    const hints = HINTS.takeDue(state, watermarkMs - this.#rules.latestMs);
    for (const { rest: key } of hints.entries) this.#expireLast(state, key, watermarkMs);
    return leaving.hasMore || hints.hasMore;
  }

  /** Deletes the state of some windows that have been closed for as long as the inputs keep events. @returns whether more may be due */
  expireMembers(state: StateStore): boolean {
    if (!Object.values(notesIn(state).forms).some(hasMembers)) return false;
    const keepMs = this.#rules.inputsKeepMs();
    if (keepMs === Infinity) return false;
    const isListing = listMore(state);
    const due = MEMBERS.takeDue(state, this.#rules.nowMs() - keepMs);
    for (const { rest } of due.entries) {
      const place = placeOf(timeOfKey(rest.slice(0, TIME_LENGTH)), rest.slice(TIME_LENGTH));
      const found = find(state, place);
      if (found === undefined) continue;
      releaseClosed(state, found.stored);
      replace(state, found.name, place, { revision: found.stored.revision, form: found.stored.form });
    }
    return isListing || due.hasMore;
  }

  /** For a window without an entry. */
  #mayBeKept(state: StateStore, { key, endMs }: WindowPlace, watermarkMs: number): boolean {
    const { latestMs, mayHoldEarlier } = this.#rules;
    if (endMs + this.historyMs > watermarkMs) return true;
    if (endMs + latestMs <= watermarkMs) return false;
    return mayHoldEarlier || endMs >= (lastOf(state, key)?.endMs ?? endMs);
  }

  /** The window under the current aggregates, as for an open one (E37). Null if its state is gone. */
  #read(state: StateStore, stored: Stored, { forms }: Notes): ClosedWindow | null {
    const { sum, revision, form, closedMs } = stored;
    const { aggregates, nowMs, inputsKeepMs } = this.#rules;
    const earlier = forms[form];
    if (sum === undefined || earlier === undefined) return null;
    if (closedMs !== undefined && closedMs + inputsKeepMs() <= nowMs()) return null;
    if (form === this.#form) return { sum, revision, isPartial: stored.isPartial === true };
    const continues = ([name]: readonly [string, unknown]): boolean => earlier[name]?.by === aggregates[name]?.by;
    const dropped = Object.entries(sum).filter((one) => !continues(one));
    release(state, Object.values(Object.fromEntries(dropped)));
    const isPartial = stored.isPartial === true || newAggregates(earlier, aggregates).length > 0;
    return { sum: Object.fromEntries(Object.entries(sum).filter(continues)), revision, isPartial };
  }

  #stored({ sum, revision, isPartial }: ClosedWindow, closedMs: number | undefined): Stored {
    return {
      sum,
      revision,
      form: this.#form,
      ...(isPartial && { isPartial }),
      ...(closedMs !== undefined && { closedMs }),
    };
  }

  /** Of a key's windows outside the history, only the last one stays. @returns whether this one does */
  #offerLast(state: StateStore, place: WindowPlace, stored: Stored): boolean {
    const { key, endMs } = place;
    const last = lastOf(state, key);
    if (last !== undefined && last.endMs > endMs) {
      discard(state, place, stored);
      return false;
    }
    if (last !== undefined) discard(state, { ...last, key }, last);
    else if (this.#rules.latestMs < Infinity) state.put(HINTS.nameOf(endMs, key), 0);
    replace(state, LAST + key, place, stored);
    return true;
  }

  #expireLast(state: StateStore, key: string, watermarkMs: number): void {
    const last = lastOf(state, key);
    if (last === undefined) return;
    if (last.endMs + this.#rules.latestMs > watermarkMs) return state.put(HINTS.nameOf(last.endMs, key), 0);
    discard(state, { ...last, key }, last);
    state.delete(LAST + key);
    // A deploy may raise `ttlMs`.
    const notes = notesIn(state);
    if (last.endMs > notes.forgottenMs) state.put(NOTES_ENTRY, { ...notes, forgottenMs: last.endMs });
  }
}

/** The state lacks values of this span that the kept results have. Idempotent. */
export function noteLost(state: StateStore, fromMs: number, toMs: number): void {
  const notes = notesIn(state);
  const span = [Math.max(fromMs, NEVER), Math.min(toMs, -NEVER)] as const;
  if (span[0] >= span[1] || notes.lost.some(([from, to]) => from <= span[0] && span[1] <= to)) return;
  state.put(NOTES_ENTRY, { ...notes, lost: joined([...notes.lost, span]) });
}

/** Two partitions become one, so what either lacks counts for all keys. */
export function adoptNotes(state: StateStore, value: unknown): void {
  const [own, other] = [notesIn(state), value as Notes];
  state.put(NOTES_ENTRY, {
    forgottenMs: Math.max(own.forgottenMs, other.forgottenMs),
    lost: joined([...own.lost, ...other.lost]),
    forms: { ...own.forms, ...other.forms },
  } satisfies Notes);
  // The other one may not have listed its windows yet.
  state.delete(LISTED_ENTRY);
}

/** For a step that no longer keeps closed windows. From now on, those that it has are incomplete. */
export function endKeeping(state: StateStore): void {
  if (state.get(NOTES_ENTRY) !== undefined) state.delete(NOTES_ENTRY);
}

/** Deletes some of what such a step has left. @returns whether there may be more */
export function deleteClosed(state: StateStore): boolean {
  const hasLasts = state.firstKey?.(LAST, LAST_END) !== undefined;
  if (!hasLasts && Math.min(IN_HISTORY.firstMs(state), HINTS.firstMs(state), MEMBERS.firstMs(state)) === Infinity)
    return false;
  const inHistory = IN_HISTORY.takeDue(state, Infinity);
  const lasts = state.range(LAST, LAST_END, DUE_MAX);
  for (const { value } of inHistory.entries) releaseClosed(state, value);
  for (const [name, value] of lasts) {
    releaseClosed(state, value);
    state.delete(name);
  }
  const indexes = [HINTS, MEMBERS].map((index) => index.takeDue(state, Infinity));
  return lasts.length === DUE_MAX || [inHistory, ...indexes].some(({ hasMore }) => hasMore);
}

/** The key of such an entry; null for any other entry. */
export function groupOfClosed(name: string): string | null {
  if (name.startsWith(LAST)) return name.slice(LAST.length);
  return (
    IN_HISTORY.restOf(name)?.slice(TIME_LENGTH) ?? MEMBERS.restOf(name)?.slice(2 * TIME_LENGTH) ?? HINTS.restOf(name)
  );
}

/** Call it when an entry is gone for good. */
export function releaseClosed(state: StateStore, value: unknown): void {
  release(state, Object.values((value as Stored | undefined)?.sum ?? {}));
}

function notesIn(state: StateStore): Notes {
  return (state.get(NOTES_ENTRY) as Notes | undefined) ?? NO_NOTES;
}

function lastOf(state: StateStore, key: string): Last | undefined {
  return state.get(LAST + key) as Last | undefined;
}

function find(state: StateStore, place: WindowPlace): { readonly name: string; readonly stored: Stored } | undefined {
  const name = historyNameOf(place);
  const stored = state.get(name) as Stored | undefined;
  if (stored !== undefined) return { name, stored };
  const last = lastOf(state, place.key);
  return last !== undefined && isSameSpan(last, place) ? { name: LAST + place.key, stored: last } : undefined;
}

function isSameSpan(one: Omit<WindowPlace, 'key'>, other: Omit<WindowPlace, 'key'>): boolean {
  return one.endMs === other.endMs && one.startMs === other.startMs;
}

function replace(state: StateStore, name: string, { startMs, endMs }: WindowPlace, stored: Stored): void {
  state.put(name, name.startsWith(LAST) ? ({ ...stored, startMs, endMs } satisfies Last) : stored);
}

/** Deletes what a window has beside its entry. */
function discard(state: StateStore, place: WindowPlace, stored: Stored | undefined): void {
  if (stored === undefined) return;
  releaseClosed(state, stored);
  if (stored.closedMs !== undefined && state.get(LISTED_ENTRY) !== undefined)
    state.delete(memberNameOf(place, stored.closedMs));
}

function list(state: StateStore, place: WindowPlace, { closedMs }: Stored): void {
  if (closedMs !== undefined) state.put(memberNameOf(place, closedMs), 0);
}

/** Lists some of the windows that have closed before the inputs had a retention. @returns whether more are left */
function listMore(state: StateStore): boolean {
  const from = (state.get(LISTED_ENTRY) as string | undefined) ?? 'k';
  if (from === LAST_END) return false;
  const page = state.range(from, LAST_END, DUE_MAX);
  for (const [name, value] of page) {
    const rest = IN_HISTORY.restOf(name);
    const place =
      rest === null
        ? { ...(value as Last), key: name.slice(LAST.length) }
        : placeOf(timeOfKey(name.slice(LAST.length, LAST.length + TIME_LENGTH)), rest);
    list(state, place, value as Stored);
  }
  const last = page[DUE_MAX - 1];
  state.put(LISTED_ENTRY, last === undefined ? LAST_END : last[0] + SEPARATOR);
  return last !== undefined;
}

function historyNameOf({ key, startMs, endMs }: WindowPlace): string {
  return IN_HISTORY.nameOf(endMs, timeKey(startMs) + key);
}

function memberNameOf({ key, startMs, endMs }: WindowPlace, closedMs: number): string {
  return MEMBERS.nameOf(closedMs, timeKey(endMs) + timeKey(startMs) + key);
}

/** @param rest  its start and its key */
function placeOf(endMs: number, rest: string): WindowPlace {
  return { key: rest.slice(TIME_LENGTH), startMs: timeOfKey(rest.slice(0, TIME_LENGTH)), endMs };
}

/** Sorted, and without overlaps. */
function joined(spans: Spans): Spans {
  const whole: [number, number][] = [];
  for (const [fromMs, toMs] of spans.toSorted((a, b) => a[0] - b[0])) {
    const last = whole.at(-1);
    if (last === undefined || fromMs > last[1]) whole.push([fromMs, toMs]);
    else last[1] = Math.max(last[1], toMs);
  }
  return whole;
}
