/** The file in which a data directory remembers its part in a continuous backup. Backups don't include it. */

import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import { join } from 'node:path';
import { wallMs } from '../../../kit/clock.ts';
import { nodeFileSystem, readSmallFile, replaceFile } from '../../../kit/files/file-system.ts';
import { FORMAT_VERSION } from './moments.ts';
import { hasCounted, historyIn, NO_OLD_CLAIM, type OldClaim } from './old-backups.ts';

export const CLAIM_FILE = 'threadkeeper.continuous';

/** How many backups a directory remembers. It cannot return to an earlier one. */
const BACKUPS_MAX = 32;

/** What a directory has sent to one backup. */
export interface Sent {
  readonly to: string;
  /** Tells apart backups with the same `to`, for example at two endpoints. */
  readonly backupId: string;
  /** The last moment that it has tried to commit, and the one before. Their names have their hashes. */
  readonly moments: readonly string[];
}

export interface Claim {
  /** Identifies the data directory. A restored one gets its own. */
  readonly id: string;
  /** The moment that it was restored from. */
  readonly restored: string | null;
  /** The latest backup is last. A copy of the directory falls behind. */
  readonly sent: readonly Sent[];
  /** The location that the times below are about, with the directory's inode: they don't hold for a copy. */
  readonly place: string;
  /** Until then, no other directory takes the lease. */
  readonly heldUntilMs: number;
  readonly safeAtMs: number | null;
  /** The fields that only compat/ reads and changes. */
  readonly compat: OldClaim;
}

/** For a directory without data. */
export const NO_HISTORY = { restored: null, sent: [], compat: NO_OLD_CLAIM } as const;

/** A new one if the file is missing or unreadable: such a directory continues no backup. */
export function readClaim(dataDir: string, to: string): Claim {
  const place = `${fs.statSync(dataDir, { throwIfNoEntry: false })?.ino} ${to}`;
  const blank: Claim = { id: randomUUID(), ...NO_HISTORY, place, heldUntilMs: 0, safeAtMs: null };
  const text = readSmallFile(nodeFileSystem, join(dataDir, CLAIM_FILE))?.toString() ?? '';
  try {
    const { id, restored, heldUntilMs, safeAtMs, ...stored } = JSON.parse(text);
    const history = historyIn(stored);
    if (typeof id !== 'string' || history === null) return blank;
    return { ...blank, id, restored, ...history, ...(stored.place === place ? { heldUntilMs, safeAtMs } : {}) };
  } catch {
    return blank;
  }
}

export function writeClaim(dataDir: string, { id, restored, sent, compat, ...rest }: Claim): void {
  const text = JSON.stringify({ version: FORMAT_VERSION, id, restored, sent, ...compat, ...rest });
  replaceFile(nodeFileSystem, join(dataDir, CLAIM_FILE), Buffer.from(`${text}\n`));
}

export function withSent({ sent }: Claim, latest: Sent): readonly Sent[] {
  const others = sent.filter(({ to, backupId }) => to !== latest.to || backupId !== latest.backupId);
  return [...others, latest].slice(-BACKUPS_MAX);
}

/** Whether the directory has everything that a backup's newest moment has. The backup may have been moved since. */
export function descendsFrom(
  { id, restored, sent, compat }: Claim,
  { newest, writer, to }: { readonly newest: string; readonly writer: string | null; readonly to: string },
): boolean {
  if (newest === restored || sent.some(({ moments }) => moments.includes(newest))) return true;
  return writer === id && hasCounted(compat, newest, to);
}

export function heldFor(ms: number): Pick<Claim, 'heldUntilMs'> {
  return { heldUntilMs: wallMs() + ms };
}

/** Of the last safe moment; 0 before the first one. */
export function ageOf({ safeAtMs }: Claim): number {
  return safeAtMs === null ? 0 : Math.max(0, wallMs() - safeAtMs);
}

export function isInForce({ heldUntilMs }: Claim): boolean {
  return wallMs() < heldUntilMs;
}
