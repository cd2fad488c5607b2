/** Adds jobs and asks about them. It never runs one, and takes uploads while the worker is down. */

import { randomUUID } from 'node:crypto';
import { Server } from 'node:net';
import { serve } from '@hono/node-server';
import { type Context, Hono } from 'hono';
import { basicAuth } from 'hono/basic-auth';
import { HTTPException } from 'hono/http-exception';
import { defineApp, EventDataError } from 'threadkeeper';
import { type RunPhase, runsOf } from 'threadkeeper/workflow';
import { handlers, thumbnails } from './jobs.ts';

const { PORT = 3000, ADMIN_TOKEN = randomUUID() } = process.env;
const app = defineApp({ handlers, pipelines: false });
const jobs = runsOf(app, thumbnails);
// `basicAuth` below guards it.
const page = app.page({ base: '/admin/page', authorize: () => true });
const keyOf = (c: Context) => `${c.req.param('user')}/${c.req.param('photo')}`;
/** An import can wait for the photos that somebody is looking at. */
const IMPORT = { priority: 5, delayMs: 60_000, attempts: 10 };

const routes = new Hono()
  .put('/photos/:user/:photo', async (c) => c.json(await jobs.start(await c.req.json(), { key: keyOf(c) }), 202))
  .put('/imports/:user/:photo', async (c) =>
    c.json(await jobs.start(await c.req.json(), { key: keyOf(c), ...IMPORT }), 202),
  )
  .get('/photos/:user/:photo', async (c) => c.json((await jobs.result(keyOf(c), { signal: c.req.raw.signal })).files))
  .get('/photos/:user/:photo/progress', (c) => jobs.streamResponse(keyOf(c), c.req.raw))
  .delete('/photos/:user/:photo', (c) => jobs.cancel(keyOf(c)).then(() => c.json('cancelled')))
  .use('/admin/*', basicAuth({ username: 'admin', password: ADMIN_TOKEN }))
  .get('/admin/counts', async (c) => c.json(await jobs.counts({ by: 'phase' })))
  .put('/admin/pause', (c) => jobs.pause().then(() => c.json('paused')))
  .put('/admin/resume', (c) => jobs.resume().then(() => c.json('running')))
  .put('/admin/empty', async (c) => c.json(await jobs.cancel({ keepRunning: true })))
  .put('/admin/retry', async (c) => c.json(await jobs.retry({ phase: 'failed' })))
  .get('/admin/jobs/:phase', async (c) => {
    const found = [];
    for await (const { key, run } of jobs.list({ phase: c.req.param('phase') as RunPhase }))
      if (found.push({ key, error: run.error }) === 100) break;
    return c.json(found);
  })
  .all('/admin/page/*', (c) => page(c.req.raw))
  .onError((error, c) => {
    if (error instanceof HTTPException) return error.getResponse();
    return c.json(error.message, error instanceof EventDataError ? 400 : error instanceof RangeError ? 404 : 500);
  });

await app.start();
const server = serve({ fetch: routes.fetch, hostname: '127.0.0.1', port: Number(PORT) }, ({ port }) =>
  console.log(`the library is at http://127.0.0.1:${port} (admin, ${ADMIN_TOKEN})`),
);
process.once('SIGTERM', () => {
  // server.close() would also drop a connection whose request has not arrived yet.
  Server.prototype.close.call(server, () => app.stop());
  setInterval(() => 'closeIdleConnections' in server && server.closeIdleConnections(), 1000).unref();
});
