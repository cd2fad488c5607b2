/** Reads the orders in each way, and prints those that it saves. It kills itself once the work of each way hangs at its order. */

import { writeSync } from 'node:fs';
import { start } from 'threadkeeper';
import { troubleAt, WAYS } from './consumer-ways.ts';

const [config = '', seed = ''] = process.argv.slice(2);
const runtime = await start({ config: JSON.parse(config), log: () => {} });
const hangs = Object.entries(WAYS).map(async ([way, read]) => {
  const consumer = await runtime.consumer('orders', { group: way, ack: 'manual' });
  await new Promise<void>((onHang) => {
    void read(consumer, async ({ event, ack }) => {
      if (event.data === troubleAt(way, Number(seed))) await new Promise(() => onHang());
      writeSync(1, `${way} ${event.data}\n`);
      await ack();
    });
  });
});
await Promise.all(hangs);
process.kill(process.pid, 'SIGKILL');
