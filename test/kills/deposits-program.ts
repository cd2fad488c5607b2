/** Makes rounds of deposits, records each acknowledgement, and ends without a stop. Argument: the data directory. */

import { start } from '../../runtime/app/index.ts';
import { recordAcknowledged } from '../support/sync-record.ts';
import { depositConfig, requestAll } from './deposits.ts';

const runtime = await start({ config: depositConfig(process.argv[2] ?? ''), log: () => undefined });
for (const type of ['deposit', 'announced', 'deposit', 'deposit', 'deposit'] as const) {
  await requestAll(runtime, type);
  recordAcknowledged(process.env.SYNC_RECORD ?? '', type);
}
console.log('done');
process.kill(process.pid, 'SIGKILL');
