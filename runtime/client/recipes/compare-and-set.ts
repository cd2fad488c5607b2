/**
 * Writes a znode unconditionally, or only if it has a certain version. A write with an expected version is applied
 * exactly once (requests/exactly-once.ts). Its trace is a receipt: an ephemeral child with a GUID as its name, which is
 * created in the same transaction and removed afterwards. Version and data alone do not show who wrote them, because
 * another client may have written the same data, or a later version.
 */

import type { Acl } from '../../../core/ensemble/jute/acl.ts';
import { isOutcome } from '../../../core/kit/errors.ts';
import type { Client } from '../client.ts';
import { writeOnce } from '../requests/exactly-once.ts';
import { childOf } from '../requests/path.ts';
import type { TransactionOp } from '../requests/transaction.ts';
import { unlessAbsent } from '../requests/unless-absent.ts';
import { createBelow } from './parents.ts';
import { removeZnode } from './pending-work.ts';
import { persist } from './persist.ts';
import { makeGuid } from './protected-create.ts';

interface Write {
  readonly path: string;
  readonly data: string;
  /** The expected version; -1: no znode; undefined: any. */
  readonly version: number | undefined;
  /** ACL of created znodes. */
  readonly acl: readonly Acl[] | undefined;
  readonly signal: AbortSignal | undefined;
  /** Sends the write. Default: the client. */
  readonly writer?: Pick<Client, 'setData' | 'multi'>;
}

const NO_ZNODE = -1;
export const RECEIPT = '_receipt_';

/**
 * @returns the new version
 * @throws EnsembleError BAD_VERSION, NODE_EXISTS (for -1), NO_NODE (for another version): the znode was not written then
 */
export async function compareAndSet(client: Client, write: Write): Promise<number> {
  if (write.version !== undefined) return await writeVersion(client, write, write.version);
  for (;;) {
    const overwritten = await unlessAbsent(overwrite(client, write));
    if (overwritten !== null) return overwritten;
    try {
      return await writeVersion(client, write, NO_ZNODE);
    } catch (error) {
      // Another client created it in between.
      if (!isOutcome(error, 'NODE_EXISTS')) throw error;
    }
  }
}

/** Removes the receipts below a znode, which keep it from being deleted. @returns false if it had no receipts */
export async function removeReceipts(client: Client, path: string): Promise<boolean> {
  const { children } = await persist(client, () => client.getChildren(path));
  const receipts = children.filter((name) => name.startsWith(RECEIPT));
  await Promise.all(receipts.map((name) => removeZnode(client, childOf(path, name))));
  return receipts.length > 0;
}

/** Does no harm if it is applied twice. */
async function overwrite(client: Client, { path, data, signal, writer = client }: Write): Promise<number> {
  return (await persist(client, () => writer.setData(path, data, { signal }), signal)).version;
}

async function writeVersion(
  client: Client,
  { path, data, acl, signal, writer = client }: Write,
  version: number,
): Promise<number> {
  const receipt = childOf(path, RECEIPT + makeGuid(client.clock));
  const change: TransactionOp =
    version === NO_ZNODE ? { type: 'create', path, data, acl } : { type: 'setData', path, data, version };
  const send = async (): Promise<number> => {
    await writer.multi([change, { type: 'create', path: receipt, mode: 'ephemeral', acl }], { signal });
    return version + 1;
  };
  const find = async (): Promise<number | null> => {
    await client.sync(receipt, { signal });
    return (await client.exists(receipt, { signal })) === null ? null : version + 1;
  };
  const write = () => writeOnce({ send, find }, (call) => persist(client, call, signal));
  try {
    return await (version === NO_ZNODE ? createBelow(client, path, write, { acl }) : write());
  } finally {
    // Sent after the write, and before the next request of the caller.
    removeZnode(client, receipt).catch(() => undefined);
  }
}
