/** The ordered store on a real disk: damaged files, kills during saves and purges, a full disk, and threads that end. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import { StoreDamageError } from '../../core/events/store/ordered-store.ts';
import { openStore, removeStore, verifyStore } from '../../runtime/events/store/open-store.ts';
import { STORE_FILE } from '../../runtime/events/store/sqlite-engine.ts';
import { nodeFileSystem } from '../../runtime/kit/files/file-system.ts';
import { assertAtRound, saveRound } from '../kills/store-rounds.ts';
import { Prng } from '../simulation/prng.ts';
import { HARMS, harmFile } from '../support/file-damage.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const PROGRAM = join(import.meta.dirname, '../kills/store-process.js');
const t = suite('faults/store');
const root = makeTemporaryDirectory('store-faults');
t.after(() => root.remove());

/** Checks that the store has exactly what was saved with its mark, and returns that round. */
async function savedRound(directory: string): Promise<number> {
  const store = await openStore({ directory, cacheBytes: 1e7 });
  try {
    assertAtRound(store, Number(store.mark));
    return Number(store.mark);
  } finally {
    await store.close();
  }
}

/** What a crash between a save and its checkpoint leaves: the older store in the file, and the newer one in the write-ahead log. */
function copyBeforeCheckpoint({ older, newer, to }: Record<'older' | 'newer' | 'to', string>): void {
  const [name = ''] = readdirSync(newer).sort();
  cpSync(newer, `${to}-source`, { recursive: true });
  const database = new DatabaseSync(join(older, name));
  database.exec('PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL; PRAGMA wal_autocheckpoint = 0');
  database.exec(`ATTACH '${join(`${to}-source`, name)}' AS newer; BEGIN`);
  for (const { name: table } of database.prepare("SELECT name FROM sqlite_master WHERE type = 'table'").all())
    database.exec(`DELETE FROM main.${table}; INSERT INTO main.${table} SELECT * FROM newer.${table}`);
  database.exec('COMMIT');
  cpSync(older, to, { recursive: true });
  database.close();
}

t('after any damage to any file, the store is an earlier save or reports damage, and verify agrees', async () => {
  const [sound, directory] = [join(root.path, 'sound'), join(root.path, 'damaged')];
  const older = join(root.path, 'older');
  for (const round of [1, 3]) {
    const store = await openStore({ directory, cacheBytes: 0 });
    await Promise.all([saveRound(store, round), saveRound(store, round + 1)]);
    await store.close();
    if (round === 1) cpSync(directory, older, { recursive: true });
  }
  copyBeforeCheckpoint({ older, newer: directory, to: sound });
  // The log hides most pages of the file, so a closed store is damaged too.
  const closed = join(root.path, 'closed');
  cpSync(directory, closed, { recursive: true });
  const files = [sound, closed].flatMap((source) => readdirSync(source).map((name) => ({ source, name })));
  assert.is(files.length, 3);
  const outcomes = new Set<number | null>();
  for (const seed of seedsToPlay(3)) {
    const prng = new Prng(seed);
    for (const { source, name, harm } of files.flatMap((file) => HARMS.map((harm) => ({ ...file, harm })))) {
      await removeStore(directory);
      cpSync(source, directory, { recursive: true });
      harmFile(nodeFileSystem, join(directory, name), { harm, prng });
      const { problems } = verifyStore(directory);
      const round = await savedRound(directory).catch((error) => {
        if (error instanceof StoreDamageError) return null;
        throw error;
      });
      assert.is(problems.length > 0, round === null, `seed ${seed}: ${harm} ${name}: ${problems}`);
      outcomes.add(round);
    }
  }
  assert.ok(outcomes.has(null) && outcomes.has(2) && outcomes.has(4), [...outcomes].join());
});

t('a store that is damaged while it is open works again after clear', async () => {
  const directory = join(root.path, 'cleared');
  let store = await openStore({ directory, cacheBytes: 0 });
  await saveRound(store, 1);
  await store.close();
  store = await openStore({ directory, cacheBytes: 0 });
  const fd = nodeFileSystem.open(join(directory, STORE_FILE), 'update');
  nodeFileSystem.write(fd, Buffer.alloc(20_000), 0, 20_000, 20_000);
  nodeFileSystem.close(fd);
  assert.throws(() => assertAtRound(store, 1), StoreDamageError);
  await store.clear();
  assert.is(store.mark, null);
  await saveRound(store, 1);
  await store.close();
  assert.is(await savedRound(directory), 1);
});

t('after kill -9 during saves and purges, the store has every save that had resolved', async () => {
  const directory = join(root.path, 'killed');
  for (const seed of seedsToPlay(4)) {
    const child = spawn(process.execPath, [PROGRAM, directory, 'endless'], { stdio: ['ignore', 'pipe', 'inherit'] });
    const closed = once(child, 'close');
    let resolved = 0;
    const lines = createInterface({ input: child.stdout }).on('line', (line) => (resolved = Number(line)));
    await Promise.race([once(lines, 'line'), closed]);
    await delay(new Prng(seed).below(150));
    child.kill('SIGKILL');
    await closed;
    assert.ok(resolved > 0 && (await savedRound(directory)) >= resolved);
    assert.equal(readdirSync(directory), [STORE_FILE]);
  }
});

t('on a full disk saves fail and reads continue, and with room again nothing is missing', async () => {
  const directory = join(root.path, 'full');
  const { stdout } = await promisify(execFile)(process.execPath, [PROGRAM, directory, 'full']);
  assert.is(await savedRound(directory), Number(stdout));
  assert.equal(readdirSync(directory), [STORE_FILE]);
});

t('the store works in a worker thread, and is free again when the thread is terminated', async () => {
  const directory = join(root.path, 'thread');
  for (const mode of ['stuck', 'endless', 'endless']) {
    const worker = new Worker(PROGRAM, { argv: [directory, mode], stdout: true });
    const [saved] = await once(worker.stdout, 'data');
    await worker.terminate();
    assert.ok((await savedRound(directory)) >= Number.parseInt(String(saved), 10));
  }
});

t.run();
