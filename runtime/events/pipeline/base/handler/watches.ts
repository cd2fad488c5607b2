/**
 * `watch` in a handler's context. On the main thread it uses the runtime's own client; a pool thread asks the main thread for it
 * through a port.
 *
 * A handler gets no event before the watches that it started in `create` have their first value. A watch never errors, because a
 * subscriber without an error callback would end its thread: it logs the error and starts again.
 */

import { MessageChannel, type MessagePort } from 'node:worker_threads';
import type { Subscriber, Unsubscribable } from 'rxjs';
// Every pool thread loads this file, so it leaves out the rest of kit/rxjs.ts.
import { Observable } from 'rxjs/internal/Observable';
import type { Clock, PluginLog } from '../../../../../core/hooks/steps.ts';
import type { WatchedZnode, WatchZnode } from '../../../../../core/hooks/tree-access.ts';
import { isOutcome, messageOf } from '../../../../../core/kit/errors.ts';
import { validatePath } from '../../../../../core/kit/path.ts';

const AGAIN_MS = 1000;

/** The watches of one instance of a handler. */
export class HandlerWatches {
  readonly #source: WatchZnode | undefined;
  readonly #log: PluginLog;
  readonly #clock: Clock;
  readonly #open = new Set<Subscriber<WatchedZnode>>();
  /** Subscribers without a first value. */
  readonly #waiting = new Set<Subscriber<WatchedZnode>>();
  #onKnown = (): void => {};
  #onRefused = (_error: Error): void => {};

  /** @param source  undefined: there is no ensemble */
  constructor(source: WatchZnode | undefined, { log, clock }: { readonly log: PluginLog; readonly clock: Clock }) {
    this.#source = source;
    this.#log = log;
    this.#clock = clock;
  }

  /** Creates the handler, and waits for the first values. @throws what `create` does; Error if a znode cannot be read */
  async load<Made>(create: (watch: WatchZnode) => Made | Promise<Made>): Promise<Made> {
    const refused = new Promise<never>((_, reject) => {
      this.#onRefused = reject;
    });
    const loading = async (): Promise<Made> => {
      const made = await create((path) => this.watch(path));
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
    for (const subscriber of this.#open) subscriber.complete();
  }

  /** Never errors. */
  watch(path: string): Observable<WatchedZnode> {
    const source = this.#source;
    const problem = typeof path === 'string' ? validatePath(path) : 'expected a string';
    if (problem !== null) throw new RangeError(`cannot watch ${JSON.stringify(path)}: ${problem}`);
    if (source === undefined) throw new Error('watch needs the runtime with its ensemble');
    return new Observable((subscriber) => {
      this.#open.add(subscriber);
      this.#waiting.add(subscriber);
      subscriber.add(() => {
        this.#open.delete(subscriber);
        this.#markKnown(subscriber);
      });
      this.#follow(() => source(path), { path, subscriber, problem: null });
    });
  }

  #follow(open: () => Observable<WatchedZnode>, { path, subscriber, problem }: ZnodeSubscription): void {
    let logged = problem;
    const next = (znode: WatchedZnode): void => {
      logged = null;
      subscriber.next(znode);
      this.#markKnown(subscriber);
    };
    const error = (cause: unknown): void => {
      const message = `cannot watch ${path}: ${messageOf(cause)}`;
      if (!isSessionLoss(cause)) this.#onRefused(new Error(message));
      if (message !== logged) this.#log.warn(`${message}; the last value stays until it works again`);
      const pause = new AbortController();
      const stop = (): void => pause.abort(null);
      subscriber.add(stop);
      this.#clock.wait(AGAIN_MS, pause.signal).then(
        () => {
          subscriber.remove(stop);
          this.#follow(open, { path, subscriber, problem: message });
        },
        () => {}, // unsubscribed
      );
    };
    subscriber.add(open().subscribe({ next, error, complete: () => subscriber.complete() }));
  }

  #markKnown(subscriber: Subscriber<WatchedZnode>): void {
    if (this.#waiting.delete(subscriber)) this.#onKnown();
  }
}

interface ZnodeSubscription {
  readonly path: string;
  readonly subscriber: Subscriber<WatchedZnode>;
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

/** A null path ends the watch. */
type WatchOrder = { readonly id: number; readonly path: string | null };

type WatchNews =
  | { readonly type: 'next'; readonly id: number; readonly znode: WatchedZnode }
  | { readonly type: 'error'; readonly id: number; readonly message: string; readonly isSessionLoss: boolean }
  | { readonly type: 'complete'; readonly id: number };

/** A pool thread's side. @param connect  sends the port to the main thread, at the first watch */
export function relayedWatch(connect: (port: MessagePort) => void): WatchZnode {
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
  return (path) =>
    new Observable((subscriber) => {
      const id = ++lastId;
      subscribers.set(id, subscriber);
      port ??= open();
      port.postMessage({ id, path } satisfies WatchOrder);
      return () => {
        subscribers.delete(id);
        port?.postMessage({ id, path: null } satisfies WatchOrder);
      };
    });
}

/** A Buffer arrives as a plain Uint8Array. */
function withBuffer(znode: WatchedZnode): WatchedZnode {
  return znode.data === null ? znode : { ...znode, data: Buffer.from(znode.data) };
}

/** The main thread's side. The watches end with the port, and so with the thread. */
export function serveWatches(port: MessagePort, watch: WatchZnode | undefined): void {
  const subscriptions = new Map<number, Unsubscribable>();
  const send = (news: WatchNews): void => port.postMessage(news);
  port.on('message', ({ id, path }: WatchOrder) => {
    subscriptions.get(id)?.unsubscribe();
    subscriptions.delete(id);
    if (path === null) return;
    const error = (cause: unknown): void =>
      send({ type: 'error', id, message: messageOf(cause), isSessionLoss: isSessionLoss(cause) });
    if (watch === undefined) return error('there is no ensemble');
    const next = (znode: WatchedZnode): void => send({ type: 'next', id, znode });
    // Within an observable, a throw of `watch` becomes an error for the thread.
    const znodes = new Observable<WatchedZnode>((subscriber) => watch(path).subscribe(subscriber));
    subscriptions.set(id, znodes.subscribe({ next, error, complete: () => send({ type: 'complete', id }) }));
  });
  port.once('close', () => {
    for (const subscription of subscriptions.values()) subscription.unsubscribe();
  });
}
