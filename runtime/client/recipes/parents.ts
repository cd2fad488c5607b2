/**
 * Creates znodes for recipes, and their missing parents as containers, so that servers remove those after their
 * last use (Curator does the same). A container may be removed before its first child is created. Then both are created
 * again, at most `ATTEMPTS_MAX` times; after that the call fails with NO_NODE.
 */

import type { Acl } from '../../../core/ensemble/jute/acl.ts';
import { isOutcome } from '../../../core/kit/errors.ts';
import type { Client } from '../client.ts';
import type { CreateMode } from '../requests/create-request.ts';
import type { Data } from '../requests/data.ts';
import { parentOf } from '../requests/path.ts';
import { persist } from './persist.ts';

/** If so many containers in a row have disappeared between two requests, something else is wrong. */
const ATTEMPTS_MAX = 10;

export interface AclOptions {
  /** The ACL for the znodes that the recipe creates. Default: open to everyone. */
  readonly acl?: readonly Acl[] | undefined;
}

/** Calls `create`, which creates a znode at `path`. If that fails with NO_NODE, it creates the missing parents and tries again. */
export async function createBelow<Value>(
  client: Client,
  path: string,
  create: () => Promise<Value>,
  options: AclOptions = {},
): Promise<Value> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await create();
    } catch (error) {
      if (!isOutcome(error, 'NO_NODE') || attempt === ATTEMPTS_MAX || path === '/') throw error;
      await createMissing(client, parentOf(path), { ...options, mode: 'container' });
    }
  }
}

interface NewZnode extends AclOptions {
  /** Called for each attempt, so that a late one has the latest data. Default: none. */
  readonly data?: (() => Data) | undefined;
  /** Default `persistent`. */
  readonly mode?: CreateMode | undefined;
  /** Ends the attempts. A request that was sent cannot be taken back. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Creates a znode and its missing parents, and repeats that after lost connections.
 * @returns false if it exists already, which may be because the answer to an earlier attempt was lost
 */
export async function createMissing(
  client: Client,
  path: string,
  { data, mode, acl, signal }: NewZnode = {},
): Promise<boolean> {
  const create = (): Promise<string> => {
    signal?.throwIfAborted();
    return client.create(path, data?.(), { mode, acl });
  };
  try {
    await createBelow(client, path, () => persist(client, create), { acl });
    return true;
  } catch (error) {
    if (!isOutcome(error, 'NODE_EXISTS')) throw error;
    return false;
  }
}
