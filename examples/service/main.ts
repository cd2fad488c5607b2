/** Every process runs this file. Its environment decides whether it is alone, a web process, a worker, or one of a cluster. */

import { serve } from '@hono/node-server';
import { Hono } from 'hono';
import { EMPTY, exhaustMap, interval, retry, switchMap } from 'rxjs';
import { defineApp } from 'threadkeeper';
import { runsOf } from 'threadkeeper/workflow';
import { z } from 'zod';
import { hash } from './hash.ts';
import { accepted, DEFAULTS, Settings, settings, uploads } from './model.ts';
import { pollPartner, writeReport } from './partner.ts';
import { pager, samples } from './plugins.ts';
import { quota } from './quota.ts';

const { PORT = 3000, ROLE, WORKER_URL, WORKER_PASSWORD } = process.env;
const app = defineApp({
  handlers: [quota, hash],
  plugins: [samples, pager],
  pipelines: ROLE !== 'web',
  remote: { url: WORKER_URL, password: WORKER_PASSWORD },
});
const hashes = runsOf(app, hash);
await app.start();

let current = DEFAULTS;
app.watch(settings).subscribe((value) => (current = value));

// The processes share this work. A key that is started twice has one job, so a repeat after a crash does no harm.
app
  .consume(accepted, { group: 'sealing', concurrency: 10 }, ({ data }) => hashes.start(data, { key: data.id }))
  .pipe(retry({ delay: 1000 }))
  .subscribe(({ key }) => console.log(`queued: ${key}`));

const polls$ = interval(1000).pipe(exhaustMap(pollPartner), retry());
app
  .leader('/notary/poller')
  .pipe(switchMap((isLeader) => (isLeader ? polls$ : EMPTY)))
  .subscribe();

const Member = z.object({ url: z.string() });
let members: readonly string[] = [];

const routes = new Hono()
  .put('/documents/:user/:name', async (c) => {
    if (!current.isOpen) return c.json('the notary is closed', 503);
    const { user, name } = c.req.param();
    const data = { id: `${user}/${name}`, text: await c.req.text() };
    const { isAccepted } = await app.request(uploads, { type: 'upload', partitionkey: user, data });
    return isAccepted ? c.json('accepted', 202) : c.json('your quota is used up', 429);
  })
  .get('/documents/:id{.+}', async (c) => c.json(await hashes.result(c.req.param('id'), { signal: c.req.raw.signal })))
  .patch('/settings', async (c) => {
    const changes: object = await c.req.json();
    return c.json(await app.set(settings, (now) => Settings.parse({ ...now, ...changes })));
  })
  .post('/reports', async (c) =>
    c.json(await app.lock('/notary/report', ({ signal, token }) => writeReport(token.zxid, signal))),
  )
  .get('/members', (c) => c.json(members))
  .onError((error, c) => c.json(error.message, error instanceof RangeError ? 404 : 500));

const server = serve({ fetch: routes.fetch, hostname: '127.0.0.1', port: Number(PORT) }, ({ port }) => {
  const url = `http://127.0.0.1:${port}`;
  app
    .members('/notary/members', { as: { url } })
    .subscribe((all) => (members = all.flatMap(({ data }) => Member.safeParse(data).data?.url ?? [])));
  console.log(`the notary is at ${url}`);
});
process.once('SIGTERM', () => server.close(() => app.stop()));
