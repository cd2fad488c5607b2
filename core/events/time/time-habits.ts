/**
 * What a pipeline's events have shown of where it takes their times from. The hold and `merge` judge a feeder by this.
 *
 * A sign is never taken back. So the signs of several runs and processes add up in any order, and storing them takes few writes.
 */

import { propertiesOf } from '../../kit/properties.ts';

/**
 * `kept`     no event has an earlier time than the one that caused it
 * `stamped`  the events have no time, or get the present one although their inputs are old
 * `changed`  anything else
 */
export type Timing = 'kept' | 'stamped' | 'changed';

const TIMINGS = ['kept', 'stamped', 'changed'] as const satisfies readonly Timing[];

const SIGNS = [
  // An event had this timing.
  ...TIMINGS,
  // A timer, a task or a tick has emitted an event.
  'other untimed',
  'other timed',
  // An event had the present time although its input was older; had another time; had its input's time of the past.
  'present',
  'not present',
  'keeps past',
  // An event had a time from within its call that no input had; had a time from outside its call.
  'own call',
  'outside call',
  // A call has waited after it read the clock; has waited only before that.
  'waits after',
  'waits before',
  // A handler has given an event an earlier time than the results that it got, such as the start of a window.
  'backdated',
] as const;

export type Sign = (typeof SIGNS)[number];

/** A time that was read from the clock is usually committed within this time. */
const PRESENT_MS = 1000;
/** A shorter part of a call may be only work, so it does not show where the call waits. */
const WAIT_MS = 10;
/** On a busy machine, any call may seem to wait. So a running call holds only briefly until this many in a row have waited. */
const SURE_CALLS = 3;
const UNSURE_PATIENCE_MS = 8000;

/** It is JSON. */
export interface Learned {
  readonly signs: readonly Sign[];
  /** How old a time from its own call has been at its commit, at most. In whole seconds, so that it seldom changes. */
  readonly ageMs: number;
}

/** The earliest and the latest time of the events that may have caused an emission. */
export interface InputSpan {
  readonly firstMs: number;
  readonly lastMs: number;
}

export interface Call {
  readonly startedMs: number;
  readonly endedMs: number;
  isInputTime(timeMs: number): boolean;
}

export class TimeHabits {
  /** It changes with `learned`. */
  version = 0;
  readonly #signs = new Set<Sign>();
  #ageMs = 0;
  /** Whether the last telling event of this run had the present time. Null before the first one. */
  #isPresent: boolean | null = null;
  /** Likewise, whether the last telling call has waited after it read the clock. */
  #waitsAfter: boolean | null = null;
  /** How many of the last calls have, and when the last one ended. Calls that end together may share one pause of the process. */
  #inRow = { count: 0, endedMs: -Infinity };

  get learned(): Learned {
    return { signs: SIGNS.filter((sign) => this.has(sign)), ageMs: this.#ageMs };
  }

  get hasEmitted(): boolean {
    return this.#signs.size > 0;
  }

  /** Null if no event has shown it. */
  get timing(): Timing | null {
    const isPresent = this.#isPresent ?? (this.has('present') && !this.has('not present'));
    if (isPresent && !this.has('keeps past')) return 'stamped';
    const [first, second] = TIMINGS.filter((timing) => this.has(timing));
    if (first !== undefined) return second === undefined ? first : 'changed';
    // Timers, tasks and ticks hold nothing, so they only tell of a pipeline that emits nothing else.
    return this.has('other untimed') && !this.has('other timed') ? 'stamped' : null;
  }

  /** Whether it takes all its times from within its calls, or gives its events none. Null if no event has shown it. */
  get readsClock(): boolean | null {
    if (this.has('outside call')) return false;
    const isUntimed = this.has('stamped') && !this.has('kept') && !this.has('changed');
    return this.has('own call') || isUntimed ? true : null;
  }

  /** For how long a running call holds, if the handler reads the clock before its slow work. Otherwise 0. */
  get patienceMs(): number {
    if (this.#inRow.count >= SURE_CALLS) return Infinity;
    return (this.#waitsAfter ?? (this.has('waits after') && !this.has('waits before'))) ? UNSURE_PATIENCE_MS : 0;
  }

  has(sign: Sign): boolean {
    return this.#signs.has(sign);
  }

  note(sign: Sign): void {
    if (this.has(sign)) return;
    this.#signs.add(sign);
    this.version += 1;
  }

  /** Adds what another run or process has learned of the same code. It takes anything, because that comes from a znode. */
  adopt(learned: unknown): void {
    const { signs, ageMs } = propertiesOf(learned);
    for (const sign of SIGNS) if (Array.isArray(signs) && signs.includes(sign)) this.note(sign);
    if (typeof ageMs === 'number') this.#noteAge(ageMs);
  }

  /** @param timeMs  null if the event has no time */
  onEmitted(timeMs: number | null, inputs: InputSpan, nowMs: number): void {
    if (timeMs === null) return this.note('stamped');
    this.note(timeMs >= inputs.firstMs ? 'kept' : 'changed');
    const isPresent = Math.abs(nowMs - timeMs) <= PRESENT_MS;
    // The present time on a fresh input could be either the clock's or the input's.
    if (isPresent && timeMs <= inputs.lastMs + PRESENT_MS) return;
    this.#isPresent = isPresent;
    this.note(isPresent ? 'present' : 'not present');
    if (!isPresent && timeMs <= inputs.lastMs) this.note('keeps past');
  }

  /** For each time that a call has emitted. */
  onCallTime(timeMs: number, call: Call, nowMs: number): void {
    const isWithin = call.startedMs <= timeMs && timeMs <= nowMs;
    if (!isWithin) return this.note('outside call');
    this.#noteAge(Math.floor((nowMs - timeMs) / 1000) * 1000);
    if (!this.has('own call') && !call.isInputTime(timeMs)) this.note('own call');
    this.#noteWait(timeMs, call);
  }

  /** The earliest time that a running call is expected to emit, apart from `patienceMs`. So one that hangs holds little. */
  earliestOfCallMs(startedMs: number, nowMs: number): number {
    return Math.max(startedMs, nowMs - this.#ageMs - PRESENT_MS);
  }

  #noteWait(timeMs: number, { startedMs, endedMs }: Call): void {
    const waitsAfter = endedMs - timeMs >= WAIT_MS;
    if (!waitsAfter) this.#inRow.count = 0;
    else if (endedMs - this.#inRow.endedMs >= WAIT_MS) this.#inRow = { count: this.#inRow.count + 1, endedMs };
    if (!waitsAfter && timeMs - startedMs < WAIT_MS) return;
    this.#waitsAfter = waitsAfter;
    this.note(waitsAfter ? 'waits after' : 'waits before');
  }

  #noteAge(ageMs: number): void {
    if (ageMs <= this.#ageMs) return;
    this.#ageMs = ageMs;
    this.version += 1;
  }
}
