/** Opens windows, grows their topic, and ends without a stop. Arguments: the folder, and Kafka's port if it uses that. */

import { salesOf } from '../support/growing-operators.ts';
import { grow, SITE_PIPELINES, startSite } from '../support/growth-results.ts';
import { recordAcknowledged } from '../support/sync-record.ts';

const [root = '', port] = process.argv.slice(2);
const { runtime } = await startSite(root, port === undefined ? null : Number(port));
await runtime.publish('in', salesOf(3, 200));
for (const { name } of SITE_PIPELINES) await runtime.catchUp(name);
recordAcknowledged(process.env.SYNC_RECORD ?? '', 'open');
await grow(runtime, 3);
recordAcknowledged(process.env.SYNC_RECORD ?? '', 'grown');
console.log('done');
process.kill(process.pid, 'SIGKILL');
