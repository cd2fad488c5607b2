/** The page as it is deployed: over TLS with a password, behind a proxy that ends TLS, and under the login of a host. */

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import type { Page } from 'playwright-core';
import { defineApp } from 'threadkeeper';
import { makeAuthority } from '../support/certificates.ts';
import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { browserSuite, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const t = browserSuite('page/protected');
const certificate = makeAuthority().issue('localhost');
/** The browser does not know the test's authority. */
const TRUSTING = { ignoreHTTPSErrors: true };
const AS_ANNA = { ...TRUSTING, httpCredentials: { username: 'anna', password: 'secret' } };
const handled: string[] = [];
const pipelines = [
  {
    name: 'billing',
    topic: 'orders',
    propagator: 'log',
    handler: ({ type }: { type: string }) => void handled.push(type),
  },
];
let looking: Looking;

t.before(async () => {
  looking = await Looking.begin();
});

t.after(() => looking.end());

async function listen(server: http.Server) {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  return { host: `127.0.0.1:${port}`, [Symbol.dispose]: () => server.close().closeAllConnections() };
}

async function pressPublish(page: Page, type: string): Promise<void> {
  await page.getByRole('button', { name: 'Publish event' }).click();
  await page.getByRole('textbox', { name: 'Type' }).fill(type);
  await page.getByRole('button', { name: 'Publish', exact: true }).click();
}

/** Loads a view that comes later, changes something, and gets an event through a stream. */
async function use(page: Page, name: string, publish: (type: string) => Promise<void>): Promise<void> {
  await page.getByRole('link', { name: 'Znodes' }).click();
  await page.getByRole('link', { name: 'zookeeper', exact: true }).waitFor();
  await page.getByRole('link', { name: 'Topics' }).click();
  await page.getByRole('link', { name: 'orders', exact: true }).click();
  await pressPublish(page, `${name}.typed`);
  await eventually(() => handled.includes(`${name}.typed`));
  await page.getByRole('row', { name: `${name}.typed` }).waitFor();
  const opened = page.waitForResponse(/events\.tail/);
  await page.getByRole('button', { name: 'Live' }).click();
  await opened;
  await publish(`${name}.streamed`);
  await page.getByRole('row', { name: `${name}.streamed` }).waitFor();
}

async function assertNeedsPassword(address: string): Promise<void> {
  const { request } = await looking.at('about:blank', TRUSTING);
  for (const path of ['', 'api/dashboard']) assert.is((await request.get(address + path)).status(), 401);
}

t('over TLS, the page works with its password, and not without it', async () => {
  const directory = makeTemporaryDirectory('page-tls');
  const [tlsKeyFile, tlsCertFile] = [join(directory.path, 'server.key'), join(directory.path, 'server.crt')];
  writeFileSync(tlsKeyFile, certificate.key);
  writeFileSync(tlsCertFile, certificate.cert);
  const ui = { port: 0, password: 'secret', tls: true };
  const { runtime, address } = await servePage({ ensemble: { ui, tlsKeyFile, tlsCertFile }, pipelines });
  try {
    assert.match(address, /^https:/);
    await assertNeedsPassword(address);
    const page = await looking.at(address, AS_ANNA);
    await use(page, 'tls', (type) => runtime.publish('orders', { type }));
    await page.context().close();
  } finally {
    await runtime.close();
    directory.remove();
  }
});

t('behind a proxy that ends TLS and has a prefix, the page works with its password, and not without it', async () => {
  const { runtime, address } = await servePage({ ensemble: { ui: { port: 0, password: 'secret' } }, pipelines });
  using proxy = await listen(
    https.createServer(certificate, (request, response) => {
      const { url = '', method } = request;
      const headers = { ...request.headers, 'x-forwarded-proto': 'https' };
      const upstream = http.request(
        address,
        { path: url.slice('/ops'.length), method, headers, agent: false },
        (reply) => {
          response.writeHead(reply.statusCode ?? 502, reply.headers).flushHeaders();
          pipeline(reply, response).catch(() => {}); // the browser has left
        },
      );
      pipeline(request, upstream).catch(() => response.destroy());
      upstream.on('error', () => response.destroy());
    }),
  );
  try {
    await assertNeedsPassword(`https://${proxy.host}/ops/`);
    const page = await looking.at(`https://${proxy.host}/ops/`, AS_ANNA);
    await use(page, 'proxy', (type) => runtime.publish('orders', { type }));
    await page.context().close();
  } finally {
    await runtime.close();
  }
});

t("under a host's login, the page works for a logged-in user, and changes nothing after a logout", async () => {
  const app = defineApp({ config: { ensemble: { inMemory: true }, pipelines }, log() {} });
  const sessions = new Set<string | null>();
  const route = app.page({
    base: '/admin/jobs',
    authorize: ({ headers, url }) =>
      sessions.has(headers.get('cookie')) || Response.redirect(new URL('/login', url), 303),
  });
  const login = (method: string): Response => {
    const form = '<form method="post"><button>Log in</button></form>';
    if (method === 'GET') return new Response(form, { headers: { 'content-type': 'text/html' } });
    sessions.add('session=anna');
    return new Response(null, {
      status: 303,
      headers: { 'set-cookie': 'session=anna; HttpOnly', location: '/admin/jobs/' },
    });
  };
  using site = await listen(
    http.createServer(async (request, response) => {
      const { url = '', method = 'GET' } = request;
      const headers = Object.entries(request.headers).map(([name, value]): [string, string] => [name, String(value)]);
      const body = method === 'POST' ? await buffer(request).catch(() => null) : null;
      const reply =
        url === '/login'
          ? login(method)
          : await route(new Request(`http://${site.host}${url}`, { method, headers, body }));
      response.writeHead(reply.status, Object.fromEntries(reply.headers)).flushHeaders();
      await pipeline(reply.body ?? [], response).catch(() => {}); // the browser has left
    }),
  );
  try {
    const page = await looking.at(`http://${site.host}/admin/jobs/`);
    await page.getByRole('button', { name: 'Log in' }).click();
    await use(page, 'mounted', (type) => app.publish('orders', { type }));
    sessions.clear();
    await pressPublish(page, 'mounted.refused');
    await page.getByRole('dialog').getByText('log in').waitFor();
    await app.catchUp('billing');
    assert.not.ok(handled.includes('mounted.refused'));
    await page.context().close();
  } finally {
    await app.stop();
  }
});

t.run();
