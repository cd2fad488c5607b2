/** A step blocks a worker thread on which other steps run (E411). */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { runsOf } from '../../plugins/workflow/index.ts';
import { defineApp } from '../../runtime/app/start/define-app/define-app.ts';
import { blocking, type Order } from '../kills/blocking-steps.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('faults/blocked steps');
const HOUR = 3_600_000;
let close = async (): Promise<void> => {};
t.after.each(() => close());

function open() {
  const directory = makeTemporaryDirectory('blocked-steps');
  const config = { ensemble: { inMemory: true }, pipelines: [{ name: 'blocking', handler: { timeoutMs: HOUR } }] };
  const app = defineApp({ handlers: [blocking], log: () => {}, config });
  close = () => app.stop().then(() => directory.remove());
  const runs = runsOf(app, blocking);
  const file = join(directory.path, 'calls');
  const calls = () => readFileSync(file, { encoding: 'utf8', flag: 'a+' }).trim().split(' ');
  const begin = async (key: string, order: Omit<Order, 'file'>) => {
    await runs.start({ ...order, file }, { key });
    await eventually(() => calls().includes(key));
  };
  return { runs, calls, begin, go: join(directory.path, 'go') };
}

t('a step that blocks past its own timeout begins once, and its neighbors lose no attempt', async () => {
  const { runs, calls, begin, go } = open();
  await begin('earlier', { timeoutMs: HOUR, waitsForFile: go });
  await begin('blocker', { timeoutMs: 1000, blocksMs: HOUR });
  await begin('later', { timeoutMs: HOUR });
  writeFileSync(go, '');
  assert.match(await runs.result('blocker'), /took longer than 1000 ms; its thread was ended/);
  assert.equal([await runs.result('earlier'), await runs.result('later')], ['done', 'done']);
  assert.equal(calls().sort(), ['blocker', 'earlier', 'earlier', 'later']);
});

t("a neighbor's short timeout does not end the thread of a step that may block for longer", async () => {
  const { runs, calls, begin, go } = open();
  await begin('patient', { timeoutMs: HOUR, waitsForFile: go, blocksMs: 4000 });
  await begin('hasty', { timeoutMs: 1000, waitsForFile: `${go}-never` });
  writeFileSync(go, '');
  assert.is(await runs.result('patient'), 'done');
  assert.equal(calls(), ['patient', 'hasty']);
});

t.run();
