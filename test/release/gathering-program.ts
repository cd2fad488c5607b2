/** Lets the build in the first argument open windows in the folder in the second, joins them with this build, and ends without a stop. */

import { THIS_CHECKOUT } from '../support/releases.ts';
import { recordAcknowledged } from '../support/sync-record.ts';
import { AFTER, BEFORE, catchUp, openSites } from './gathering-app.ts';

const [root = '', dataDir = ''] = process.argv.slice(2);
const old = await openSites(root, dataDir, 4);
await old.publish('in', BEFORE);
await catchUp(old);
await old.close();
recordAcknowledged(process.env.SYNC_RECORD ?? '', 'written');
const runtime = await openSites(THIS_CHECKOUT, dataDir, 4);
// No event runs before the join.
await runtime.publish('in', AFTER.slice(0, 1));
await catchUp(runtime);
console.log('done');
process.kill(process.pid, 'SIGKILL');
