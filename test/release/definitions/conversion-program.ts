/** Lets the build in the first argument write its data into the folder in the second, converts that, and ends without a stop. */

import { THIS_CHECKOUT } from '../../support/releases.ts';
import { recordAcknowledged } from '../../support/sync-record.ts';
import { openShop, untilCleanedUp, writeOldData } from './old-data.ts';
import { TABLES } from './shop.ts';

const [root = '', dataDir = ''] = process.argv.slice(2);
await writeOldData(root, dataDir);
recordAcknowledged(process.env.SYNC_RECORD ?? '', 'written');
const runtime = await openShop(THIS_CHECKOUT, dataDir);
for (const table of TABLES) await runtime.resume(table);
await untilCleanedUp(runtime);
console.log('done');
process.kill(process.pid, 'SIGKILL');
