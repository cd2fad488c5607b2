/**
 * A data directory of 0.2.0, whose store of keys was written by libsql. A Kafka client has written two batches of 100 events with zstd.
 * The pipeline has handled the first one.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { readBatchHeader } from '../../core/events/batch-bytes/batch-header.ts';
import { defineHandler } from '../../core/hooks/define.ts';
import { verifyStore } from '../../runtime/events/store/open-store.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unpackFixture } from '../support/unpack-fixture.ts';

const t = suite('faults/zstd and libsql upgrade');
const KEYS = 100;
const directory = makeTemporaryDirectory('zstd-and-libsql');
t.after(() => directory.remove());

const handler = defineHandler<undefined, readonly string[]>({
  name: 'notes',
  state: true,
  create: () => ({ handle: ({ data }, { state = [] }) => ({ state: [...state, (data as { text: string }).text] }) }),
});

t('the store opens without a rebuild, and the waiting batch is handled once', async () => {
  unpackFixture('data-directory-version-19-zstd-libsql', directory.path);
  const dataDir = join(directory.path, 'data');
  assert.is(readBatchHeader(readFileSync(join(dataDir, 'events/written/0/00000000000000000000.log')), 0).codec, 'zstd');
  const store = verifyStore(join(dataDir, 'stores/notes'));
  assert.equal(store.problems, []);
  assert.ok(store.keys >= KEYS);

  const lines: string[] = [];
  const ensemble = { clientPort: 0, replicas: 1, dataDir };
  const pipelines = [{ name: 'notes', topic: 'written', propagator: 'log', handler }];
  const app = await start({ log: (_, text) => lines.push(text), config: { ensemble, pipelines } });
  try {
    await eventually(() => app.pipelines.status().pipelines[0]?.handled === KEYS);
    for (let n = 0; n < KEYS; n++)
      assert.equal(await app.stateOf('notes', `key-${n}`), [`handled\0Zoë 🙂 ${n}`, `waiting\0Zoë 🙂 ${n}`]);
    assert.not.match(lines.join(), /rebuil/);
  } finally {
    await app.close();
  }
});

t.run();
