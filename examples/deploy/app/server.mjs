// A web server with a job: curl -X POST localhost:3000/welcome/ada, and then the same without -X POST.
import { createServer } from 'node:http';
import { Server } from 'node:net';
import { defineApp } from 'threadkeeper';
import { defineJob, runsOf } from 'threadkeeper/workflow';

const welcome = defineJob({ name: 'welcome', run: ({ data }) => `sent to ${data}` });
// Without a disk, calls wait for the old container, which Render stops after a minute.
const app = defineApp({ handlers: [welcome], connectTimeoutMs: 150_000 });
const welcomes = runsOf(app, welcome);

async function respond({ method, url }) {
  // The health check must not call the app: it may be waiting for the container that this one replaces.
  if (url === '/health') return [200, 'ok'];
  const [, key] = /^\/welcome\/([\w-]+)$/.exec(url) ?? [];
  if (key === undefined) return [404, 'not found'];
  if (method === 'POST') return [202, (await welcomes.start(key, { key })).key];
  const run = await welcomes.get(key);
  return run === undefined ? [404, 'not found'] : [200, run.status];
}

const server = createServer(async (request, response) => {
  const [status, text] = await respond(request).catch((error) => {
    console.error(error);
    return [503, 'try again'];
  });
  // Busy clients would keep their connections open during a shutdown.
  response.writeHead(status, server.listening ? {} : { connection: 'close' }).end(text);
});

// Rejects if the configuration or a handler is broken, before this container takes any traffic.
await app.start({ standby: true });
// Without a host, it listens on IPv6 and IPv4.
server.listen(Number(process.env.PORT ?? 3000), process.env.HOST, () => console.log('listening'));

// First finish the requests, which need the app. Then let its jobs finish.
function stop() {
  // On Node.js 26, server.close() would also drop a connection whose request has not arrived yet.
  Server.prototype.close.call(server, async () => process.exit((await app.stop()) ? 0 : 1));
  setInterval(() => server.closeIdleConnections(), 1000);
}
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, stop);
