/** The usual ways to read a consumer. Each saves an event, and then acknowledges it. */

import { Readable, Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { bufferTime, concatMap, lastValueFrom, merge, mergeMap, partition, share, take } from 'rxjs';
import type { DeliveryOf, EventConsumer } from 'threadkeeper';

type Item = DeliveryOf<'orders'>;
type Way = (consumer: EventConsumer<Item>, work: (delivery: Item) => Promise<void>) => Promise<unknown>;

export const ORDERS = 50;

const writableOf = (work: (delivery: Item) => Promise<void>): Writable =>
  new Writable({ objectMode: true, write: (one, _, done) => void work(one).then(() => done(), done) });

export const WAYS: Readonly<Record<string, Way>> = {
  async loop(consumer, work) {
    for await (const one of consumer) await work(one);
  },
  'Readable.from': (consumer, work) => pipeline(Readable.from(consumer), writableOf(work)),
  // Node.js notices the failure of the writable only when the iterator continues.
  pipeline: (consumer, work) =>
    pipeline(
      consumer,
      writableOf(work).on('error', () => void consumer.close()),
    ),
  concatMap: ({ deliveries$ }, work) => lastValueFrom(deliveries$.pipe(concatMap(work))),
  mergeMap: ({ deliveries$ }, work) => lastValueFrom(deliveries$.pipe(mergeMap(work, 4))),
  bufferTime({ deliveries$ }, work) {
    const batches$ = deliveries$.pipe(bufferTime(5, null, 20));
    return lastValueFrom(batches$.pipe(concatMap((batch) => Promise.all(batch.map(work)))));
  },
  share({ deliveries$ }, work) {
    const halves = partition(deliveries$.pipe(share()), ({ offset }) => offset % 2 === 0);
    return lastValueFrom(merge(...halves.map((half$) => half$.pipe(concatMap(work)))));
  },
  async take({ deliveries$ }, work) {
    for (;;) await lastValueFrom(deliveries$.pipe(take(7), concatMap(work)));
  },
};

/** The order at which the work of a way goes wrong. */
export function troubleAt(way: string, seed: number): number {
  return (seed * 31 + Object.keys(WAYS).indexOf(way) * 17) % ORDERS;
}
