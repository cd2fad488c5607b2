/**
 * The applied configurations in znodes: the last one at `/threadkeeper/config/applied`, and the last `HISTORY_MAX` by number below
 * `/threadkeeper/config/history`.
 *
 * Each is written by one transaction that checks the version of `applied`. If two are applied at once, one is refused with a
 * ConfigConflictError. Numbers have no gaps.
 */

import type { DeclaredSecrets } from '../../../../core/events/plan/declared-secrets.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { type ConfigEntry, type EntryHead, encodeEntry, parseEntry, scrubbed } from './config-entry.ts';

export const APPLIED_PATH = '/threadkeeper/config/applied';
export const HISTORY_PATH = '/threadkeeper/config/history';
/** How many are kept, including the last one. */
export const HISTORY_MAX = 50;

/** Another configuration was applied meanwhile, or is being applied. */
export class ConfigConflictError extends Error {
  readonly code = 'CONFIG_CONFLICT';
  /** The number of the other configuration. */
  readonly number: number;

  constructor(number: number, why: string) {
    super(`configuration ${number} ${why}: compare with it (config plan), and try again`);
    this.name = 'ConfigConflictError';
    this.number = number;
  }
}

export interface Applied {
  /** The last one; null: none yet. */
  readonly entry: ConfigEntry | null;
  /** Version of the znode; null: it does not exist. */
  readonly version: number | null;
  /** The number of the next one. */
  readonly next: number;
}

export class ConfigHistory {
  readonly #znodes: EventZnodes;

  constructor(znodes: EventZnodes) {
    this.#znodes = znodes;
  }

  /** The last applied configuration, and the number of the next one. @throws Error for an invalid znode */
  async applied(): Promise<Applied> {
    const found = await this.#znodes.read(APPLIED_PATH);
    const entry = found === null || found.data.length === 0 ? null : parseEntry(APPLIED_PATH, found.data);
    // Also correct if someone has deleted only the last one.
    const next = Math.max(entry?.number ?? 0, (await this.numbers()).at(-1) ?? 0) + 1;
    return { entry, version: found?.version ?? null, next };
  }

  /** @throws RangeError for a number that is not kept */
  async entry(number: number): Promise<ConfigEntry> {
    const path = pathOf(number);
    const found = await this.#znodes.read(path);
    if (found !== null) return parseEntry(path, found.data);
    const kept = await this.numbers();
    const range = kept.length === 0 ? 'none' : `${kept[0]} to ${kept.at(-1)}`;
    throw new RangeError(`there is no configuration ${number} (kept: ${range}); config history lists them`);
  }

  /** Newest first. */
  async list(): Promise<readonly EntryHead[]> {
    return (await this.entries()).map(({ number, time, author, comment, digest }) => ({
      number,
      time,
      author,
      comment,
      digest,
    }));
  }

  /** Newest first. */
  async entries(): Promise<readonly ConfigEntry[]> {
    const numbers = [...(await this.numbers())].reverse();
    const read = await Promise.all(numbers.map((number) => this.#znodes.read(pathOf(number))));
    return read.flatMap((found, index) => {
      // A newer entry may have replaced it meanwhile.
      if (found === null) return [];
      return parseEntry(pathOf(numbers[index] ?? 0), found.data);
    });
  }

  /**
   * Appends an entry, and deletes the oldest beyond `HISTORY_MAX`.
   * @throws ConfigConflictError if another one was appended meanwhile; RangeError if it is too large
   */
  async append(entry: ConfigEntry, { version }: Applied): Promise<void> {
    const data = encodeEntry(entry);
    await this.#znodes.ensure(HISTORY_PATH, new Uint8Array(0));
    const oldest = (await this.numbers()).filter((number) => number <= entry.number - HISTORY_MAX);
    const first: ZnodeOp =
      version === null
        ? { type: 'create', path: APPLIED_PATH, data }
        : { type: 'set', path: APPLIED_PATH, data, version };
    const outcome = await this.#znodes.commit([
      first,
      { type: 'create', path: pathOf(entry.number), data },
      ...oldest.map((number): ZnodeOp => ({ type: 'delete', path: pathOf(number), version: -1 })),
    ]);
    if (outcome === 'committed') return;
    const winner = await this.applied();
    throw new ConfigConflictError(winner.entry?.number ?? winner.next, 'was applied meanwhile');
  }

  /**
   * Removes the secrets that were not known as such when an entry was stored.
   * @param isTrusted  whether only the runtime could have written that znode. Writing it again must not make it so
   * @returns the numbers of the entries that had any
   */
  async scrub(declared: DeclaredSecrets, isTrusted: (path: string) => Promise<boolean>): Promise<readonly number[]> {
    const paths = [...(await this.numbers()).map(pathOf), APPLIED_PATH];
    const found = await Promise.all(paths.map((path) => this.#znodes.read(path)));
    const numbers = new Set<number>();
    for (const [index, path] of paths.entries()) {
      const { data, version } = found[index] ?? { data: new Uint8Array(0), version: 0 };
      const stored = entryIn(path, data);
      const entry = stored && scrubbed(stored, declared);
      if (entry === null) continue;
      const clean = encodeEntry((await isTrusted(path)) ? entry : { ...entry, isUntrusted: true });
      // A conflict means that another process has replaced it.
      await this.#znodes.commit([{ type: 'set', path, data: clean, version }]);
      numbers.add(entry.number);
    }
    return [...numbers];
  }

  /** Ascending. */
  async numbers(): Promise<readonly number[]> {
    const names = await this.#znodes.children(HISTORY_PATH);
    return names
      .filter((name) => /^\d{1,15}$/.test(name))
      .map(Number)
      .sort((a, b) => a - b);
  }
}

/** Null for a damaged one, which is reported where it is needed. */
function entryIn(path: string, data: Uint8Array): ConfigEntry | null {
  try {
    return parseEntry(path, data);
  } catch {
    return null;
  }
}

function pathOf(number: number): string {
  return `${HISTORY_PATH}/${number}`;
}
