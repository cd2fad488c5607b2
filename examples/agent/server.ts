/** The app, and its routes. Every key begins with the caller's tenant. */

import { serve } from '@hono/node-server';
import { serveStatic } from '@hono/node-server/serve-static';
import { type Context, Hono } from 'hono';
import { defineApp, EventFormatError, RequestError, type TopicRef } from 'threadkeeper';
import type { WorkflowRun } from 'threadkeeper/workflow';
import { agent, chat, chats } from './chat.ts';
import { document, documents, schedule, schedules, section } from './jobs.ts';
import { ADMIN_TOKEN, isAdmin, tenantOf } from './stand-ins.ts';

const remote = { url: process.env.WORKER_URL, password: process.env.WORKER_PASSWORD };
const app = defineApp({ handlers: [chat, agent, document, section, schedule], remote });
const page = app.page({ base: '/admin', authorize: isAdmin });

const keyOf = (c: Context) => [tenantOf(c), c.req.param('name'), c.req.param('turn')].filter(Boolean).join('/');
const send = (how: 'publish' | 'request', topic: TopicRef, type: string) => async (c: Context) => {
  await app[how](topic, { type, partitionkey: keyOf(c), data: await c.req.json() });
  return c.body(null, 202);
};

const routes = new Hono()
  .put('/chats/:name', send('request', chats, 'asked'))
  .put('/chats/:name/schedule', send('request', schedules, 'set'))
  .put('/chats/:name/:turn/decision', send('publish', 'questions', 'decide'))
  .put('/chats/:name/:turn/stop', send('publish', 'questions', 'stop'))
  .get('/chats/:name/:turn/stream', (c) => app.streamResponse('agent', keyOf(c), c.req.raw))
  .get('/chats/:name', async (c) => {
    const turns = [];
    for await (const { value } of app.entries('chat', keyOf(c), { reverse: true, limit: 100 })) turns.unshift(value);
    return c.json(turns);
  })
  .put('/documents/:name', send('publish', documents, 'added'))
  .get('/documents/:name', async (c) => {
    const run = await app.stateOf<WorkflowRun>('document', keyOf(c));
    const sections = await app.countStates('section', { prefix: `${keyOf(c)}/`, by: 'status' });
    return c.json({ status: run?.status, sections, summaries: run?.result });
  })
  .delete('/account', async (c) => c.json(await app.erase({ prefix: `${tenantOf(c)}/` })))
  .all('/admin/*', (c) => page(c.req.raw))
  .use(serveStatic({ root: 'public' }))
  .onError((error, c) => {
    console.error(error.message);
    const isRefused = error instanceof RequestError && error.reason === 'dead-letter';
    return c.text(
      error.message,
      isRefused || error instanceof EventFormatError || error instanceof SyntaxError ? 400 : 503,
    );
  });

await app.start();
serve({ fetch: routes.fetch, hostname: '127.0.0.1', port: Number(process.env.PORT ?? 3000) }, ({ port }) =>
  console.log(`the chat is at http://127.0.0.1:${port} and the runs are at /admin (admin, ${ADMIN_TOKEN})`),
);
