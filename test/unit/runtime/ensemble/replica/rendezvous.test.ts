import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { attend, makeRendezvous } from '../../../../../runtime/ensemble/replica/rendezvous.ts';
import { moduleUrl } from '../../../../../runtime/kit/own-files.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('replica/rendezvous');
const MODULE = moduleUrl('../../../../../runtime/ensemble/replica/rendezvous.ts', import.meta.url).href;

t('a thread continues only when the other one has arrived', async () => {
  const rendezvous = makeRendezvous({ threads: 2, waitMsMax: 120_000 });
  const hasStarted = new Int32Array(new SharedArrayBuffer(4));
  const code = `import('node:worker_threads').then(async ({ workerData: { url, rendezvous, hasStarted } }) => {
    const { attend } = await import(url);
    Atomics.store(hasStarted, 0, 1);
    attend(rendezvous, () => null);
  })`;
  const worker = new Worker(code, { eval: true, workerData: { url: MODULE, rendezvous, hasStarted } });
  assert.is(attend(rendezvous, () => 'notes').notes, 'notes');
  assert.is(Atomics.load(hasStarted, 0), 1);
  await once(worker, 'exit');
});

t('a thread gives up on a late one, and then the rendezvous fails for all without a wait', () => {
  const rendezvous = makeRendezvous({ threads: 3, waitMsMax: 1 });
  assert.is(attend(rendezvous, () => 'first').notes, null);
  const patient = { ...rendezvous, waitMsMax: Number.POSITIVE_INFINITY };
  assert.is(attend(patient, () => 'second').notes, null);
  assert.is(attend(patient, () => 'third').notes, null);
});

t.run();
