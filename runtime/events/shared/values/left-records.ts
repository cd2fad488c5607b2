/** Removes the kept texts (kept-texts.ts) of znodes that a plain ZooKeeper client has deleted. They may hold a secret. */

import { isOutcome } from '../../../../core/kit/errors.ts';
import type { Client } from '../../../client/client.ts';
import { listPaths, readSubtree } from '../../../client/requests/subtree.ts';
import { unlessAbsent } from '../../../client/requests/unless-absent.ts';
import { isOfDeletedZnode, RECORDS_PATH, subjectOf } from './kept-texts.ts';

/** How many records are checked at once. Other requests of the session wait behind them. */
const WINDOW = 100;

export async function removeLeftRecords(client: Client): Promise<void> {
  const subtree = await unlessAbsent(readSubtree(client, RECORDS_PATH));
  const paths = subtree === null ? [] : listPaths(subtree, RECORDS_PATH);
  while (paths.length > 0) await Promise.all(paths.splice(-WINDOW).map((path) => removeIfLeft(client, path)));
}

async function removeIfLeft(client: Client, path: string): Promise<void> {
  const subject = subjectOf(path);
  if (subject === null) return;
  try {
    // In this order, a record that is new meanwhile cannot seem to have lost its znode.
    const [record, znode] = await Promise.all([client.exists(path), client.exists(subject)]);
    if (record !== null && isOfDeletedZnode(record, znode)) await client.delete(path, { version: record.version });
  } catch (error) {
    // Somebody else has been quicker, or the znode exists and is closed to us.
    if (!isOutcome(error, 'NO_NODE', 'BAD_VERSION', 'NO_AUTH')) throw error;
  }
}
