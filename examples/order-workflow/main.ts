/** Each call is a new process, and the order continues where the last one left it: `npm start -- place|approve|cancel ORDER`. */

import { start } from 'threadkeeper';
import { RequestError } from 'threadkeeper/plugin';
import { orderConfig } from './config.ts';
import { orders } from './topics.ts';

const [action = 'place', partitionkey = 'order-1'] = process.argv.slice(2);
const runtime = await start({ config: orderConfig({ graceMs: 500 }) });

if (action === 'approve') await runtime.publish(orders.name, { type: 'approved', partitionkey });
if (action === 'cancel') await runtime.publish(orders.name, { type: 'cancelled', partitionkey });
try {
  // The first request starts the run. A repeat waits for the same result.
  const placed = { type: 'placed', partitionkey, data: { item: 'tea', cents: 500 } };
  const { tracking } = await runtime.request(orders, placed, { timeoutMs: action === 'place' ? 2000 : 60_000 });
  console.log(`${partitionkey} is on its way as ${tracking}`);
} catch (error) {
  if (!(error instanceof RequestError)) throw error;
  console.log(`${partitionkey}: ${error.reason === 'timeout' ? 'not finished yet' : error.message}`);
}
await runtime.close();
