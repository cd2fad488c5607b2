/**
 * Checks a store of keys by building a second store from its records, and comparing the two. The original has seen every change and
 * removal, while the copy sees only the records that are left. So a count or an index that has drifted shows as a difference. The
 * check reads the whole store, so only tests run it.
 *
 * key-store.ts describes the entries.
 */

import { invariant } from '../../kit/assert.ts';
import { memoryStore, namesFrom, type OrderedStore } from '../store/ordered-store.ts';
import { TABLES_END } from './kept-values.ts';
import { KeyStore, type PartitionCounts } from './key-store.ts';

/** A larger store is not checked. */
const ENTRIES_MAX = 5000;
const EVERYTHING = { from: '', before: TABLES_END, limit: ENTRIES_MAX };
/** The indexes that decide what runs. We skip the other indexes: they collect changes in memory, and a check must not flush those. */
const INDEXES = { T: 'timers', W: 'delayed events', O: 'outcomes of tasks', b: 'the backlog' };

/** @returns how many entries it has visited. @throws InvariantViolation, or any error of the store */
export function checkKeyStore(records: KeyStore, store: OrderedStore): number {
  const size = store.keys(EVERYTHING).length;
  // The older record of a split key cannot be applied again without changing the key's home.
  if (size === ENTRIES_MAX || records.counts.splits > 0) return size;
  const rebuiltStore = memoryStore();
  const rebuilt = rebuild(records, store, new KeyStore(rebuiltStore));
  for (const [partition, counts] of Object.entries(records.counts.partitions)) {
    const found = workOf(rebuilt.counts.partitions[Number(partition)]);
    for (const [name, counted] of Object.entries(workOf(counts))) {
      const seen = { partition, name, counted, found: found[name] };
      invariant(counted === seen.found, "E323: the store's counts equal its records", seen);
    }
  }
  for (const [prefix, index] of Object.entries(INDEXES)) {
    const [listed, found] = [[...namesFrom(store, prefix)], [...namesFrom(rebuiltStore, prefix)]];
    const at = listed.length < found.length ? firstDifference(found, listed) : firstDifference(listed, found);
    invariant(at < 0, "E161: the store's indexes follow from its records", {
      index,
      listed: listed[at],
      found: found[at],
    });
  }
  return size;
}

function firstDifference(longer: readonly string[], other: readonly string[]): number {
  return longer.findIndex((name, at) => name !== other[at]);
}

function rebuild(records: KeyStore, store: OrderedStore, into: KeyStore): KeyStore {
  for (const partition of Object.keys(records.counts.partitions).map(Number)) {
    for (const { name } of records.due('delayed', partition, { limit: Infinity })) {
      const delayed = records.delayed(partition, Number(name));
      if (delayed !== null) into.apply({ type: 'waiting', ...delayed });
    }
    for (const name of namesFrom(store, `p${partition}/`)) {
      const place = { partition, id: Number.parseInt(name, 36) };
      into.apply({ type: 'waiting', ...place, text: records.backlog.textAt(place) });
    }
  }
  for (const key of records.keys(EVERYTHING)) into.apply({ type: 'key', ...key });
  for (const name of records.noteNames(EVERYTHING)) {
    const note = records.noteHead(name);
    if (note !== null) into.apply({ type: 'note', ...note });
  }
  return into;
}

/** Without tasks in a backoff, which wake without a record. */
function workOf(counts: Partial<PartitionCounts> = {}): Readonly<Record<string, number>> {
  const { keys = 0, timers = 0, delayed = 0, bytes = 0, problems = 0, failed = 0, held = 0, delayedKeys = 0 } = counts;
  const { open = 0, ended = 0, dead = 0, requests = [] } = counts.tasks ?? {};
  return {
    ...{ keys, timers, delayed, bytes, problems, failed, held, delayedKeys, open, ended, dead },
    requests: requests.reduce((sum, [, count]) => sum + count, 0),
    backlog: counts.backlog?.events ?? 0,
  };
}
