/** Opens windows, grows their topic, and ends without a stop. Arguments: the folder, and Kafka's port if it uses that. */

import { start } from '../../runtime/app/index.ts';
import { salesOf } from '../support/growing-operators.ts';
import { grow, ownSiteOf } from '../support/growth-results.ts';
import { recordAcknowledged } from '../support/sync-record.ts';
import { unchecked } from '../support/unchecked.ts';

const [root = '', port] = process.argv.slice(2);
const config = ownSiteOf(root, port === undefined ? null : Number(port));
const runtime = await start({ config: unchecked(config), log: () => undefined });
await runtime.publish('in', salesOf(3, 200));
for (const { name } of config.pipelines) await runtime.catchUp(name);
recordAcknowledged(process.env.SYNC_RECORD ?? '', 'open');
await grow(runtime, 3);
recordAcknowledged(process.env.SYNC_RECORD ?? '', 'grown');
console.log('done');
process.kill(process.pid, 'SIGKILL');
