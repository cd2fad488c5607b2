/**
 * Znodes and sessions as observables. They emit states: the current one first, then later ones. If changes follow each
 * other faster than they can be read, some states are skipped, but never the last one. Only `watchEvents` emits events.
 *
 * All are cold: each subscription has its own reads and watches, and unsubscribing removes its watch. A watch fires once,
 * so each read sets a new one. A change between an event and the next read is included in that read.
 *
 * They complete when the client is closed or `removeWatches` has removed their watch. They error with SESSION_EXPIRED
 * when the session is lost, or with the reason if a read is refused (NO_AUTH …). A lost connection is not an error:
 * afterwards the state is read again.
 */

import type { Subscriber } from 'rxjs';
import type { Stat } from '../../../core/ensemble/jute/stat.ts';
import { EnsembleError, isOutcome, isPassingLoss } from '../../../core/kit/errors.ts';
import { Observable } from '../../kit/rxjs.ts';
import type { Client } from '../client.ts';
import type { SessionState } from '../session/session.ts';
import { isClosing } from '../session/session-states.ts';
import {
  isWatchRemoved,
  type LastingWatchKind,
  type WatchedEvent,
  type WatchListener,
  type ZnodeWatchedEvent,
} from './watches.ts';

/** A znode's current data and Stat, or `absent` if it does not exist. */
export type ZnodeState =
  | { readonly type: 'present'; readonly path: string; readonly data: Buffer | null; readonly stat: Stat }
  | { readonly type: 'absent'; readonly path: string; readonly data: null; readonly stat: null };

/** The sorted names of a znode's children, or `absent` if it does not exist. */
export type ChildrenState =
  | { readonly type: 'present'; readonly path: string; readonly children: readonly string[]; readonly stat: Stat }
  | { readonly type: 'absent'; readonly path: string; readonly children: null; readonly stat: null };

/** The znode at `path`: emits when it is created, changed (data, not children) and deleted. */
export function watchZnode(client: Client, path: string): Observable<ZnodeState> {
  return follow<ZnodeState>(client, path, {
    read: async (watch) => ({ type: 'present', path, ...(await client.getData(path, { watch })) }),
    absent: { type: 'absent', path, data: null, stat: null },
    zxidOf: ({ stat }) => stat?.mzxid ?? null,
  });
}

/** The children of the znode at `path`: emits when one is created or deleted, and when the znode itself is. */
export function watchChildren(client: Client, path: string): Observable<ChildrenState> {
  return follow<ChildrenState>(client, path, {
    read: async (watch) => {
      const { children, stat } = await client.getChildren(path, { watch });
      return { type: 'present', path, children: children.toSorted(), stat };
    },
    absent: { type: 'absent', path, children: null, stat: null },
    zxidOf: ({ stat }) => stat?.pzxid ?? null,
  });
}

/** The state of the session, the current one first. Completes after `lost` and `closed`; never errors. */
export function watchState(client: Client): Observable<SessionState> {
  return new Observable((subscriber) => {
    const emit = (state: SessionState): void => {
      subscriber.next(state);
      if (state === 'lost' || state === 'closed') subscriber.complete();
    };
    subscriber.add(client.onState(emit));
    emit(client.state);
  });
}

interface WatchedRead<State> {
  /** Reads with a watch. */
  readonly read: (watch: WatchListener) => Promise<State>;
  readonly absent: State;
  /** What moves whenever the state does; null for `absent`. */
  readonly zxidOf: (state: State) => number | null;
}

function follow<State>(client: Client, path: string, followed: WatchedRead<State>): Observable<State> {
  return new Observable((subscriber) => {
    const follower = new Follower(client, path, followed, subscriber);
    subscriber.add(() => follower.stop());
    follower.start();
  });
}

/** One subscription: at any moment either one read is in flight or one watch is set. */
class Follower<State> {
  readonly #client: Client;
  readonly #path: string;
  readonly #followed: WatchedRead<State>;
  readonly #subscriber: Subscriber<State>;
  /** The zxid of the last state emitted. Undefined before the first. */
  #lastZxid: number | null | undefined = undefined;
  #isStopped = false;

  constructor(client: Client, path: string, followed: WatchedRead<State>, subscriber: Subscriber<State>) {
    this.#client = client;
    this.#path = path;
    this.#followed = followed;
    this.#subscriber = subscriber;
  }

  start(): void {
    this.#readOn().catch((error: unknown) => this.#onFailure(error));
  }

  stop(): void {
    this.#isStopped = true;
    this.#client.removeWatch(this.#path, this.#onEvent);
  }

  async #readOn(): Promise<void> {
    const state = await this.#readState();
    if (this.#isStopped) {
      // The subscription ended during the read, which has set a watch.
      this.#client.removeWatch(this.#path, this.#onEvent);
      return;
    }
    const zxid = this.#followed.zxidOf(state);
    if (zxid === this.#lastZxid) return;
    this.#lastZxid = zxid;
    this.#subscriber.next(state);
  }

  async #readState(): Promise<State> {
    for (;;) {
      try {
        return await this.#followed.read(this.#onEvent);
      } catch (error) {
        if (!isOutcome(error, 'NO_NODE')) throw error;
      }
      const stat = await this.#client.exists(this.#path, { watch: this.#onEvent });
      if (stat === null) return this.#followed.absent;
      // The znode was created between the two reads. The loop reads it again, which sets another watch.
      this.#client.removeWatch(this.#path, this.#onEvent);
    }
  }

  readonly #onEvent = (event: WatchedEvent): void => {
    if (event.type === 'sessionEnded') this.#onFailure(new EnsembleError('SESSION_EXPIRED', this.#path));
    else if (isWatchRemoved(event.type)) this.#subscriber.complete();
    else this.start();
  };

  #onFailure(error: unknown): void {
    if (this.#isStopped) return;
    // The next read waits for the connection by itself, so this does not spin.
    if (isPassingLoss(error)) this.start();
    else if (isClosing(this.#client, error)) this.#subscriber.complete();
    else this.#subscriber.error(error);
  }
}

/** A change of an observed znode, or the notice that the client has reconnected. */
export type ZnodeEvent =
  | ZnodeWatchedEvent
  /** The watch was restored after a reconnect. Events during the outage may be missing. */
  | { readonly type: 'reconnected'; readonly path: string; readonly zxid: null };

/**
 * The events of a lasting watch, as the server reports them. With a connection none is skipped. Changes during a lost
 * connection cause no events; the stream then emits `reconnected`, and the subscriber should read again.
 *
 * Cold: each subscription sets a watch, and unsubscribing removes it. Completes when the client is closed or the watch is
 * removed. Errors with SESSION_EXPIRED when the session is lost, or with the reason if the watch is refused.
 */
export function watchEvents(client: Client, path: string, mode: LastingWatchKind): Observable<ZnodeEvent> {
  return new Observable((subscriber) => {
    const onEvent = (event: WatchedEvent): void => {
      if (isWatchRemoved(event.type)) subscriber.complete();
      else if (event.type !== 'sessionEnded') subscriber.next({ ...event, type: event.type });
      else if (client.state === 'lost') subscriber.error(new EnsembleError('SESSION_EXPIRED', path));
      else subscriber.complete();
    };
    let isSet = false;
    const onFailure = (error: unknown): void => {
      // The connection was lost during the request; the next attempt waits for a new one.
      if (isPassingLoss(error) && !subscriber.closed) set();
      else if (isClosing(client, error)) subscriber.complete();
      else subscriber.error(error);
    };
    const set = (): void => {
      client.addWatch(path, onEvent, { mode }).then(() => {
        isSet = true;
        // Unsubscribed meanwhile.
        if (subscriber.closed) client.removeWatch(path, onEvent);
      }, onFailure);
    };
    subscriber.add(
      client.onState((state) => {
        if (state === 'reconnected' && isSet) subscriber.next({ type: 'reconnected', path, zxid: null });
      }),
    );
    subscriber.add(() => client.removeWatch(path, onEvent));
    set();
  });
}
