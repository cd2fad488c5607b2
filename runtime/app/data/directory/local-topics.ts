/**
 * The files of an erase: the topics of the event log, the copies of their bytes elsewhere in the data directory, and the intent.
 *
 * The intent has the keys, so it is a file that can be removed. A znode would stay in the ensemble's logs.
 */

import fs from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { NotErased } from '../../../../core/events/erase/erase-plan.ts';
import { TOPICS_PATH } from '../../../../core/events/topics/names.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { JOURNAL_EXTENSION, JOURNAL_FOLDER } from '../../../events/files.ts';
import type { EventLog, Partition } from '../../../events/topics.ts';
import { nodeFileSystem as files, readSmallFile, replaceFile } from '../../../kit/files/file-system.ts';
import type { EraseIntent, LocalTopics } from '../../../pipelines/operations/maintenance/erase.ts';
import { EVENTS_FOLDER } from './data-directories.ts';
import { LINKS_PREFIX } from './folder.ts';

/** In the folder of the topics, none of which can have this name. */
const INTENT_FILE = '@erasing.json';
/** What recovery and conversion keep of files that they cannot read. */
const PUT_ASIDE = /\.(cut-[\d-]+|damaged)$/;
/** A journal lives for about five seconds. */
const COPIES_WAIT_MS = 10_000;
const LOOK_MS = 50;
const BYTES_PER_ERASE = 512 << 20;

interface LocalTopicsOptions {
  /** Null with an external ensemble. */
  readonly eventLog: (() => Promise<EventLog>) | null;
  /** Null if the process keeps no files. */
  readonly dataDir: string | null;
  /** Where the stores of keys are, and where they were before `storeDir` was set. */
  readonly storeDirs: readonly string[];
}

export class EventLogTopics implements LocalTopics {
  readonly #eventLog: LocalTopicsOptions['eventLog'];
  readonly #folder: string | null;
  readonly #storeDirs: ReadonlySet<string>;

  constructor({ eventLog, dataDir, storeDirs }: LocalTopicsOptions) {
    this.#storeDirs = new Set(storeDirs);
    this.#eventLog = eventLog;
    this.#folder = dataDir === null ? null : join(dataDir, EVENTS_FOLDER);
  }

  async names(): Promise<readonly string[]> {
    return (await (await this.#eventLog?.())?.znodes.children(TOPICS_PATH)) ?? [];
  }

  async endsOf(topic: string): Promise<readonly number[]> {
    const partitions = await this.#partitionsOf(topic);
    return await Promise.all(partitions.map(async (partition) => (await partition.writtenEnd()) ?? 0));
  }

  async erase(topic: string, { rule, ends, isDryRun }: Parameters<LocalTopics['erase']>[1]) {
    const partitions = await this.#partitionsOf(topic);
    // Each partition writes a copy of a segment, and the disk's reserve has room for one.
    const { freeBytes = Infinity } = (await this.#eventLog?.())?.upkeep.disk ?? {};
    const atOnce = Math.max(1, Math.floor(freeBytes / BYTES_PER_ERASE));
    const erased = [];
    for (let at = 0; at < partitions.length; at += atOnce) {
      const some = partitions.slice(at, at + atOnce);
      erased.push(
        ...(await Promise.all(some.map((one) => one.erase({ rule, before: ends[one.index] ?? 0, isDryRun })))),
      );
    }
    const advice = `accept its loss with threadkeeper events losses ${topic} --accept, and erase again`;
    const damaged = erased.flatMap((one) => one.damaged).map((path) => fileLeft(`${path} is damaged: ${advice}`));
    const putAside = partitions.flatMap(({ index }) => this.#putAsideIn(join(topic, String(index))));
    const keys = erased.flatMap((one) => one.keys ?? []);
    return { keys, records: erased.reduce((sum, { records }) => sum + records, 0), left: [...damaged, ...putAside] };
  }

  async clearUnusedStores(storedName: string): Promise<void> {
    const { clearUnusedStores } = await import('../../../pipelines/base/state/store-folders.ts');
    for (const directory of this.#storeDirs) await clearUnusedStores(directory, storedName);
  }

  async copiesLeft(signal: AbortSignal): Promise<readonly NotErased[]> {
    // Those that appear later have only the rewritten files.
    let copies = [
      ...this.#pathsIn('', (name) => name.startsWith(LINKS_PREFIX)),
      ...this.#pathsIn(JOURNAL_FOLDER, (name) => name.endsWith(JOURNAL_EXTENSION)),
    ];
    for (let waitedMs = 0; copies.length > 0 && waitedMs < COPIES_WAIT_MS; waitedMs += LOOK_MS) {
      await pause(LOOK_MS, undefined, { signal });
      copies = copies.filter((path) => files.exists(path));
    }
    const inUse = copies.map((path) => fileLeft(`${path} keeps old records until its backup or journal is finished`));
    return [...inUse, ...this.#putAsideIn(JOURNAL_FOLDER)];
  }

  readIntent(): EraseIntent | null {
    const path = this.#folder === null ? null : join(this.#folder, INTENT_FILE);
    if (path === null) return null;
    // A crash while it was written.
    files.remove(`${path}.tmp`);
    try {
      return JSON.parse(readSmallFile(files, path)?.toString() ?? 'null');
    } catch (error) {
      throw new Error(`${path} cannot be read (${messageOf(error)}): delete it, and repeat the last erase`);
    }
  }

  writeIntent(intent: EraseIntent | null): void {
    if (this.#folder === null) return;
    const path = join(this.#folder, INTENT_FILE);
    files.makeDirectory(this.#folder);
    if (intent !== null) return replaceFile(files, path, Buffer.from(JSON.stringify(intent)));
    files.remove(path);
    files.syncDirectorySync(this.#folder);
  }

  /** @throws Error for a stopped partition, which no owner would ever answer for */
  async #partitionsOf(topic: string): Promise<readonly Partition[]> {
    const partitions = (await (await this.#eventLog?.())?.findTopic(topic))?.partitions ?? [];
    for (const { index, stoppedFor } of partitions)
      if (stoppedFor !== null) throw new Error(`cannot erase from ${topic}/${index}, which is stopped: ${stoppedFor}`);
    return partitions;
  }

  /** They cannot be searched reliably, and may be all that is left of other keys' events. */
  #putAsideIn(folder: string): readonly NotErased[] {
    const paths = this.#pathsIn(folder, (name) => PUT_ASIDE.test(name));
    return paths.map((path) => fileLeft(`${path} was put aside after a crash or damage, and is never read: delete it`));
  }

  #pathsIn(folder: string, matches: (name: string) => boolean): readonly string[] {
    const path = this.#folder === null ? null : join(this.#folder, folder);
    const names = path !== null && fs.existsSync(path) ? files.list(path) : [];
    return names.filter(matches).map((name) => join(path ?? '', name));
  }
}

function fileLeft(detail: string): NotErased {
  return { kind: 'file', detail };
}
