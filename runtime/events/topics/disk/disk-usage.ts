/** Measures the data directory. Files may come and go meanwhile. */

import fs from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';

export interface DiskUsage {
  readonly ownBytes: number;
  readonly largestSegmentBytes: number;
  readonly topics: ReadonlyMap<string, number>;
  readonly stores: number;
  readonly ensemble: number;
}

/** Our deepest files are `events/<topic>/<partition>/<segment>`. */
const DEPTH_MAX = 4;
/** A few milliseconds. With asynchronous calls, a burst could fill the disk before a busy thread has the result. */
const FILES_PER_TURN = 500;

export async function usageOf(path: string): Promise<DiskUsage> {
  const usage = { ownBytes: 0, largestSegmentBytes: 0, topics: new Map<string, number>(), stores: 0, ensemble: 0 };
  let count = 0;
  for (const names of filesIn(path, [])) {
    if (++count % FILES_PER_TURN === 0) await nextTurn();
    const [folder, topic = ''] = names;
    const bytes = orElse(0, () => fs.statSync(join(path, ...names)).size);
    if (folder === 'stores') usage.stores += bytes;
    else if (folder === 'events' && names.length === DEPTH_MAX) {
      usage.topics.set(topic, (usage.topics.get(topic) ?? 0) + bytes);
      usage.largestSegmentBytes = Math.max(usage.largestSegmentBytes, bytes);
    } else if (names.includes('version-2')) usage.ensemble += bytes;
    else continue;
    usage.ownBytes += bytes;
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
