/** A tree in a Map as the event log uses it. */

import type { MapZnodes } from '../../runtime/app/testing.ts';
import type { ZnodesWithChildren } from '../../runtime/events/shared/event-znodes.ts';

export function withChildren(znodes: MapZnodes): ZnodesWithChildren {
  return {
    read: (path) => znodes.read(path),
    readMany: (paths) => Promise.all(paths.map((path) => znodes.read(path))),
    commit: (ops) => znodes.commit(ops),
    children: async (path) => {
      const below = znodes.paths.filter((known) => known.startsWith(`${path}/`));
      return [...new Set(below.map((known) => known.slice(path.length + 1).split('/')[0] ?? ''))];
    },
  };
}
