/**
 * An event that cannot be handled: its key is parked, the cause is fixed, and the key continues.
 *
 * Ada's second order has no price, so it waits, and her third order behind it. Bob's orders are handled. Once the price is known, the
 * key is released and everything is handled in order.
 * Run it: node dist/examples/05-poison-events.js
 */

import { filter, firstValueFrom, map } from 'rxjs';
import { start } from 'threadkeeper';

const use = new URL('./plugins/cashier.js', import.meta.url).href;
const handler = { use, threads: 0, onPoison: 'park', retry: { attempts: 2, delayMs: 10 } };
const runtime = await start({
  config: {
    ensemble: { clientPort: 0, inMemory: true },
    pipelines: [{ name: 'till', topic: 'orders', handler }],
  },
});

const order = (partitionkey: string, data: string) => ({ type: 'order', partitionkey, data });
await runtime.publish('orders', [order('ada', 'tea'), order('ada', 'cake'), order('bob', 'tea'), order('ada', 'tea')]);

const paidBy = (guest: string, sum: number) =>
  firstValueFrom(
    runtime.watch(`/till/${guest}`).pipe(
      map(({ data }) => JSON.parse(data?.toString() || '{}')),
      filter(({ paid }) => paid === sum),
    ),
  );
console.log('bob', await paidBy('bob', 2));
while (runtime.pipelines.parked('till').length === 0) await new Promise((resolve) => setTimeout(resolve, 10));
for (const { key, waiting, letter } of runtime.pipelines.parked('till')) {
  console.log(`${key}: ${waiting} orders wait: ${letter.cause.message}`);
}

await runtime.publish('orders', [{ type: 'price', subject: 'cake', data: 5 }]);
await runtime.pipelines.release({ pipeline: 'till', key: 'ada' });
console.log('ada', await paidBy('ada', 9));

await runtime.close();
