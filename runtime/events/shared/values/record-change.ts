/**
 * Plans what a change of a znode does to its record of kept texts (kept-texts.ts). It creates the record's folder, but leaves the
 * record itself to the caller's transaction.
 */

import { type Acl, Permission } from '../../../../core/ensemble/jute/acl.ts';
import { parentOf } from '../../../../core/kit/path.ts';
import type { Client } from '../../../client/client.ts';
import type { Found } from '../../../client/recipes/containers.ts';
import { createMissing } from '../../../client/recipes/parents.ts';
import type { TransactionOp } from '../../../client/requests/transaction.ts';
import { unlessAbsent } from '../../../client/requests/unless-absent.ts';
import { type KeptText, readableText, recordOf, recordPathOf, textsIn, withText } from './kept-texts.ts';

interface ValueChange {
  readonly op: TransactionOp;
  /** The znode before the change. */
  readonly found: Found | null;
  /** The new text, if a schema has accepted it. */
  readonly typed: string | undefined;
  onRefusal(reason: string): void;
}

export async function planRecord(client: Client, change: ValueChange): Promise<readonly TransactionOp[]> {
  const { op, found } = change;
  const path = recordPathOf(op.path);
  const record = await unlessAbsent(client.getData(path));
  const removal: TransactionOp[] = record === null ? [] : [{ type: 'delete', path }];
  const texts = op.type === 'delete' ? [] : textsAfter(change, record);
  // Without a record, readers get the default too.
  if (texts.every(({ text }) => text === '')) return removal;

  const data = recordOf(texts);
  const update: TransactionOp = { type: 'setData', path, data };
  // The record of a deleted znode is replaced, because its history would still show that znode's texts.
  const isOwnRecord = record !== null && found !== null && record.stat.czxid >= found.stat.czxid;
  if (isOwnRecord && found.stat.aversion === 0) return [update];

  const acl = await openFolder(client, parentOf(path));
  const own = await unlessAbsent(client.getAcl(op.path));
  if (own !== null && isPublic(acl) && !isPublic(own.acl)) {
    change.onRefusal('its ACL hides it, and everybody could read a copy in /threadkeeper. Set up authentication');
    return removal;
  }
  return isOwnRecord ? [update] : [...removal, { type: 'create', path, data, acl }];
}

function textsAfter({ found, typed }: ValueChange, record: Found | null): readonly KeptText[] {
  const version = found?.stat.version ?? -1;
  const replaced = found === null ? null : readableText(found.data);
  let texts = found === null || record === null ? [] : textsIn(record, found);
  if (replaced !== null) texts = withText(texts, { version, kind: 'replaced', text: replaced });
  if (typed !== undefined) texts = withText(texts, { version: version + 1, kind: 'typed', text: typed });
  return texts;
}

/** Creates a missing folder with its parent's ACL, because the shell does not know the runtime's. @returns the folder's ACL */
async function openFolder(client: Client, path: string): Promise<readonly Acl[]> {
  for (;;) {
    const found = await unlessAbsent(client.getAcl(path));
    if (found !== null) return found.acl;
    const parent = parentOf(path);
    await createMissing(client, path, { acl: parent === '/' ? undefined : await openFolder(client, parent) });
  }
}

function isPublic(acl: readonly Acl[]): boolean {
  return acl.some(({ scheme, perms }) => scheme === 'world' && (perms & Permission.read) !== 0);
}
