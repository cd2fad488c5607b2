/** `structuredClone`, several times as fast for small trees of plain objects and lists. Unlike it, this keeps symbol keys. */

const OBJECTS_MAX = 4096;
const DEPTH_MAX = 32;
/** For longer lists, `structuredClone` is faster than the check for extra properties. */
const LIST_MAX = 64;
const NOT_PLAIN = Symbol('not plain');

/** @throws DOMException for what cannot be cloned, such as a function */
export function clone<Value>(value: Value): Value {
  const copy = copyOf(value, new Set(), 0);
  return copy === NOT_PLAIN ? structuredClone(value) : (copy as Value);
}

/** @param seen  an object that appears twice has to stay one, and may be part of a cycle */
function copyOf(value: unknown, seen: Set<object>, depth: number): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') return NOT_PLAIN;
  if (typeof value !== 'object' || value === null) return value;
  if (depth === DEPTH_MAX || seen.size === OBJECTS_MAX || seen.has(value)) return NOT_PLAIN;
  seen.add(value);
  const copy = shallowCopyOf(value);
  if (copy === null) return NOT_PLAIN;
  for (const name in copy) {
    const inner = copy[name];
    const innerCopy = copyOf(inner, seen, depth + 1);
    if (innerCopy === NOT_PLAIN) return NOT_PLAIN;
    if (typeof inner === 'object') copy[name] = innerCopy;
  }
  return copy;
}

function shallowCopyOf(value: object): Record<string, unknown> | null {
  const prototype = Object.getPrototypeOf(value);
  if (!Array.isArray(value)) return prototype === Object.prototype ? { ...value } : null;
  if (prototype !== Array.prototype || value.length > LIST_MAX) return null;
  // Properties come after the items.
  const hasOnlyItems = Object.keys(value).at(-1) === (value.length === 0 ? undefined : `${value.length - 1}`);
  return hasOnlyItems ? (value.slice() as object as Record<string, unknown>) : null;
}
