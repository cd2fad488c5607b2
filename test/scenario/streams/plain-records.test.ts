/** The steps take a plain record without its event (E645). An extension attribute makes them decode it, and must change nothing else. */

import { join } from 'node:path';
import type { CloudEvent } from '../../../core/hooks/index.ts';
import { definePipeline, type From, type Stream } from '../../../plugins/streams/index.ts';
import { defineApp } from '../../../runtime/app/index.ts';
import { Prng } from '../../simulation/prng.ts';
import { eventually } from '../../support/eventually.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { START_MS, TEN_SECONDS } from './support.ts';

const t = suite('scenario/streams/plain-records', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('plain-records');
const EVENTS = 1500;
const WAYS = ['plain', 'decoded'] as const;

interface Order {
  items: number[];
}

t.after(() => directory.remove());

/** It changes its value, and then sometimes throws. */
function total(order: Order): number {
  order.items.push(1);
  if (order.items[0] === 0) throw new RangeError('no items');
  return order.items.reduce((sum, one) => sum + one, 0);
}

const STREAMS: Record<string, (orders: Stream<Order>, out: string) => unknown> = {
  alone: (orders, out) => {
    const totals = orders.map(total);
    totals.scan((sum, one) => sum + one, 0).keep();
    totals.filter((_, { event }) => event.type === 'b').to(out);
  },
  merged: (orders, out) => {
    const byItem = orders.keyBy(({ items }) => (items[1] as number) % 3);
    byItem.map(total).window(TEN_SECONDS).aggregate({}).keep();
    byItem.to(out);
  },
};

function ordersWith(extension: object) {
  const prng = new Prng(1);
  return Array.from({ length: EVENTS }, (_, at) => {
    const time = new Date(START_MS + 1000 * at).toISOString();
    return {
      id: `order-${at}`,
      source: '/shop',
      type: prng.pick(['a', 'b']),
      time: prng.chance(0.1) ? time.replace('.000', '') : time,
      partitionkey: prng.pick(['ada', 'bob', 'cy', 'Köln']),
      data: { items: [prng.below(40), at] },
      ...extension,
    };
  });
}

const withoutWay = ({ way: _, ...event }: CloudEvent) => event;
const byId = (one: { readonly id: string }, other: { readonly id: string }) => one.id.localeCompare(other.id);

t('plain records lead to the same values, outputs and dead letters as decoded events', async () => {
  const names = Object.keys(STREAMS);
  const handlers = WAYS.flatMap((way) =>
    Object.entries(STREAMS).map(([name, steps]) =>
      definePipeline(`${name}-${way}`, (from: From) => void steps(from(way) as Stream<Order>, `${name}-${way}-out`)),
    ),
  );
  const topics = { plain: { partitions: 2 }, decoded: { partitions: 2 } };
  const config = { topics, ensemble: { dataDir: join(directory.path, 'data'), clientPort: null } };
  // The log hands on the events that it has just stored, so another app stores them.
  const sender = defineApp({ cwd: directory.path, config, log() {} });
  await sender.start();
  await sender.publish('plain', ordersWith({}));
  await sender.publish('decoded', ordersWith({ way: 'decoded' }));
  await sender.stop();

  const app = defineApp({ cwd: directory.path, handlers, config, log() {} });
  const resultsOf = async (pipeline: string) => {
    await app.catchUp(pipeline);
    const values = (await Array.fromAsync(app.states(pipeline))).map(({ key, state }) => [key, state]);
    const letters = (await app.deadLetters(pipeline)).map(({ event }) => withoutWay(event as CloudEvent)).sort(byId);
    const failed = new Set(letters.map(({ id }) => id));
    const sent = ordersWith({}).filter(
      ({ id, type }) => !failed.has(id) && (type === 'b' || pipeline.startsWith('merged')),
    );
    const outputs: CloudEvent[] = [];
    const reading = app.consume(`${pipeline}-out`, { group: 'check' }, (event) => void outputs.push(event)).subscribe();
    await eventually(() => outputs.length >= sent.length);
    reading.unsubscribe();
    return { values, letters, outputs: outputs.map(withoutWay).sort(byId) };
  };
  await app.start();
  try {
    const failing = ordersWith({}).filter(({ data }) => data.items[0] === 0);
    for (const name of names) {
      const plain = await resultsOf(`${name}-plain`);
      assert.equal(plain, await resultsOf(`${name}-decoded`), name);
      assert.ok(plain.values.length >= 3 && failing.length > 10, name);
      assert.equal(
        plain.letters.map(({ data }) => data),
        failing.sort(byId).map(({ data }) => data),
        name,
      );
    }
  } finally {
    await app.stop();
  }
});

t.run();
