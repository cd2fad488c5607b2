/** An app with one job, for deploy-run.ts and faults/blocked-jobs. It appends `<key> <time>` to the file `steps` whenever a job begins. */

import { appendFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import { defineApp } from '../../runtime/app/index.ts';
import { unchecked } from '../support/unchecked.ts';

export interface Work {
  readonly waitsMs?: number;
  readonly blocksMs?: number;
}

const job = defineJob({
  name: 'work',
  async run({ data }, { key, signal }) {
    const { waitsMs = 0, blocksMs = 0 } = unchecked<Work>(data);
    if (!key.startsWith('old/')) appendFileSync('steps', `${key} ${Date.now()}\n`);
    if (blocksMs > 0) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, blocksMs);
    if (waitsMs > 0) await pause(waitsMs, null, { signal });
  },
});

const app = defineApp({ handlers: [job] });
const runs = runsOf(app, job);

async function call(method: string, args: readonly unknown[]): Promise<unknown> {
  if (method === 'add') {
    const [keys, work] = unchecked<[string[], Work]>(args);
    return void (await Promise.all(keys.map((key) => runs.start(work, { key }))));
  }
  if (method === 'cpuMs') return (process.cpuUsage().user + process.cpuUsage().system) / 1000;
  const target = method === 'counts' || method === 'get' ? runs : app;
  return await Reflect.apply(Reflect.get(target, method), target, args);
}

process.on('message', (message) => {
  const { id, method, args } = unchecked<{ id: number; method: string; args: unknown[] }>(message);
  call(method, args).then(
    (value) => process.send?.({ id, value }),
    (error: unknown) => process.send?.({ id, error: String(error) }),
  );
});
process.on('disconnect', () => process.exit());
