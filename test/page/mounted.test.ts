/** `app.page` in a browser, behind a server that removes final slashes as Next.js does. */

import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { defineApp } from 'threadkeeper';
import { assert } from '../support/suite.ts';
import { browserSuite, confirm } from './browser.ts';
import { Looking } from './looking.ts';
import { orderRuns, placeOrders } from './order-runs.ts';

const t = browserSuite('page/mounted');
const { carrier, pipeline: orders } = orderRuns();
const pipelines = [{ name: 'billing', topic: 'payments', handler: () => {} }, orders];
const app = defineApp({ config: { ensemble: { inMemory: true }, pipelines }, log() {} });
const route = app.page({ base: '/admin/jobs', authorize: () => true });
let looking: Looking;

const server = http.createServer(async (request, response) => {
  const { url = '', method = 'GET' } = request;
  if (url.endsWith('/')) return void response.writeHead(308, { location: url.slice(0, -1) }).end();
  const headers = Object.entries(request.headers).map(([name, value]): [string, string] => [name, String(value)]);
  const body = method === 'POST' ? await buffer(request).catch(() => null) : null;
  const reply = await route(new Request(`http://localhost${url}`, { method, headers, body }));
  response.writeHead(reply.status, Object.fromEntries(reply.headers)).flushHeaders();
  await pipeline(reply.body ?? [], response).catch(() => {}); // the browser has left
});

t.before(async () => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  looking = await Looking.begin();
});

t.after(async () => {
  await looking.end();
  server.close().closeAllConnections();
  await app.stop();
});

t(
  'the page loads, publishes once despite a lost response, and shows the event at an address without a final slash',
  async () => {
    const page = await looking.at(`http://127.0.0.1:${(server.address() as AddressInfo).port}/admin/jobs/`);
    await page.getByRole('region', { name: 'Graph' }).getByRole('link', { name: 'payments' }).click();
    await page.getByRole('button', { name: 'Publish event' }).click();
    await page.getByRole('textbox', { name: 'Type' }).fill('mounted');
    await page.route('**/events.produce', (route) => route.fetch().then(() => route.abort()), { times: 1 });
    await page.getByRole('button', { name: 'Publish', exact: true }).click();
    await page.getByRole('dialog').getByText('not responding').waitFor();
    await page.getByRole('button', { name: 'Publish', exact: true }).click();
    await page.getByText('Published 1 event').waitFor();
    await page.getByRole('row', { name: 'mounted' }).waitFor();
    await app.catchUp('billing');
    assert.is((await app.statusOf('billing')).handled, 1);
    assert.is(new URL(page.url()).pathname, '/admin/jobs');
  },
);

t('it lists a held run, and retries it', async () => {
  await placeOrders(app, { tea: 'carrier' });
  const page = await looking.at(`http://127.0.0.1:${(server.address() as AddressInfo).port}/admin/jobs#/runs`);
  carrier.isUp = true;
  await confirm(page, 'Retry');
  await page.getByRole('row', { name: 'tea "carrier" Done' }).waitFor();
  assert.equal(carrier.shipped, ['tea']);
});

t.run();
