// A web server that counts visits: curl -X POST localhost:3000/visits/ada
// Every instance serves HTTP. One of them, the owner, also runs the handler.
import { createServer } from 'node:http';
import { joinRuntime } from 'threadkeeper';

// Rejects if the configuration or a plugin is broken, before this instance takes any traffic.
export const runtime = await joinRuntime();
runtime.role$.subscribe((role) => console.log(`process ${process.pid} is ${role}`));

export const server = createServer(async (request, response) => {
  const [, key] = /^\/visits\/(\w+)$/.exec(request.url) ?? [];
  if (request.method !== 'POST' || key === undefined) return response.writeHead(404).end();
  try {
    response.end(String(await runtime.request('visits', { type: 'visit', partitionkey: key })));
  } catch (error) {
    console.error(error);
    response.writeHead(503).end();
  }
});
server.listen(Number(process.env.PORT ?? 3000), '127.0.0.1', () => process.send?.('ready'));

// First finish the HTTP requests, which need the runtime. Then leave it to the next process.
for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, () => server.close(async () => process.exit((await runtime.stop()) ? 0 : 1)));
}
