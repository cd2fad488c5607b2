/** Runs the service until Ctrl-C: it takes rows over HTTP, and sends the board to browsers as server-sent events. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { app, BOARD } from './app.mjs';
import { simulate } from './simulator.mjs';

const BODY_CHARS_MAX = 10_000;
const PAGE = readFileSync(new URL('page.html', import.meta.url));
const ROW = new URLPattern({ pathname: '/:table(flights|planes)/:key([\\w\\-]{1,40})' });

class InputError extends Error {}

async function respond(request, response) {
  const { method, url } = request;
  const row = ROW.exec({ pathname: url })?.pathname.groups;
  if (method === 'GET' && url === '/') return response.writeHead(200, { 'content-type': 'text/html' }).end(PAGE);
  if (method === 'GET' && url === '/live') return follow(response);
  if (row === undefined || !['GET', 'PUT', 'DELETE'].includes(method))
    return response.writeHead(404).end('not found\n');

  // A new row, a correction and a deletion are all one event.
  const { table, key } = row;
  if (method !== 'GET') {
    const data = method === 'PUT' ? await objectOf(request) : null;
    await app.publish(table, { type: 'row', partitionkey: key, data });
  }
  if (method === 'DELETE') return response.writeHead(204).end();
  // A query sees every earlier write. The table's name is one of our two, and the key is a parameter.
  const [stored] = await app.query(`select * from ${table} where key = ?`, [key]);
  if (stored === undefined) return response.writeHead(404).end('not found\n');
  return response.writeHead(200, { 'content-type': 'application/json' }).end(`${jsonOf(stored)}\n`);
}

/** All browsers share one run of each query. */
function follow(response) {
  response.writeHead(200, { 'content-type': 'text/event-stream' });
  for (const [name, rows$] of Object.entries(BOARD)) {
    const subscription = rows$.subscribe({
      next(rows) {
        // A browser that cannot keep up connects again.
        if (response.writableLength > 1e6) response.destroy();
        else response.write(`event: ${name}\ndata: ${jsonOf(rows)}\n\n`);
      },
      error: () => response.destroy(),
      complete: () => response.destroy(),
    });
    response.on('close', () => subscription.unsubscribe());
  }
}

async function objectOf(request) {
  let body = '';
  for await (const text of request.setEncoding('utf8')) if (body.length <= BODY_CHARS_MAX) body += text;
  if (body.length > BODY_CHARS_MAX || !body.trimStart().startsWith('{'))
    throw new InputError(`expected a JSON object of up to ${BODY_CHARS_MAX} characters`);
  return JSON.parse(body);
}

/** An integer that a number would round is a bigint. */
function jsonOf(value) {
  return JSON.stringify(value, (_, one) => (typeof one === 'bigint' ? String(one) : one));
}

await app.start();
const server = createServer((request, response) =>
  respond(request, response).catch((error) => {
    const status = error instanceof InputError || error instanceof SyntaxError ? 400 : 503;
    response.writeHead(status, { 'content-type': 'text/plain' }).end(`${error.message}\n`);
  }),
);
await once(server.listen(Number(process.env.PORT ?? 3000), '127.0.0.1'), 'listening');
console.log(`the board is at http://127.0.0.1:${server.address().port}`);

if (process.argv.includes('--simulate')) await simulate(app);
