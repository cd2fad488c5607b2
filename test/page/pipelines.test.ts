/** The graph, one pipeline with its events, state and timers, the events of a topic, schemas, and the members of a group. */

import { Kafka, logLevel } from 'kafkajs';
import type { Page } from 'playwright-core';
import { defineHandler } from '../../core/hooks/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, type Served, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const pipelines = browserSuite('page/pipelines');

const HOUR_MS = 3_600_000;
const ORDERS = 60;
const LOG = { use: 'log', options: { partitions: 3 } };

let finish = (): void => undefined;
const finished = new Promise<void>((resolve) => {
  finish = resolve;
});

const customers = defineHandler({
  name: 'customers',
  state: true,
  create: () => ({
    handle: ({ id }) => ({
      state: { last: id },
      timers: { unpaid: { afterMs: HOUR_MS } },
      events: [{ topic: 'mail', event: { type: 'receipt' } }],
    }),
    onTimer: () => undefined,
  }),
});

async function work({ type }: { readonly type: string }): Promise<void> {
  if (type === 'slow') await finished;
  if (type === 'flaky') throw new Error('status 503');
}

let isFixed = false;
function strict(): void {
  if (!isFixed) throw new Error('no such account');
}

let looking: Looking;
let served: Served;

pipelines.before(async () => {
  const retry = { attempts: 5, delayMs: HOUR_MS, maxDelayMs: HOUR_MS };
  served = await servePage({
    ensemble: { kafkaPort: 0, kafkaInitialRebalanceDelayMs: 0 },
    schemas: { orders: { schema: { type: 'object', required: ['item'] } } },
    pipelines: [
      { name: 'customers', topic: 'orders', propagator: LOG, handler: { use: customers } },
      { name: 'mailer', topic: 'mail', propagator: LOG, handler: { use: () => undefined } },
      {
        name: 'worker',
        topic: 'jobs',
        propagator: LOG,
        handler: { use: work, concurrency: 4, timeoutMs: HOUR_MS, retry },
      },
      { name: 'ledger', topic: 'bookings', handler: { use: strict, onPoison: 'park', retry: { attempts: 1 } } },
    ],
  });
  await served.runtime.pipelines.pause('mailer');
  const orders = Array.from({ length: ORDERS }, (_, at) => {
    const type = at === 7 ? 'order.cancelled' : 'order.created';
    return { id: `o-${at}`, type, partitionkey: 'ada', data: { item: at === 3 ? 'Teapot' : 'cup' } };
  });
  await served.runtime.publish('orders', orders);
  await served.runtime.publish('orders', {
    id: 'b-1',
    type: 'order.created',
    partitionkey: 'ada',
    data: { item: 'cup' },
  });
  await eventually(() => served.runtime.pipelines.status().pipelines[0]?.handled === ORDERS + 1);
  looking = await Looking.begin();
});

pipelines.after(async () => {
  finish();
  await looking.end();
  await served.runtime.stop();
});

async function look(view: string, check: (page: Page) => Promise<void>, options = {}): Promise<void> {
  const page = await looking.at(`${served.address}#/${view}`, options);
  try {
    await check(page);
  } finally {
    await page.context().close();
  }
}

function row(page: Page, name: string | RegExp): Promise<void> {
  return page.getByRole('row', { name }).waitFor();
}

pipelines('the graph connects a handler to the topic that it emits to, and counts leave out transaction markers', () =>
  look('pipelines', async (page) => {
    await page.locator('[data-edge="pipeline:customers topic:mail"]').waitFor({ state: 'attached' });
    await page.getByRole('link', { name: /^mailer Paused .* 61 waiting/ }).waitFor();
    await page.getByRole('navigation').getByRole('link', { name: 'Topics' }).click();
    await row(page, /^mail event log .* 3 61$/);
    const mail = (await served.runtime.topics()).find(({ topic }) => topic === 'mail');
    assert.ok((mail?.partitions.reduce((sum, { highWater }) => sum + highWater, 0) ?? 0) > 61, 'there are markers');
  }),
);

pipelines('a pipeline lists its running, retrying and delayed events, and cancels one', async () => {
  await served.runtime.publish('jobs', [
    { id: 'j-1', type: 'slow', partitionkey: 'a' },
    { id: 'j-2', type: 'flaky', partitionkey: 'b' },
    { id: 'j-3', type: 'later', partitionkey: 'c', notbefore: new Date(Date.now() + 3 * HOUR_MS).toISOString() },
  ]);
  const check = async (page: Page): Promise<void> => {
    await row(page, /^j-1 slow a .* ago 1 Cancel$/);
    await page.getByRole('link', { name: 'Delayed 1' }).click();
    await row(page, /^j-3 later c .* in 3 h/);
    await page.getByRole('button', { name: 'Cancel' }).click();
    await page.getByText('No event is delayed.').waitFor();
    await page.getByRole('link', { name: 'Retrying 1' }).click();
    await row(page, /^j-2 flaky b .* 2 status 503 Cancel$/);
    await assertAccessible(page);
    await page.getByRole('link', { name: 'j-2' }).click();
    await page.getByRole('region', { name: 'Events of jobs' }).getByRole('button', { name: 'j-2' }).waitFor();
  };
  await look('pipelines?name=worker&tab=running', check, { colorScheme: 'dark' });
});

pipelines('a parked event shows its error, and can be retried', async () => {
  await served.runtime.publish('bookings', { type: 'booking', partitionkey: 'ada' });
  await eventually(() => served.runtime.pipelines.parked('ledger').length === 1);
  await look('pipelines?name=ledger', async (page) => {
    await row(page, /^ada its key 1 .* no such account/);
    isFixed = true;
    await page.getByRole('button', { name: 'Retry' }).click();
    await eventually(() => served.runtime.pipelines.status().pipelines[3]?.handled === 1);
  });
});

pipelines('a key shows its state and timers, also on a phone', async () => {
  const check = async (page: Page): Promise<void> => {
    await page.getByRole('region', { name: 'State' }).getByRole('link', { name: 'ada' }).click();
    await page.getByRole('region', { name: 'State in customers' }).getByText('"last": "b-1"').waitFor();
    assert.is(await page.evaluate('document.documentElement.scrollWidth'), 380);
    await page.goBack();
    await page.getByRole('searchbox', { name: 'Key' }).fill('ada');
    await page.getByRole('region', { name: 'State of ada' }).getByText('"last": "b-1"').waitFor();
    await row(page, /^unpaid ada .* in \d+ min/);
    await assertAccessible(page);
    assert.is(await page.evaluate('document.documentElement.scrollWidth'), 380);
    await page.getByRole('searchbox', { name: 'Key' }).fill('nobody');
    await page.getByText('This key has no state.').waitFor();
  };
  await look('pipelines?name=customers', check, { viewport: { width: 380, height: 800 } });
});

pipelines('events come newest first, in pages, and are found by ID, type, key and content', () =>
  look('topics?topic=orders', async (page) => {
    const ids = page.getByRole('region', { name: 'Events of orders' }).getByRole('button');
    await page.getByText('50 events shown').waitFor();
    assert.equal((await ids.allTextContents()).slice(0, 3), ['b-1', 'o-59', 'o-58']);
    await page.getByRole('button', { name: 'Load older events' }).click();
    await page.getByText('61 events shown').waitFor();
    for (const [field, text, expected] of [
      ['ID (exact)', 'o-1', 'o-1'],
      ['Type', 'cancel', 'o-7'],
      ['Content', 'teapot', 'o-3'],
      ['Key (exact)', 'ad', ''],
      ['Everything', 'B-1', 'b-1'],
    ] as const) {
      await page.getByRole('searchbox', { name: 'Search' }).fill(text);
      await page.getByRole('combobox', { name: 'In', exact: true }).selectOption(field);
      await page.getByRole('row', { name: expected === '' ? 'No event matches.' : ` ${expected} order.` }).waitFor();
      await page.getByText(`${expected === '' ? '0 events' : '1 event'} shown, 61 searched`).waitFor();
    }
    await assertAccessible(page);
  }),
);

pipelines('the form publishes an event, and says why it cannot', () =>
  look('topics?topic=orders&search=bob&field=key', async (page) => {
    await page.getByRole('button', { name: 'Publish event' }).click();
    await page.getByRole('textbox', { name: 'Type' }).fill('order.created');
    await page.getByRole('textbox', { name: 'Key' }).fill('bob');
    const publish = async (data: string): Promise<void> => {
      await page.getByRole('textbox', { name: 'Data' }).fill(data);
      await page.getByRole('button', { name: 'Publish', exact: true }).click();
    };
    for (const [data, problem] of [
      ['{ item', 'not valid JSON'],
      ['{ "item": 12345678901234567891 }', 'would be rounded'],
      ['{}', 'does not match the schema'],
    ] as const) {
      await publish(data);
      await page.getByRole('alert').getByText(problem).waitFor();
    }
    await assertAccessible(page);
    await publish('{ "item": "spoon" }');
    await row(page, /order\.created bob {"item":"spoon"}/);
  }),
);

pipelines('a schema shows its topic and its text', () =>
  look('schemas', async (page) => {
    await row(page, 'orders-value JSON Schema orders BACKWARD 1');
    await page.getByRole('link', { name: 'orders-value' }).click();
    await page.getByRole('region', { name: 'Schema' }).getByText('"required"').waitFor();
    await assertAccessible(page);
  }),
);

pipelines('the group of a Kafka client shows its members and their partitions', async () => {
  const [{ kafkaPort = 0 } = {}] = (await served.runtime.status()).replicas;
  const kafka = new Kafka({ clientId: 'shop-web', brokers: [`127.0.0.1:${kafkaPort}`], logLevel: logLevel.NOTHING });
  const consumer = kafka.consumer({ groupId: 'analytics', maxWaitTimeInMs: 100 });
  try {
    await consumer.connect();
    await consumer.subscribe({ topic: 'orders' });
    await consumer.run({ eachMessage: async () => undefined });
    await look('groups', async (page) => {
      await row(page, /^analytics orders consumers 1 /);
      await page.getByRole('link', { name: 'analytics' }).click();
      await row(page, /^shop-web .*127\.0\.0\.1.* orders\/0, orders\/1, orders\/2$/);
      await assertAccessible(page);
    });
  } finally {
    await consumer.disconnect();
  }
});

pipelines('the charts have what happened before the page was opened', async () => {
  const history = async () =>
    (await (await fetch(`${served.address}api/pipelines.history`)).json()) as { handled: number[] };
  await served.runtime.publish('bookings', { type: 'booking' });
  const isRecorded = ({ handled }: { handled: number[] }) => handled.length >= 2 && handled.some((rate) => rate > 0);
  await eventually(async () => isRecorded(await history()), { everyMs: 200 });
  await look('pipelines', (page) =>
    page.getByRole('img', { name: /^Events per second: ([2-9]|\d\d+) samples/ }).waitFor(),
  );
});

pipelines.run();
