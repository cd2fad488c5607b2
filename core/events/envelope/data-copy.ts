/**
 * Copies a user's data, so that later changes stay with the one who makes them:
 * - A caller may reuse its objects as soon as its call has returned a promise (E376).
 * - What a handler on the main thread changes reaches neither its next attempt, nor its dead letter, nor another reader. A worker thread
 *   gets such a copy from structured clone.
 *
 * Unlike structured clone or JSON, it refuses and loses nothing. So later checks still find what JSON cannot hold, and name it.
 */

import { faultInJson } from '../../kit/lossless-json.ts';
import { changeOf, hasJsonForm } from '../../kit/plain-data.ts';
import { type CloudEvent, isRecord } from './envelope.ts';
import { dataTextOf, keepingText } from './text-data.ts';

/** What becomes of the instances of your classes. Nobody else can copy one, so a topic in memory carries it as it is. */
export type Instances = 'shared' | 'as JSON';
type Seen = Map<object, unknown> | null;

/** Deeper data may be a cycle. From there on, each object is remembered. */
const TREE_DEPTH_MAX = 16;
const DEPTH_MAX = 1000;

export function copyForHandler(event: CloudEvent): CloudEvent {
  if (dataTextOf(event) !== undefined) return keepingText(event, copyForHandler);
  const { data } = event;
  const copy = { ...event };
  if (typeof data === 'object' && data !== null) copy.data = copyData(data, 'shared');
  return copy;
}

/** Copies the event or the events of a call. An invalid one stays as it is, for the message of its refusal. */
export function copyGiven<Events>(events: Events, instances: Instances = 'as JSON'): Events {
  if (Array.isArray(events)) return Array.from(events, (event) => copyGiven(event, instances)) as Events;
  if (!isRecord(events) || !Object.hasOwn(events, 'type')) return events;
  if (dataTextOf(events) !== undefined) return keepingText(events, (event) => copyGiven(event, instances));
  const copy: Record<string, unknown> = { ...events };
  for (const name in copy) if (typeof copy[name] === 'object') copy[name] = copyData(copy[name], instances);
  // An event of the CloudEvents SDK has its JSON form from its class.
  return ('toJSON' in events ? Object.setPrototypeOf(copy, Object.getPrototypeOf(events)) : copy) as Events;
}

/** @throws what a getter or `toJSON` throws */
export function copyData<Data>(data: Data, instances: Instances = 'as JSON'): Data {
  try {
    return copyOf(data, 0, null, instances) as Data;
  } catch {
    return copyOf(data, 0, new Map(), instances) as Data;
  }
}

/** @throws RangeError without `seen`, if the value is too deep to be sure that it is a tree */
function copyOf(value: unknown, depth: number, seen: Seen, instances: Instances): unknown {
  if (typeof value !== 'object' || value === null || depth === DEPTH_MAX) return value;
  if (seen === null && depth === TREE_DEPTH_MAX) throw new RangeError('it may be a cycle');
  const known = seen?.get(value);
  if (known !== undefined) return known;
  if (Array.isArray(value)) return copyOfList(value, depth, seen, instances);
  const prototype = Object.getPrototypeOf(value);
  // Another realm, such as Jest's sandbox, has its own `Object.prototype`.
  const isPlain = prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null;
  if (isPlain && (instances === 'shared' || !('toJSON' in value))) return copyOfFields(value, depth, seen, instances);
  const builtIn = copyOfBuiltIn(value, depth, seen, instances);
  return builtIn ?? (instances === 'shared' ? value : copyAsJson(value, depth, seen));
}

function copyOfList(value: unknown[], depth: number, seen: Seen, instances: Instances): unknown {
  // In every realm, `Array.prototype` is an array itself, and the prototype of a subclass is not.
  const isPlain = Array.isArray(Object.getPrototypeOf(value));
  if (!isPlain && instances === 'as JSON' && (hasJsonForm(value) || changeOf(value)?.isLoss))
    return copyAsJson(value, depth, seen);
  const list = isPlain ? value.slice() : sliceOfSubclass(value, instances);
  seen?.set(value, list);
  for (let at = 0; at < list.length; at += 1) {
    if (typeof list[at] === 'object') list[at] = copyOf(list[at], depth + 1, seen, instances);
  }
  return list;
}

/** `slice` would call the subclass's constructor with a length, which it may not expect. */
function sliceOfSubclass(value: unknown[], instances: Instances): unknown[] {
  const items = Array.from(value);
  const wantsPlainCopies = Reflect.get(value.constructor ?? Array, Symbol.species) === Array;
  if (instances === 'as JSON' || wantsPlainCopies) return items;
  return Object.setPrototypeOf(Object.assign(items, value), Object.getPrototypeOf(value));
}

function copyOfFields(value: object, depth: number, seen: Seen, instances: Instances): object {
  const copy: Record<string, unknown> = { ...value };
  seen?.set(value, copy);
  for (const name in copy)
    if (typeof copy[name] === 'object') copy[name] = copyOf(copy[name], depth + 1, seen, instances);
  return copy;
}

function copyOfBuiltIn(value: object, depth: number, seen: Seen, instances: Instances): unknown {
  if (Buffer.isBuffer(value)) return Buffer.from(value);
  const { name } = value.constructor ?? {};
  if (name === 'Date' || (ArrayBuffer.isView(value) && name?.endsWith('Array'))) return structuredClone(value);
  if (value instanceof Set && name === 'Set') return new Set(value);
  if (!(value instanceof Map && name === 'Map')) return undefined;
  const map = new Map();
  seen?.set(value, map);
  for (const [key, inner] of value) map.set(key, copyOf(inner, depth + 1, seen, instances));
  return map;
}

/** What JSON would lose stays in the copy, so that a later check names it. */
function copyAsJson(instance: object, depth: number, seen: Seen): unknown {
  if (!hasJsonForm(instance))
    return changeOf(instance)?.isLoss ? instance : copyOfFields(instance, depth, seen, 'as JSON');
  return faultInJson(instance) === null ? JSON.parse(JSON.stringify({ instance })).instance : instance.toJSON('');
}
