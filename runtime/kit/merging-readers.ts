/**
 * Serves all subscribers of a subject from one reader, such as one connection, while each keeps its own starting point.
 *
 * A running reader may be behind, so a new subscriber cannot simply join it: it would get old events, or an outdated state. Instead:
 * 1. The subscriber gets a reader of its own. Only those that subscribe at the same moment share that.
 * 2. Each reader reports its position. Equal positions mean that the same items follow.
 * 3. Once two readers are at the same position, the older one takes all subscribers, and the other is closed.
 *
 * That usually happens with the new reader's first response. A reader that reports no position stays by itself.
 */

import { AsyncResource } from 'node:async_hooks';
import type { Subscriber } from 'rxjs';
import { Observable } from './rxjs.ts';

/** What a reader tells its subscribers. */
export interface ReaderOutput<Item> {
  /** @param position  where the reader is after these items. Leave it out if that is unknown, as after a lost connection */
  send(items: readonly Item[], position?: string): void;
  error(error: unknown): void;
  complete(): void;
}

/** The position of a reader of a durable topic. */
export function positionAt(place: { readonly topicId: string; readonly offsets: readonly number[] }): string {
  return `${place.topicId} ${place.offsets}`;
}

/** Starts a reader. @returns a function that closes it */
export type OpenReader<Item> = (output: ReaderOutput<Item>) => () => void;

interface Reader {
  readonly subject: string;
  readonly members: Set<ReaderSubscriber>;
  isNew: boolean;
  position?: string | undefined;
  close?: () => void;
}

interface ReaderSubscriber {
  readonly subscriber: Subscriber<unknown>;
  /** The subscriber runs in this context. Otherwise it would see the `AsyncLocalStorage` of the request that has opened the reader. */
  readonly context: AsyncResource;
  reader: Reader;
}

export class MergingReaders {
  /** Has the readers of each subject, the oldest first. */
  readonly #readers = new Map<string, readonly Reader[]>();
  readonly #copy: (item: unknown) => unknown;

  /** @param copy  makes a subscriber's own copy */
  constructor(copy: (item: unknown) => unknown) {
    this.#copy = copy;
  }

  /** @param about  JSON that names the subject */
  observe<Item>(about: unknown, open: OpenReader<Item>): Observable<Item> {
    return new Observable((subscriber) => {
      const subject = JSON.stringify(about);
      const opening = this.#readersOf(subject).find(({ isNew }) => isNew);
      const reader: Reader = opening ?? { subject, members: new Set(), isNew: true };
      const member = { subscriber, reader, context: new AsyncResource('threadkeeper') };
      reader.members.add(member);
      if (opening === undefined) this.#open(reader, open);
      return () => this.#leave(member);
    });
  }

  #readersOf(subject: string): readonly Reader[] {
    return this.#readers.get(subject) ?? [];
  }

  #open(reader: Reader, open: OpenReader<unknown>): void {
    const output: ReaderOutput<unknown> = {
      send: (items, position) => this.#send(reader, items, position),
      error: (error) => this.#end(reader, (subscriber) => subscriber.error(error)),
      complete: () => this.#end(reader, (subscriber) => subscriber.complete()),
    };
    this.#readers.set(reader.subject, [...this.#readersOf(reader.subject), reader]);
    void Promise.resolve().then(() => (reader.isNew = false));
    try {
      reader.close = open(output);
    } catch (error) {
      output.error(error);
    }
  }

  #send(reader: Reader, items: readonly unknown[], position: string | undefined): void {
    reader.isNew = false;
    reader.position = undefined;
    for (const item of items) this.#sendToAll(reader.members, item);
    reader.position = position;
    if (position !== undefined) this.#mergeAt(reader.subject, position);
  }

  /** All subscribers get an item before any gets the next, as with a subject. `takeUntil` and `withLatestFrom` rely on that. */
  #sendToAll(members: ReadonlySet<ReaderSubscriber>, item: unknown): void {
    let left = members.size;
    for (const { subscriber, context } of members) {
      left -= 1;
      // The original goes last, because its subscriber may change it.
      context.runInAsyncScope(subscriber.next, subscriber, left === 0 ? item : this.#copy(item));
    }
  }

  #mergeAt(subject: string, position: string): void {
    const [older, newer] = this.#readersOf(subject).filter((reader) => reader.position === position);
    if (older === undefined || newer === undefined) return;
    for (const member of newer.members) {
      this.#leave(member);
      member.reader = older;
      older.members.add(member);
    }
  }

  #leave(member: ReaderSubscriber): void {
    const { reader } = member;
    reader.members.delete(member);
    if (reader.members.size > 0) return;
    this.#forget(reader);
    reader.close?.();
  }

  #end(reader: Reader, finish: (subscriber: Subscriber<unknown>) => void): void {
    // First, so that a subscriber that retries gets a new reader.
    this.#forget(reader);
    for (const { subscriber, context } of reader.members) context.runInAsyncScope(() => finish(subscriber));
  }

  #forget(reader: Reader): void {
    const others = this.#readersOf(reader.subject).filter((one) => one !== reader);
    if (others.length > 0) this.#readers.set(reader.subject, others);
    else this.#readers.delete(reader.subject);
  }
}
