/** Every view in light and dark mode and on a phone, with hostile text, large values, many znodes and many topics. */

import type { Page } from 'playwright-core';
import { plainRecord } from '../../core/hooks/index.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, type Served, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const views = browserSuite('page/views');

const HOSTILE = '<img src=x onerror=alert(1)>';
const CHILDREN = 100_000;
const VIEWS = [
  'pipelines',
  'runs',
  'topics',
  'tables',
  'groups',
  'letters',
  'schemas',
  'schedules',
  'tree',
  'sessions',
  'replicas',
  'config',
  'log',
];

let looking: Looking;
let served: Served;

views.before(async () => {
  served = await servePage({
    ensemble: { maxFrameBytes: 16 << 20 },
    znodes: { '/config': 'initial' },
    pipelines: [
      { name: 'orders', topic: 'orders', propagator: { use: 'log' }, handler: { use: 'log', threads: 0 } },
      { name: 'nightly', topic: 'jobs', generator: { use: 'cron', options: { schedule: '0 3 * * *' } } },
    ],
  });
  looking = await Looking.begin();
});

views.after(async () => {
  await looking.end();
  await served.runtime.close();
});

async function open(view: string, options = {}): Promise<Page> {
  return await looking.at(`${served.address}#/${view}`, options);
}

views('the files of the first view are small', async () => {
  const page = await looking.at('about:blank');
  let bytes = 0;
  const session = await page.context().newCDPSession(page);
  await session.send('Network.enable');
  // How often the page polls meanwhile depends on the machine.
  const files = new Set<string>();
  session.on('Network.requestWillBeSent', ({ requestId, request }) => {
    if (request.method === 'GET') files.add(requestId);
  });
  session.on('Network.loadingFinished', ({ requestId, encodedDataLength }) => {
    if (files.has(requestId)) bytes += encodedDataLength;
  });
  await page.goto(`${served.address}#/overview`);
  await page.getByText('1 of 1 replicas serving').waitFor();
  await page.locator('canvas').first().waitFor();
  assert.ok(bytes < 150_000, `${bytes} bytes came over the network`);
  await page.context().close();
});

views('nothing serious keeps anybody from using a view, in light, dark and on a phone', async () => {
  for (const options of [
    { colorScheme: 'light' },
    { colorScheme: 'dark' },
    { viewport: { width: 380, height: 800 } },
  ]) {
    const page = await open('overview', options);
    for (const view of VIEWS) {
      await page.goto(`${served.address}#/${view}`);
      await page.getByRole('heading', { level: 1 }).waitFor();
      await page.waitForLoadState('networkidle');
      await assertAccessible(page);
    }
    await page.context().close();
  }
});

views('text of users stays text, whatever it looks like', async () => {
  const client = served.runtime.client();
  await client.create(`/=1+1 ${HOSTILE.replace('/', '')}`, HOSTILE);
  await served.runtime.publish('orders', [{ type: HOSTILE, partitionkey: HOSTILE, data: HOSTILE }]);
  const page = await open('topics?topic=orders');
  page.on('dialog', () => assert.unreachable('the text was run as a script'));
  await page.getByRole('row', { name: HOSTILE }).getByRole('button').click();
  await page.getByRole('dialog').getByRole('region', { name: 'Event' }).getByText(HOSTILE).waitFor();
  assert.is(await page.locator('img').count(), 0);
  await page.goto(`${served.address}#/tree`);
  await page.getByRole('link', { name: '=1+1' }).click();
  await page.getByRole('region', { name: 'Data' }).getByText(HOSTILE).waitFor();
  assert.is(await page.locator('img').count(), 0);
  await page.context().close();
});

views('a record shows whether it is text, bytes or a tombstone, and its headers', async () => {
  const values = ['tea', Buffer.from([0, 49]), null];
  await served.runtime.publish(
    'orders',
    values.map((value) => plainRecord({ key: 'shown', value, headers: { tenant: HOSTILE } })),
  );
  const page = await open('topics?topic=orders');
  const events = page.getByRole('region', { name: 'Events of orders' });
  for (const kind of ['text', 'bytes, base64']) await events.getByText(kind, { exact: true }).waitFor();
  await events.getByRole('row', { name: 'tombstone' }).getByRole('button').click();
  await page
    .getByRole('region', { name: 'Headers' })
    .getByRole('row', { name: `tenant ${HOSTILE}` })
    .waitFor();
  await page.context().close();
});

views('a value of five megabytes shows its beginning, and comes whole as a download', async () => {
  await served.runtime.client({ frameBytesMax: 16 << 20 }).create('/large', Buffer.alloc(5 << 20, 'ä'));
  const page = await open('tree?path=/large');
  await page.getByText('Only the beginning is shown.').waitFor();
  const downloading = page.waitForEvent('download');
  await page.getByRole('link', { name: 'Download 5 MiB' }).click();
  const chunks: Buffer[] = [];
  for await (const chunk of await (await downloading).createReadStream()) chunks.push(chunk);
  assert.is(Buffer.concat(chunks).length, 5 << 20);
  await page.context().close();
});

views('a hundred thousand children come in pages, and are found by a part of their names', async () => {
  const client = served.runtime.client();
  await client.create('/many');
  for (let at = 0; at < CHILDREN; at += 1000) {
    await client.multi(
      Array.from(
        { length: 1000 },
        (_, index) => ({ type: 'create', path: `/many/n${at + index}`, data: null }) as const,
      ),
    );
  }
  const page = await open('tree?path=/many');
  await page.getByText('1 to 100 of 100,000').waitFor();
  await page.getByRole('button', { name: 'Next' }).click();
  await page.getByText('101 to 200 of 100,000').waitFor();
  await page.getByRole('searchbox', { name: 'Filter by name' }).fill('n77777');
  await page.getByRole('link', { name: 'n77777', exact: true }).click();
  await page.getByRole('heading', { name: 'Data' }).waitFor();
  await page.context().close();
});

views('a thousand topics are shown in part, and found by a part of their names', async () => {
  const pipelines = Array.from({ length: 1000 }, (_, index) => ({ name: `p${index}`, topic: `topic-${index}` }));
  const { runtime, address } = await servePage({ pipelines });
  try {
    const page = await looking.at(`${address}#/overview`);
    await page.getByRole('link', { name: '1,000 topics' }).click();
    await page.getByText('The first 500 of 1,000').waitFor();
    await page.getByRole('searchbox', { name: 'Filter by name' }).fill('topic-777');
    await page.getByRole('link', { name: 'topic-777', exact: true }).click();
    await page.getByRole('heading', { name: 'topic-777' }).waitFor();
    await page.context().close();
  } finally {
    await runtime.close();
  }
});

views.run();
