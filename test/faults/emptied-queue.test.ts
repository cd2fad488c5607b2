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

const PREFIX = 'lovelace/';

/** An app with so many delayed jobs that the sweep of their cancel is still open when an erase begins. */
async function withQueue(use: (queue: ReturnType<typeof queueIn>) => Promise<void>): Promise<void> {
  const { path, remove } = makeTemporaryDirectory('emptied-queue');
  const queue = queueIn(path);
  try {
    const start = (n: number) => queue.jobs.start(n, { key: PREFIX + n, delayMs: 3_600_000 });
    await Promise.all(Array.from({ length: JOBS }, (_, n) => start(n)));
    await use(queue);
  } finally {
    await queue.app.stop();
    remove();
  }
}

function queueIn(path: string) {
  const job = defineJob({ name: 'resize', run() {} });
  const app = defineApp({ handlers: [job], config: { ensemble: { dataDir: path } }, signals: false, log() {} });
  const isStored = (): boolean =>
    readdirSync(path, { recursive: true, encoding: 'utf8' }).some(
      (name) => name.endsWith('.log') && readFileSync(join(path, name)).includes(PREFIX),
    );
  return { app, jobs: runsOf(app, job), isStored };
}

t('an erase removes the prefix of an earlier cancel from the topics', () =>
  withQueue(async ({ app, jobs, isStored }) => {
    assert.equal([await jobs.cancel({ prefix: PREFIX }), isStored()], [JOBS, true]);
    await app.erase({ prefix: PREFIX });
    // This waits for the sweep, whose last record has the prefix in its name.
    assert.is(await jobs.remove({ prefix: PREFIX }), 0);
    assert.is(isStored(), false);
  }),
);

t('while a pause holds up the sweep, an erase of its prefix is refused, and other keys can be erased', () =>
  withQueue(async ({ app, jobs, isStored }) => {
    await app.catchUp('resize');
    await app.pause('resize');
    assert.is(await jobs.cancel({ prefix: PREFIX }), JOBS);
    for (const keys of [{ prefix: PREFIX }, [PREFIX]]) {
      const refusal = await app.erase(keys).catch((error: unknown) => error);
      assert.match(String(refusal), /pipeline resize has not finished the cancel or retry of a selection/);
    }
    await app.erase({ prefix: 'babbage/' });
    await app.resume('resize');
    await app.erase({ prefix: PREFIX });
    assert.is(await jobs.remove({ prefix: PREFIX }), 0);
    assert.is(isStored(), false);
  }),
);

t.run();
