// A web server that counts visits: curl -X POST localhost:3000/visits/ada
// Every instance serves HTTP. One of them, the owner, also runs the handler.
import { createServer } from 'node:http';
import { Server } from 'node:net';
import { defineApp } from 'threadkeeper';

const app = defineApp(); // reads .threadkeeperrc.json
// Rejects if the configuration or a plugin is broken, before this instance takes any traffic.
await app.start();

export const server = createServer(async (request, response) => {
  const [, key] = /^\/visits\/(\w+)$/.exec(request.url) ?? [];
  if (request.method !== 'POST' || key === undefined) return response.writeHead(404).end();
  try {
    response.end(String(await app.request('visits', { type: 'visit', partitionkey: key })));
  } catch (error) {
    console.error(error);
    response.writeHead(503).end();
  }
});
server.listen(Number(process.env.PORT ?? 3000), '127.0.0.1', () => process.send?.('ready'));

// First finish the HTTP requests, which need the app. Then leave the data directory to the next process.
function stop() {
  // On Node.js 26, server.close() would also drop a connection that pm2 has just handed over. This only stops new ones.
  Server.prototype.close.call(server, async () => process.exit((await app.stop()) ? 0 : 1));
  setInterval(() => server.closeIdleConnections(), 1000);
}
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, stop);
