/**
 * Keeps the files of this thread's partitions as they were at the moment of a backup, by hard links, while their owner continues.
 *
 * At the moment itself it only notes where each growing segment ends. The links are made afterwards, a few partitions in each turn, and
 * always before the owner creates, renames or removes a file in the partition's directory. That is enough, because an owner only appends
 * to a growing segment and replaces all other files as a whole. It cannot guard against another owner: the backup checks the epochs.
 */

import fs from 'node:fs';
import { dirname } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { FILE_NAMES, offsetFileName } from '../../../core/events/log/partition/file-names.ts';
import type { SegmentFacts } from '../../../core/events/log/partition/segment-checkpoint.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import type { PinnedFile, PinnedPartition } from '../../ensemble/replica/link-service.ts';
import { preciseMs } from '../../kit/clock.ts';
import { type FileSystem, nodeFileSystem } from '../../kit/files/file-system.ts';
import type { PartitionHome } from './partition-home.ts';

/** How long it makes links before writers get a turn. */
const SLICE_MS = 2;

interface NotedPartition {
  readonly home: PartitionHome;
  readonly growing: SegmentFacts | null;
  readonly endOffset: number;
}

export class PartitionPins {
  /** For owners: the file system, with the guard. */
  readonly files: FileSystem = {
    ...nodeFileSystem,
    open: (path, mode, permissions) => {
      if (mode === 'create') this.#beforeChange(path);
      return nodeFileSystem.open(path, mode, permissions);
    },
    rename: (from, to) => {
      this.#beforeChange(from);
      nodeFileSystem.rename(from, to);
    },
    remove: (path) => {
      this.#beforeChange(path);
      nodeFileSystem.remove(path);
    },
  };
  readonly #pinnings = new Set<Pinning>();

  /**
   * Records the current state of the partitions.
   * @returns a function that pins their files with names that begin with `prefix`. Call it in the same turn, or never
   */
  note(homes: readonly PartitionHome[]): (prefix: string) => Promise<readonly PinnedPartition[]> {
    const noted = homes
      .filter(({ log }) => !log.isFailed)
      .map((home) => ({ home, growing: home.log.growing, endOffset: home.log.endOffset }));
    return async (prefix) => {
      const pinning = new Pinning(noted, prefix);
      this.#pinnings.add(pinning);
      try {
        return await pinning.run();
      } finally {
        this.#pinnings.delete(pinning);
      }
    };
  }

  #beforeChange(path: string): void {
    for (const pinning of this.#pinnings) pinning.pin(dirname(path));
  }
}

class Pinning {
  /** By directory. */
  readonly #waiting: Map<string, NotedPartition>;
  readonly #pinned: PinnedPartition[] = [];
  readonly #prefix: string;
  #links = 0;

  constructor(noted: readonly NotedPartition[], prefix: string) {
    this.#waiting = new Map(noted.map((one) => [one.home.log.directory, one]));
    this.#prefix = prefix;
  }

  async run(): Promise<readonly PinnedPartition[]> {
    while (this.#waiting.size > 0) {
      await nextTurn();
      const startMs = preciseMs();
      for (const directory of this.#waiting.keys()) {
        this.pin(directory);
        if (preciseMs() - startMs > SLICE_MS) break;
      }
    }
    return this.#pinned;
  }

  /** Never throws: a backup that fails must not fail a write. */
  pin(directory: string): void {
    const noted = this.#waiting.get(directory);
    if (noted === undefined) return;
    this.#waiting.delete(directory);
    const { topic, partition, epoch } = noted.home;
    const facts = { topic, partition, epoch, endOffset: noted.endOffset };
    try {
      this.#pinned.push({ ...facts, files: this.#link(directory, noted.growing), problem: null });
    } catch (error) {
      this.#pinned.push({ ...facts, files: [], problem: messageOf(error) });
    }
  }

  #link(directory: string, growing: SegmentFacts | null): readonly PinnedFile[] {
    const entries = nodeFileSystem.exists(directory) ? fs.readdirSync(directory, { withFileTypes: true }) : [];
    const names = entries.filter((entry) => entry.isFile() && isKept(entry.name)).map(({ name }) => name);
    const growingName = growing === null ? null : offsetFileName(growing.baseOffset, 'log');
    // Nothing else in the backup would show that it had this segment.
    if (growingName !== null && !names.includes(growingName)) throw new Error(`${directory}/${growingName} is missing`);
    return names.map((name) => {
      this.#links += 1;
      const link = `${this.#prefix}${this.#links}`;
      fs.linkSync(`${directory}/${name}`, link);
      return { name, link, bytes: growing !== null && name === growingName ? growing.bytes : null };
    });
  }
}

/** `synced-end` is changed in place, so it would be ahead of the segments. A start does without it. */
function isKept(name: string): boolean {
  return !name.endsWith('.tmp') && name !== FILE_NAMES.syncedEnd;
}
