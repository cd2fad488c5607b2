/**
 * The secret from which an ensemble derives its session passwords. It is in a file at the root of the data directory,
 * outside ZooKeeper's own directories, that only the owner can read. The first start creates it. Sessions need it to
 * reconnect after a restart.
 *
 *     { "version": 1, "madeAtMs": 1790000000000, "key": "<64 hex digits>" }
 */

import fs from 'node:fs';
import { nodeFileSystem, replaceFile } from '../../kit/files/file-system.ts';
import { DataDirectoryError, systemCodeOf } from '../../kit/files/storage-errors.ts';
import { randomKey } from '../../kit/random.ts';

export interface SessionSecret {
  readonly key: Uint8Array;
  /** Milliseconds since 1970. Sessions that began earlier have other passwords. */
  readonly madeAtMs: number;
}

export const SESSION_SECRET_FILE = 'threadkeeper.session-secret';
const VERSION = 1;
const KEY_SIZE = 32;

export function makeSessionSecret(nowMs: number): SessionSecret {
  return { key: randomKey(KEY_SIZE), madeAtMs: nowMs };
}

/**
 * Reads the directory's secret, or creates it.
 * @param path  the data directory, already checked and locked
 * @throws DataDirectoryError when the file is invalid, or cannot be read or written
 */
export function openSessionSecret(path: string, nowMs: number): SessionSecret {
  const known = readSessionSecret(path);
  if (known !== null) return known;
  const secret = makeSessionSecret(nowMs);
  try {
    save(path, secret);
  } catch (cause) {
    throw new DataDirectoryError(path, `its session secret cannot be written (${systemCodeOf(cause)})`, { cause });
  }
  return secret;
}

/** @returns null if the file does not exist @throws as `openSessionSecret` */
export function readSessionSecret(path: string): SessionSecret | null {
  const file = `${path}/${SESSION_SECRET_FILE}`;
  let text: string;
  try {
    text = fs.readFileSync(file, 'utf8');
  } catch (cause) {
    if (systemCodeOf(cause) === 'ENOENT') return null;
    throw new DataDirectoryError(path, `its session secret cannot be read (${systemCodeOf(cause)})`, { cause });
  }
  const secret = parse(text);
  if (secret !== null) return secret;
  const advice = 'restore it, or remove it to get a new one (clients then need new sessions)';
  throw new DataDirectoryError(path, `its ${SESSION_SECRET_FILE} is not a valid session secret: ${advice}`);
}

/** Whether other users can read it. */
export function isSessionSecretExposed(path: string): boolean {
  const stat = fs.statSync(`${path}/${SESSION_SECRET_FILE}`, { throwIfNoEntry: false });
  // Windows has ACLs instead, and reports every file as open to all.
  return process.platform !== 'win32' && stat !== undefined && (stat.mode & 0o077) !== 0;
}

function parse(text: string): SessionSecret | null {
  let found: unknown;
  try {
    found = JSON.parse(text);
  } catch {
    return null;
  }
  if (typeof found !== 'object' || found === null) return null;
  const { version, madeAtMs, key } = found as Readonly<Record<string, unknown>>;
  const isKnown = version === VERSION && typeof madeAtMs === 'number' && Number.isSafeInteger(madeAtMs);
  if (!isKnown || typeof key !== 'string' || !/^[0-9a-f]{64}$/.test(key)) return null;
  return { key: Buffer.from(key, 'hex'), madeAtMs };
}

function save(path: string, { key, madeAtMs }: SessionSecret): void {
  const text = `${JSON.stringify({ version: VERSION, madeAtMs, key: Buffer.from(key).toString('hex') })}\n`;
  replaceFile(nodeFileSystem, `${path}/${SESSION_SECRET_FILE}`, Buffer.from(text), { permissions: 0o600 });
}
