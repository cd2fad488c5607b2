/**
 * Stores each ACL once; a znode holds only its key (ZooKeeper's ReferenceCountedACLCache).
 *
 * Key -1 is `world:anyone:cdrwa` and has no entry, as in a snapshot; other keys start at 1. An entry counts the znodes
 * that hold it and is removed with the last one. Its key is then reused.
 */

import { invariant } from '../../kit/assert.ts';
import { type Acl, OPEN_ACL, Permission } from '../jute/acl.ts';

export type AclKey = number;
export const OPEN_ACL_KEY: AclKey = -1;

interface Entry {
  readonly key: AclKey;
  readonly name: string;
  readonly list: readonly Acl[];
  holders: number;
}

export class AclTable {
  readonly #byName = new Map<string, Entry>();
  readonly #byKey: (Entry | undefined)[] = [undefined];
  readonly #unusedKeys: AclKey[] = [];

  get size(): number {
    return this.#byName.size;
  }

  /** Adds a holder. @returns the key of `list`. Lists are equal if they have equal entries in the same order. */
  hold(list: readonly Acl[]): AclKey {
    if (list === OPEN_ACL || isOpen(list)) return OPEN_ACL_KEY;
    const name = JSON.stringify(list.map((acl) => [acl.perms, acl.scheme, acl.id]));
    const entry = this.#byName.get(name) ?? this.#add(name, list);
    entry.holders += 1;
    return entry.key;
  }

  /** Adds a holder to an entry that has one. */
  holdKey(key: AclKey): void {
    if (key !== OPEN_ACL_KEY) this.#entry(key).holders += 1;
  }

  release(key: AclKey): void {
    if (key === OPEN_ACL_KEY) return;
    const entry = this.#entry(key);
    entry.holders -= 1;
    if (entry.holders > 0) return;
    this.#byName.delete(entry.name);
    this.#byKey[key] = undefined;
    this.#unusedKeys.push(key);
  }

  get(key: AclKey): readonly Acl[] {
    return key === OPEN_ACL_KEY ? OPEN_ACL : this.#entry(key).list;
  }

  /** Every entry, in ascending order of keys. */
  *entries(): IterableIterator<[AclKey, readonly Acl[]]> {
    for (const entry of this.#byKey) if (entry !== undefined) yield [entry.key, entry.list];
  }

  #add(name: string, list: readonly Acl[]): Entry {
    const key = this.#unusedKeys.pop() ?? this.#byKey.length;
    const entry = { key, name, list: Object.freeze(list.map((acl) => Object.freeze({ ...acl }))), holders: 0 };
    this.#byKey[key] = entry;
    this.#byName.set(name, entry);
    return entry;
  }

  #entry(key: AclKey): Entry {
    const entry = this.#byKey[key];
    invariant(entry !== undefined, 'the ACL key of a znode is in the table', { key });
    return entry;
  }
}

function isOpen(list: readonly Acl[]): boolean {
  const [first] = list;
  if (first === undefined || list.length !== 1) return false;
  return first.perms === Permission.all && first.id === 'anyone' && first.scheme === 'world';
}
