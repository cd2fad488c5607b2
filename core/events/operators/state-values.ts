/** What a table needs to know of the values that operators store: their size, whether JSON keeps them, and how to copy them. */

import { describeChange, findChange, isPlainData } from '../../kit/plain-data.ts';

/** Deeper values are cycles, or too deep for a topic. */
const DEPTH_MAX = 200;
const SHOWN_NAMES_MAX = 9;
/** Estimates for V8. A character counts as one byte, so text outside Latin-1 takes up to twice its share. */
const BYTES = { header: 24, slot: 8, boxed: 16, collectionEntry: 40 };

/** What V8 needs for an entry, besides its value and its key's characters. */
const ENTRY_BYTES = 200;

/** An estimate of the memory that a value takes. @param key  adds the overhead of a table's entry */
export function bytesOf(whole: unknown, key?: string): number {
  const entryBytes = key === undefined ? 0 : ENTRY_BYTES + key.length;
  if (whole === undefined) return 0;
  // A member of a set has only a count.
  if (entryBytes > 0 && typeof whole === 'number') return entryBytes + BYTES.boxed;
  // The objects that are still to be opened, each with its depth. The first is only a list around the value.
  const closed: unknown[] = [[whole], 0];
  let bytes = entryBytes - (2 * BYTES.header + BYTES.slot);
  while (closed.length > 0) {
    const depth = closed.pop() as number;
    const object = closed.pop() as object;
    // The walk would go round a cycle on every path.
    if (depth > DEPTH_MAX) return entryBytes + BYTES.header * DEPTH_MAX;
    const isList = Array.isArray(object);
    const isCollection = !isList && (object instanceof Set || object instanceof Map);
    const values: readonly unknown[] = isList ? object : isCollection ? [...object] : Object.values(object);
    bytes += (isList || isCollection ? 2 : 1) * BYTES.header;
    bytes += (isCollection ? BYTES.collectionEntry + BYTES.slot : BYTES.slot) * values.length;
    for (let at = 0; at < values.length; at += 1) {
      const value = values[at];
      if (typeof value === 'string') bytes += BYTES.boxed + value.length;
      else if (typeof value === 'number') bytes += (value | 0) === value ? 0 : BYTES.boxed;
      else if (ArrayBuffer.isView(value)) bytes += BYTES.header + value.byteLength;
      else if (typeof value === 'object' && value !== null) closed.push(value, depth + 1);
    }
  }
  return bytes;
}

/** Names the first part of a value that is not plain data, and so would be another after a restart. @param what  the value's name */
export function unstorableIn(value: unknown, what: string): string | null {
  const found = isPlainData(value) ? null : findChange(value, () => true, DEPTH_MAX);
  return found && `${[what, ...found.path.slice(0, SHOWN_NAMES_MAX)].join('.')} is ${describeChange(found.change)}`;
}

/**
 * A deep copy. Two references to one object stay that. An instance of another class is shared, because a copy would lack its private
 * fields, and so is a frozen object.
 * @param isShared  selects more objects to share
 */
export function copyOf<Value>(value: Value, isShared?: (object: object) => boolean): Value {
  if (typeof value !== 'object' || value === null) return value;
  if (isShared?.(value)) return value;
  if (isFlat(value)) return { ...value };
  return copyAt(value, { copies: new Map(), isShared }, 0) as Value;
}

/** Whether a spread gives what `copyOf` does. Most values have no object inside. */
export function isFlat(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false;
  if (Object.getPrototypeOf(value) !== Object.prototype || Object.isFrozen(value)) return false;
  const members = value as Record<string, unknown>;
  for (const name in members) if (typeof members[name] === 'object' && members[name] !== null) return false;
  return true;
}

interface Copying {
  readonly copies: Map<object, unknown>;
  readonly isShared: ((object: object) => boolean) | undefined;
}

function copyAt(value: unknown, copying: Copying, depth: number): unknown {
  const { copies, isShared } = copying;
  if (typeof value !== 'object' || value === null || depth === DEPTH_MAX) return value;
  const known = copies.get(value);
  if (known !== undefined) return known;
  const copy = isShared?.(value) ? value : shallowCopyOf(value);
  if (copy === value) return value;
  copies.set(value, copy);
  if (Array.isArray(copy)) {
    for (let at = 0; at < copy.length; at += 1)
      if (typeof copy[at] === 'object') copy[at] = copyAt(copy[at], copying, depth + 1);
  } else if (copy instanceof Map) for (const [key, item] of copy) copy.set(key, copyAt(item, copying, depth + 1));
  else {
    const members = copy as Record<string, unknown>;
    for (const name in members)
      if (typeof members[name] === 'object') members[name] = copyAt(members[name], copying, depth + 1);
  }
  return copy;
}

function shallowCopyOf(value: object): object {
  if (Object.isFrozen(value)) return value;
  switch (Object.getPrototypeOf(value)) {
    case Object.prototype:
      return { ...value };
    case Array.prototype:
      return (value as unknown[]).slice();
    case null:
      return Object.assign(Object.create(null), value);
    case Map.prototype:
      return new Map(value as Map<unknown, unknown>);
    case Set.prototype:
      return new Set(value as Set<unknown>);
    default:
      return value;
  }
}

/** Null unless a user's operator has stored a value that would be another after a restart. */
export function problemOfEntry(operator: string, key: string, value: unknown): string | null {
  if (value === undefined || isPlainData(value)) return null;
  return unstorableIn(value, `the entry ${JSON.stringify(key)} of operator ${operator}`);
}
