/** A process of stream-workers.ts: runs an app of the build in the first argument, with the configuration in the second. */

import { subscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { pathToFileURL } from 'node:url';
import { entryFile } from './releases.ts';

const [root = '', config = '', brokerPort = ''] = process.argv.slice(2);
const toBroker: Socket[] = [];
subscribe('net.client.socket', (message) => {
  const { socket } = message as { socket: Socket };
  socket.once('connect', () => socket.remotePort === Number(brokerPort) && toBroker.push(socket));
});

const { defineApp }: typeof import('threadkeeper') = await import(pathToFileURL(entryFile(root, '.')).href);
const app = defineApp({ config: JSON.parse(config), signals: false, env: {} });
await app.start();

function cost() {
  const { user, system } = process.cpuUsage();
  return { micros: user + system, bytes: toBroker.reduce((sum, { bytesRead }) => sum + bytesRead, 0) };
}

const CALLS = {
  cost,
  pause: (pipeline: string) => app.pause(pipeline),
  resume: (pipeline: string) => app.resume(pipeline),
  catchUp: (pipeline: string) => app.catchUp(pipeline),
  share: async (pipeline: string) =>
    (await app.status()).pipelines?.pipelines.find(({ name }) => name === pipeline)?.partitions?.own,
  stop: () => app.stop().then(cost),
};
export type WorkerCalls = typeof CALLS;

process.on('message', async ({ call, pipeline }: { call: keyof WorkerCalls; pipeline: string }) => {
  process.send?.({ result: await CALLS[call](pipeline) });
});
process.on('disconnect', () => process.exit());
process.send?.({});
