/** Takes the first steps on an empty disk, records each acknowledgement, and ends without a stop. Arguments: the setup as JSON, and the steps. */

import { start } from '../../runtime/app/index.ts';
import { recordAcknowledged } from '../support/sync-record.ts';
import { configOf, STEPS } from './first-steps.ts';

const [setup = '', ...names] = process.argv.slice(2);
const runtime = await start({ config: configOf(JSON.parse(setup), 'first'), log: () => undefined });
for (const name of names) {
  await STEPS[name]?.take(runtime);
  recordAcknowledged(process.env.SYNC_RECORD ?? '', name);
}
console.log('done');
process.kill(process.pid, 'SIGKILL');
