/**
 * Removes the kept texts (kept-texts.ts) of znodes that a plain ZooKeeper client deletes. They may hold a secret.
 *
 * It watches the records, and each znode that has one. A watch of the whole tree would get every write of every other client.
 */

import { isOutcome } from '../../../../core/kit/errors.ts';
import type { Client } from '../../../client/client.ts';
import { listPaths, readSubtree } from '../../../client/requests/subtree.ts';
import { unlessAbsent } from '../../../client/requests/unless-absent.ts';
import type { WatchedEvent } from '../../../client/watches/watches.ts';
import { isOfDeletedZnode, RECORDS_PATH, recordPathOf, subjectOf } from './kept-texts.ts';

/** How many records are checked at once. Other requests of the session wait behind them. */
const WINDOW = 100;

/** Resolves when the session ends, or has reconnected and so may have missed events. Then call it again. */
export async function removeLeftRecords(client: Client): Promise<void> {
  const { promise: over, resolve: end, reject: fail } = Promise.withResolvers<void>();
  const watched = new Set<string>();
  /** The znodes whose records have to be checked. */
  const due = new Set<string>();
  let [isChecking, isOver] = [false, false];

  const check = async (subject: string): Promise<void> => {
    if (!watched.has(subject)) await unlessClosed(client.addWatch(subject, onZnode, { mode: 'persistent' }));
    watched.add(subject);
    if (!isOver && (await unlessClosed(removeIfLeft(client, subject))) === 'kept') return;
    watched.delete(subject);
    client.removeWatch(subject, onZnode);
  };
  const checkDue = async (): Promise<void> => {
    isChecking = true;
    while (due.size > 0 && !isOver) {
      const subjects = due.values().take(WINDOW).toArray();
      for (const subject of subjects) due.delete(subject);
      await Promise.all(subjects.map(check));
    }
    isChecking = false;
  };
  const add = (subject: string | null): void => {
    if (subject !== null) due.add(subject);
    if (!isChecking) checkDue().catch(fail);
  };
  const onZnode = ({ type, path }: WatchedEvent): void => {
    if (type === 'nodeDeleted') add(path);
  };
  const onRecord = ({ type, path }: WatchedEvent): void => {
    if (type === 'sessionEnded') end();
    else if (type === 'nodeCreated' || type === 'nodeDeleted') add(subjectOf(path));
  };
  const list = async (): Promise<void> => {
    await client.addWatch(RECORDS_PATH, onRecord);
    const subtree = await unlessAbsent(readSubtree(client, RECORDS_PATH));
    for (const path of subtree === null ? [] : listPaths(subtree, RECORDS_PATH)) add(subjectOf(path));
  };

  const stopListening = client.onState((state) => state === 'reconnected' && end());
  list().catch(fail);
  try {
    await over;
  } finally {
    isOver = true;
    stopListening();
    client.removeWatch(RECORDS_PATH, onRecord);
    for (const subject of watched) client.removeWatch(subject, onZnode);
  }
}

async function removeIfLeft(client: Client, subject: string): Promise<'kept' | 'gone'> {
  const path = recordPathOf(subject);
  // In this order, a record that is new meanwhile cannot seem to have lost its znode.
  const [record, znode] = await Promise.all([client.exists(path), client.exists(subject)]);
  if (record === null) return 'gone';
  if (!isOfDeletedZnode(record, znode)) return 'kept';
  try {
    await client.delete(path, { version: record.version });
    return 'gone';
  } catch (error) {
    if (!isOutcome(error, 'NO_NODE', 'BAD_VERSION')) throw error;
    return await removeIfLeft(client, subject);
  }
}

/** A znode may be closed to us. */
function unlessClosed<Value>(request: Promise<Value>): Promise<Value | undefined> {
  return request.catch((error: unknown) => {
    if (!isOutcome(error, 'NO_AUTH')) throw error;
    return undefined;
  });
}
