/** Runs the service until Ctrl-C, and with `--simulate` also its visitors and a country service. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import { app } from './app.mjs';
import { serveCountries, simulate } from './simulator.mjs';
import { respond } from './web.mjs';

const isSimulated = process.argv.includes('--simulate');
if (isSimulated) process.env.COUNTRY_URL ??= await serveCountries();
await app.start();

const server = createServer(respond).listen(Number(process.env.PORT ?? 3000), '127.0.0.1');
await once(server, 'listening');
const url = `http://127.0.0.1:${server.address().port}`;
console.log(`the dashboard is at ${url}`);

if (isSimulated) await simulate(app, url);
