/** The znodes of a test topology as generators see them. See core/hooks/tree-access.ts for its promises. */

import type { FollowedPlace, ListedPlace, ListedZnode, TreeAccess, TreeCommit } from '../../core/hooks/tree-access.ts';
import { baseName } from '../../core/kit/path.ts';
import type { ZnodesWithChildren } from '../events/shared/event-znodes.ts';
import { checkTreePath } from '../events/shared/tree-access/tree-sessions.ts';
import { historyOf, isOwnPath, type MapHistory, parentOf } from './map-history.ts';
import type { MapZnodes } from './map-znodes.ts';

const ROOT = { data: new Uint8Array(0), version: 0 };

export function mapTree(znodes: MapZnodes): TreeAccess {
  const history = historyOf(znodes);
  return {
    reached: async () => history.zxid,
    follow: (place, signal) => follow(history, place, signal),
    list: (place) => list(znodes, place),
  };
}

function isWithin(path: string, top: string): boolean {
  return top === '/' || path === top || path.startsWith(`${top}/`);
}

async function* follow(
  history: MapHistory,
  { path, since }: FollowedPlace,
  signal: AbortSignal,
): AsyncGenerator<readonly TreeCommit[]> {
  checkTreePath(path);
  let wake = (): void => {};
  const onChange = (): void => wake();
  history.listeners.add(onChange);
  signal.addEventListener('abort', onChange);
  try {
    for (let reached = since; !signal.aborted;) {
      const commits = history.after(reached, path).map(({ zxid, timeMs, changes: all }) => {
        const changes = all.filter((change) => isWithin(change.path, path));
        return { zxid, timeMs: changes.length === 0 ? null : timeMs, changes };
      });
      reached = commits.at(-1)?.zxid ?? reached;
      if (commits.length > 0) yield commits;
      else await new Promise<void>((resolve) => (wake = resolve));
    }
  } finally {
    history.listeners.delete(onChange);
    signal.removeEventListener('abort', onChange);
  }
}

async function* list(znodes: MapZnodes, { path: top, recursive }: ListedPlace): AsyncGenerator<readonly ListedZnode[]> {
  checkTreePath(top);
  const { mzxids, pzxids } = historyOf(znodes);
  const below = znodes.paths.filter((path) => path !== top && isWithin(path, top) && !isOwnPath(path));
  const names = new Map([top, ...below].map((path): [string, string[]] => [path, []]));
  for (const path of below) names.get(parentOf(path))?.push(path.slice(path.lastIndexOf('/') + 1));
  // All reads begin in this turn, so they show one moment.
  const reads = (recursive ? [...names.keys()] : [top]).map(async (path): Promise<ListedZnode[]> => {
    const zxids = { mzxid: mzxids.get(path) ?? 0, pzxid: pzxids.get(path) ?? 0 };
    const znode = (await znodes.read(path)) ?? (path === '/' ? ROOT : null);
    return znode === null ? [] : [{ path, ...znode, ...zxids, children: names.get(path) ?? [] }];
  });
  for (const listed of await Promise.all(reads)) if (listed.length > 0) yield listed;
}

/** The znodes as the groups of an external broker use them. */
export function withChildren(znodes: MapZnodes): ZnodesWithChildren {
  return {
    read: (path) => znodes.read(path),
    commit: (ops) => znodes.commit(ops),
    readMany: (paths) => Promise.all(paths.map((path) => znodes.read(path))),
    children: async (parent) => znodes.paths.filter((path) => parentOf(path) === parent).map(baseName),
  };
}
