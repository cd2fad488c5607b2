/** Serves the routes. It is a file of its own, because worker threads must not open the port. */

import { serve } from '@hono/node-server';
import { app, routes } from './service.ts';

await app.start();
const server = serve(
  { fetch: routes.fetch, hostname: '127.0.0.1', port: Number(process.env.PORT ?? 3000) },
  ({ port }) => console.log(`the notary is at http://127.0.0.1:${port}`),
);
process.once('SIGTERM', () => server.close(() => app.stop()));
