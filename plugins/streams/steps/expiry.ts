/**
 * The step `expiry`, which row-steps.ts puts behind a `keep` with `ttlMs`. It passes each value on, and takes its row out of the later
 * groups when that table forgets it. It has times of its own, because the values go past `keep`, and not through it.
 *
 * State: a `KeyTable` of ranks.
 */

import { ownItem } from '../item.ts';
import { dropOf } from '../leaving.ts';
import { passDrop, type Step, type StepKind, type StepSetup } from '../step.ts';
import { KEY_TABLE_ENTRIES, KeyTable } from './key-table.ts';

export const expiry = {
  keepsType: true,
  entries: KEY_TABLE_ENTRIES,
  plan: (name: string, ttlMs: number) => ({
    name,
    hasState: true,
    past: { reachMs: 0 },
    removesFor: 'expired',
    create: (setup) => expiryStep(new KeyTable(ttlMs), setup),
  }),
} satisfies StepKind;

function expiryStep(ranks: KeyTable, { context }: StepSetup): Step {
  const members = ranks.members('time of the row');
  return {
    ...members,
    push(item, node) {
      const { key, rankMs, timeMs } = item;
      const latestMs = (ranks.get(node.state, key, -Infinity) as number | undefined) ?? rankMs;
      if (key !== '' && item.value !== null) ranks.put(node.state, key, Math.max(rankMs, latestMs), timeMs);
      node.next(item);
    },
    drop: passDrop,
    outlook(state) {
      const dueMs = members.outlook?.(state)?.dueMs ?? Infinity;
      return { dueMs, pending: { timeMs: dueMs, fromMs: dueMs }, spanMs: 0 };
    },
    takeDue(node) {
      for (const { key, atMs, value: rankMs } of ranks.expire(node)) {
        // With the row's own rank, it keeps out no newer value that comes late.
        const item = ownItem(
          context,
          'expiry',
          { value: null, key, timeMs: atMs, id: `${key}@${atMs}` },
          Number(rankMs),
        );
        node.result({ type: 'result', item });
      }
    },
    release: ({ item }, node) => node.drop(dropOf(item, 'expired')),
  };
}
