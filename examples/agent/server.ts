/** The app, and its routes. Every key begins with the caller's tenant. */

import { serve } from '@hono/node-server';
import { serveStatic } from '@hono/node-server/serve-static';
import { type Context, Hono } from 'hono';
import { defineApp, EventFormatError, RequestError, type TopicRef } from 'threadkeeper';
import { runsOf } from 'threadkeeper/workflow';
import { agent, chat, chats } from './chat.ts';
import { document, schedule, schedules, section } from './jobs.ts';
import { ADMIN_TOKEN, isAdmin, priorityOf, tenantOf } from './stand-ins.ts';

const remote = { url: process.env.WORKER_URL, password: process.env.WORKER_PASSWORD };
const app = defineApp({ handlers: [chat, agent, document, section, schedule], remote });
const [answers, documents] = [runsOf(app, agent), runsOf(app, document)];
const page = app.page({ base: '/admin', authorize: isAdmin });

const keyOf = (c: Context) => [tenantOf(c), c.req.param('name'), c.req.param('turn')].filter(Boolean).join('/');
const accept = (act: (key: string, body: never) => Promise<unknown>) => async (c: Context) =>
  await act(keyOf(c), await c.req.json<never>()).then(() => c.body(null, 202));
const ask = (topic: TopicRef, type: string) =>
  accept((partitionkey, data) => app.request(topic, { type, partitionkey, data }));
const decide = accept((key, decision) => answers.send(key, 'decide', decision));
const stop = accept((key) => answers.cancel(key));
const upload = accept((key, texts) => documents.start(texts, { key, priority: priorityOf(key) }));

const routes = new Hono()
  .put('/chats/:name', ask(chats, 'asked'))
  .put('/chats/:name/schedule', ask(schedules, 'set'))
  .put('/chats/:name/:turn/decision', decide)
  .put('/chats/:name/:turn/stop', stop)
  .get('/chats/:name/:turn/stream', (c) => answers.streamResponse(keyOf(c), c.req.raw))
  .get('/chats/:name', async (c) => {
    const turns = [];
    for await (const { value } of app.entries('chat', keyOf(c), { reverse: true, limit: 100 })) turns.unshift(value);
    return c.json(turns);
  })
  .put('/documents/:name', upload)
  .get('/documents/:name', async (c) => {
    const run = await documents.get(keyOf(c));
    // A child's key begins with its parent's key and its name.
    const sections = await app.countStates('section', { prefix: `${keyOf(c)}~section `, by: 'status' });
    return c.json({ status: run?.status, sections, summaries: run?.result });
  })
  .delete('/account', async (c) => c.json(await app.erase({ prefix: `${tenantOf(c)}/` })))
  .all('/admin/*', (c) => page(c.req.raw))
  .use(serveStatic({ root: 'public' }))
  .onError((error, c) => {
    console.error(error.message);
    const isRefused = error instanceof RequestError && error.reason === 'dead-letter';
    const isInvalid = error instanceof EventFormatError || error instanceof SyntaxError;
    return c.text(error.message, isRefused || isInvalid ? 400 : 503);
  });

await app.start();
serve({ fetch: routes.fetch, hostname: '127.0.0.1', port: Number(process.env.PORT ?? 3000) }, ({ port }) =>
  console.log(`the chat is at http://127.0.0.1:${port} and the runs are at /admin (admin, ${ADMIN_TOKEN})`),
);
