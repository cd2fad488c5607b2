/**
 * Persistent watches (addWatch), and the removal of watches of every kind. As with reads, a watch is registered when
 * the server answers.
 */

import { OpCode } from '../../../core/ensemble/jute/op-code.ts';
import {
  AddWatchMode,
  WatcherType,
  writeAddWatchRequest,
  writeCheckWatchesRequest,
} from '../../../core/ensemble/jute/watch.ts';
import { EnsembleError } from '../../../core/kit/errors.ts';
import type { CallOptions } from '../requests/call-options.ts';
import { checkPath } from '../requests/path.ts';
import { NO_REPLY } from '../requests/replies.ts';
import type { Requester } from '../requests/requester.ts';
import type { LastingWatchKind, WatchKind, WatchListener } from '../watches/watches.ts';

/** The options of `addWatch`. */
export interface AddWatchOptions extends CallOptions {
  /**
   * `persistent` watches the znode's data and its list of children. `persistentRecursive` (the default) watches the
   * znode and all descendants; each event has the path of the znode that changed.
   */
  readonly mode?: LastingWatchKind | undefined;
}

/** Which watches to remove. `persistent` and `persistentRecursive` need ZooKeeper 3.9. */
export type WatchSelection = keyof typeof WatcherType;

/** The options of `removeWatches`. */
export interface RemoveWatchesOptions extends CallOptions {
  /** Default `any`. */
  readonly type?: WatchSelection | undefined;
  /**
   * While disconnected, remove the watches on the client only, so they are not restored on reconnect. Default false:
   * wait for a connection.
   */
  readonly local?: boolean | undefined;
}

const KINDS_OF: Record<WatchSelection, readonly WatchKind[]> = {
  children: ['child'],
  data: ['data', 'exist'],
  any: ['data', 'exist', 'child', 'persistent', 'persistentRecursive'],
  persistent: ['persistent'],
  persistentRecursive: ['persistentRecursive'],
};

interface AddWatchCall {
  readonly path: string;
  readonly listener: WatchListener;
  readonly options: AddWatchOptions;
}

export function addWatch(requester: Requester, { path, listener, options }: AddWatchCall): Promise<void> {
  const { session, chroot } = requester;
  const { mode = 'persistentRecursive', signal } = options;
  return new Promise((resolve, reject) => {
    checkPath(path);
    const body = { path: chroot.toServer(path), mode: AddWatchMode[mode] };
    const spec = { op: OpCode.addWatch, writeBody: writeAddWatchRequest, body, path, shape: NO_REPLY };
    const addAndResolve = (): void => {
      session.watches.add(mode, body.path, listener);
      resolve();
    };
    session.submit(spec, { resolve: addAndResolve, reject }, signal);
  });
}

export function checkWatches(requester: Requester, path: string, type: WatchSelection, options: CallOptions) {
  return requester.request(selectionSpec(requester, OpCode.checkWatches, path, type), options);
}

export async function removeWatches(requester: Requester, path: string, options: RemoveWatchesOptions): Promise<void> {
  const { type = 'any', local = false } = options;
  const { session, chroot } = requester;
  if (local && !session.link.isUp) checkPath(path);
  else await requester.request(selectionSpec(requester, OpCode.removeWatches, path, type), options);
  const count = session.watches.end(KINDS_OF[type], chroot.toServer(path));
  // Without a connection only this table can answer; the server's answer would be the same.
  if (count === 0 && local && !session.link.isUp) throw new EnsembleError('NO_WATCHER', path);
}

/** Removes a listener. After the last one, the server is asked to remove the watch; servers that do not know this request keep it. */
export function removeListener(requester: Requester, path: string, listener: WatchListener): void {
  const { session, chroot } = requester;
  for (const kind of session.watches.remove(chroot.toServer(path), listener)) {
    if (!session.link.isUp) continue;
    requester.request(selectionSpec(requester, OpCode.removeWatches, path, kind), {}).catch(() => undefined);
  }
}

function selectionSpec(requester: Requester, op: number, path: string, type: WatchSelection) {
  const body = { path: requester.chroot.toServer(path), type: WatcherType[type] };
  return { op, writeBody: writeCheckWatchesRequest, body, path, shape: NO_REPLY };
}
