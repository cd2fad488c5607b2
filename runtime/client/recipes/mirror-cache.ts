/**
 * The common part of the three caches: a mirror (znode-mirror.ts) that is started once, can have any number of observers,
 * and is closed. Each observer first gets everything that exists, so late observers miss nothing.
 */

import type { Subscriber } from 'rxjs';
import { EnsembleError } from '../../../core/kit/errors.ts';
import { Observable } from '../../kit/rxjs.ts';
import type { Client } from '../client.ts';
import { type CacheEvent, ZnodeMirror } from './znode-mirror.ts';

/** The options of a cache of znodes. */
export interface CacheOptions {
  /** The maximum number of cached znodes. Above it, the cache fails with BAD_ARGUMENTS. Default 100,000. */
  readonly znodesMax?: number | undefined;
}

const ZNODES_MAX = 100_000;

type End = { readonly error: unknown } | null;

export class MirrorCache {
  readonly mirror: ZnodeMirror;
  readonly #subscribers = new Set<Subscriber<CacheEvent>>();
  #starting: Promise<void> | null = null;
  #onReady: (end: End) => void = () => undefined;
  #end: End = null;

  constructor(
    client: Client,
    path: string,
    { depth, znodesMax = ZNODES_MAX }: CacheOptions & { readonly depth: number },
  ) {
    this.mirror = new ZnodeMirror(client, path, {
      depth,
      znodesMax,
      onEvent: (event) => this.#onEvent(event),
      onEnd: (error) => this.#finish({ error }),
    });
  }

  /** Resolves once all znodes have been read. Rejects with the reason if the cache ends before that. Idempotent. */
  start(): Promise<void> {
    this.#starting ??= new Promise<void>((resolve, reject) => {
      this.#onReady = (end) => (end === null ? resolve() : reject(end.error ?? closed(this.mirror.root)));
      if (this.#end === null) this.mirror.start();
      else this.#onReady(this.#end);
    });
    // A caller that ignores the outcome may still follow the events, which show it too.
    this.#starting.catch(() => undefined);
    return this.#starting;
  }

  get events$(): Observable<CacheEvent> {
    return new Observable((subscriber) => {
      for (const znode of this.mirror.znodes()) subscriber.next({ type: 'added', znode });
      if (this.mirror.isInitialized) subscriber.next({ type: 'initialized' });
      if (this.#end !== null) return endOf(subscriber, this.#end);
      this.#subscribers.add(subscriber);
      subscriber.add(() => this.#subscribers.delete(subscriber));
    });
  }

  /** Removes the watches and completes the observers. Idempotent. */
  close(): void {
    this.mirror.stop();
    this.#finish({ error: null });
  }

  #onEvent(event: CacheEvent): void {
    if (event.type === 'initialized') this.#onReady(null);
    for (const subscriber of [...this.#subscribers]) subscriber.next(event);
  }

  #finish(end: NonNullable<End>): void {
    if (this.#end !== null) return;
    this.#end = end;
    this.#onReady(end);
    const subscribers = [...this.#subscribers];
    this.#subscribers.clear();
    for (const subscriber of subscribers) endOf(subscriber, end);
  }
}

function endOf(subscriber: Subscriber<CacheEvent>, { error }: NonNullable<End>): void {
  if (error === null) subscriber.complete();
  else subscriber.error(error);
}

function closed(path: string): EnsembleError {
  return new EnsembleError('SESSION_EXPIRED', path, 'the cache is closed');
}
