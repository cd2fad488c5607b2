/** The client with observables. It has its own file, so that the runtime can load it without the recipes. */

import type { Observable } from 'rxjs';
import { checkOptionNames } from '../../core/kit/option-names.ts';
import { Client } from './client.ts';
import type { ZnodeCommit } from './operations/following.ts';
import type { SessionState } from './session/session.ts';
import {
  type ChildrenState,
  watchChildren,
  watchEvents,
  watchState,
  watchZnode,
  type ZnodeEvent,
  type ZnodeState,
} from './watches/observe.ts';
import { watchCommits } from './watches/observe-commits.ts';
import type { LastingWatchKind } from './watches/watches.ts';

/** The zxid after which to start. */
export interface SinceOptions {
  /** A zxid: from a Stat (`mzxid` for data, `pzxid` for children), from the last emission, or `client.lastZxid`. */
  readonly since: number;
}

/** A client that also exposes znodes and its session as cold observables. */
export class ObservableClient extends Client {
  /**
   * Emits a znode's current state, then each change, with `absent` while it does not exist. Rapid changes may be
   * skipped, but the latest state always arrives. Cold. Completes on close. Errors with SESSION_EXPIRED if the session
   * is lost, or with the error of a failed read. Unsubscribing removes the watch.
   * @example
   * import { firstValueFrom, map, take, toArray } from 'rxjs';
   * await client.create('/greeting', 'hello');
   * const texts = client.watch$('/greeting').pipe(map(({ data }) => data.toString()));
   * const two = firstValueFrom(texts.pipe(take(2), toArray()));
   * await client.sync('/');
   * await client.setData('/greeting', 'good evening');
   * await two; // → ['hello', 'good evening']
   */
  watch$(path: string): Observable<ZnodeState>;
  /**
   * Emits every commit after the zxid `since` that created, changed or deleted the znode, exactly once and in order,
   * across reconnects and leader changes. Errors with COMPACTED (see `CompactedError.oldestZxid`) if the history no
   * longer has them all. With Apache ZooKeeper, it emits the differences between the states that it can read, and sets
   * `coalesced` if commits may have been skipped. The latest state always arrives.
   */
  watch$(path: string, options: SinceOptions): Observable<ZnodeCommit>;
  watch$(path: string, options?: SinceOptions): Observable<ZnodeState | ZnodeCommit> {
    checkOptionNames('watch$', options, ['since']);
    if (options === undefined) return watchZnode(this, path);
    return watchCommits(this, { place: 'data', path, since: options.since });
  }

  /**
   * Like `watch$`, but emits the sorted names of a znode's children.
   * @example
   * import { firstValueFrom, map, take, toArray } from 'rxjs';
   * const names = client.watchChildren$('/').pipe(map(({ children }) => children));
   * const two = firstValueFrom(names.pipe(take(2), toArray()));
   * await client.sync('/');
   * await client.create('/a');
   * await two; // → [[], ['a']]
   */
  watchChildren$(path: string): Observable<ChildrenState>;
  /**
   * Like `watch$` with `since`, but emits every commit that created or deleted the znode or one of its children. The
   * changes carry no data.
   */
  watchChildren$(path: string, options: SinceOptions): Observable<ZnodeCommit>;
  watchChildren$(path: string, options?: SinceOptions): Observable<ChildrenState | ZnodeCommit> {
    checkOptionNames('watchChildren$', options, ['since']);
    if (options === undefined) return watchChildren(this, path);
    return watchCommits(this, { place: 'children', path, since: options.since });
  }

  /**
   * Emits every commit that created, changed or deleted a znode or its descendants. Starts after `since` (see
   * `watch$`), or now if you omit it. With Apache ZooKeeper and `since`, the first emission lists all existing znodes.
   * @example
   * import { firstValueFrom } from 'rxjs';
   * await client.sync('/');
   * const next = firstValueFrom(client.watchTree$('/', { since: client.lastZxid }));
   * await client.create('/app', 'v1');
   * (await next).changes.map(({ type, path }) => `${type} ${path}`); // → ['created /app']
   */
  watchTree$(path: string, options: Partial<SinceOptions> = {}): Observable<ZnodeCommit> {
    checkOptionNames('watchTree$', options, ['since']);
    const { since } = options;
    return watchCommits(this, { place: 'tree', path, since });
  }

  /**
   * Emits each watch event for a path and its descendants or, in `persistent` mode, for the path and its list of
   * children. Cold, and ends like `watch$`. A `reconnected` event means that you may have missed events.
   * @example
   * const seen = [];
   * const subscription = client.watchEvents$('/').subscribe(({ type, path }) => seen.push(`${type} ${path}`));
   * await client.sync('/');
   * await client.create('/a');
   * subscription.unsubscribe();
   * seen; // → ['nodeCreated /a']
   */
  watchEvents$(path: string, mode: LastingWatchKind = 'persistentRecursive'): Observable<ZnodeEvent> {
    return watchEvents(this, path, mode);
  }

  /**
   * Emits the session's current state, then every change. Late and slow subscribers (`concatMap`) get the same.
   * Completes after `lost` or `closed`, and never errors.
   * @example
   * const seen = [];
   * client.state$.subscribe((state) => seen.push(state));
   * await client.connected();
   * await client.close();
   * seen; // → ['connecting', 'connected', 'closed']
   */
  get state$(): Observable<SessionState> {
    return watchState(this);
  }
}
