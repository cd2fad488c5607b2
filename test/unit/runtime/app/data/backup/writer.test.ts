/** A backup in a folder with a second writer, a wrong clock, and a share that hangs or disappears. */

import fs from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { isInForce, readClaim } from '../../../../../../runtime/app/data/continuous-backup/claim.ts';
import { findMoment } from '../../../../../../runtime/app/data/continuous-backup/find-moment.ts';
import { FolderLocation } from '../../../../../../runtime/app/data/continuous-backup/folder-location.ts';
import { checkCurrent, Lease, readHead } from '../../../../../../runtime/app/data/continuous-backup/lease.ts';
import { encodeMoment, numberOf } from '../../../../../../runtime/app/data/continuous-backup/moments.ts';
import { BackupWriter } from '../../../../../../runtime/app/data/continuous-backup/writer.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { hangingFile } from '../../../../../support/hanging-file.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../../../../../support/temporary-directory.ts';

const t = suite('app/data/backup/writer');

const DAY_MS = 86_400_000;
let directory: TemporaryDirectory;
let location: FolderLocation;

t.before.each(() => {
  directory = makeTemporaryDirectory('writer');
  location = new FolderLocation(at('backup'));
});
t.after.each(() => directory.remove());

const at = (name: string): string => join(directory.path, name);
const claimOf = (name: string) => readClaim(at(name), location.name);
const optionsOf = (name: string) => ({ location, dataDir: at(name), claim: claimOf(name), leaseMs: DAY_MS });

async function take(name: string): Promise<Lease> {
  fs.mkdirSync(at(name), { recursive: true });
  const lease = new Lease(optionsOf(name));
  assert.ok(await lease.take(await readHead(location)));
  return lease;
}

/** Stores and commits a full moment. */
async function send(lease: Lease, timeMs: number): Promise<string> {
  const { newest = null, cuts = [] } = lease.head ?? {};
  const contents = { origin: 'test', zxid: '1', files: new Map(), ends: new Map() };
  const { name, body } = encodeMoment(contents, {
    number: numberOf(newest) + 1,
    timeMs,
    step: 0,
    base: undefined,
    previous: newest,
  });
  await location.put(name, body);
  await lease.commit(newest, { newest: name, cuts: [...cuts, name] });
  return name;
}

t('a directory whose copy has taken over and written a moment is refused, although it tried that number', async () => {
  const original = await take('data');
  await send(original, 1);
  fs.cpSync(at('data'), at('copy'), { recursive: true });
  const newest = await send(await take('copy'), 2);
  await assert.rejects(() => send(original, 3), /has taken over/);
  const claim = claimOf('data');
  assert.throws(() => checkCurrent({ newest, writer: claim.id, cuts: [] }, claim, location.name), /is older than/);
  assert.not.ok(isInForce(claim));
});

t('the late upload of a machine that was cut off does not hide the moments of its successor', async () => {
  const cutOff = await take('first');
  await send(cutOff, 1000);
  const successor = await take('second');
  const names = [await send(successor, 2000), await send(successor, 3000), await send(successor, 5000)];
  await assert.rejects(() => send(cutOff, 4000), /has taken over/);
  assert.is(await findMoment(location, { newest: names[2] ?? null, writer: null, cuts: [] }, 3500), names[1]);
});

t('a moment with the time of a wrong clock neither removes recent moments nor keeps old ones', async () => {
  const lease = await take('data');
  const names: string[] = [];
  for (const days of [-30, 300, -20, -1, -3000, 0]) names.push(await send(lease, Date.now() + days * DAY_MS));
  await new BackupWriter({ ...optionsOf('data'), keepMs: 7 * DAY_MS }).maintain();
  const left = () => names.filter((name) => fs.existsSync(join(location.name, name)));
  await eventually(() => left().length <= 4);
  assert.equal(left(), names.slice(2));
});

t('a folder that hangs leaves threads for the syncs of the application', async () => {
  const resume = hangingFile(at('backup/blocks/slow'));
  const reads = Array.from({ length: 8 }, () => location.get('blocks/slow'));
  let looks = 0;
  const look = async (): Promise<void> => {
    for (; looks < 10; looks += 1) await fs.promises.stat(directory.path);
  };
  const looking = look();
  try {
    await eventually(() => looks === 10);
  } finally {
    resume();
    await Promise.all([looking, ...reads]);
  }
});

t('a share that disappears at any point of a write is not created again on the local disk', async () => {
  let hasFinished = false;
  for (let turns = 0; !hasFinished; turns += 1 + (turns >> 2)) {
    fs.mkdirSync(at('share'));
    const write = new FolderLocation(at('share/backup')).put('blocks/1', Buffer.from('a'));
    const isWritten = write.then(
      () => true,
      () => false,
    );
    for (let turn = 0; turn < turns; turn += 1) await nextTurn();
    fs.renameSync(at('share'), at(`unmounted-${turns}`));
    hasFinished = await isWritten;
    assert.not.ok(fs.existsSync(at('share')), `after ${turns} turns`);
  }
});

t.run();
