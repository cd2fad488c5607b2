/** A table's part in an erase. It comes after the sources have lost the keys, so nothing can bring them back. */

import { readsTopic } from '../../core/events/tables/spec.ts';
import { messageOf } from '../../core/kit/errors.ts';
import { monotonicMs } from '../kit/clock.ts';
import { resultCodeOf } from '../kit/sql/sqlite-errors.ts';
import type { TablesErase } from '../pipelines/lifecycle/table-access.ts';
import type { Follower } from './follower.ts';
import type { TableFile } from './table-file.ts';

/** Longer than a statement may take by default, so that one of ours is overdue by then. */
const READERS_WAIT_MS = 35_000;

/** @param isExternal  its topic is at a broker */
export async function eraseRows(follower: Follower, { keys, ends }: TablesErase, isExternal: boolean): Promise<void> {
  const { spec } = follower;
  if (readsTopic(spec) && !isExternal) {
    const before = ends.get(spec.source);
    if (before === undefined) return;
    // The rows of a stopped table may be from an earlier life of its topic, with other offsets.
    const change = follower.problem === undefined ? { erasedKeys: { ...keys, ends: before } } : { clears: true };
    await follower.between(() => follower.write(change));
    return;
  }
  // State and brokers tell their readers of an erase. A table that cannot learn of it now loses all its rows.
  await follower.sync().catch(() => follower.between(() => follower.write({ clears: true })));
}

/** Removes the bytes of deleted rows from the file and from SQLite's log. @param overdue  names a statement that will not end soon */
export async function purge(file: TableFile, overdue: () => string | undefined): Promise<void> {
  const last = await file.call('lastErase');
  await file.call('purge').catch((error: unknown) => {
    throw Object.assign(unfinished(`${file.path} cannot be written again: ${messageOf(error)}`), {
      errcode: resultCodeOf(error),
    });
  });
  // Each attempt waits for the readers for a moment.
  for (const endMs = monotonicMs() + READERS_WAIT_MS; !(await file.call('truncateLog'));) {
    const statement = overdue();
    if (statement !== undefined)
      throw unfinished(`a statement still reads the erased rows, until it ends or you restart: ${statement}`);
    if (monotonicMs() > endMs) throw unfinished(`a long statement or another program still reads ${file.path}`);
  }
  await file.call('endErases', last);
}

function unfinished(why: string): Error {
  return Object.assign(new Error(`the erase is not finished, so repeat it: ${why}`), { code: 'ERASE_UNFINISHED' });
}
