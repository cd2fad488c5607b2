import fs from 'node:fs';
import { join } from 'node:path';
import { toZxid } from '../../../../../../core/kit/zxid.ts';
import { BackupRun } from '../../../../../../runtime/app/data/backup/copy.ts';
import type { BackupPoint } from '../../../../../../runtime/app/data/backup/moment.ts';
import { CHUNK_BYTES, MANIFEST_FILE, restoreInPlace } from '../../../../../../runtime/app/data/directory/folder.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../../support/temporary-directory.ts';

const t = suite('app/data/backup/copy');
const directory = makeTemporaryDirectory('backup-copy');
t.after(() => directory.remove());

type Content = Readonly<Record<string, string>>;

const FIRST: Content = { 'a/grows': 'one', 'a/stays': 'same', 'a/replaced': 'old!', 'b/c/goes': 'away' };
const SECOND: Content = { 'a/grows': 'one two', 'a/stays': 'same', 'a/replaced': 'new!', 'd/comes': 'hello' };

function freshPath(): string {
  return join(fs.mkdtempSync(join(directory.path, 'case')), 'backup');
}

function momentOf(content: Content, origin = 'ours'): BackupPoint {
  const links = fs.mkdtempSync(join(directory.path, 'links'));
  const files = Object.entries(content).map(([path, text], index) => {
    // As a growing segment, the source has more than belongs to the moment.
    fs.writeFileSync(join(links, String(index)), `${text} and later`);
    return { path, link: join(links, String(index)), end: text.length };
  });
  return {
    origin,
    dataDir: links,
    timeMs: 0,
    zxid: toZxid(1),
    topics: 0,
    partitions: 0,
    pauseMs: 0,
    damaged: [],
    ends: [],
    files,
  };
}

/** @returns the bytes that it has copied */
async function backUp(folder: string, moment: BackupPoint): Promise<number> {
  const run = new BackupRun(folder);
  try {
    await run.copy(moment);
    return run.progress.copiedBytes;
  } finally {
    run.close();
  }
}

/** What a start on a copy finds. An empty folder shows as a file without content. */
function restored(folder: string): Content {
  const path = freshPath();
  fs.cpSync(folder, path, { recursive: true });
  restoreInPlace({ path });
  const names = fs.readdirSync(path, { recursive: true, encoding: 'utf8' });
  const entries = names.flatMap((name) => {
    if (name.startsWith('threadkeeper.lock.')) return [];
    if (fs.statSync(join(path, name)).isFile()) return [[name, fs.readFileSync(join(path, name), 'utf8')]];
    return fs.readdirSync(join(path, name)).length === 0 ? [[name, '']] : [];
  });
  return Object.fromEntries(entries.sort());
}

function outcomeOf(folder: string): string {
  try {
    const found = JSON.stringify(restored(folder));
    const isIt = (content: Content) => found === JSON.stringify(Object.fromEntries(Object.entries(content).sort()));
    return isIt(FIRST) ? 'first' : isIt(SECOND) ? 'second' : found;
  } catch (error) {
    return /it holds an incomplete backup/.test(String(error)) ? 'refused' : String(error);
  }
}

const CHANGES = ['renameSync', 'rmSync', 'writeSync', 'fdatasyncSync', 'fsyncSync'] as const;

/** Ends a run before its nth change on the disk. @returns false if it has fewer */
async function interrupt(folder: string, moment: BackupPoint, nth: number): Promise<boolean> {
  const run = new BackupRun(folder);
  const real = { ...fs };
  const end = new Error('interrupted');
  let count = 0;
  for (const name of CHANGES) {
    Reflect.set(fs, name, (...args: unknown[]) => {
      count += 1;
      if (count >= nth) throw end;
      return Reflect.apply(real[name], fs, args);
    });
  }
  try {
    await run.copy(moment);
    return false;
  } catch (error) {
    if (error !== end) throw error;
    return true;
  } finally {
    for (const name of CHANGES) Reflect.set(fs, name, real[name]);
    run.close();
  }
}

t('a repeated backup copies only new files and new ends, and removes what is gone', async () => {
  const folder = freshPath();
  assert.is(await backUp(folder, momentOf(FIRST)), 15);
  assert.is(outcomeOf(folder), 'first');
  const second = momentOf(SECOND);
  assert.is(await backUp(folder, second), ' two'.length + 'new!'.length + 'hello'.length);
  assert.is(outcomeOf(folder), 'second');
  assert.is(await backUp(folder, second), 0);
  assert.is(outcomeOf(folder), 'second');
});

t('a file that is longer than its copy and begins differently is copied whole', async () => {
  const folder = freshPath();
  const rest = 'x'.repeat(CHUNK_BYTES);
  await backUp(folder, momentOf({ log: `${rest}lost${rest}` }));
  await backUp(folder, momentOf({ log: `${rest}kept${rest}more` }));
  assert.ok(restored(folder).log === `${rest}kept${rest}more`);
});

t('a file that is missing or cut in the backup makes a start refuse, and the next run copies it again', async () => {
  const folder = freshPath();
  const moment = momentOf(FIRST);
  await backUp(folder, moment);
  fs.rmSync(join(folder, 'a/stays'));
  fs.truncateSync(join(folder, 'a/grows'), 1);
  assert.match(outcomeOf(folder), /incomplete copy of a backup \(a\/grows and 1 more files are missing or changed\)/);
  assert.is(await backUp(folder, moment), 7);
  assert.is(outcomeOf(folder), 'first');
});

for (const [before, outcomes] of [
  [null, ['refused', 'second']],
  [FIRST, ['first', 'second']],
] as const) {
  t(
    `a run that is interrupted at any step leaves "${outcomes.join('" or "')}", and the next one completes`,
    async () => {
      const [first, second] = [before === null ? null : momentOf(before), momentOf(SECOND)];
      const seen = new Set<string>();
      for (let nth = 1; ; nth += 1) {
        const folder = freshPath();
        if (first !== null) await backUp(folder, first);
        if (!(await interrupt(folder, second, nth))) break;
        seen.add(outcomeOf(folder));
        const copiedBytes = await backUp(folder, second);
        // The first two steps may create the folder of the pieces, before there are any.
        if (nth > 2) assert.is(copiedBytes, 0, `after step ${nth}, its pieces are used`);
        assert.is(outcomeOf(folder), 'second');
      }
      assert.equal([...seen], outcomes);
    },
  );
}

t('a run whose source disappears leaves the backup before, and its pieces do not get into a later one', async () => {
  const folder = freshPath();
  await backUp(folder, momentOf(FIRST));
  const failing = momentOf({ 'a/grows': 'one 222 333', 'd/comes': 'HELLO THERE', short: 'abc' });
  fs.truncateSync(failing.files[2]?.link ?? '', 1);
  await assert.rejects(() => backUp(folder, failing), /shortened/);
  assert.is(outcomeOf(folder), 'first');
  await backUp(folder, momentOf(SECOND));
  assert.is(outcomeOf(folder), 'second');
});

t('the backup of another data directory is not replaced', async () => {
  const folder = freshPath();
  await backUp(folder, momentOf(FIRST));
  await assert.rejects(() => backUp(folder, momentOf(SECOND, 'theirs')), /backup of another data directory/);
  assert.is(outcomeOf(folder), 'first');
});

t('a backup on which a process was started is not replaced', async () => {
  const path = freshPath();
  await backUp(path, momentOf(FIRST));
  assert.match(restoreInPlace({ path }) ?? '', /is the backup of 1970-01-01/);
  assert.throws(() => new BackupRun(path), /is not a backup, or a process was started on it/);
});

t('while a run lasts, another run and a start are refused', async () => {
  const path = freshPath();
  await backUp(path, momentOf(FIRST));
  const run = new BackupRun(path);
  assert.throws(() => new BackupRun(path), /in use/);
  assert.throws(() => restoreInPlace({ path }), /in use/);
  run.close();
});

t('a manifest with a path outside its folder counts as damaged', async () => {
  const folder = freshPath();
  await backUp(folder, momentOf(FIRST));
  const [manifest, neighbour] = [join(folder, MANIFEST_FILE), join(folder, '../neighbour')];
  fs.writeFileSync(neighbour, '');
  fs.writeFileSync(manifest, fs.readFileSync(manifest, 'utf8').replace('b/c/goes', '../neighbour'));
  await assert.rejects(() => backUp(folder, momentOf(SECOND)), /threadkeeper\.backup is damaged/);
  assert.ok(fs.existsSync(neighbour));
});

t.run();
