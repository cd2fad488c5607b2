/**
 * Copies an event for a handler on the main thread, so that what the handler changes reaches neither its next attempt, nor its dead
 * letter, nor another reader. A worker thread gets such a copy from structured clone.
 *
 * Unlike structured clone it never throws, and keeps functions and instances of classes as they are: a `memory` topic can carry them.
 */

import type { CloudEvent } from './envelope.ts';

/** Deeper data may be a cycle. From there on, each object is remembered. */
const TREE_DEPTH_MAX = 16;
const DEPTH_MAX = 1000;

export function copyForHandler(event: CloudEvent): CloudEvent {
  const { data } = event;
  const copy = { ...event };
  if (typeof data === 'object' && data !== null) copy.data = copyOfData(data);
  return copy;
}

function copyOfData(data: object): unknown {
  try {
    return copyOf(data, 0, null);
  } catch {
    return copyOf(data, 0, new Map());
  }
}

/** @throws RangeError without `seen`, if the value is too deep to be sure that it is a tree */
function copyOf(value: unknown, depth: number, seen: Map<object, unknown> | null): unknown {
  if (typeof value !== 'object' || value === null || depth === DEPTH_MAX) return value;
  if (seen === null && depth === TREE_DEPTH_MAX) throw new RangeError('it may be a cycle');
  const known = seen?.get(value);
  if (known !== undefined) return known;
  const prototype = Object.getPrototypeOf(value);
  if (Array.isArray(value)) {
    const list = value.slice();
    seen?.set(value, list);
    for (let at = 0; at < list.length; at += 1) {
      if (typeof list[at] === 'object') list[at] = copyOf(list[at], depth + 1, seen);
    }
    return list;
  }
  // Another realm, such as Jest's sandbox, has its own `Object.prototype`.
  const isPlain = prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null;
  if (!isPlain) return copyOfBuiltIn(value, depth, seen);
  const copy: Record<string, unknown> = { ...value };
  seen?.set(value, copy);
  for (const name in copy) if (typeof copy[name] === 'object') copy[name] = copyOf(copy[name], depth + 1, seen);
  return copy;
}

function copyOfBuiltIn(value: object, depth: number, seen: Map<object, unknown> | null): unknown {
  if (Buffer.isBuffer(value)) return Buffer.from(value);
  const { name } = value.constructor ?? {};
  if (name === 'Date' || (ArrayBuffer.isView(value) && name?.endsWith('Array'))) return structuredClone(value);
  if (value instanceof Set && name === 'Set') return new Set(value);
  if (!(value instanceof Map && name === 'Map')) return value;
  const map = new Map();
  seen?.set(value, map);
  for (const [key, inner] of value) map.set(key, copyOf(inner, depth + 1, seen));
  return map;
}
