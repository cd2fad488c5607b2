/** Starts runs, and asks the workers about them. It runs nothing itself. */

import { createServer } from 'node:http';
import { Server } from 'node:net';
import { defineApp } from 'threadkeeper';
import { runsOf } from 'threadkeeper/workflow';
import { config, name } from './config.mjs';
import { encode } from './encode.mjs';
import { release } from './release.mjs';

const app = defineApp({ handlers: [release, encode], pipelines: false, config });
const releases = runsOf(app, release);

const ROUTES = {
  // With the `id`, a client can repeat its request, and the video is still released once.
  'PUT /videos': (video) => releases.start({ video }, { key: video, id: video }),
  'GET /videos': (video) => releases.get(video),
  'GET /results': (video, signal) => releases.result(video, { signal }),
  'GET /encodings': () => runsOf(app, encode).counts({ by: 'phase' }),
  'GET /findings': async () => (await app.status()).findings,
};

async function respond({ method, url }, signal) {
  const [, path, video = ''] = /^(\/\w+)(?:\/([\w-]{1,100}))?$/.exec(url) ?? [];
  const route = ROUTES[`${method} ${path}`];
  if (route === undefined) return [404, 'no such route'];
  try {
    return [200, await route(video, signal)];
  } catch (error) {
    return [500, error.message];
  }
}

const server = createServer(async (request, response) => {
  const gone = new AbortController();
  response.once('close', () => gone.abort());
  const [status, body] = await respond(request, gone.signal);
  response.writeHead(status, { 'content-type': 'application/json' }).end(`${JSON.stringify(body ?? null)}\n`);
});

await app.start();
server.listen(Number(process.env.PORT ?? 3000), '127.0.0.1', () =>
  console.log(`${name} is running at http://127.0.0.1:${server.address().port}`),
);
process.once('SIGTERM', () => {
  // server.close() would also drop a connection whose request has not arrived yet.
  Server.prototype.close.call(server, () => app.stop());
  setInterval(() => server.closeIdleConnections(), 1000).unref();
});
