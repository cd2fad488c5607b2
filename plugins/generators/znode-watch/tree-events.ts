/**
 * Turns commits and listings of the tree into events. The same commit always makes the same events with the same ids, so consumers
 * can recognise repeated ones.
 *
 *     znode.created   {path, zxid, version, value}       znode.children  {path, zxid, added, removed}
 *     znode.changed   {path, zxid, version, value}       znode.present   {path, zxid, version, value, listing}
 *     znode.deleted   {path, zxid}                       znode.listed    {path, zxid, count}
 *                                                        znode.gap       {path, since, oldest}
 *
 * `children` is one event for each parent that gained or lost children in a commit; long lists of names are split.
 */

import { Buffer, isUtf8 } from 'node:buffer';
import { type EventInit, type ListedZnode, parseJson, type TreeChange, type TreeCommit } from 'threadkeeper/plugin';

/** The maximum number of names per event. */
export const NAMES_MAX = 1000;

type Kind = TreeChange['type'] | 'children';

export interface WatchOptions extends DataOptions {
  readonly path: string;
  readonly recursive: boolean;
  readonly kinds: readonly Kind[];
  /** Whether events are ordered per znode, or globally. */
  readonly order: 'znode' | 'all';
}

/** Commits that the history no longer holds: the first one needed, and the oldest one available. */
export interface Gap {
  readonly since: number;
  readonly oldest: number;
}

export function commitEvents({ zxid, timeMs, changes }: TreeCommit, options: WatchOptions): readonly EventInit[] {
  const time = timeMs === null ? {} : { time: new Date(timeMs).toISOString() };
  const events: EventInit[] = [];
  changes.forEach((change, index) => {
    const { type, path, version, data } = change;
    if (!options.kinds.includes(type) || !isWatched(path, options)) return;
    const shown = type === 'deleted' ? {} : { version, ...showData(data, options) };
    events.push({
      ...envelope(type, path, options),
      id: `${hex(zxid)}-${index}`,
      ...time,
      data: { path, zxid, ...shown },
    });
  });
  if (!options.kinds.includes('children')) return events;
  const families = familiesOf(changes, options).flatMap(cutFamily);
  families.forEach(({ path, ...names }, index) => {
    const event = envelope('children', path, options);
    events.push({ ...event, id: `${hex(zxid)}-children-${index}`, ...time, data: { path, zxid, ...names } });
  });
  return events;
}

/** The events for a znode in the listing that began at zxid `listing`. */
export function listedEvents(znode: ListedZnode, listing: number, options: WatchOptions): readonly EventInit[] {
  const { path, data, version, mzxid, pzxid, children } = znode;
  const { kinds } = options;
  const id = (zxid: number): string => `${hex(listing)}-present-${path}@${hex(zxid)}`;
  const events: EventInit[] = [];
  if (kinds.includes('created') || kinds.includes('changed')) {
    const shown = { path, zxid: mzxid, version, ...showData(data, options), listing };
    events.push({ ...envelope('present', path, options), id: id(mzxid), data: shown });
  }
  if (kinds.includes('children') && children.length > 0) {
    cutFamily({ path, added: children, removed: [] }).forEach((names, index) => {
      const event = envelope('children', path, options);
      events.push({ ...event, id: `${id(pzxid)}-children-${index}`, data: { zxid: pzxid, ...names, listing } });
    });
  }
  return events;
}

/** The end of a listing: znodes that it did not show do not exist. */
export function listedEvent(listing: number, count: number, options: WatchOptions): EventInit {
  const { path } = options;
  return { ...envelope('listed', path, options), id: `${hex(listing)}-listed`, data: { path, zxid: listing, count } };
}

export function gapEvent({ since, oldest }: Gap, options: WatchOptions): EventInit {
  const { path } = options;
  return { ...envelope('gap', path, options), id: `${hex(since)}-gap-${hex(oldest)}`, data: { path, since, oldest } };
}

export function hex(zxid: number): string {
  return `0x${zxid.toString(16)}`;
}

function envelope(type: string, path: string, { path: watched, order }: WatchOptions) {
  return { type: `znode.${type}`, subject: path, partitionkey: order === 'znode' ? path : watched };
}

function isWatched(path: string, { path: watched, recursive }: WatchOptions): boolean {
  return recursive || path === watched;
}

interface Family {
  readonly path: string;
  readonly added: readonly string[];
  readonly removed: readonly string[];
}

/** Parents in the order of the commit. A child that was created and deleted in one commit is in both lists. */
function familiesOf(changes: readonly TreeChange[], options: WatchOptions): readonly Family[] {
  const families = new Map<string, { added: string[]; removed: string[] }>();
  for (const { type, path } of changes) {
    // The watched znode itself is a child of a parent that is not watched.
    if (type === 'changed' || path === options.path) continue;
    const at = path.lastIndexOf('/');
    const parent = path.slice(0, at) || '/';
    if (!isWatched(parent, options)) continue;
    const family = families.getOrInsertComputed(parent, () => ({ added: [], removed: [] }));
    (type === 'created' ? family.added : family.removed).push(path.slice(at + 1));
  }
  return [...families].map(([path, names]) => ({ path, ...names }));
}

function cutFamily({ path, added, removed }: Family): readonly Family[] {
  const count = Math.max(1, Math.ceil(Math.max(added.length, removed.length) / NAMES_MAX));
  return Array.from({ length: count }, (_, index) => {
    const part = (names: readonly string[]) => names.slice(index * NAMES_MAX, (index + 1) * NAMES_MAX);
    return { path, added: part(added), removed: part(removed) };
  });
}

export interface DataOptions {
  readonly data: 'text' | 'json' | 'base64' | 'none';
  /** Larger data are omitted. */
  readonly dataBytesMax: number;
}

interface ShownData {
  /** Null if the znode has no data, or data of another form. Absent if events show none. */
  readonly value?: unknown;
  readonly base64?: string;
  /** The size of data that are too large. */
  readonly omittedBytes?: number;
}

/** Data that are not UTF-8 or JSON, as `data` asks, are shown in base 64, so nothing is lost. */
export function showData(bytes: Uint8Array | null, { data, dataBytesMax }: DataOptions): ShownData {
  if (data === 'none') return {};
  if (bytes === null) return { value: null };
  if (bytes.length > dataBytesMax) return { value: null, omittedBytes: bytes.length };
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (data === 'base64') return { base64: buffer.toString('base64') };
  const text = isUtf8(buffer) ? buffer.toString('utf8') : null;
  const value = text === null || data === 'text' ? text : jsonIn(text);
  return value === undefined || text === null ? { value: null, base64: buffer.toString('base64') } : { value };
}

/** Undefined for text that is not JSON. */
function jsonIn(text: string): unknown {
  // Znodes that exist only for their children are empty.
  if (text === '') return null;
  try {
    return parseJson(text);
  } catch {
    return undefined;
  }
}
