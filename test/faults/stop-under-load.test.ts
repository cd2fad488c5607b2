/** SIGTERM while handlers run: they finish, what is done is committed, and the exit code says whether the time was enough. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('faults/stop under load');
const EVENTS = 600;
let directory: TemporaryDirectory;
let running: ThreadkeeperProcess | null = null;

t.before.each(() => {
  directory = makeTemporaryDirectory('stop-under-load');
});
t.after.each(async () => {
  await running?.kill9();
  directory.remove();
});

async function start(allowed: number, waitMs: number, stopTimeoutMs = 60_000): Promise<ThreadkeeperProcess> {
  const pipeline = {
    name: 'payments',
    topic: 'orders',
    generator: { use: testPlugin('gated-generator'), options: { seed: 1, count: EVENTS, keys: 50 } },
    propagator: { use: 'log' },
    handler: { use: testPlugin('paying-handler'), options: { waitMs }, threads: 2, stopTimeoutMs },
  };
  const file = join(directory.path, 'threadkeeper.json');
  const ensemble = { replicas: 1, clientPort: 0, dataDir: join(directory.path, 'data') };
  writeFileSync(file, JSON.stringify({ ensemble, pipelines: [pipeline] }));
  writeFileSync(join(directory.path, 'allowed'), String(allowed));
  running = await startThreadkeeper([file], { cwd: directory.path });
  return running;
}

function idsIn(name: 'started' | 'paid'): readonly string[] {
  const file = join(directory.path, name);
  return existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(0, -1) : [];
}

t('stops under load end with 0, and no event is started twice', async () => {
  for (const [allowed, paid] of [
    [300, 50],
    [EVENTS, 310],
    [EVENTS, EVENTS],
  ] as const) {
    const run = await start(allowed, 40);
    await eventually(() => new Set(idsIn('paid')).size >= paid);
    assert.is(await run.signal('SIGTERM'), 0, run.stderr);
    assert.equal(idsIn('started').toSorted(), idsIn('paid').toSorted());
  }
  assert.is(idsIn('started').length, EVENTS);
});

t(
  'a call that outlasts stopTimeoutMs ends the process with 1 and the reason, and runs again after the start',
  async () => {
    const run = await start(1, 600_000, 200);
    await eventually(() => idsIn('started').length === 1);
    assert.is(await run.signal('SIGTERM'), 1, run.stderr);
    assert.match(run.stderr, /did not finish within 200 ms \(stopTimeoutMs\): they run again after the next start/);

    const again = await start(1, 0);
    await eventually(() => idsIn('paid').length === 1);
    assert.is(await again.signal('SIGTERM'), 0, again.stderr);
    assert.equal(idsIn('started'), ['n1', 'n1']);
  },
);

t.run();
