/** Measures the data directory and its disk. Files may come and go meanwhile. */

import fs from 'node:fs';
import { join } from 'node:path';
import type { DiskSpace } from '../../../../core/events/disk/disk-level.ts';
import { spaceAt } from '../../shared/free-space.ts';

export interface DiskUsage {
  readonly ownBytes: number;
  readonly largestSegmentBytes: number;
  readonly topics: ReadonlyMap<string, number>;
  readonly stores: number;
  readonly ensemble: number;
}

/** Tests replace it. */
export interface Volume {
  readonly path: string;
  /** Null if the file system does not say. */
  space(): DiskSpace | null;
  usage(): Promise<DiskUsage>;
}

export function volumeOf(path: string): Volume {
  return { path, space: () => spaceAt(path), usage: () => usageOf(path) };
}

async function usageOf(path: string): Promise<DiskUsage> {
  const usage = { ownBytes: 0, largestSegmentBytes: 0, topics: new Map<string, number>(), stores: 0, ensemble: 0 };
  await walk(path, [], ([folder, topic = '', ...rest], bytes) => {
    if (folder === 'stores') usage.stores += bytes;
    else if (folder === 'events') {
      // Journals are brief, and a backup's links share their bytes with the segments.
      if (rest.length !== 2 || topic.startsWith('@')) return;
      usage.topics.set(topic, (usage.topics.get(topic) ?? 0) + bytes);
      usage.largestSegmentBytes = Math.max(usage.largestSegmentBytes, bytes);
    } else if (folder === 'version-2' || topic === 'version-2') usage.ensemble += bytes;
    else return;
    usage.ownBytes += bytes;
  });
  return usage;
}

/** Our deepest files are `events/<topic>/<partition>/<segment>`. */
const DEPTH_MAX = 4;

async function walk(root: string, names: string[], onFile: (names: string[], bytes: number) => void): Promise<void> {
  const entries = await fs.promises.readdir(join(root, ...names), { withFileTypes: true }).catch(() => []);
  const measure = async (path: string[]): Promise<void> =>
    onFile(path, (await fs.promises.stat(join(root, ...path)).catch(() => null))?.size ?? 0);
  await Promise.all(entries.filter((entry) => entry.isFile()).map(({ name }) => measure([...names, name])));
  for (const entry of entries)
    if (entry.isDirectory() && names.length + 1 < DEPTH_MAX) await walk(root, [...names, entry.name], onFile);
}
