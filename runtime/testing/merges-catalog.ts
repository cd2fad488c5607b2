/**
 * Lets a stream begin or cease to merge from one topology to the next on the same znodes, as it does in a deploy (E795).
 * That is all that a topology has of the catalog: it checks no names, and reports nothing that is left behind.
 */

import { readStateEvent } from '../../core/events/operators/state-log.ts';
import { type CatalogChange, type CatalogEntry, changeCatalog } from '../../core/events/plan/catalog.ts';
import { stateTopicOf } from '../../core/events/topics/names.ts';
import { wantedBy } from '../app/services/catalog/comparison.ts';
import {
  type Join,
  type JoinHost,
  joinRefusals,
  opsOfJoin,
  opsOfSeparations,
  withFormerMerges,
} from '../app/services/catalog/merging.ts';
import { EventZnodes } from '../events/shared/event-znodes.ts';
import type { Seams } from '../events/shared/seams.ts';
import { ADMITTED, type CatalogAccess, NO_CATALOG } from '../pipelines/lifecycle/catalog-access.ts';
import { withChildren } from './map-tree.ts';
import type { MapZnodes } from './map-znodes.ts';
import type { MemoryEventLog } from './memory-event-log.ts';

/** The streams of the last topology. They are not in a znode, because tests compare those. */
const lastEntries = new WeakMap<MapZnodes, readonly CatalogEntry[]>();

export function mergesCatalog(map: MapZnodes, eventLog: MemoryEventLog, seams: Seams): CatalogAccess {
  const znodes = new EventZnodes(withChildren(map), seams, new AbortController().signal);
  const host: JoinHost = {
    znodes,
    own: [],
    wait: async () => {},
    scan: async ({ topic }, see) => see(eventLog.stored(topic).flat()),
  };
  return {
    ...NO_CATALOG,
    withStoredNames: (config) => withFormerMerges(config, lastEntries.get(map) ?? [], znodes),
    async check(config) {
      const wanted = wantedBy(config).filter(({ isDefined, hasOperators }) => isDefined || hasOperators);
      const { changes } = changeCatalog(lastEntries.get(map) ?? [], wanted);
      const joins = changes.flatMap((change) => joinIn(change, eventLog));
      const refusals = await Promise.all(joins.map((join) => joinRefusals(join, host)));
      const record = async (): Promise<void> => {
        const ofJoins = joins.filter((_, at) => refusals[at]?.length === 0).map((join) => opsOfJoin(join, znodes));
        const ops = (await Promise.all([...ofJoins, opsOfSeparations(changes, znodes)])).flat();
        if (ops.length > 0) await znodes.commit(ops);
        lastEntries.set(
          map,
          changes.map(({ after }) => after),
        );
      };
      // A topology is never strict, so a stream that cannot be joined is held.
      return { ...ADMITTED, record };
    },
  };
}

function joinIn(change: CatalogChange, eventLog: MemoryEventLog): readonly Join[] {
  const { before, after, wanted } = change;
  if (wanted?.isMerged !== true || before === null || before.topic === after.topic) return [];
  const hasState = eventLog
    .stored(stateTopicOf(after.storedName))
    .flat()
    .some((event) => readStateEvent(event) !== null);
  const from = eventLog.stored(before.topic).length;
  return hasState ? [{ change, propagator: wanted.propagator, from }] : [];
}
