/** Each call is a new process, and the order continues where the last one left it: `npm start -- place|approve|cancel ORDER`. */

import { defineApp } from 'threadkeeper';
import { RequestError } from 'threadkeeper/plugin';
import { runsOf } from 'threadkeeper/workflow';
import { handlers, orderConfig } from './config.ts';
import order from './order.ts';

const [action = 'place', key = 'order-1'] = process.argv.slice(2);
const app = defineApp({ handlers, config: orderConfig({ graceMs: 500 }) });
const orders = runsOf(app, order);

// A key has one run, so only the first of these starts does anything.
await orders.start({ item: 'tea', cents: 500 }, { key });
if (action === 'approve') await orders.send(key, 'approved');
if (action === 'cancel') await orders.cancel(key);
try {
  const { tracking } = await orders.result(key, { timeoutMs: action === 'place' ? 2000 : 60_000 });
  console.log(`${key} is on its way as ${tracking}`);
} catch (error) {
  if (!(error instanceof RequestError)) throw error;
  console.log(`${key}: ${error.reason === 'timeout' ? 'not finished yet' : error.message}`);
}
await app.stop();
