/**
 * `get` and `watch` in a handler's context. On the main thread they use the runtime's own client; a pool thread asks the main thread
 * through a port.
 *
 * A handler gets no event before the watches that it started in `create` have their first value. A watch never errors, because a
 * subscriber without an error callback would end its thread: it logs the error and starts again.
 */

import { MessageChannel, type MessagePort } from 'node:worker_threads';
import type { Subscriber, Unsubscribable } from 'rxjs';
// Every pool thread loads this file, so it leaves out the rest of kit/rxjs.ts.
import { Observable } from 'rxjs/internal/Observable';
import type { Clock, PluginLog } from '../../../../core/hooks/steps.ts';
import type { WatchedZnode, WatchZnode } from '../../../../core/hooks/tree-access.ts';
import {
  pathOf,
  type ZnodeDefinition,
  type ZnodeReader,
  type ZnodeSource,
} from '../../../../core/hooks/znode-definition.ts';
import { isOutcome, messageOf } from '../../../../core/kit/errors.ts';
import { validatePath } from '../../../../core/kit/path.ts';
import { pauseIn, withSafeSubscribers } from '../../../events/shared/safe-subscribers.ts';
import { ZnodeValues } from '../../../events/shared/znode-values.ts';
import { ownHandle } from '../../../kit/own-handles.ts';

interface WatchesOptions {
  readonly log: PluginLog;
  readonly clock: Clock;
  /** Undefined: there is no ensemble. */
  readonly znodeSource?: ZnodeSource | undefined;
}

const NO_SOURCE: ZnodeSource = {
  read: () => Promise.reject(new Error('get needs the runtime with its ensemble')),
  report: async () => {},
};

/** The watches and reads of one instance of a handler. */
export class HandlerWatches {
  readonly get: ZnodeReader['get'];
  readonly #source: WatchZnode | undefined;
  readonly #log: PluginLog;
  readonly #clock: Clock;
  readonly #values: () => ZnodeValues;
  readonly #open = new Set<Subscriber<unknown>>();
  /** Subscribers without a first value. */
  readonly #waiting = new Set<Subscriber<unknown>>();
  #onKnown = (): void => {};
  #onRefused = (_error: Error): void => {};
  #isClosed = false;

  /** @param source  undefined: there is no ensemble */
  constructor(source: WatchZnode | undefined, { log, clock, znodeSource = NO_SOURCE }: WatchesOptions) {
    this.#source = source;
    this.#log = log;
    this.#clock = clock;
    let values: ZnodeValues | undefined;
    this.#values = () => (values ??= new ZnodeValues(znodeSource));
    this.get = ((znode: string | ZnodeDefinition) => this.#values().get(znode)) as ZnodeReader['get'];
  }

  /** Creates the handler, and waits for the first values. @throws what `create` does; Error if a znode cannot be read */
  async load<Made>(create: (watch: ZnodeReader['watch']) => Made | Promise<Made>): Promise<Made> {
    const refused = new Promise<never>((_, reject) => {
      this.#onRefused = reject;
    });
    const loading = async (): Promise<Made> => {
      const made = await create(this.#watchSafely.bind(this));
      while (this.#waiting.size > 0) await new Promise<void>((resolve) => (this.#onKnown = resolve));
      return made;
    };
    return await Promise.race([loading(), refused]).catch((error: unknown) => {
      this.close();
      throw error;
    });
  }

  /** Completes all watches. */
  close(): void {
    this.#isClosed = true;
    for (const subscriber of this.#open) subscriber.complete();
  }

  /** Never errors. */
  watch(path: string): Observable<WatchedZnode> {
    return this.#lasting(path, (states) => states);
  }

  #watchSafely<Value>(znode: ZnodeDefinition<unknown, Value>): Observable<Value>;
  #watchSafely(path: string): Observable<WatchedZnode>;
  #watchSafely(znode: string | ZnodeDefinition): Observable<unknown> {
    const isTyped = typeof znode === 'object' && znode !== null;
    const path = isTyped ? pathOf(znode) : znode;
    const items = this.#lasting<unknown>(path, (states) =>
      isTyped ? this.#values().watch(znode, states, this.#clock) : states,
    );
    return withSafeSubscribers(items, {
      subject: `a subscription to the watch of ${path}`,
      log: this.#log,
      clock: this.#clock,
    });
  }

  #lasting<Item>(path: string, convert: (states: Observable<WatchedZnode>) => Observable<Item>): Observable<Item> {
    const source = this.#source;
    const problem = typeof path === 'string' ? validatePath(path) : 'expected a string';
    if (problem !== null) throw new RangeError(`cannot watch ${JSON.stringify(path)}: ${problem}`);
    if (source === undefined) throw new Error('watch needs the runtime with its ensemble');
    return new Observable((subscriber) => {
      if (this.#isClosed) return subscriber.complete();
      this.#open.add(subscriber);
      this.#waiting.add(subscriber);
      subscriber.add(() => {
        this.#open.delete(subscriber);
        this.#markKnown(subscriber);
      });
      this.#follow(() => convert(source(path)), { path, subscriber, problem: null });
    });
  }

  #follow<Item>(open: () => Observable<Item>, { path, subscriber, problem }: ZnodeSubscription<Item>): void {
    let logged = problem;
    const next = (item: Item): void => {
      logged = null;
      subscriber.next(item);
      this.#markKnown(subscriber);
    };
    const error = (cause: unknown): void => {
      const message = `cannot watch ${path}: ${messageOf(cause)}`;
      if (!isSessionLoss(cause)) this.#onRefused(new Error(message));
      if (message !== logged) this.#log.warn(`${message}; the last value stays until it works again`);
      pauseIn(subscriber, this.#clock, () => this.#follow(open, { path, subscriber, problem: message }));
    };
    subscriber.add(open().subscribe({ next, error, complete: () => subscriber.complete() }));
  }

  #markKnown(subscriber: Subscriber<unknown>): void {
    if (this.#waiting.delete(subscriber)) this.#onKnown();
  }
}

interface ZnodeSubscription<Item> {
  readonly path: string;
  readonly subscriber: Subscriber<Item>;
  /** The error that was logged last. */
  readonly problem: string | null;
}

class RelayedError extends Error {
  readonly isSessionLoss: boolean;

  constructor(message: string, isSessionLoss: boolean) {
    super(message);
    this.isSessionLoss = isSessionLoss;
  }
}

function isSessionLoss(error: unknown): boolean {
  return error instanceof RelayedError ? error.isSessionLoss : isOutcome(error, 'SESSION_EXPIRED');
}

/** What the main thread offers. Both are undefined if there is no ensemble. */
export interface ServedZnodes {
  readonly watch: WatchZnode | undefined;
  readonly znodeSource: ZnodeSource | undefined;
}

/** Each is answered like an observable. `read` emits once, and `report` only completes. */
type Order =
  | { readonly type: 'watch' | 'read'; readonly path: string }
  | { readonly type: 'report'; readonly invalid: Parameters<ZnodeSource['report']>[0] };

/** A null order ends the earlier one with this id. */
type WatchOrder = { readonly id: number; readonly order: Order | null };

type WatchNews =
  | { readonly type: 'next'; readonly id: number; readonly znode: WatchedZnode }
  | { readonly type: 'error'; readonly id: number; readonly message: string; readonly isSessionLoss: boolean }
  | { readonly type: 'complete'; readonly id: number };

/** A pool thread's side. @param connect  sends the port to the main thread, at the first use */
export function relayedZnodes(connect: (port: MessagePort) => void): ServedZnodes {
  const subscribers = new Map<number, Subscriber<WatchedZnode>>();
  let port: MessagePort | null = null;
  let lastId = 0;
  const open = (): MessagePort => {
    const { port1, port2 } = new MessageChannel();
    connect(port2);
    return port1.on('message', (news: WatchNews) => {
      const subscriber = subscribers.get(news.id);
      if (news.type === 'next') subscriber?.next(withBuffer(news.znode));
      else if (news.type === 'error') subscriber?.error(new RelayedError(news.message, news.isSessionLoss));
      else subscriber?.complete();
    });
  };
  const ask = (order: Order): Observable<WatchedZnode> =>
    new Observable((subscriber) => {
      const id = ++lastId;
      subscribers.set(id, subscriber);
      port ??= open();
      port.postMessage({ id, order } satisfies WatchOrder);
      return () => {
        subscribers.delete(id);
        port?.postMessage({ id, order: null } satisfies WatchOrder);
      };
    });
  const znodeSource: ZnodeSource = {
    read: (path) => new Promise((next, error) => ask({ type: 'read', path }).subscribe({ next, error })),
    report: (invalid) => ask({ type: 'report', invalid }).forEach(() => {}),
  };
  return { watch: (path) => ask({ type: 'watch', path }), znodeSource };
}

/** A Buffer arrives as a plain Uint8Array. */
function withBuffer(znode: WatchedZnode): WatchedZnode {
  return znode.data === null ? znode : { ...znode, data: Buffer.from(znode.data) };
}

/** The main thread's side. The watches end with the port, and so with the thread. */
export function serveWatches(port: MessagePort, served: ServedZnodes): void {
  const subscriptions = new Map<number, Unsubscribable>();
  const send = (news: WatchNews): void => port.postMessage(news);
  ownHandle(port).on('message', ({ id, order }: WatchOrder) => {
    subscriptions.get(id)?.unsubscribe();
    subscriptions.delete(id);
    if (order === null) return;
    const error = (cause: unknown): void =>
      send({ type: 'error', id, message: messageOf(cause), isSessionLoss: isSessionLoss(cause) });
    const next = (znode: WatchedZnode): void => send({ type: 'next', id, znode });
    const complete = (): void => send({ type: 'complete', id });
    subscriptions.set(id, respondTo(order, served).subscribe({ next, error, complete }));
  });
  port.once('close', () => {
    for (const subscription of subscriptions.values()) subscription.unsubscribe();
  });
}

/** Within an observable, a throw becomes an error for the thread. */
function respondTo(order: Order, { watch, znodeSource = NO_SOURCE }: ServedZnodes): Observable<WatchedZnode> {
  return new Observable((subscriber) => {
    if (watch === undefined) throw new Error('there is no ensemble');
    if (order.type === 'watch') return watch(order.path).subscribe(subscriber);
    const responding =
      order.type === 'report'
        ? znodeSource.report(order.invalid)
        : znodeSource.read(order.path).then((znode) => subscriber.next(znode));
    responding.then(
      () => subscriber.complete(),
      (error: unknown) => subscriber.error(error),
    );
    return undefined;
  });
}
