/** Serves the routes. It is a file of its own, because worker threads must not open the port. */

import { Server } from 'node:net';
import { serve } from '@hono/node-server';
import { app, routes } from './service.ts';

await app.start();
const server = serve(
  { fetch: routes.fetch, hostname: '127.0.0.1', port: Number(process.env.PORT ?? 3000) },
  ({ port }) => console.log(`the notary is at http://127.0.0.1:${port}`),
);
process.once('SIGTERM', () => {
  // server.close() would also drop a connection whose request has not arrived yet.
  Server.prototype.close.call(server, () => app.stop());
  setInterval(() => 'closeIdleConnections' in server && server.closeIdleConnections(), 1000).unref();
});
