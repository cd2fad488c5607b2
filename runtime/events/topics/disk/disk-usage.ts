/** Measures our data on one disk. Files may come and go meanwhile. */

import fs from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';

export interface Folder {
  readonly holds: 'topics' | 'stores' | 'ensemble';
  readonly path: string;
}

export interface DiskUsage {
  readonly ownBytes: number;
  readonly largestSegmentBytes: number;
  readonly topics: ReadonlyMap<string, number>;
  readonly stores: number;
  readonly ensemble: number;
}

/** Our deepest files are `<topic>/<partition>/<segment>`. */
const DEPTH_MAX = 3;
/** A few milliseconds. With asynchronous calls, a burst could fill the disk before a busy thread has the result. */
const FILES_PER_TURN = 500;

export async function usageOf(folders: readonly Folder[]): Promise<DiskUsage> {
  const usage = { ownBytes: 0, largestSegmentBytes: 0, topics: new Map<string, number>(), stores: 0, ensemble: 0 };
  let count = 0;
  for (const { holds, path } of folders) {
    for (const names of filesIn(path, [])) {
      if (++count % FILES_PER_TURN === 0) await nextTurn();
      const [topic = ''] = names;
      const bytes = orElse(0, () => fs.statSync(join(path, ...names)).size);
      usage.ownBytes += bytes;
      if (holds !== 'topics') usage[holds] += bytes;
      else if (names.length === DEPTH_MAX) {
        usage.topics.set(topic, (usage.topics.get(topic) ?? 0) + bytes);
        usage.largestSegmentBytes = Math.max(usage.largestSegmentBytes, bytes);
      }
    }
  }
  return usage;
}

function* filesIn(root: string, names: readonly string[]): Generator<readonly string[]> {
  for (const entry of orElse([], () => fs.readdirSync(join(root, ...names), { withFileTypes: true }))) {
    const path = [...names, entry.name];
    if (entry.isFile()) yield path;
    // Journals are brief, and a backup's links share their bytes with the segments.
    else if (entry.isDirectory() && path.length < DEPTH_MAX && !entry.name.startsWith('@')) yield* filesIn(root, path);
  }
}

function orElse<Value>(otherwise: Value, read: () => Value): Value {
  try {
    return read();
  } catch {
    return otherwise;
  }
}
