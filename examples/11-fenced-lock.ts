/**
 * The holder of a lock has lost it without noticing, and still writes. With the lock's token in the transaction the write is refused;
 * without it, it would overwrite what the next holder wrote.
 *
 * Run it: node dist/examples/11-fenced-lock.js
 */

import { type Hold, InterProcessMutex } from 'threadkeeper/client';
import { startTestEnsemble } from 'threadkeeper/testing';

const ensemble = await startTestEnsemble({ replicas: 1 });
const [ada, grace] = [ensemble.client(), ensemble.client()];
await ada.create('/ledger', 'empty');

const write = (hold: Hold, data: string) =>
  grace.multi([hold.token.check(), { type: 'setData', path: '/ledger', data }]).then(
    () => console.log(`wrote "${data}"`),
    (error) => console.log(`refused "${data}": ${error.code}`),
  );

const first = await new InterProcessMutex(ada, '/locks/ledger').acquire();
await write(first, 'by ada');

// Her session ends while she is busy, and somebody else gets the lock. She is notified, but too busy to notice.
await ada.close();
const second = await new InterProcessMutex(grace, '/locks/ledger').acquire();
console.log(`ada ${first.isHeld ? 'holds' : 'has lost'} the lock, grace ${second.isHeld ? 'holds' : 'has lost'} it`);

await write(second, 'by grace');
await write(first, 'by ada, too late');
console.log(`the ledger says "${(await grace.getData('/ledger')).data}"`);

await second.release();
await ensemble.close();
