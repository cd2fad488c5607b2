/** Runs the service until Ctrl-C, and with `--simulate` also its customers. All data is in ./data, and survives a crash. */

import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { serve } from '@hono/node-server';
import { defineApp } from 'threadkeeper';
import { meter } from './meter.ts';
import { simulate } from './simulator.ts';
import { routesOf } from './web.ts';

const app = defineApp({ handlers: [meter] });
await app.start();

const server = serve({ fetch: routesOf(app).fetch, hostname: '127.0.0.1', port: Number(process.env.PORT ?? 3000) });
await once(server, 'listening');
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
console.log(`the meters are at ${url}`);

if (process.argv.includes('--simulate'))
  await simulate(url, { withHistory: (await app.stateOf(meter, 'acme')) === undefined });
