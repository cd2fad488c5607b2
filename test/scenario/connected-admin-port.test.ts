/** The admin port of a process with `connect`. */

import { execFileSync } from 'node:child_process';
import { defineHandler } from 'threadkeeper/plugin';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/connected-admin-port');
const opened: { close(): Promise<void> }[] = [];
const handler = defineHandler({ name: 'mail', create: () => ({ handle() {} }) });

t.after.each(async () => {
  for (const one of opened.splice(0).reverse()) await one.close();
});

async function open(config: object) {
  const runtime = await start({ config, log() {} });
  opened.push(runtime);
  return runtime;
}

/** Blocks this thread until another process has the responses. */
function getWhileBlocked(urls: readonly string[]): string[] {
  const code = `const texts = [];
    for (const url of process.argv.slice(1)) texts.push(await (await fetch(url)).text());
    console.log(JSON.stringify(texts));`;
  const args = ['--input-type=module', '-e', code, ...urls];
  return JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8', timeout: 60_000 }));
}

t('it serves the last report while the main thread is blocked, and holds its port until the close', async () => {
  const { connectString } = await open({ ensemble: { inMemory: true, clientPort: 0, replicas: 1 } });
  const [adminPort] = await findFreePorts(1);
  const ensemble = { connect: connectString, adminPort };
  const worker = await open({ ensemble, propagator: 'memory', pipelines: [{ name: 'mail', topic: 'mail', handler }] });
  const base = `http://127.0.0.1:${adminPort}`;
  const get = async (path: string) => await (await fetch(base + path)).text();
  await eventually(async () => (await get('/readyz')) === 'ok\n');

  const [metrics = '', liveness = ''] = getWhileBlocked([`${base}/metrics`, `${base}/livez?stuckMs=1`]);
  assert.match(metrics, 'pipeline="mail"');
  assert.match(liveness, 'not ok: main thread');
  assert.is(await get('/livez'), 'ok\n');

  await assert.rejects(open({ ensemble }), new RegExp(String(adminPort)));
  await worker.close();
  await open({ ensemble });
});

t.run();
