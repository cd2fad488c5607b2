/**
 * Stands in for SQLite, whose native code cannot use a simulated disk. All of the store of keys above it is real. As with SQLite's
 * settings there, a write is atomic, nothing is synced, and removed records stay in the file until a purge. So a power cut can lose any
 * write, which the store has to notice. An open store is locked, until it closes or its thread ends.
 */

import type { RecordChanges } from '../../../core/events/store/checked-tree.ts';
import { crc32 } from '../../../core/kit/crc32.ts';
import type { Engine } from '../../../runtime/events/store/disk-store.ts';
import type { Disk, Thread } from './contracts.ts';

const STORE_FILE = 'store.sqlite';
const SPARE_BYTES = 64 << 10;
/** By path, the thread that has the store open. */
const HOLDERS = new WeakMap<Disk, Map<string, Thread>>();

class StoreLockedError extends Error {}

/** @returns the exports of sqlite-engine.ts */
export function storeEngineOf(thread: Thread): object {
  const fs = thread.load<typeof import('node:fs')>('node:fs');
  const holders = HOLDERS.get(thread.computer.disk) ?? new Map<string, Thread>();
  HOLDERS.set(thread.computer.disk, holders);

  class FileEngine implements Engine {
    readonly #path: string;
    readonly #records = new Map<number, string>();

    constructor(directory: string) {
      this.#path = `${directory}/${STORE_FILE}`;
      if (holders.get(this.#path)?.isAlive) throw new StoreLockedError('the store is open in another runtime');
      fs.mkdirSync(directory, { recursive: true });
      fs.appendFileSync(this.#path, '');
      for (const line of fs.readFileSync(this.#path, 'utf8').split('\n')) {
        const text = line.slice(line.indexOf(' ') + 1);
        if (`\n${line}` === lineOf(text)) this.#apply(JSON.parse(text));
      }
      holders.set(this.#path, thread);
    }

    get freeBytes(): number {
      return thread.computer.disk.freeBytes;
    }

    read(id: number): string | undefined {
      return this.#records.get(id);
    }

    isEmpty(): boolean {
      return this.#records.size === 0;
    }

    async write(records: RecordChanges): Promise<void> {
      await thread.sleep(0.01);
      fs.appendFileSync(this.#path, lineOf(JSON.stringify([...records])));
      this.#apply(records);
      const bytes = [...this.#records.values()].reduce((sum, text) => sum + text.length, 0);
      if (fs.statSync(this.#path).size > 2 * bytes + SPARE_BYTES) await this.purge().catch(() => undefined);
    }

    async purge(): Promise<void> {
      const next = `${this.#path}.next`;
      try {
        fs.writeFileSync(next, lineOf(JSON.stringify([...this.#records])));
        fs.renameSync(next, this.#path);
      } finally {
        fs.rmSync(next, { force: true });
      }
    }

    async clear(): Promise<void> {
      this.#records.clear();
      fs.rmSync(this.#path, { force: true });
    }

    close(): void {
      if (holders.get(this.#path) === thread) holders.delete(this.#path);
    }

    #apply(records: Iterable<readonly [number, string | null]>): void {
      for (const [id, text] of records) {
        if (text === null) this.#records.delete(id);
        else this.#records.set(id, text);
      }
    }
  }

  return {
    STORE_FILE,
    SqliteEngine: FileEngine,
    StoreLockedError,
    removeFiles: (directory: string) => fs.rmSync(`${directory}/${STORE_FILE}`, { force: true }),
  };
}

function lineOf(text: string): string {
  const bytes = Buffer.from(text);
  return `\n${crc32(bytes, 0, bytes.length, 0)} ${text}`;
}
