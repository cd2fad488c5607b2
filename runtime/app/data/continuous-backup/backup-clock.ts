/**
 * A backup's own clock, which decides when its moments expire. It counts elapsed time, so setting a machine's clock does not move it.
 * Each version of the head has a reading. Time that neither the machine nor the store can vouch for does not count.
 */

import { hostname } from 'node:os';
import { machineMs } from '../../../kit/clock.ts';
import { bootId } from '../../../kit/files/process-identity.ts';

const MACHINE = bootId() || hostname();

export interface ClockReading {
  readonly elapsedMs: number;
  /** The machine that took the reading, and its own elapsed time then. */
  readonly machine: string;
  readonly machineMs: number;
}

/** By the name of a moment: when it was taken, on the backup's clock. */
export type TakenAt = Readonly<Record<string, number>>;

/** @param ageMs  of the last reading, by the store's clock */
export function readClock(last: ClockReading | undefined, ageMs = 0): ClockReading {
  const now = { machine: MACHINE, machineMs: Math.floor(machineMs()) };
  if (last === undefined) return { ...now, elapsedMs: 0 };
  const isSameClock = last.machine === MACHINE && last.machineMs <= now.machineMs;
  return { ...now, elapsedMs: last.elapsedMs + (isSameClock ? now.machineMs - last.machineMs : ageMs) };
}

/** The last moment that has expired together with all before it. */
export function lastExpired(takenAt: TakenAt, untilMs: number): string | undefined {
  const moments = Object.keys(takenAt).sort();
  const recent = moments.findIndex((name) => (takenAt[name] ?? 0) > untilMs);
  return recent < 0 ? moments.at(-1) : moments[recent - 1];
}
