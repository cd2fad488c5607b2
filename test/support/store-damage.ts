/** Makes a read of a store of keys in memory find damage. */

import { memoryStore, type OrderedStore, StoreDamageError } from '../../core/events/store/ordered-store.ts';

const stores: OrderedStore = Object.getPrototypeOf(memoryStore());
const { get, keys } = stores;

/** @param read  which of the next reads fails, from 1 */
export function damageRead(read: number, onFound: () => void): void {
  let left = read;
  const count = (): void => {
    left -= 1;
    if (left > 0) return;
    endDamage();
    onFound();
    throw new StoreDamageError('a flipped bit');
  };
  stores.get = function (key) {
    count();
    return get.call(this, key);
  };
  stores.keys = function (range) {
    count();
    return keys.call(this, range);
  };
}

export function endDamage(): void {
  Object.assign(stores, { get, keys });
}
