/**
 * Remembers which partitions have had records, in empty files `@partitions/<topic>/<partition>`. A partition gets its folder with its
 * first record, so without them a removed folder would look like a new partition, and its offsets would be used again.
 */

import { checkName } from '../../../../core/events/topics/names.ts';
import type { TopicPartition } from '../../../../core/events/topics/outcome.ts';
import type { FileSystem } from '../../../kit/files/file-system.ts';
import { settled } from './group-sync.ts';
import { PartitionFiles, quietly } from './partition-files.ts';

/** No topic can have this name. */
export const WRITTEN_FOLDER = '@partitions';

export const FOLDER_MISSING = 'the folder is missing or empty, but the partition had records';

export interface MissingPartition {
  readonly path: string;
  readonly problem: string;
  readonly advice: string;
}

export class WrittenPartitions {
  readonly #files: FileSystem;
  readonly #directory: string;

  /** @param directory  of the topics */
  constructor(files: FileSystem, directory: string) {
    this.#files = files;
    this.#directory = directory;
  }

  list(): TopicPartition[] {
    const topics = this.#files.list(`${this.#directory}/${WRITTEN_FOLDER}`).filter((name) => !name.startsWith('.'));
    return topics.flatMap((topic) => {
      const names = this.#files.list(this.#folderOf(topic)).filter((name) => /^\d+$/.test(name));
      return names.map((name) => ({ topic, partition: Number(name) }));
    });
  }

  /** Call it once a record is durable. If it fails, or a power failure undoes it, the next opening repeats it. */
  note({ topic, partition }: TopicPartition): void {
    const files = this.#files;
    const folder = this.#folderOf(topic);
    quietly(() => {
      if (files.exists(`${folder}/${partition}`)) return;
      files.makeUnsyncedDirectory(folder);
      files.close(files.open(`${folder}/${partition}`, 'create'));
    });
  }

  /** Null unless the partition has had records and has lost its files. */
  findMissing({ topic, partition }: TopicPartition): MissingPartition | null {
    const note = `${this.#folderOf(topic)}/${partition}`;
    const path = `${this.#directory}/${topic}/${partition}`;
    const folder = new PartitionFiles(this.#files, { directory: path, epoch: 0, isSynced: false });
    if (!this.#files.exists(note) || folder.hasHistory()) return null;
    const anew = `remove ${note} to begin at offset 0 again, and move the topic's groups there (events seek)`;
    const advice = `put it back, or restore the data directory from a backup, or ${anew}`;
    return { path, problem: FOLDER_MISSING, advice };
  }

  /** Comes before the topic's files are removed. */
  async forget(topic: string): Promise<void> {
    const folder = this.#folderOf(checkName('topic', topic));
    if (!this.#files.exists(folder)) return;
    await settled((done) => this.#files.removeTree(folder, done));
    await settled((done) => this.#files.syncDirectory(`${this.#directory}/${WRITTEN_FOLDER}`, done));
  }

  #folderOf(topic: string): string {
    return `${this.#directory}/${WRITTEN_FOLDER}/${topic}`;
  }
}
