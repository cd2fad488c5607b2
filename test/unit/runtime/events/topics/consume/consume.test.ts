import { firstValueFrom, of, partition, retry, take, toArray } from 'rxjs';
import { defineTopic, EventDataError } from 'threadkeeper';
import { type TestTopology, testTopology } from 'threadkeeper/testing';
import { PAYMENT } from '../../../../../support/schemas.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/topics/consume/consume');
const NEVER = new AbortController().signal;

let shop: TestTopology;
let calls: string[];

/** Each word is an event's data, and its first letter is the key. Digits have no key. */
const publish = (words: string) =>
  shop.publish(
    'orders',
    words.split(' ').map((data) => ({ type: 'order', data, ...(/^\d/.test(data) ? {} : { partitionkey: data[0] }) })),
  );

/** Notes its start, and takes 10 ms. */
async function slow(given: { readonly data?: unknown } | { readonly data?: unknown }[]): Promise<string> {
  const name = [given]
    .flat()
    .map(({ data }) => data)
    .join('+');
  calls.push(`${name}@${shop.clock.elapsedMs()}`);
  await shop.clock.wait(10, NEVER);
  return name;
}

t.before.each(async () => {
  shop = await testTopology({ topics: { orders: { propagator: { use: 'log', options: { partitions: 1 } } } } });
  calls = [];
});

t.after.each(() => shop.close());

t("calls run side by side up to the concurrency, and a key's events one after another", async () => {
  shop.consume('orders', { group: 'g', concurrency: 3 }, slow).subscribe();
  await publish('a1 a2 a3 b1 1 2 3');
  await shop.advance(100);
  assert.equal(calls, ['a1@0', 'b1@0', '1@0', 'a2@10', '2@10', '3@10', 'a3@20']);
});

t('a batch starts when it is full or its oldest event has waited, and shares no key with a running one', async () => {
  shop.consume('orders', { group: 'g', concurrency: 2, batch: { max: 2, ms: 50 } }, slow).subscribe();
  await publish('a1 a2 a3 b1 c1');
  await shop.advance(100);
  assert.equal(calls, ['a1+a2@0', 'b1+c1@0', 'a3@50']);
});

t(
  'after a rejection, running work is committed before the error, and retry gets the event before its successors',
  async () => {
    const failing = new Set<unknown>(['a1']);
    const work = (event: { readonly data?: unknown }) =>
      failing.delete(event.data)
        ? shop.clock.wait(1, NEVER).then(() => Promise.reject(new Error('away')))
        : slow(event);
    shop.consume('orders', { group: 'g', concurrency: 2 }, work).pipe(retry(1)).subscribe();
    await publish('a1 b1 a2');
    await shop.advance(100);
    assert.equal(calls, ['b1@0', 'a1@10', 'a2@20']);
    assert.match(shop.lines.join('\n'), /consumer g of topic orders has failed at the event at offset 0 .*: away/);
  },
);

t('a subscription after an unsubscribe waits for the running work, and does not repeat it', async () => {
  const first = shop.consume('orders', { group: 'g' }, slow).subscribe();
  await publish('a1 a2');
  first.unsubscribe();
  shop.consume('orders', { group: 'g' }, slow).subscribe();
  await shop.advance(100);
  assert.equal([calls, shop.lines], [['a1@0', 'a2@10'], []]);
});

t('an observable that the work returns is subscribed to, and gives the results', async () => {
  await publish('a1');
  const results$ = shop.consume('orders', { group: 'g' }, ({ data }) => of(`${data}!`, `${data}?`));
  const results: string[] = await firstValueFrom(results$.pipe(take(2), toArray()));
  assert.equal(results, ['a1!', 'a1?']);
});

t('an event that does not match is the error after the events before it, unless onInvalid takes it', async () => {
  const payments = defineTopic('orders', PAYMENT);
  await shop.publish(
    'orders',
    [100, 200, 'x', 300].map((cents) => ({ type: 'order', data: { cents } })),
  );
  const seen: unknown[] = [];
  const error = await shop
    .consume(payments, { group: 'g' }, async ({ data }) => data.euros)
    .forEach((euros) => void seen.push(euros))
    .catch((thrown: unknown) => thrown);
  assert.ok(error instanceof EventDataError);
  const onInvalid = () => seen.push('invalid');
  seen.push(await firstValueFrom(shop.consume(payments, { group: 'g', onInvalid }, ({ data }) => data.euros)));
  assert.equal(seen, [1, 2, 'invalid', 3]);
});

t('a new group starts where from says', async () => {
  await publish('a1 a2 a3');
  shop.consume('orders', { group: 'g', from: { offset: 2 } }, slow).subscribe();
  await shop.advance(100);
  assert.equal(calls, ['a3@0']);
});

t('a second subscriber gets an error that names share', async () => {
  const errors: unknown[] = [];
  for (const half of partition(shop.consume('orders', { group: 'g' }, slow), Boolean))
    half.subscribe({ error: (error) => errors.push(error) });
  await shop.advance(0);
  assert.is(errors.length, 1);
  assert.match(String(errors[0]), /a second subscriber.*share\(\)/);
});

t('a wrong option throws at once, and an unknown topic is logged', async () => {
  for (const [options, message] of [
    [{}, /expected options such as/],
    [{ group: 'g', ack: 'manual' }, /no option "ack"/],
    [{ group: 'g', concurrency: 0 }, /concurrency: expected a whole number from 1/],
    [{ group: 'g', batch: 500 }, /batch of consume needs an object/],
    [{ group: 'g', batch: { max: 500 } }, /batch.ms: expected/],
  ] as const)
    assert.throws(() => shop.consume('orders', JSON.parse(JSON.stringify(options)), slow), message);
  await firstValueFrom(shop.consume('typo', { group: 'g' }, slow)).catch(() => {});
  assert.match(shop.lines.join('\n'), /consumer g of topic typo cannot join its group: there is no topic typo/);
});

t.run();
