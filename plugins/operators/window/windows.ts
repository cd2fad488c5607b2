/** Windows of event time, in the state of one partition: fixed ones, and sessions. */

import { type CloudEvent, type StateStore, timeKey, timeOfKey } from 'threadkeeper/plugin';
import { type Accumulator, type AggregateRules, accumulate, mergeAccumulators, resultsOf } from './aggregates.ts';
import type { Grid } from './grids.ts';
import { AFTER, beyond, CLOSED, OPEN, OpenPlaces, placeOf, readPlace, SEPARATOR } from './places.ts';

interface TimedEvent {
  readonly event: CloudEvent;
  /** Its group. */
  readonly key: string;
  readonly timeMs: number;
}

export interface ClosedWindow {
  readonly key: string;
  readonly startMs: number;
  /** Exclusive. */
  readonly endMs: number;
  /** Starts at 0, and increments each time the window is amended. */
  readonly revision: number;
  readonly results: Readonly<Record<string, unknown>>;
}

interface Added {
  /** It counts in no window, because all windows that contain its time are closed for good. */
  readonly isLate: boolean;
  /** Windows to emit now: closed ones that it has amended, and overdue sessions that it must not join. */
  readonly amended: readonly ClosedWindow[];
}

interface Closing {
  readonly closed: readonly ClosedWindow[];
  /** The lowest watermark that would have done the same; -Infinity if nothing was due. */
  readonly reachedMs: number;
}

export interface Windows {
  /** @param watermarkMs  windows that end at this time or earlier are closed */
  add(state: StateStore, event: TimedEvent, watermarkMs: number): Added;
  /**
   * Closes the windows that end at the watermark or earlier, ordered by their ends, and forgets those that can no longer be amended: at
   * most `DUE_MAX` of each. The next event or tick closes the others; until then no late events are added to them.
   */
  close(state: StateStore, watermarkMs: number): Closing;
}

/** How many due windows one event or tick handles: they must fit into one transaction. */
const DUE_MAX = 200;

interface FixedWindowRules {
  readonly grid: Grid;
  /** How long a closed window is amended. */
  readonly lateMs: number;
}

interface WindowState {
  readonly sum: Accumulator;
  readonly revision: number;
}

const [OPEN_FROM, OPEN_BELOW] = [OPEN + SEPARATOR, OPEN + AFTER];

/**
 * Windows that begin at fixed times: tumbling, hopping, or days.
 *
 * State: `o <end> <key>` for an open window, `c <end> <key>` for a closed one that may still be amended. Each holds its accumulator and
 * revision. They are ordered by their ends, so closing only reads windows that are due.
 */
export class FixedWindows implements Windows {
  readonly #rules: FixedWindowRules;
  readonly #aggregates: AggregateRules;
  readonly #open = new OpenPlaces();

  constructor(rules: FixedWindowRules, aggregates: AggregateRules) {
    this.#rules = rules;
    this.#aggregates = aggregates;
  }

  add(state: StateStore, timed: TimedEvent, watermarkMs: number): Added {
    const amended: ClosedWindow[] = [];
    let isLate = true;
    for (const endMs of this.#rules.grid.endsAround(timed.timeMs)) {
      if (endMs + this.#rules.lateMs <= watermarkMs) continue;
      isLate = false;
      const open = this.#open.of(endMs, timed.key);
      // A window that is due but not closed yet has not been emitted, so there is nothing to amend.
      const isClosed = endMs <= watermarkMs && state.get(open) === undefined;
      const held = this.#addTo(state, isClosed ? placeOf(CLOSED, endMs, timed.key) : open, timed, isClosed);
      if (isClosed) amended.push(this.#closed(timed.key, endMs, held));
    }
    return { isLate, amended };
  }

  close(state: StateStore, watermarkMs: number): Closing {
    const { lateMs } = this.#rules;
    const closed: ClosedWindow[] = [];
    for (const [place, value] of this.#due(state, watermarkMs)) {
      const { key, endMs } = readPlace(place);
      const held = value as WindowState;
      state.delete(place);
      if (lateMs > 0) state.put(placeOf(CLOSED, endMs, key), held);
      closed.push(this.#closed(key, endMs, held));
    }
    let reachedMs = closed.at(-1)?.endMs ?? Number.NEGATIVE_INFINITY;
    if (lateMs > 0) {
      const over = state.range(CLOSED + SEPARATOR, beyond(CLOSED, watermarkMs - lateMs), DUE_MAX);
      for (const [place] of over) {
        state.delete(place);
        reachedMs = Math.max(reachedMs, readPlace(place).endMs + lateMs);
      }
    }
    return { closed, reachedMs };
  }

  /** Usually no window is due. Checking the first one saves building a key for the watermark. */
  #due(state: StateStore, watermarkMs: number): ReturnType<StateStore['range']> {
    const first = state.range(OPEN_FROM, OPEN_BELOW, 1)[0];
    if (first === undefined || this.#open.endOf(first[0]) > Math.round(watermarkMs)) return [];
    return state.range(OPEN_FROM, beyond(OPEN, watermarkMs), DUE_MAX);
  }

  /** A window whose first event is late was never emitted: its first result has revision 0. */
  #addTo(state: StateStore, place: string, { event, timeMs }: TimedEvent, isClosed: boolean): WindowState {
    const before = (state.get(place) ?? null) as WindowState | null;
    const held = {
      sum: accumulate(this.#aggregates, before?.sum ?? null, event, timeMs),
      revision: before !== null && isClosed ? before.revision + 1 : 0,
    };
    state.put(place, held);
    return held;
  }

  #closed(key: string, endMs: number, { sum, revision }: WindowState): ClosedWindow {
    const startMs = this.#rules.grid.startOf(endMs);
    return { key, startMs, endMs, revision, results: resultsOf(this.#aggregates, sum) };
  }
}

interface Session {
  readonly startMs: number;
  readonly lastMs: number;
  readonly sum: Accumulator;
}

const SESSION = 's';
const END = 'e';

/**
 * Sessions: windows that last until no event of a key arrives within a gap. An event between two sessions joins them.
 *
 * State: `s <key> <start>` holds a session with the time of its last event and its accumulator; `e <end> <key> <start>` orders sessions
 * by their ends (last event plus gap), to find those that are over.
 */
export class SessionWindows implements Windows {
  readonly #gapMs: number;
  readonly #aggregates: AggregateRules;

  constructor(gapMs: number, aggregates: AggregateRules) {
    this.#gapMs = gapMs;
    this.#aggregates = aggregates;
  }

  add(state: StateStore, { event, key, timeMs }: TimedEvent, watermarkMs: number): Added {
    const around = this.#around(state, key, timeMs);
    const touched = around.filter(({ lastMs }) => lastMs + this.#gapMs > watermarkMs);
    // On its own it would be a session that is already over.
    if (touched.length === 0 && timeMs + this.#gapMs <= watermarkMs) return { isLate: true, amended: [] };
    const own: Session = { startMs: timeMs, lastMs: timeMs, sum: accumulate(this.#aggregates, null, event, timeMs) };
    // These are only still here because much was due at once. The result must not depend on that.
    const amended = around.filter((session) => !touched.includes(session)).map((over) => this.#end(state, key, over));
    for (const session of touched) this.#remove(state, key, session);
    this.#put(
      state,
      key,
      touched.reduce((whole, session) => this.#merge(session, whole), own),
    );
    return { isLate: false, amended };
  }

  close(state: StateStore, watermarkMs: number): Closing {
    const over = state.range(END + SEPARATOR, END + SEPARATOR + timeKey(watermarkMs) + AFTER, DUE_MAX);
    const closed = over.flatMap(([place, key]) => {
      const startMs = timeOfKey(place.slice(place.lastIndexOf(SEPARATOR) + 1));
      const session = typeof key === 'string' ? this.#at(state, key, startMs) : null;
      return typeof key !== 'string' || session === null ? [] : this.#end(state, key, session);
    });
    return { closed, reachedMs: closed.at(-1)?.endMs ?? Number.NEGATIVE_INFINITY };
  }

  #end(state: StateStore, key: string, session: Session): ClosedWindow {
    this.#remove(state, key, session);
    const { startMs, lastMs, sum } = session;
    return { key, startMs, endMs: lastMs + this.#gapMs, revision: 0, results: resultsOf(this.#aggregates, sum) };
  }

  /** The key's sessions that this time belongs to, by their start. */
  #around(state: StateStore, key: string, timeMs: number): readonly Session[] {
    const from = SESSION + SEPARATOR + key + SEPARATOR;
    const sessions = state.range(from, from + timeKey(timeMs + this.#gapMs)).map(([, value]) => value as Session);
    return sessions.filter(({ startMs, lastMs }) => lastMs > timeMs - this.#gapMs && startMs < timeMs + this.#gapMs);
  }

  #merge(a: Session, b: Session): Session {
    return {
      startMs: Math.min(a.startMs, b.startMs),
      lastMs: Math.max(a.lastMs, b.lastMs),
      sum: mergeAccumulators(this.#aggregates, a.sum, b.sum),
    };
  }

  #at(state: StateStore, key: string, startMs: number): Session | null {
    return (state.get(sessionPlace(key, startMs)) ?? null) as Session | null;
  }

  #put(state: StateStore, key: string, session: Session): void {
    state.put(sessionPlace(key, session.startMs), session);
    state.put(this.#endPlace(key, session), key);
  }

  #remove(state: StateStore, key: string, session: Session): void {
    state.delete(sessionPlace(key, session.startMs));
    state.delete(this.#endPlace(key, session));
  }

  #endPlace(key: string, { startMs, lastMs }: Session): string {
    return [END, timeKey(lastMs + this.#gapMs), key, timeKey(startMs)].join(SEPARATOR);
  }
}

/** The group that an entry belongs to. */
export function keyOfEntry(name: string): string | null {
  const [kind, ...parts] = name.split(SEPARATOR);
  if (kind === OPEN || kind === CLOSED) return parts.slice(1).join(SEPARATOR);
  if (kind === SESSION) return parts.slice(0, -1).join(SEPARATOR);
  return kind === END ? parts.slice(1, -1).join(SEPARATOR) : null;
}

function sessionPlace(key: string, startMs: number): string {
  return [SESSION, key, timeKey(startMs)].join(SEPARATOR);
}
