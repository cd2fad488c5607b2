// timeout: 600s
/** After a fix and a reprocess, the rows that `sql` with `handled` upserts are corrected, also through kills. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { start } from 'threadkeeper';
import { readingsOf, writeMeters } from '../support/meters.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper } from '../support/threadkeeper-process.ts';
import { type Postgresql, startPostgresql, writeDocumentedDriver } from './postgresql.ts';

const t = suite('interop/reprocess with PostgreSQL', { timeoutMs: 400_000 });
/** More than one commit deletes, so the process dies with a part of the state. */
const METERS = 600;
const UPSERT =
  'INSERT INTO sums VALUES (?, ?, 1) ON CONFLICT (meter) DO UPDATE SET total = excluded.total, writes = sums.writes + 1';
const { path: cwd, remove } = makeTemporaryDirectory('reprocess-postgresql');
const driver = writeDocumentedDriver(cwd);
const ends: (() => unknown)[] = [remove];
let database: Postgresql;

t.before(async () => {
  database = await startPostgresql();
  ends.push(() => database.remove());
  await database.query('CREATE TABLE sums (meter TEXT PRIMARY KEY, total INTEGER, writes INTEGER)');
  await database.query("INSERT INTO sums VALUES ('other', 0, 0)");
});

t.after(async () => {
  for (const end of ends.reverse()) await end();
});

function deploy(factor: number): void {
  const { plugins, totals } = writeMeters(cwd);
  const options = {
    driver,
    connection: database.connection,
    statement: UPSERT,
    params: ['partitionkey', 'data'],
    handled: 'handled',
  };
  const config = {
    ensemble: { replicas: 1, clientPort: 0 },
    propagator: { use: 'log', options: { partitions: 2 } },
    plugins,
    pipelines: [totals(factor), { name: 'table', topic: 'sums', handler: { use: 'sql', threads: 0, options } }],
  };
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify(config));
}

async function started() {
  const runtime = await start({ cwd, env: {}, log() {} });
  ends.push(() => runtime.close());
  const assertRows = async (row: object): Promise<void> => {
    for (const name of ['totals', 'table']) await runtime.catchUp(name);
    assert.equal(await database.query('SELECT total, writes, count(*)::int FROM sums GROUP BY 1, 2 ORDER BY 1'), [
      { total: 0, writes: 0, count: 1 },
      { ...row, count: METERS },
    ]);
  };
  return { runtime, assertRows };
}

t('each corrected result is written once, with one kill among the deletions and one among the results', async () => {
  deploy(1);
  const before = await started();
  await before.runtime.publish('readings', readingsOf(METERS));
  await before.assertRows({ total: 3, writes: 2 });
  await before.runtime.stop();

  deploy(10);
  const worker = await startThreadkeeper([], { cwd, env: { SIGNAL: 'SIGKILL', AT: 'deletion' } });
  ends.push(() => worker.kill9());
  const command = (line: string) => runThreadkeeper([...line.split(' '), '--pid', String(worker.pid)], { cwd });
  assert.match((await command('events seek table sums --to start')).stderr, /sql in table skips.*reprocess table/s);
  const { stdout, exitCode } = await command('events reprocess totals --yes');
  assert.match(stdout, /gets results again: topic sums, pipeline table.*Other rows stay/s);
  assert.is.not(exitCode, 0);
  assert.is(await worker.ended, null);
  const second = await runThreadkeeper(['start'], { cwd, env: { SIGNAL: 'SIGKILL', AT: 'result' } });
  assert.match(second.stdout + second.stderr, /a reprocess has deleted its state/);

  const after = await started();
  await after.assertRows({ total: 30, writes: 4 });
  // Its own handled rows must not keep it from writing all four results of each meter again.
  await after.runtime.reprocess('table');
  await after.assertRows({ total: 30, writes: 8 });
});

t.run();
