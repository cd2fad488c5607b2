/** Gives generators access to the tree, through clients of the ensemble. See core/hooks/tree-access.ts for its promises. */

import type { ListedPlace, ListedZnode, TreeAccess } from '../../../../core/hooks/tree-access.ts';
import { isOutcome } from '../../../../core/kit/errors.ts';
import { chance } from '../../../kit/random.ts';
import { systemClock } from '../seams.ts';
import { followTree } from './follow-tree.ts';
import {
  checkTreePath,
  isSystemPath,
  type TreeClient,
  TreeSessions,
  type TreeSessionsOptions,
} from './tree-sessions.ts';

type ClientTreeOptions = Pick<TreeSessionsOptions, 'connect'> & Partial<TreeSessionsOptions>;

export function clientTree(options: ClientTreeOptions): TreeAccess {
  let used: TreeSessions | undefined;
  const sessions = (): TreeSessions => (used ??= new TreeSessions({ clock: systemClock, random: chance, ...options }));
  return {
    reached: (signal) =>
      sessions().with(async (client) => {
        await client.sync('/', { signal });
        return client.lastZxid;
      }, signal),
    follow: (place, signal) => followTree(sessions(), place, signal),
    list: (place, signal) => listTree(sessions(), place, signal),
  };
}

const READS_MAX = 32;
export const PATHS_MAX = 1_000_000;

/**
 * Lists a subtree: parents before children, `READS_MAX` znodes at a time. Skips znodes that are deleted meanwhile, and those
 * that may not be read. Bound: `PATHS_MAX` paths that were found and not visited yet; more end it with an error.
 */
async function* listTree(
  sessions: TreeSessions,
  { path, recursive }: ListedPlace,
  signal: AbortSignal,
): AsyncGenerator<readonly ListedZnode[]> {
  checkTreePath(path);
  const paths = [path];
  while (paths.length > 0 && !signal.aborted) {
    const read = paths
      .splice(-READS_MAX)
      .map((one) => sessions.with((client) => readZnode(client, one, signal), signal));
    const found = (await Promise.all(read)).filter((znode) => znode !== null);
    if (recursive) for (const znode of found) for (const child of childrenOf(znode)) paths.push(child);
    if (paths.length > PATHS_MAX)
      throw new RangeError(`${path} has more than ${PATHS_MAX} znodes to list at once: list smaller parts of it`);
    if (found.length > 0) yield found;
  }
}

function childrenOf({ path, children }: ListedZnode): readonly string[] {
  return children.map((name) => (path === '/' ? `/${name}` : `${path}/${name}`));
}

async function readZnode(client: TreeClient, path: string, signal: AbortSignal): Promise<ListedZnode | null> {
  try {
    const [{ data, stat }, { children, stat: asParent }] = await Promise.all([
      client.getData(path, { signal }),
      client.getChildren(path, { signal }),
    ]);
    const shown = path === '/' ? children.filter((name) => !isSystemPath(`/${name}`)) : children;
    const { version, mzxid } = stat;
    return { path, data, version, mzxid, pzxid: asParent.pzxid, children: shown };
  } catch (error) {
    const isAbsent = isOutcome(error, 'NO_NODE', 'NO_AUTH');
    if (isAbsent) return null;
    throw error;
  }
}
