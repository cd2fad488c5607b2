/** The page behind a reverse proxy with a path prefix, which replaces the host as nginx does by default. */

import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { pipeline } from 'node:stream';
import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { browserSuite, type Served, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const proxied = browserSuite('page/proxy');

const PREFIX = '/tools/threadkeeper';

let looking: Looking;
let served: Served;

proxied.before(async () => {
  served = await servePage({
    propagator: 'memory',
    pipelines: [{ name: 'billing', topic: 'orders', handler: { use: () => undefined } }],
  });
  looking = await Looking.begin();
});

proxied.after(async () => {
  await looking.end();
  await served.runtime.close();
});

async function startProxy(prefix: 'strips' | 'keeps') {
  const target = new URL(served.address);
  const outside: string[] = [];
  const server = http.createServer((request, response) => {
    const { url = '', method } = request;
    if (!url.startsWith(PREFIX)) {
      outside.push(url);
      return void response.writeHead(404).end();
    }
    const path = prefix === 'keeps' ? url : url.slice(PREFIX.length) || '/';
    const headers = { ...request.headers, host: target.host };
    const upstream = http.request(target, { path, method, headers, agent: false }, (reply) => {
      pipeline(reply, response.writeHead(reply.statusCode ?? 502, reply.headers), () => undefined);
    });
    upstream.on('error', () => response.destroy());
    response.on('close', () => upstream.destroy());
    request.pipe(upstream);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const close = async (): Promise<void> => {
    server.close().closeAllConnections();
    await once(server, 'close');
  };
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}${PREFIX}`, outside, close };
}

for (const prefix of ['strips', 'keeps'] as const) {
  proxied(`the page loads, publishes and streams through a proxy that ${prefix} its prefix`, async () => {
    const proxy = await startProxy(prefix);
    const page = await looking.at(`${proxy.url}/`);
    try {
      await page.locator('canvas').first().waitFor();
      await page.getByRole('region', { name: 'Graph' }).getByRole('link', { name: 'orders' }).click();
      await page.getByRole('button', { name: 'Publish event' }).click();
      await page.getByRole('textbox', { name: 'Type' }).fill(`proxy.${prefix}`);
      await page.getByRole('button', { name: 'Publish', exact: true }).click();
      await page.getByText('Published 1 event.').waitFor();
      // A topic in memory shows only what is published once the stream is open.
      const isStreamed = async (): Promise<boolean> => {
        await served.runtime.publish('orders', { type: 'streamed' });
        return (await page.getByRole('row', { name: 'streamed' }).count()) > 0;
      };
      await eventually(isStreamed, { everyMs: 200 });
      assert.equal(proxy.outside, []);
      await page.goto(`${proxy.url}#/topics`, { waitUntil: 'commit' }).catch(() => undefined); // it redirects itself
      await page.getByRole('heading', { name: 'Topics' }).waitFor();
      assert.is(page.url(), `${proxy.url}/#/topics`);
    } finally {
      await page.context().close();
      await proxy.close();
    }
  });
}

proxied.run();
