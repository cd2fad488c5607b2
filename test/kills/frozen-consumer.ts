/** An app whose `consume` prints each event. It hangs in `hang` until its signal aborts, and blocks the thread in `block`, for `data` ms. */

import { once } from 'node:events';
import { defineApp } from 'threadkeeper';

const app = defineApp({ ...JSON.parse(process.argv[2] ?? ''), log: () => {} });

app
  .consume('orders', { group: 'g' }, async ({ type, data = 100 }, { signal }) => {
    console.log(type);
    if (type === 'block') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(data));
    if (type !== 'hang') return;
    await once(signal, 'abort');
    console.log('aborted');
  })
  .subscribe();
