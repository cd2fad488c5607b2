/** The file `myid` of a data directory, which has the server's id as a decimal number. */

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { decodeLossy } from '../../../core/kit/saved-text.ts';

export const SERVER_ID_MAX = 254;

/** The trimmed content of the file; null if it does not exist. Zeros, as a power cut may leave them, count as empty. */
export function myIdText(dataDir: string): string | null {
  const path = join(dataDir, 'myid');
  if (!existsSync(path)) return null;
  const bytes = readFileSync(path);
  return bytes.every((byte) => byte === 0) ? '' : decodeLossy(bytes).trim();
}

/** null without a file, and if it has no number from 0 to 254: a standalone ZooKeeper ignores the content. */
export function readMyId(dataDir: string): number | null {
  const text = myIdText(dataDir);
  return text !== null && /^\d+$/.test(text) && Number(text) <= SERVER_ID_MAX ? Number(text) : null;
}
