/** The cancel of a selection outlives its process, but not an erase (E470). */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import { defineApp } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('faults/emptied queue');
const JOBS = 1500;
const PROGRAM = fileURLToPath(new URL('./emptied-queue-program.js', import.meta.url));

t('after a kill right after the decision, and a rename, only the spared job and a later start run', async () => {
  const directory = makeTemporaryDirectory('emptied-queue');
  const child = spawn(process.execPath, [PROGRAM, directory.path, String(JOBS)], { stdio: 'inherit', timeout: 90_000 });
  assert.equal(await once(child, 'exit'), [null, 'SIGKILL']);
  const calls: unknown[] = [];
  const job = defineJob({ name: 'scale', topic: 'resize', run: ({ data }) => calls.push(data) });
  const app = defineApp({
    handlers: [job],
    config: { ensemble: { dataDir: directory.path }, pipelines: [{ name: 'scale', formerly: 'resize' }] },
    signals: false,
    log() {},
  });
  try {
    const jobs = runsOf(app, job);
    assert.is((await jobs.get('z'))?.phase, 'cancelled');
    await jobs.start('new', { key: 'z', ifOpen: 'ignore' });
    await Promise.all([jobs.result('y'), jobs.result('z')]);
    await eventually(async () => (await jobs.counts()).cancelled === JOBS - 1);
    assert.equal([calls.sort(), (await jobs.counts()).waiting], [['new', 'running'], 0]);
  } finally {
    await app.stop();
    directory.remove();
  }
});

t('an erase removes the prefix of an earlier cancel from the topics', async () => {
  const { path, remove } = makeTemporaryDirectory('emptied-queue');
  const job = defineJob({ name: 'resize', run() {} });
  const app = defineApp({ handlers: [job], config: { ensemble: { dataDir: path } }, signals: false, log() {} });
  const prefix = 'lovelace/';
  const isStored = (): boolean =>
    readdirSync(path, { recursive: true, encoding: 'utf8' }).some(
      (name) => name.endsWith('.log') && readFileSync(join(path, name)).includes(prefix),
    );
  try {
    const jobs = runsOf(app, job);
    // So many that the sweep is still open when the erase begins.
    await Promise.all(Array.from({ length: JOBS }, (_, n) => jobs.start(n, { key: prefix + n, delayMs: 3_600_000 })));
    assert.equal([await jobs.cancel({ prefix }), isStored()], [JOBS, true]);
    await app.erase({ prefix });
    // This waits for the sweep, whose last record has the prefix in its name.
    assert.is(await jobs.remove({ prefix }), 0);
    assert.is(isStored(), false);
  } finally {
    await app.stop();
    remove();
  }
});

t.run();
