/**
 * Finds the event that ends the whole process, as an out-of-memory kill or a crash in an addon does (E87).
 *
 * Such an attempt reports nothing, and recording every attempt would cost a sync each. So only starts are recorded, and only for a
 * partition that has work left over. A clean stop removes the record, so a record that the next start finds proves a crash.
 * Leftover work alone proves nothing: a deploy leaves some too.
 *
 * After two such crashes in a row, with the oldest work still unfinished, the leftover events are suspects: each runs alone, and is
 * recorded first. A process that ends then moves that event on through the stages of crash-stages.ts.
 */

import { oldCrashIdOf } from '../../compat/old-records.ts';
import { ringHash } from '../../kit/placement/hash-ring.ts';
import { CRASH_STAGES } from './crash-stages.ts';
import type { PendingEvent } from './pending-event.ts';

/** What is durable about one partition. */
export interface StartRecord {
  /** Ids of its oldest unfinished work: at most one each of the topic, the index, the timers and the first lanes of a backlog. */
  readonly oldest: readonly string[];
  /** How many starts in a row have found some of that. All but the last have ended in a crash. */
  readonly starts: number;
  /** The suspect that is running. */
  readonly running?: string | undefined;
  /** The last suspect that was running when the process ended, and how often it was. */
  readonly crashed?: Crashes | undefined;
  /** The event that was found to end the process, while it is parked. It does not run again until someone releases it. */
  readonly parked?: Crashes | undefined;
}

export interface Crashes {
  readonly id: string;
  readonly count: number;
}

/** The record for a start that finds this work left over. */
export function recordStart(before: StartRecord | undefined, oldest: readonly string[]): StartRecord {
  const { running: id, crashed, parked } = before ?? {};
  if (id !== undefined) {
    const count = id === crashed?.id ? crashed.count + 1 : 1;
    return { oldest, starts: CRASH_STAGES.narrowed + 1, crashed: { id, count }, parked };
  }
  const isStuck = before?.oldest.some((one) => oldest.includes(one)) === true;
  return isStuck ? { ...before, oldest, starts: before.starts + 1 } : { oldest, starts: 1, parked };
}

/** What stays of a record once the process has stopped in order, has run for a while, or has given the partition away. */
export function withoutStarts(record: StartRecord | undefined): StartRecord | undefined {
  return record?.parked === undefined ? undefined : { oldest: [], starts: 0, parked: record.parked };
}

export function hasSuspects({ starts }: StartRecord): boolean {
  return starts - 1 >= CRASH_STAGES.narrowed;
}

/** The recorded crashes of a suspect: those that made it one, and those while it ran. */
export function crashesOf({ crashed }: StartRecord, event: PendingEvent): number {
  const own = crashed !== undefined && isIdOf(event, crashed.id) ? crashed.count : 0;
  return CRASH_STAGES.narrowed + own;
}

/**
 * Stays the same through restarts, also if the event moves to the index. A timer's id contains its key, which no erase could remove from
 * a znode, so only a hash is recorded.
 */
export function idOf({ delivery: { topic, offset, event, origin } }: PendingEvent): string {
  // After a crash, the inputs of a stream may come in another order.
  if (origin !== undefined) return `${topic}/${origin.partition}/${origin.offset}`;
  return offset >= 0 ? String(offset) : `#${ringHash(event.id)}`;
}

export function isIdOf(event: PendingEvent, id: string): boolean {
  return id === idOf(event) || id === oldCrashIdOf(event.delivery);
}
