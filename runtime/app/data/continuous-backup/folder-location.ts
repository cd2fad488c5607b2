/**
 * A folder as the location of a backup, typically on another disk or a network share.
 *
 * Files have no conditional writes, so each version of the head is a file `head/<n>`, and the highest counts. A hard link creates it
 * with its content in one step, and fails if another writer was faster.
 *
 * A share that hangs blocks a thread of Node.js's pool for each operation, and the application needs those four threads for its
 * syncs. So the operations on objects take turns. Those on the head don't wait for them, because the lease has a deadline.
 */

import { randomUUID } from 'node:crypto';
import fs from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { messageOf } from '../../../../core/kit/errors.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import { makeSubdirectory, nodeFileSystem } from '../../../kit/files/file-system.ts';
import { lacksHardLinks, systemCodeOf } from '../../../kit/files/storage-errors.ts';
import { BackupError } from '../directory/folder.ts';
import type { Location, StoredHead } from './location.ts';

const HEAD = 'head';
const OWN_NAMES = /^(head|moments|blocks|\..*|lost\+found)$/;

export class FolderLocation implements Location {
  readonly name: string;
  readonly traffic = { requests: 0, sentBytes: 0 };
  readonly #operations = new SerialQueue();

  constructor(path: string) {
    this.name = path;
  }

  async get(name: string): Promise<Buffer | null> {
    return await this.#operations.run(() => this.#read(name));
  }

  async put(name: string, body: Buffer): Promise<void> {
    await this.#operations.run(() => this.#write(name, body, fs.rename));
  }

  async remove(name: string): Promise<void> {
    await this.#operations.run(() => this.#remove(name));
  }

  async *list(folder: string, after = ''): AsyncGenerator<string> {
    const names = (await this.#operations.run(() => this.#namesIn(folder))).map((name) => `${folder}/${name}`);
    yield* names.filter((name) => name > after).sort();
  }

  async readHead(): Promise<StoredHead | null> {
    for (;;) {
      const highest = await this.#highest();
      if (highest === 0) return await this.#checkEmpty();
      const body = await this.#read(`${HEAD}/${highest}`);
      // The time of a file may come from another machine's clock.
      if (body !== null) return { body, tag: String(highest), ageMs: 0 };
    }
  }

  async replaceHead(body: Buffer, tag: string | null): Promise<string | null> {
    const next = Number(tag) + 1;
    if ((await this.#highest()) !== next - 1) return null;
    try {
      await this.#write(`${HEAD}/${next}`, body, fs.link);
    } catch (error) {
      if (systemCodeOf(error) === 'EEXIST') return null;
      if (!lacksHardLinks(error)) throw error;
      throw new BackupError(
        `${this.name} has no hard links, which keep two machines from writing one backup: use another file system`,
      );
    }
    // A slow writer can create a number that was used and removed meanwhile.
    const numbers = await this.#numbers();
    if (numbers.some((number) => number > next)) return null;
    for (const number of numbers) if (number < next) await this.#remove(`${HEAD}/${number}`);
    return String(next);
  }

  /** Each write of the head checks them. */
  async checkConditions(): Promise<void> {}

  async keepsVersions(): Promise<boolean> {
    return false;
  }

  /** A share that is not mounted must not look like an empty backup. */
  async #checkParent(): Promise<void> {
    await fs.stat(dirname(this.name)).catch((error) => {
      throw new BackupError(`the folder above ${this.name} must exist: mount or create it (${messageOf(error)})`);
    });
  }

  async #checkEmpty(): Promise<null> {
    await this.#checkParent();
    const others = (await this.#namesIn('')).filter((name) => !OWN_NAMES.test(name));
    if (others.length === 0) return null;
    const found = `${this.name} holds other files (${others.slice(0, 3).join(', ')}) and no continuous backup`;
    throw new BackupError(`${found}: choose a new or empty folder`);
  }

  async #read(name: string): Promise<Buffer | null> {
    this.traffic.requests += 1;
    return await fs.readFile(join(this.name, name)).catch(nullIfMissing);
  }

  async #remove(name: string): Promise<void> {
    await fs.rm(join(this.name, name), { force: true });
  }

  async #write(name: string, body: Buffer, place: (from: string, to: string) => Promise<void>): Promise<void> {
    this.traffic.requests += 1;
    this.traffic.sentBytes += body.length;
    const path = join(this.name, name);
    // It sorts next to its object, so that retention removes it if a crash leaves it.
    const temporary = `${path}.${randomUUID()}.tmp`;
    await this.#checkParent();
    // Never the parent: if the share has just disappeared, the backup would continue on the local disk.
    makeSubdirectory(this.name, 0o700);
    makeSubdirectory(dirname(path), 0o700);
    try {
      await fs.writeFile(temporary, body, { mode: 0o600, flush: true });
      await place(temporary, path);
    } finally {
      await fs.rm(temporary, { force: true });
    }
    nodeFileSystem.syncDirectorySync(dirname(path));
  }

  async #highest(): Promise<number> {
    return Math.max(0, ...(await this.#numbers()));
  }

  async #numbers(): Promise<readonly number[]> {
    return (await this.#namesIn(HEAD)).filter((name) => /^\d+$/.test(name)).map(Number);
  }

  async #namesIn(folder: string): Promise<readonly string[]> {
    return (await fs.readdir(join(this.name, folder)).catch(nullIfMissing)) ?? [];
  }
}

function nullIfMissing(error: unknown): null {
  if (systemCodeOf(error) === 'ENOENT') return null;
  throw error;
}
