/** The tree as pipelines see it: read one znode, commit several operations together. Backed by a client; in tests by a Map. */

import type { ZnodeOp } from '../../../core/events/results/znode-op.ts';
import { EnsembleError, isOutcome } from '../../../core/kit/errors.ts';
import type { Data } from '../../client/requests/data.ts';
import { type Repeat, writeOnce } from '../../client/requests/exactly-once.ts';
import { type RetryTime, retry } from '../../kit/retry.ts';

export interface Znodes {
  /** Returns null if the znode does not exist. Reflects at least everything that this process has committed. */
  read(path: string): Promise<ZnodeValue | null>;
  /**
   * Applies the operations atomically, as one ZooKeeper transaction. Returns `conflict`, with nothing applied, if a
   * version does not match or a znode is unexpectedly present or missing (BAD_VERSION, NODE_EXISTS, NO_NODE). Any other
   * failure rejects with an error that has `retryable` and `applied`.
   */
  commit(ops: readonly ZnodeOp[]): Promise<'committed' | 'conflict'>;
}

export interface ZnodeValue {
  readonly data: Uint8Array;
  readonly version: number;
}

/**
 * Commits although answers get lost: `committed` if it was applied, once; `conflict` if it was not and never will be. One
 * of the operations sets a znode, at a version, or creates one: the last of these is the trace of them all. Before it stand
 * the parents that it needs, which look the same if others create them.
 */
export async function commitOnce(
  znodes: Znodes,
  ops: readonly ZnodeOp[],
  repeat: Repeat,
): Promise<'committed' | 'conflict'> {
  const trace = ops.findLast((op) => op.type === 'set' || op.type === 'create');
  if (trace === undefined) throw new RangeError('a transaction that is made once sets or creates a znode');
  const { path, data } = trace;
  const version = trace.type === 'set' ? trace.version + 1 : 0;
  const send = async (): Promise<'committed'> => {
    if ((await znodes.commit(ops)) === 'conflict') throw new EnsembleError('BAD_VERSION', path);
    return 'committed';
  };
  const find = async (): Promise<'committed' | null> => {
    const found = await znodes.read(path);
    return found?.version === version && Buffer.from(found.data).equals(data) ? 'committed' : null;
  };
  try {
    return await writeOnce({ send, find }, repeat);
  } catch (error) {
    if (isOutcome(error, 'BAD_VERSION')) return 'conflict';
    throw error;
  }
}

/** What the operations take on the wire, with more than enough for what surrounds path and data. */
export function requestBytes(ops: readonly { readonly path: string; readonly data?: Data | undefined }[]): number {
  let bytes = 128;
  for (const { path, data } of ops) bytes += 64 + Buffer.byteLength(path) + Buffer.byteLength(data ?? '');
  return bytes;
}

/** Whether the znode belongs to the runtime or to the ensemble. */
export function isReserved(path: string): boolean {
  return /^\/(?:threadkeeper|zookeeper)(?:\/|$)/.test(path);
}

/** The paths above a znode, from the top: `/a/b/c` has `/a` and `/a/b`. */
export function parentsOf(path: string): readonly string[] {
  const parents: string[] = [];
  for (let at = path.indexOf('/', 1); at !== -1; at = path.indexOf('/', at + 1)) parents.push(path.slice(0, at));
  return parents;
}

/** Undefined if there is no znode, or it holds no JSON. */
export function jsonIn(data: Uint8Array | null): unknown {
  try {
    return JSON.parse(Buffer.from(data ?? []).toString('utf8'));
  } catch {
    return undefined;
  }
}

interface JsonPlace {
  readonly znodes: Znodes;
  readonly path: string;
  readonly time: RetryTime;
  readonly signal: AbortSignal;
}

/**
 * Changes the JSON in a znode once, and creates the znode and its parents if needed. Waits while the ensemble is unavailable.
 * @param change  called again if another writer was faster
 */
export async function updateJson(place: JsonPlace, change: (value: unknown) => unknown): Promise<void> {
  const { znodes, path, signal } = place;
  const patiently: Repeat = (call) => retry(call, place);
  for (;;) {
    signal.throwIfAborted();
    const found = await patiently(() => znodes.read(path));
    const data = Buffer.from(JSON.stringify(change(jsonIn(found?.data ?? null))));
    const ops: ZnodeOp[] = [];
    for (const parent of found === null ? parentsOf(path) : []) {
      if ((await patiently(() => znodes.read(parent))) === null)
        ops.push({ type: 'create', path: parent, data: Buffer.alloc(0) });
    }
    ops.push(found === null ? { type: 'create', path, data } : { type: 'set', path, data, version: found.version });
    if ((await commitOnce(znodes, ops, patiently)) === 'committed') return;
  }
}
