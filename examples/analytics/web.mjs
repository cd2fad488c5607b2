/** The web server: it takes hits, and sends a site's tables to the browser as server-sent events. */

import { readFileSync } from 'node:fs';
import { pipeline } from 'node:stream/promises';
import { auditTime, concatMap, merge } from 'rxjs';
import { app } from './app.mjs';
import { eventOf, InputError, sitesOf } from './hits.mjs';
import { site, timezone } from './site.mjs';

const DAY = 86_400_000;
const BODY_CHARS_MAX = 100_000;
const TABLES = ['days', 'hours', 'visits', 'now'].map((name) => site.kept(name));
const [days, hours, visits, now] = TABLES;

const admin = app.page({
  base: '/admin',
  // Check your real login here.
  authorize: ({ url }) => ['127.0.0.1', 'localhost'].includes(new URL(url).hostname),
});

const ROUTES = {
  'GET /': file('page/index.html', 'text/html'),
  'GET /style.css': file('page/style.css', 'text/css'),
  'GET /dashboard.js': file('page/dashboard.js', 'text/javascript'),
  'GET /sites': async (_, response) => sendJson(response, await sitesOf(app)),
  'GET /report': async (_, response, name) => sendJson(response, await reportOf(name)),
  'GET /live': follow,
  async 'POST /hits'(request, response, name) {
    const sender = { ip: request.socket.remoteAddress, agent: request.headers['user-agent'] };
    await app.publish('hits', eventOf(name, { ...sender, ...JSON.parse(await bodyOf(request)) }));
    response.writeHead(202).end();
  },
};

export async function respond(request, response) {
  try {
    const url = new URL(request.url, `http://${request.headers.host}`);
    const route = ROUTES[`${request.method} ${url.pathname}`];
    if (route !== undefined) await route(request, response, url.searchParams.get('site') ?? '');
    else if (url.pathname.startsWith('/admin')) await sendAdmin(request, response, url);
    else response.writeHead(404).end('not found\n');
  } catch (error) {
    if (response.headersSent) return void response.destroy();
    const status = error instanceof InputError || error instanceof SyntaxError ? 400 : 503;
    response.writeHead(status, { 'content-type': 'text/plain' }).end(`${error.message}\n`);
  }
}

async function reportOf(name) {
  const time = Date.now();
  return {
    time,
    timezone,
    now: (await app.stateOf(now, name))?.visitors ?? 0,
    hours: await app.historyOf(hours, name, { from: time - 2 * DAY }),
    days: await app.historyOf(days, name, { from: time - 31 * DAY }),
    visits: await app.historyOf(visits, name, { from: time - 31 * DAY }),
  };
}

/** Sends a report at first, and then at most two per second while a table changes. */
function follow(_, response, name) {
  response.writeHead(200, { 'content-type': 'text/event-stream' });
  const subscription = merge(...TABLES.map((table) => app.stateOf$(table, name)))
    .pipe(
      auditTime(500),
      concatMap(() => reportOf(name)),
    )
    .subscribe({
      // A browser that cannot keep up connects again.
      next: (report) =>
        response.writableLength > 1e6 ? response.destroy() : response.write(`data: ${JSON.stringify(report)}\n\n`),
      error: () => response.destroy(),
      complete: () => response.end(),
    });
  response.on('close', () => subscription.unsubscribe());
}

async function sendAdmin(request, response, url) {
  const { method, headers } = request;
  const body = method === 'POST' ? await bodyOf(request) : null;
  // The page cancels a backfill by closing its request.
  const closed = new AbortController();
  response.on('close', () => closed.abort());
  const sent = await admin(new Request(url, { method, headers, body, signal: closed.signal }));
  await pipeline(sent.body ?? [], response.writeHead(sent.status, Object.fromEntries(sent.headers)));
}

async function bodyOf(request) {
  let body = '';
  for await (const text of request.setEncoding('utf8')) if (body.length <= BODY_CHARS_MAX) body += text;
  if (body.length > BODY_CHARS_MAX) throw new InputError(`expected a body of up to ${BODY_CHARS_MAX} characters`);
  return body;
}

function sendJson(response, value) {
  response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(value));
}

function file(path, type) {
  const bytes = readFileSync(new URL(path, import.meta.url));
  return (_, response) => response.writeHead(200, { 'content-type': `${type}; charset=utf-8` }).end(bytes);
}
