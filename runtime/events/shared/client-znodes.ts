/**
 * The pipeline's view of the tree, through a client of the ensemble.
 *
 * A pipeline outlives a session: when one expires, the next call goes through a client with a new session, and the caller tries
 * the failed call again, as after a lost connection.
 */

import type { ZnodeOp } from '../../../core/events/results/znode-op.ts';
import { isOutcome } from '../../../core/kit/errors.ts';
import type { Client } from '../../client/client.ts';
import { lastingClient } from '../../client/lasting-client.ts';
import type { ReadResult } from '../../client/requests/replies.ts';
import type { TransactionOp } from '../../client/requests/transaction.ts';
import { unlessExists } from '../../client/requests/unless-absent.ts';
import type { Log } from '../../kit/logger.ts';
import { retry } from '../../kit/retry.ts';
import type { ZnodesWithChildren } from './event-znodes.ts';
import { SYSTEM_SEAMS } from './seams.ts';
import { isReserved, parentsOf, type ZnodeValue } from './znodes.ts';

const NO_DATA = new Uint8Array(0);
const CONFLICTS = ['BAD_VERSION', 'NODE_EXISTS', 'NO_NODE'] as const;

/**
 * @param connect  makes a client with a new session. The caller closes the clients
 * @param log  needed only for commits that change the user's znodes
 */
export function clientZnodes(connect: () => Client, log?: Log): ZnodesWithChildren {
  const client = lastingClient(connect);
  const valueWriter = async () => {
    const { ValueWriter } = await import('./values/value-writer.ts');
    return new ValueWriter(client(), { warn: (text) => log?.('warn', text) });
  };
  return {
    async read(path) {
      try {
        const { data, stat } = await client().getData(path);
        return { data: data ?? NO_DATA, version: stat.version };
      } catch (error) {
        if (isOutcome(error, 'NO_NODE')) return null;
        throw error;
      }
    },
    async readMany(paths) {
      const results = await client().multiRead(paths.map((path) => ({ type: 'getData', path })));
      return results.map(valueIn);
    },
    async children(path) {
      try {
        return (await client().getChildren(path)).children;
      } catch (error) {
        if (isOutcome(error, 'NO_NODE')) return [];
        throw error;
      }
    },
    async commit(ops) {
      try {
        // Most commits change only the runtime's own znodes.
        const writer = ops.every(({ path }) => isReserved(path)) ? client() : await valueWriter();
        await writer.multi(ops.map(toTransactionOp));
        return 'committed';
      } catch (error) {
        if (isOutcome(error, ...CONFLICTS)) return 'conflict';
        throw error;
      }
    },
  };
}

/** @throws EnsembleError for any refusal but NO_NODE */
function valueIn(result: ReadResult): ZnodeValue | null {
  if (result.type === 'getData') return { data: result.data ?? NO_DATA, version: result.stat.version };
  if (result.type === 'error' && result.error.code !== 'NO_NODE') throw result.error;
  return null;
}

type SeedingClient = Pick<Client, 'exists' | 'create'>;

/**
 * Creates the znodes of the configuration that are not there yet, parents included; those that are stay as they are.
 * Temporary failures, such as a lost replica or a full disk, are retried.
 * @throws the signal's reason, or the error of a permanent failure
 */
export async function seedZnodes(
  client: () => SeedingClient,
  znodes: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<void> {
  for (const [path, text] of Object.entries(znodes)) {
    for (const parent of parentsOf(path)) await createIfAbsent(client, { path: parent, text: null, signal });
    await createIfAbsent(client, { path, text, signal });
  }
}

interface Seed {
  readonly path: string;
  readonly text: string | null;
  readonly signal: AbortSignal;
}

async function createIfAbsent(client: () => SeedingClient, { path, text, signal }: Seed): Promise<void> {
  const create = async (): Promise<void> => {
    if ((await client().exists(path)) === null) await client().create(path, text);
  };
  // Another process, or this one before a lost reply, may be faster.
  await retry(create, { time: SYSTEM_SEAMS, signal }).catch(unlessExists);
}

function toTransactionOp(op: ZnodeOp): TransactionOp {
  switch (op.type) {
    case 'create':
      return { type: 'create', path: op.path, data: op.data };
    case 'set':
      return { type: 'setData', path: op.path, data: op.data, version: op.version };
    case 'delete':
    case 'check':
      return { type: op.type, path: op.path, version: op.version };
  }
}
