/**
 * Saves a znode from being removed as a container, before it gets its first value. Recipes create their paths as containers, and a
 * server removes those after their last child, whatever data they have. ZooKeeper can neither show nor change a znode's kind, so:
 *
 *     no recipe can have created it ──▶ nothing
 *     it has no children            ──▶ one transaction replaces it by a persistent znode
 *     it has children               ──▶ it gets one more, the anchor, which stays
 */

import type { Stat } from '../../../core/ensemble/jute/stat.ts';
import { isOutcome } from '../../../core/kit/errors.ts';
import { isNoSession } from '../../../core/kit/ids.ts';
import type { Client } from '../client.ts';
import { childOf } from '../requests/path.ts';
import { unlessAbsent } from '../requests/unless-absent.ts';

/** Curator's locks sort all children. This name comes after every number, so it never holds one up. */
export const ANCHOR = '_anchor_';
/** A znode with more children gets an anchor without a search. */
const SEARCHED_MAX = 1000;

export interface Found {
  readonly data: Buffer | null;
  readonly stat: Stat;
}

/** Keeps the znode's version. @returns false if the znode was replaced or has changed: read it, and call this again */
export async function makePermanent(client: Client, path: string, found: Found): Promise<boolean> {
  if (path === '/' || !isBlank(found.stat)) return true;
  try {
    if (!(await mayBeContainer(client, path, found))) return true;
    if (found.stat.numChildren > 0) {
      await client.create(childOf(path, ANCHOR), null);
      return true;
    }
    const { acl } = await client.getAcl(path);
    // A server masks parts of an ACL for clients that may not change it. This fails for them, so we never store such a copy.
    await client.setAcl(path, acl);
    await client.multi([
      { type: 'delete', path, version: 0 },
      { type: 'create', path, data: '', acl },
    ]);
    return false;
  } catch (error) {
    if (isOutcome(error, 'NODE_EXISTS')) return true;
    if (isOutcome(error, 'NO_NODE', 'NOT_EMPTY', 'BAD_VERSION')) return false;
    throw error;
  }
}

export async function hasAnchor(client: Client, path: string, { numChildren }: Stat): Promise<boolean> {
  return numChildren > 0 && (await client.exists(childOf(path, ANCHOR))) !== null;
}

function isBlank({ version, dataLength, ephemeralOwner }: Stat): boolean {
  return version === 0 && dataLength === 0 && isNoSession(ephemeralOwner);
}

/** A recipe creates a container for a child. That child has gone, is about to come, or is still there. */
async function mayBeContainer(client: Client, path: string, { data, stat }: Found): Promise<boolean> {
  const hasLostChild = stat.cversion !== stat.numChildren;
  if (hasLostChild || stat.numChildren > SEARCHED_MAX) return true;
  if (stat.numChildren === 0) return data === null;
  const { children } = await client.getChildren(path);
  for (const name of children) if (await mayBeOfRecipe(client, path, name)) return true;
  // Another writer may have replaced a child during the search.
  const { stat: now } = await client.getData(path);
  return now.cversion !== now.numChildren;
}

async function mayBeOfRecipe(client: Client, parent: string, name: string): Promise<boolean> {
  if (name.startsWith('_c_')) return true;
  const path = childOf(parent, name);
  const found = await unlessAbsent(client.getData(path));
  if (found === null || !isNoSession(found.stat.ephemeralOwner)) return true;
  return await (isBlank(found.stat) ? mayBeContainer(client, path, found) : hasAnchor(client, path, found.stat));
}
