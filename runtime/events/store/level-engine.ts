/**
 * LevelDB as the store's engine. Its files are in a numbered folder, a generation. LevelDB must be reopened after a failed write, and
 * rewritten to forget old bytes, while reads must continue. So both build the next generation beside the open one, and then switch.
 * The lowest generation that has a CURRENT file is the valid one, so deleting that file is the switch.
 */

import { copyFileSync, existsSync, linkSync, mkdirSync, readdirSync, rmSync, statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { ClassicLevel } from 'classic-level';
import type { RecordChanges } from '../../../core/events/store/checked-tree.ts';
import { StoreDamageError } from '../../../core/events/store/ordered-store.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import type { Engine } from './disk-store.ts';

/** No engine loads on this platform. */
export class StoreEngineError extends Error {
  override readonly name = 'StoreEngineError';
}

/** The store is open already, in this process or in another. */
export class StoreLockedError extends Error {
  override readonly name = 'StoreLockedError';
}

const MIB = 1024 * 1024;
const OPTIONS = {
  // The tree has the cache.
  cacheSize: MIB / 4,
  // LevelDB maps each open table into memory. These are its lowest settings: 64 tables of 1 MiB.
  maxOpenFiles: 74,
  maxFileSize: MIB,
};
const BYTES = { keyEncoding: 'buffer', valueEncoding: 'buffer' } as const;
const TABLE = /\.ldb$/;

function loadLevel(): typeof ClassicLevel {
  try {
    return createRequire(import.meta.url)('classic-level').ClassicLevel;
  } catch (cause) {
    const [reason] = messageOf(cause).trim().split('\n');
    throw new StoreEngineError(`the package classic-level does not load on this platform: ${reason}`, { cause });
  }
}

/** LevelDB reports a missing or truncated table as an I/O error. */
function translate(error: unknown): unknown {
  const cause = (error as Error).cause ?? error;
  const { code } = cause as { code?: unknown };
  const message = messageOf(cause);
  if (code === 'LEVEL_LOCKED') return new StoreLockedError(`the store is in use: ${message}`, { cause });
  const isDamage = /^(Corruption|Invalid argument|NotFound)|^IO error.*(No such file|Invalid argument)/.test(message);
  return isDamage ? new StoreDamageError(message, { cause }) : cause;
}

function namesIn(folder: string): string[] {
  return existsSync(folder) ? readdirSync(folder) : [];
}

export function removeStore(directory: string): Promise<void> {
  return rm(directory, { recursive: true, force: true, maxRetries: 3 });
}

/** Null if the store has no data. */
export function validGeneration(directory: string): number | null {
  const generations = namesIn(directory).filter((name) => /^\d+$/.test(name));
  const whole = generations.filter((name) => existsSync(join(directory, name, 'CURRENT')));
  if (whole.length > 0) return Math.min(...whole.map(Number));
  const hasData = generations.some((name) => namesIn(join(directory, name)).some((file) => /\.(ldb|log)$/.test(file)));
  if (hasData) throw new StoreDamageError('the file CURRENT is missing');
  return null;
}

/** Copies a generation that may be open. Returns false if LevelDB has changed its set of files meanwhile. */
export function cloneGeneration(from: string, to: string): boolean {
  const manifests = (): string =>
    namesIn(from)
      .filter((name) => name.startsWith('MANIFEST'))
      .map((name) => `${name} ${statSync(join(from, name), { throwIfNoEntry: false })?.size}`)
      .join();
  const before = manifests();
  mkdirSync(to, { recursive: true });
  // Closing any descriptor of LOCK would release the lock.
  for (const name of namesIn(from).filter((name) => name !== 'LOCK')) {
    try {
      copyOrLink(join(from, name), join(to, name));
    } catch (error) {
      // LevelDB has deleted the file. If the copy needs it, the manifest has changed too.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
  return manifests() === before;
}

/** Tables never change, so a hard link is enough where the file system has them. */
function copyOrLink(from: string, to: string): void {
  try {
    if (TABLE.test(from)) return linkSync(from, to);
  } catch {}
  copyFileSync(from, to);
}

async function copyRecords(from: ClassicLevel, to: ClassicLevel): Promise<void> {
  const iterator = from.iterator<Buffer, Buffer>({ ...BYTES, highWaterMarkBytes: MIB });
  try {
    for (let entries = await iterator.nextv(1000); entries.length > 0; entries = await iterator.nextv(1000)) {
      await to.batch(
        entries.map(([key, value]) => ({ type: 'put', key, value })),
        BYTES,
      );
    }
  } finally {
    await iterator.close();
  }
}

/** A write that waits for compaction blocks a thread of libuv's small pool, which also syncs the event log. So stores take turns. */
let lastWrite: Promise<unknown> = Promise.resolve();

export class LevelEngine implements Engine {
  readonly #directory: string;
  #generation: number;
  /** Null while a `clear` is incomplete. */
  #level: ClassicLevel | null = null;
  /** After a failed write, LevelDB refuses all writes, or appends them to a torn log. */
  #mustReopen = false;

  private constructor(directory: string, generation: number) {
    this.#directory = directory;
    this.#generation = generation;
  }

  static async open(directory: string): Promise<LevelEngine> {
    const engine = new LevelEngine(directory, validGeneration(directory) ?? 1);
    engine.#level = await engine.#open(engine.#generation);
    await engine.#removeOthers().catch(async (error) => {
      await engine.close();
      throw error;
    });
    return engine;
  }

  read(name: string): string | undefined {
    try {
      return this.#level?.getSync(name);
    } catch (cause) {
      throw new StoreDamageError(`record ${name} cannot be read: ${messageOf(cause)}`, { cause });
    }
  }

  async isEmpty(): Promise<boolean> {
    const names = await this.#level
      ?.keys({ limit: 1 })
      .all()
      .catch((error) => Promise.reject(translate(error)));
    return names?.length === 0;
  }

  async write(records: RecordChanges): Promise<void> {
    if (this.#level === null) await this.clear();
    if (this.#mustReopen) await this.#reopen();
    const written = lastWrite.then(() =>
      (this.#level as ClassicLevel).batch(
        Array.from(records, ([key, value]) => (value === null ? { type: 'del', key } : { type: 'put', key, value })),
      ),
    );
    lastWrite = written.catch(() => {});
    try {
      await written;
    } catch (error) {
      this.#mustReopen = true;
      throw translate(error);
    }
  }

  /** LevelDB's own compaction skips tables that nothing overlaps, and those can still have old values. */
  purge(): Promise<void> {
    const old = this.#level;
    return old === null ? this.clear() : this.#switchGeneration({ fill: (next) => copyRecords(old, next) });
  }

  async clear(): Promise<void> {
    await this.close();
    await removeStore(this.#directory);
    this.#level = await this.#open(this.#generation);
    this.#mustReopen = false;
  }

  async close(): Promise<void> {
    const level = this.#level;
    this.#level = null;
    await level?.close();
  }

  #folder(generation: number): string {
    return join(this.#directory, String(generation));
  }

  async #open(generation: number): Promise<ClassicLevel> {
    const level = new (loadLevel())(this.#folder(generation), OPTIONS);
    await level.open().catch((error) => Promise.reject(translate(error)));
    return level;
  }

  async #removeOthers(): Promise<void> {
    for (const name of namesIn(this.#directory)) {
      if (/^\d+$/.test(name) && name !== String(this.#generation)) await removeStore(join(this.#directory, name));
    }
  }

  #reopen(): Promise<void> {
    return this.#switchGeneration({
      prepare: (folder) => {
        if (!cloneGeneration(this.#folder(this.#generation), folder)) throw new Error('the store is being compacted');
      },
    });
  }

  async #switchGeneration(steps: { prepare?(folder: string): void; fill?(next: ClassicLevel): Promise<void> }) {
    const old = this.#level;
    let next: ClassicLevel | undefined;
    try {
      await this.#removeOthers();
      steps.prepare?.(this.#folder(this.#generation + 1));
      next = await this.#open(this.#generation + 1);
      await steps.fill?.(next);
      rmSync(join(this.#folder(this.#generation), 'CURRENT'), { force: true });
      this.#level = next;
      this.#generation++;
      this.#mustReopen = false;
    } catch (error) {
      throw error instanceof StoreDamageError ? error : translate(error);
    } finally {
      await (this.#level === old ? next : old)?.close();
      await this.#removeOthers();
    }
  }
}
