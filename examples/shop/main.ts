/** Runs the shop in one process until Ctrl-C. Orders, totals and timers are in ./data, and survive a crash. */

import { once } from 'node:events';
import type { Server } from 'node:http';
import { start } from 'threadkeeper';
import { shopConfig } from './config.ts';
import { flakyPaymentApi } from './payments.ts';
import { shopServer } from './web.ts';

/** @returns its URL */
async function listen(server: Server, port: number): Promise<string> {
  await once(server.listen(port, '127.0.0.1'), 'listening');
  const address = server.address();
  return `http://127.0.0.1:${typeof address === 'object' ? address?.port : port}`;
}

const payments = flakyPaymentApi();
const unpaidMs = Number(process.env.UNPAID_MS ?? 60_000);
const runtime = await start({
  config: shopConfig({ paymentsUrl: await listen(payments, 0), unpaidMs }),
  onReady: ({ page }) => console.log(`the support page is at ${page}`),
});
const web = shopServer(runtime);
console.log(`the shop is at ${await listen(web, Number(process.env.PORT ?? 3000))}`);
console.log(`its flags are at ${runtime.connectString}`);

await Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')]);
web.close();
await runtime.close();
web.closeAllConnections();
payments.close();
