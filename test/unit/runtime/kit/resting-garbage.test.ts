import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('kit/resting-garbage');

/** It drops a large array, and reports whether that is collected before the thread ends. Each tick of its checks takes a virtual second. */
const THREAD = `(async () => {
  const { parentPort, workerData: kit } = require('node:worker_threads');
  const { collectAtRest } = await import(kit + 'resting-garbage.js');
  const { collectGarbage } = await import(kit + 'large-garbage.js');
  const { PeriodicChecks } = await import(kit + 'periodic-checks.js');
  let [nowMs, tick] = [0, null];
  const checks = new PeriodicChecks({ nowMs: () => nowMs, activeMs: () => 0, repeat: (_, run) => ((tick = run), () => {}) });
  collectAtRest(new AbortController().signal, checks);
  globalThis.keys = new Array(2_000_000).fill(0.5);
  const garbage = (() => new WeakRef(globalThis.keys))();
  // A collection that the array's own allocation has begun must end while the array is alive.
  collectGarbage();
  for (nowMs = 1000; nowMs <= 10_000; nowMs += 1000) tick();
  globalThis.keys = null;
  process.once('beforeExit', () => parentPort.postMessage(garbage.deref() === undefined));
})()`;

t('a thread that has come to rest collects what its work has left, and can then end', async () => {
  const workerData = new URL('../../../../runtime/kit/', import.meta.url).href;
  const worker = new Worker(THREAD, { eval: true, workerData });
  assert.equal(await Promise.all([once(worker, 'message'), once(worker, 'exit')]), [[true], [0]]);
});

t.run();
