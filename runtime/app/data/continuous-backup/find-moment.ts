/**
 * Finds the moment that was the newest at a given time. The names of moments have the time of their machine's clock, which may have
 * jumped, so it may have shown that time once, twice or never. The backup's own clock (backup-clock.ts) tells a jump from an idle period.
 */

import { BackupError } from '../directory/folder.ts';
import type { Committed, Head } from './lease.ts';
import type { Location } from './location.ts';
import { isMomentName, numberOf, readOrder, timeOf } from './moments.ts';

/** The two clocks are not read at the same instant. */
const SLACK_MS = 50;

/** @param warn  is called if the result is uncertain @throws BackupError if the backup has no such moment, or several */
export async function findMoment(
  location: Location,
  { newest, clock }: Committed & Partial<Pick<Head, 'clock'>>,
  atMs: number,
  warn: (text: string) => void = () => undefined,
): Promise<string> {
  if (newest === null) throw new BackupError(`${location.name} has no moment yet`);
  if (atMs === Number.POSITIVE_INFINITY) return newest;
  const moments = await listCommitted(location, newest);
  const byTime = moments.toSorted((one, other) => timeOf(one) - timeOf(other));
  const closest = byTime.findLast((name) => timeOf(name) <= atMs);
  if (closest !== undefined && timeOf(closest) === atMs) return closest;

  const wanted = new Date(atMs).toISOString();
  const matches: string[] = [];
  for (const [index, name] of moments.entries()) {
    if (await wasNewest(location, { name, next: moments[index + 1], endMs: clock?.elapsedMs }, atMs))
      matches.push(name);
  }
  if (matches.length > 1) {
    const problem = `the clock was set back, so ${location.name} has several moments for ${wanted}`;
    throw new BackupError(`${problem}. Choose one, from the earliest: --at ${matches.map(dateOf).join(' or --at ')}`);
  }
  if (matches[0] !== undefined) return matches[0];
  if (closest === undefined) {
    const range = `${dateOf(byTime[0] ?? newest)} to ${dateOf(byTime.at(-1) ?? newest)}`;
    throw new BackupError(`${location.name} has no moment at or before ${wanted}: it covers ${range}`);
  }
  const next = moments[moments.indexOf(closest) + 1];
  if (next !== undefined) {
    const gap = `the moment after ${dateOf(closest)} is from ${dateOf(next)}`;
    warn(`the clock has jumped, or the machine was off at ${wanted}: ${gap}`);
  }
  return closest;
}

interface Period {
  readonly name: string;
  readonly next: string | undefined;
  /** The backup's clock in the head, which ends the period of the newest moment. */
  readonly endMs: number | undefined;
}

/** Whether the machine's clock may have shown a time between a moment and the next. */
async function wasNewest(location: Location, { name, next, endMs }: Period, atMs: number): Promise<boolean> {
  const [fromMs, toMs] = [timeOf(name), next === undefined ? Number.POSITIVE_INFINITY : timeOf(next)];
  const isBetween = fromMs <= atMs && atMs < toMs;
  if (!isBetween && fromMs <= toMs) return false;
  const first = (await readOrder(location, name)).elapsedMs;
  const last = next === undefined ? endMs : (await readOrder(location, next)).elapsedMs;
  if (first === undefined || last === undefined) return isBetween;
  const lengthMs = last - first + SLACK_MS;
  return (fromMs <= atMs && atMs < fromMs + lengthMs) || (toMs - lengthMs <= atMs && atMs < toMs);
}

/** In order. A failed attempt, or a machine that has lost the lease, may have left another upload with the same number. */
async function listCommitted(location: Location, newest: string): Promise<readonly string[]> {
  const uploads = new Map<number, string[]>();
  for await (const name of location.list('moments')) {
    const number = numberOf(name);
    if (isMomentName(name) && number < numberOf(newest)) uploads.getOrInsert(number, []).push(name);
  }
  const moments = [newest];
  for (const names of [...uploads.values()].reverse()) {
    const { previous } = names.length > 1 ? await readOrder(location, moments.at(-1) ?? newest) : {};
    moments.push(...names.filter((name) => names.length === 1 || name === previous));
  }
  return moments.reverse();
}

function dateOf(moment: string): string {
  return new Date(timeOf(moment)).toISOString();
}
