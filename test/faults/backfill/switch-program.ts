/** Backfills in the folder of its second argument, with the fault that the first one names. It never stops its app. */

import { rmSync, writeFileSync } from 'node:fs';
import { eventually } from '../../support/eventually.ts';
import { recordAcknowledged } from '../../support/sync-record.ts';
import { backfillWith, checkFactors, code, feed, KEYS, open } from './ledger.ts';

const [fault = '', dataDir = '', ...rest] = process.argv.slice(2);
const { SYNC_RECORD = '', FULL_DISK_MARKER = '' } = process.env;
const lines: string[] = [];
const app = await open(dataDir, (_, text) => lines.push(text));
const die = (): void => void process.kill(process.pid, 'SIGKILL');

async function fillDiskAt(step: number): Promise<void> {
  const fill = (): void => writeFileSync(FULL_DISK_MARKER, '');
  const before = code.factor;
  code.factor += 1;
  lines.length = 0;
  if (step === 0) fill();
  let outcome: string | undefined;
  backfillWith(app, step, fill).then(
    () => (outcome = 'done'),
    (error: Error) => (outcome = error.message),
  );
  const complaint = () => lines.find((line) => /ENOSPC|no space/i.test(line));
  await eventually(() => outcome ?? complaint());
  if (complaint() !== undefined) console.log(`met at step ${step}`);
  await checkFactors(app, [before, code.factor]);
  rmSync(FULL_DISK_MARKER, { force: true });
  await eventually(() => outcome);
  if (outcome?.includes('nothing changed')) await checkFactors(app, [before]);
  if (outcome !== 'done') await eventually(() => app.backfill('p'));
  await checkFactors(app, [code.factor]);
}

if (fault === 'kill') {
  code.factor = 10;
  await backfillWith(app, Number(rest[0]), die);
} else if (fault === 'power') {
  await feed(app, [...KEYS, ...rest]);
  recordAcknowledged(SYNC_RECORD, 'written');
  code.factor = 10;
  await app.backfill('p');
  recordAcknowledged(SYNC_RECORD, 'switched');
} else {
  await feed(app, KEYS);
  for (const step of rest) await fillDiskAt(Number(step));
}
process.stdout.write('done\n', die);
