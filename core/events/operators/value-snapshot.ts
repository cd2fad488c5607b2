/**
 * What a stored value contains at one moment, so that an undo can take back the changes that an operator has made in place (E32).
 *
 * The operator keeps its own objects, because it may share them among entries, compare them, or have closures over them. It covers plain
 * objects, arrays, maps and sets. An instance of another class may have private fields, or be a connection, and so is left alone.
 */

type Fields = Record<string, unknown>;

/** The items of each object. */
export type Contents = ReadonlyMap<object, readonly unknown[]>;

export class ValueSnapshot {
  /** How many items it has recorded. */
  readonly size: number = 0;
  readonly #items = new Map<object, readonly unknown[]>();

  constructor(value: object) {
    const left: unknown[] = [value];
    while (left.length > 0) {
      const object = left.pop() as object;
      const items = this.#items.has(object) ? null : itemsOf(object);
      if (items === null) continue;
      this.#items.set(object, items);
      this.size += items.length;
      for (const item of items) if (typeof item === 'object' && item !== null) left.push(item);
    }
  }

  get contents(): Contents {
    return this.#items;
  }

  get isOutdated(): boolean {
    for (const [object, items] of this.#items) if (!hasItems(object, items)) return true;
    return false;
  }

  /** @returns what the objects contained that it has had to change */
  restore(): Contents {
    const undone = new Map<object, readonly unknown[]>();
    for (const [object, items] of this.#items) {
      if (hasItems(object, items)) continue;
      undone.set(object, itemsOf(object) ?? items);
      setContents(object, items);
    }
    return undone;
  }
}

/** Names and values alternate for a map and an object. */
function itemsOf(object: object): readonly unknown[] | null {
  switch (Object.getPrototypeOf(object)) {
    case Object.prototype:
    case null: {
      const items: unknown[] = [];
      for (const name in object) items.push(name, (object as Fields)[name]);
      return items;
    }
    case Array.prototype:
      return (object as unknown[]).slice();
    case Set.prototype:
      return [...(object as Set<unknown>)];
    case Map.prototype: {
      const items: unknown[] = [];
      for (const [key, item] of object as Map<unknown, unknown>) items.push(key, item);
      return items;
    }
    default:
      return null;
  }
}

export function hasItems(object: object, items: readonly unknown[]): boolean {
  if (Object.getPrototypeOf(object) === Object.prototype) return hasFields(object as Fields, items);
  const now = Array.isArray(object) ? object : itemsOf(object);
  if (now?.length !== items.length) return false;
  for (let at = 0; at < items.length; at += 1) if (!Object.is(now[at], items[at])) return false;
  return true;
}

/** It allocates nothing, so a comparison is much cheaper than a snapshot. */
function hasFields(object: Fields, items: readonly unknown[]): boolean {
  let at = 0;
  for (const name in object) {
    if (name !== items[at] || !Object.is(object[name], items[at + 1])) return false;
    at += 2;
  }
  return at === items.length;
}

export function setContents(object: object, items: readonly unknown[]): void {
  if (Array.isArray(object)) {
    Reflect.set(object, 'length', items.length);
    for (const [at, item] of items.entries()) Reflect.set(object, at, item);
  } else if (object instanceof Set) {
    object.clear();
    for (const item of items) object.add(item);
  } else if (object instanceof Map) {
    object.clear();
    for (let at = 0; at < items.length; at += 2) object.set(items[at], items[at + 1]);
  } else setFields(object, items);
}

/** They get their old order too. A getter stays one. */
function setFields(object: object, items: readonly unknown[]): void {
  const present = new Map(Object.entries(Object.getOwnPropertyDescriptors(object)));
  for (const name in object) Reflect.deleteProperty(object, name);
  for (let at = 0; at < items.length; at += 2) {
    const name = items[at] as string;
    const field = present.get(name) ?? { writable: true, enumerable: true, configurable: true };
    Reflect.defineProperty(object, name, 'get' in field ? field : { ...field, value: items[at + 1] });
  }
}
