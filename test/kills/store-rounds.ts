/** Seeded rounds of changes to an ordered store. The mark is the last round, so any saved state can be checked against a model. */
import assert from 'node:assert/strict';
import type { OrderedStore } from '../../core/events/store/ordered-store.ts';
import { Prng } from '../simulation/prng.ts';

const KEYS = 3000;
const CHANGES = 500;

function* changesOf(round: number): Generator<readonly [string, string | null]> {
  const prng = new Prng(round);
  for (let step = 0; step < CHANGES; step++) {
    const value = Array.from({ length: prng.pick([0, 1, 20, 60]) }, () => prng.next()).join();
    yield [`key-${prng.below(KEYS)}`, prng.chance(0.2) ? null : value];
  }
}

/** Rounds count from 1. */
export function saveRound(store: OrderedStore, round: number): Promise<void> {
  for (const [key, value] of changesOf(round)) store.set(key, value);
  return store.save(String(round));
}

export function assertAtRound(store: OrderedStore, round: number): void {
  const model = new Map<string, string | null>();
  for (let each = 1; each <= round; each++) for (const [key, value] of changesOf(each)) model.set(key, value);
  for (const [key, value] of model) assert.equal(store.get(key), value);
  const keys = [...model.keys()].filter((key) => model.get(key) !== null).sort();
  assert.deepEqual(store.keys({ from: '', before: 'z', limit: Infinity }), keys);
}
