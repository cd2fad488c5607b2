/**
 * Where a continuous backup is kept: a bucket or a folder.
 *
 *     head                               the lease, and the name of the newest moment. Only conditional writes change it (lease.ts)
 *     moments/<number>-<time>-<hash>     a moment, as changes to an earlier one or in full (moments.ts)
 *     blocks/<number>-<hash>             a part of a file, first used by the moment with that number
 */

import type { BackupSettings } from '../../../ensemble/settings.ts';
import { BackupError } from '../directory/folder.ts';

/** A request that has no response for this long is logged. */
export const STALL_MS = 5000;
/** After this long, it fails. An upload also gets time for its body. */
export const SILENCE_MS_MAX = 10_000;

export interface StoredHead {
  readonly body: Buffer;
  /** Identifies this version. */
  readonly tag: string;
  /** It is at least this old, by the store's own clock. 0 if that is unknown. */
  readonly ageMs: number;
}

export interface Location {
  /** As the user wrote it. */
  readonly name: string;
  readonly traffic: Traffic;
  /** Null: there is no such object. */
  get(name: string): Promise<Buffer | null>;
  put(name: string, body: Buffer): Promise<void>;
  remove(name: string): Promise<void>;
  /** Full names in ascending order. */
  list(folder: 'moments' | 'blocks', after?: string): AsyncIterable<string>;
  readHead(): Promise<StoredHead | null>;
  /** @param tag  null if there must be no head yet @returns the new tag; null if the condition failed */
  replaceHead(body: Buffer, tag: string | null): Promise<string | null>;
  /** @throws BackupError if the store ignores the conditions of writes */
  checkConditions(): Promise<void>;
  /** For a store that can serve reads while it fails writes. @throws BackupError if it does */
  checkWrites?(): Promise<void>;
  /** For a store whose calls make several requests: how long the slowest has taken since you last asked. */
  takeSlowestMs?(): number;
  /** Whether the store keeps what is removed or replaced. */
  keepsVersions(): Promise<boolean>;
}

export interface Traffic {
  requests: number;
  sentBytes: number;
}

export interface LocationOptions extends Pick<BackupSettings, 'to' | 'endpoint' | 'region' | 'credentials'> {
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Gets a line for the log if a bucket hangs, at most once per minute. */
  readonly onStall?: (message: string) => void;
  /** Ends all requests. */
  readonly signal?: AbortSignal | undefined;
}

/** A failure that may pass by itself. */
export class UnreachableError extends BackupError {}

const REQUESTS_AT_ONCE = 4;

/** Runs a few at a time. After a failure it starts no more, and rejects once the others have ended. */
export async function forEachAtOnce<Item>(items: Iterable<Item>, use: (item: Item) => Promise<void>): Promise<void> {
  const waiting = [...items].values();
  const errors: unknown[] = [];
  const work = async (): Promise<void> => {
    for (const item of waiting) {
      if (errors.length > 0) return;
      await use(item).catch((error) => errors.push(error));
    }
  };
  await Promise.all(Array.from({ length: REQUESTS_AT_ONCE }, work));
  if (errors.length > 0) throw errors[0];
}
