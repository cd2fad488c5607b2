/**
 * The server of examples/deploy/pm2 with a second port that only this instance has, and a file that gives that port. The cluster's
 * port cannot choose an instance.
 */

import { renameSync, writeFileSync } from 'node:fs';
import type { Server } from 'node:http';
import { type AddressInfo, createServer } from 'node:net';
import { pathToFileURL } from 'node:url';

const { server }: { server: Server } = await import(pathToFileURL('server.mjs').href);
const own = createServer((socket) => server.emit('connection', socket));
own.listen({ host: '127.0.0.1', port: 0, exclusive: true }, () => {
  const { port } = own.address() as AddressInfo;
  writeFileSync(`${process.pid}.tmp`, JSON.stringify({ pid: process.pid, port }));
  renameSync(`${process.pid}.tmp`, `${process.pid}.instance`);
});
