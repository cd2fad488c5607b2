/** The store's file gives space back, and is purged on a disk that has no room for a copy. */

import fs from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { StoreDamageError } from '../../../../../core/events/store/ordered-store.ts';
import { SqliteEngine, STORE_FILE } from '../../../../../runtime/events/store/sqlite-engine.ts';
import { bytesIn } from '../../../../support/folder-bytes.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';

const t = suite('runtime/events/store: space');
const { statfsSync } = fs;
const IDS = Array.from({ length: 800 }, (_, id) => id);
const textOf = (id: number): string => `<${id}>`.padEnd(10_000, '.');
const fillDisk = () => Object.assign(fs, { statfsSync: () => ({ frsize: 1 << 20, blocks: 12, bavail: 4 }) });

async function withStore(age: 'new' | 'old', use: (engine: SqliteEngine, path: string) => Promise<void>) {
  const { path, remove } = makeTemporaryDirectory('store-space');
  if (age === 'old') {
    using database = new DatabaseSync(join(path, STORE_FILE));
    database.exec('CREATE TABLE records (id INTEGER PRIMARY KEY, text)');
  }
  const engine = new SqliteEngine(path, 'write');
  try {
    await engine.write(new Map(IDS.map((id) => [id, textOf(id)])));
    await use(engine, path);
  } finally {
    Object.assign(fs, { statfsSync });
    engine.close();
    remove();
  }
}

for (const age of ['new', 'old'] as const) {
  t(`deleted records give their space back: ${age} file`, () =>
    withStore(age, async (engine, path) => {
      await engine.write(new Map(IDS.slice(0, -10).map((id) => [id, null])));
      assert.ok(bytesIn(path) < 200_000, `${bytesIn(path)} bytes`);
      for (const id of IDS.slice(-10)) assert.is(engine.read(id), textOf(id));
    }),
  );
}

t('without room for a copy, a purge moves the records, which stay readable', () =>
  withStore('new', async (engine, path) => {
    await engine.write(new Map([[7, null]]));
    fillDisk();
    const before = bytesIn(path);
    let isDone = false;
    const purging = engine.purge().finally(() => (isDone = true));
    for (; !isDone; await nextTurn()) {
      assert.ok(bytesIn(path) < before + (2 << 20));
      for (const id of [0, 400, 799]) assert.is(engine.read(id), textOf(id));
    }
    await purging;
    for (const id of IDS) assert.is(engine.read(id), id === 7 ? undefined : textOf(id));
    assert.is(fs.readFileSync(join(path, STORE_FILE)).includes('<7>'), false);
  }),
);

t('without room for a copy, an old file asks for a rebuild', () =>
  withStore('old', async (engine) => {
    fillDisk();
    assert.ok((await engine.purge().catch((error) => error)) instanceof StoreDamageError);
  }),
);

t.run();
