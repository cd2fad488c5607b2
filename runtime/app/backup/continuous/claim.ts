/** The file in which a data directory remembers its part in a continuous backup. Backups don't include it. */

import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import { join } from 'node:path';
import { nodeFileSystem, readSmallFile, replaceFile } from '../../../ensemble/storage/file-system.ts';
import { wallMs } from '../../../kit/clock.ts';
import { FORMAT_VERSION } from './moments.ts';

export const CLAIM_FILE = 'threadkeeper.continuous';

export interface Claim {
  /** Identifies the data directory. A restored one gets its own. */
  readonly id: string;
  /** The moment that it was restored from. */
  readonly restored: string | null;
  /** The last moment that it has tried to commit. A copy of the directory falls behind. */
  readonly number: number;
  /** The location that the times below are about, with the directory's inode: they don't hold for a copy. */
  readonly place: string;
  /** Until then, no other directory takes the lease. */
  readonly heldUntilMs: number;
  readonly safeAtMs: number | null;
}

/** A new one if the file is missing or unreadable: such a directory continues no backup. */
export function readClaim(dataDir: string, to: string): Claim {
  const place = `${fs.statSync(dataDir, { throwIfNoEntry: false })?.ino} ${to}`;
  const blank: Claim = { id: randomUUID(), restored: null, number: 0, place, heldUntilMs: 0, safeAtMs: null };
  const text = readSmallFile(nodeFileSystem, join(dataDir, CLAIM_FILE))?.toString() ?? '';
  try {
    const { id, restored, number, heldUntilMs, safeAtMs, ...stored } = JSON.parse(text);
    if (typeof id !== 'string' || !Number.isSafeInteger(number)) return blank;
    return { ...blank, id, restored, number, ...(stored.place === place ? { heldUntilMs, safeAtMs } : {}) };
  } catch {
    return blank;
  }
}

export function writeClaim(dataDir: string, claim: Claim): void {
  const text = JSON.stringify({ version: FORMAT_VERSION, ...claim });
  replaceFile(nodeFileSystem, join(dataDir, CLAIM_FILE), Buffer.from(`${text}\n`));
}

export function heldFor(ms: number): Pick<Claim, 'heldUntilMs'> {
  return { heldUntilMs: wallMs() + ms };
}

/** Of the last safe moment; 0 before the first one. */
export function ageOf({ safeAtMs }: Claim): number {
  return safeAtMs === null ? 0 : Math.max(0, wallMs() - safeAtMs);
}

export function isHeld({ heldUntilMs }: Claim): boolean {
  return wallMs() < heldUntilMs;
}
