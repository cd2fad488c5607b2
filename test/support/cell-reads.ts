/** Counts the entries of state that a call reads, by name or through a family. */

import { NamedRows, TimedRows } from '../../core/events/operators/cell-rows.ts';
import { StateTable } from '../../core/events/operators/state-table.ts';
import { Timer } from '../../core/events/operators/time-index.ts';

const READERS = [
  [StateTable.prototype, ['get', 'range']],
  [NamedRows.prototype, ['find', 'range']],
  [TimedRows.prototype, ['find', 'between']],
  [Timer.prototype, ['find', 'oldest']],
] as const;
const OF_LISTS = ['range', 'between', 'oldest'];

export function countReads(act: () => unknown): number {
  let reads = 0;
  const restores = READERS.flatMap(([owner, names]) =>
    names.map((name) => {
      const method = Reflect.get(owner, name);
      Reflect.set(owner, name, function (this: unknown, ...args: unknown[]) {
        const result: unknown = Reflect.apply(method, this, args);
        reads += OF_LISTS.includes(name) ? (result as unknown[]).length : 1;
        return result;
      });
      return () => Reflect.set(owner, name, method);
    }),
  );
  try {
    act();
  } finally {
    for (const restore of restores) restore();
  }
  return reads;
}
