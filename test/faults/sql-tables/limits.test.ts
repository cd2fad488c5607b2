/** Statements that write, run for ever or return too much, and a disk without room, in a real process. */

import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connectRuntime, type RemoteRuntime } from 'threadkeeper/client';
import { eventually } from '../../support/eventually.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { assert, suite } from '../../support/suite.ts';
import { keyed, watch } from '../../support/table-apps.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../../support/threadkeeper-process.ts';

const t = suite('faults/sql-tables/limits', { timeoutMs: 180_000 });
const COUNTING = 'with recursive r (n) as (select 1 union all select n + 1 from r)';
let directory: TemporaryDirectory;
let worker: ThreadkeeperProcess;
let app: RemoteRuntime;
let published = 0;

t.before.each(async () => {
  directory = makeTemporaryDirectory('table-limits');
  const [port = 0] = await findFreePorts(1);
  const config = {
    ensemble: { replicas: 1, clientPort: null, ui: { port } },
    propagator: { use: 'log', options: { segmentBytes: 1 << 20 } },
    tables: { t: { rows: 'latest', columns: { text: 'text' } } },
  };
  writeFileSync(join(directory.path, '.threadkeeperrc.json'), JSON.stringify(config));
  worker = await startThreadkeeper([], { cwd: directory.path, nodeArgs: process.execArgv });
  app = await connectRuntime(`http://127.0.0.1:${port}`);
  published = 0;
});
t.after.each(async () => {
  await app.close();
  await worker.kill9();
  directory.remove();
});

async function add(text = ''): Promise<void> {
  published += 1;
  await app.publish('t', keyed({ [randomUUID()]: { text } }));
}

async function stillWorks(): Promise<void> {
  await add();
  assert.equal(await app.query('select count(*) n from t'), [{ n: published }]);
}

const codes = async () => (await app.status()).findings?.map(({ code }) => code);

t('a statement that does more than read, or returns too much, is refused, and the others are answered', async () => {
  const other = join(directory.path, 'other.sqlite');
  const refusals = {
    'delete from t': /select/,
    'with gone as (select 1) delete from t': /select|authorized/,
    'select 1; drop table t': /one/,
    [`attach '${other}' as other`]: /select/,
    [`vacuum into '${other}'`]: /select/,
    'pragma writable_schema = on': /select/,
    "select load_extension('x')": /authorized/,
    'select * from _tables': /there is no table _tables/,
    'select * from sqlite_schema': /there is no table/,
    'select zeroblob(900000000)': /limit/,
    [`${COUNTING} select printf('%.1000000c', 'x') from r`]: /more than \d+ MiB: add a limit/,
  };
  for (const [sql, why] of Object.entries(refusals)) {
    await assert.rejects(() => app.query(sql), why);
    await stillWorks();
  }
  assert.not.ok(existsSync(other));
});

t('an endless statement fails alone, holds up an erase that names it, and does not keep the process', async () => {
  await stillWorks();
  const endless = `${COUNTING} select count(*) from t, r`;
  const live = watch(app.query$(endless, [], { timeoutMs: 500 }));
  assert.match(String(await eventually(() => live.end)), /has run for more than 500 ms/);
  await assert.rejects(() => app.query(endless), /refused while its earlier run/);
  await stillWorks();
  assert.equal(await codes(), ['statement-overdue']);
  await app.publish('t', keyed({ ada: {} }));
  await assert.rejects(() => app.erase('ada'), /not finished.*with recursive r/);
  await stillWorks();
  await app.close();
  assert.is(await worker.signal('SIGTERM'), 0, worker.stderr);
  assert.match(worker.stderr, /exiting, although a statement still runs: with recursive/);
});

t('a file that cannot grow stops only its table, which continues once there is room', async () => {
  const limitFiles = (bytes: string) => execFileSync('prlimit', [`--pid=${worker.pid}`, `--fsize=${bytes}:`]);
  const live = watch(app.query$('select count(*) n from t'));
  await stillWorks();
  limitFiles(String(3 << 20));
  while (published < 50) await add('x'.repeat(100_000));
  await assert.rejects(() => app.query('select count(*) from t'), /table t is stopped: .*disk/);
  assert.equal(await codes(), ['table-stopped']);
  await add();
  limitFiles('unlimited');
  await live.until([{ n: published }]);
  await stillWorks();
  assert.equal(await codes(), []);
});

t.run();
