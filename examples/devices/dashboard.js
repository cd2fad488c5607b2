/** Serves the page, and sends each browser the devices, alerts and limits as server-sent events. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { map, merge, ReplaySubject } from 'rxjs';
import { definePlugin, fields, number } from 'threadkeeper/plugin';
import { limits } from './limits.js';

const ALERTS_MAX = 10;
const UNSENT_BYTES_MAX = 8 << 20;
const FILES = new Map([
  ['/', pageFile('index.html', 'text/html')],
  ['/page.js', pageFile('page.js', 'text/javascript')],
  ['/page.css', pageFile('page.css', 'text/css')],
]);

export default definePlugin({
  name: 'dashboard',
  options: fields({ port: number({ min: 0, max: 65_535, whole: true }) }),
  apply({ app, hooks, log }, { port }) {
    const alerts$ = new ReplaySubject(ALERTS_MAX);
    app.events('alerts').subscribe(alerts$);
    // Each subscriber of `states$` gets all devices first, and then their changes.
    const live$ = merge(
      app.watch(limits).pipe(asMessage('limits')),
      app.states$('devices').pipe(asMessage('device')),
      alerts$.pipe(asMessage('alert')),
    );
    const server = createServer(({ url }, response) => {
      const [path] = url.split('?');
      if (path === '/live') sendEvents(response, live$, log);
      else sendFile(response, FILES.get(path));
    });

    hooks.start.tap(async () => {
      await once(server.listen(port, '127.0.0.1'), 'listening');
      log.info(`the dashboard is at http://127.0.0.1:${server.address().port}`);
    });
    hooks.stop.tap(() => server.close().closeAllConnections());
  },
});

function asMessage(name) {
  return map((value) => `event: ${name}\ndata: ${JSON.stringify(value)}\n\n`);
}

/** A browser whose stream ends connects again by itself, and starts over. */
function sendEvents(response, messages$, log) {
  const disconnect = (why) => {
    if (!response.destroyed) log.warn(`the dashboard disconnects a browser: ${why}`);
    response.destroy();
  };
  response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' });
  response.write('retry: 1000\n\n');
  const subscription = messages$.subscribe({
    next(message) {
      if (response.writableLength > UNSENT_BYTES_MAX) disconnect('it reads too slowly');
      else response.write(message);
    },
    error: ({ message }) => disconnect(message),
    complete: () => response.end(),
  });
  response.on('close', () => subscription.unsubscribe());
}

function sendFile(response, file) {
  if (file === undefined) response.writeHead(404).end();
  else response.writeHead(200, { 'content-type': `${file.type}; charset=utf-8` }).end(file.body);
}

function pageFile(name, type) {
  return { type, body: readFileSync(new URL(`page/${name}`, import.meta.url)) };
}
