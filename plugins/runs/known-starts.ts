/**
 * Remembers a key's last starts, and what has become of each. With that list, we can tell whether a start is new or a repeat (E334),
 * and which run `result` has to wait for (E336).
 *
 * Most keys get one start, and its run has that event anyway. So the list is stored only from a key's second start on.
 */

import type { CloudEvent } from '../../core/hooks/index.ts';
import { IDS_MAX, identityOf, isSameStart, type StartId } from './ids.ts';

/** Why a start has led to no run. */
export const DROP_REASONS = {
  ignored: "its job was open, and ifOpen is 'ignore'",
  otherData: 'the key already has a run with other data',
  taken: 'the key has another run, and a child shares its run with nobody',
} as const;

export type DropReason = keyof typeof DROP_REASONS;

/** The oldest first. */
export type KnownStarts = readonly StoredStart[];
type StoredStart = readonly [identity: string, atMs: number, run: number, digest: string, dropped?: DropReason];

export interface KnownStart {
  /** The number of the run that it has led to, or that was in its way. */
  readonly run: number;
  /** When it was handled. Absent for the event of the key's run. */
  readonly atMs?: number;
  /** The digest of its data, for `hasOtherDigest`. Absent for the event of the key's run, which has the data itself. */
  readonly digest?: string | undefined;
  readonly dropped?: DropReason | undefined;
}

export interface KeyStarts {
  readonly starts: KnownStarts | undefined;
  /** The start of the key's run, and that run's number. */
  readonly event: StartId | undefined;
  readonly number: number | undefined;
}

export function withStart(
  starts: KnownStarts,
  start: StartId,
  { atMs, run, digest, dropped }: KnownStart & { readonly atMs: number; readonly digest: string },
): KnownStarts {
  const fields = [identityOf(start), atMs, run, digest] as const;
  const stored: StoredStart = dropped === undefined ? fields : [...fields, dropped];
  return [...starts, stored].slice(-IDS_MAX);
}

export function findStart(key: KeyStarts, start: StartId): KnownStart | undefined {
  if (key.event !== undefined && isSameStart(key.event, start)) return { run: key.number ?? 0 };
  return key.starts && findInList(key.starts, identityOf(start));
}

export function findIdentity({ starts, event, number = 0 }: KeyStarts, identity: string): KnownStart | undefined {
  if (event !== undefined && identity === identityOf(event)) return { run: number };
  return findInList(starts, identity);
}

function findInList(starts: KnownStarts | undefined, identity: string): KnownStart | undefined {
  const stored = starts?.findLast(([known]) => known === identity);
  if (stored === undefined) return undefined;
  const [, atMs, run, digest, dropped] = stored;
  return { run, atMs, digest, dropped };
}

/** Finds the start that this one repeats. A start of a replaced run counts only if it was handled after `sinceMs`. */
export function findOriginal(key: KeyStarts, start: StartId, sinceMs: number): KnownStart | undefined {
  const known = findStart(key, start);
  if (known?.atMs === undefined) return known;
  if (known.atMs === NEVER_HANDLED_MS) return undefined;
  const isReplaced = known.run < (key.number ?? 0);
  return isReplaced && known.atMs <= sinceMs ? undefined : known;
}

/** Whether another start has come between this one and the one that it repeats. @param unhandled  they end with `start` */
export function repeatsOlderStart(key: KeyStarts, start: StartId, unhandled: readonly StartId[]): boolean {
  const [known, identity] = [findStart(key, start), identityOf(start)];
  if (known?.atMs !== undefined) return true;
  const all = [...(key.starts ?? []).map(([one]) => one), ...unhandled.map(identityOf)];
  // The list may lack the event of the key's run.
  const isUnlisted = known !== undefined && findInList(key.starts, identity) === undefined;
  return all.slice(isUnlisted ? 0 : all.indexOf(identity)).some((one) => one !== identity);
}

/** The time of a refused request. `result` still finds it, and its caller may try again as if for the first time. */
export const NEVER_HANDLED_MS = Number.MIN_SAFE_INTEGER;

/** Whether the event is the redrive of a start that was refused. The run that was in its way may have ended since. */
export function isSecondChance({ dropped }: KnownStart, { redriveof }: CloudEvent): boolean {
  return dropped !== undefined && redriveof !== undefined;
}

/**
 * Finds this start, or the key's latest, if another run has made it a dead letter. A refused request does not count, because its caller
 * has had the error. Nor does a start that `ifOpen` has dropped as asked.
 */
export function findRefused(key: KeyStarts, start: StartId | undefined): KnownStart | undefined {
  const [latest = ''] = key.starts?.findLast(([, atMs]) => atMs !== NEVER_HANDLED_MS) ?? [];
  const known = start === undefined ? findInList(key.starts, latest) : findStart(key, start);
  return known?.dropped === undefined || known.dropped === 'ignored' || known.atMs === NEVER_HANDLED_MS
    ? undefined
    : known;
}

/** How many starts have led to this run. */
export function countStartsOf(starts: KnownStarts | undefined, run: number): number {
  return starts?.filter(([, , led, , dropped]) => led === run && dropped === undefined).length ?? 0;
}

/** Lets the starts that have led to one run lead to another. */
export function redirectStarts(starts: KnownStarts | undefined, from: number, to: number): KnownStarts | undefined {
  return starts?.map(([identity, atMs, run, ...rest]) => [identity, atMs, run === from ? to : run, ...rest]);
}

/** Whether the list has every start that the key has handled. A start that is missing was then dropped, as by `runtime.cancel`. */
export function isComplete(starts: KnownStarts = []): boolean {
  return starts.length < IDS_MAX;
}
