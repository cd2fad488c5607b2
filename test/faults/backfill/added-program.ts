/** Deploys the added tables in the folder of its second argument, with the fault that the first one names. It never stops its app. */

import { recordAcknowledged } from '../../support/sync-record.ts';
import { onEachCommit, openWith } from './added-ledger.ts';
import { feed, KEYS } from './ledger.ts';

const [fault = '', dataDir = '', ...rest] = process.argv.slice(2);
const { SYNC_RECORD = '' } = process.env;
const die = (): void => void process.kill(process.pid, 'SIGKILL');

if (fault === 'kill') onEachCommit((step) => step === Number(rest[0]) && die());
else {
  const before = await openWith('old tables', dataDir);
  await feed(before, [...KEYS, ...rest]);
  await before.erase(rest);
  await before.close();
  recordAcknowledged(SYNC_RECORD, 'written');
}
await (await openWith('added tables', dataDir)).catchUp('p');
if (fault === 'power') recordAcknowledged(SYNC_RECORD, 'filled');
process.stdout.write('done\n', die);
