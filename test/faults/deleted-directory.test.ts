/** The data directory is deleted under a runtime that a program embeds. This process is that program. */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { defineHandler } from '../../core/hooks/index.ts';
import { joinRuntime, type StartOptions, start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('faults/deleted directory');
const directory = makeTemporaryDirectory('deleted');
t.after(() => directory.remove());

const CAUSE = /was deleted, so new writes would be lost/;
const EVENT = { type: 'add', partitionkey: 'a' };
const count = defineHandler({
  name: 'count',
  state: true,
  create: () => ({ handle: (_event, { state = 0 }) => ({ state: Number(state) + 1, reply: Number(state) + 1 }) }),
});

function setUp(name: string, more = {}) {
  const dataDir = join(directory.path, name);
  const errors: string[] = [];
  const options: StartOptions = {
    log: (level, text) => level === 'error' && errors.push(text),
    config: {
      ensemble: { replicas: 1, clientPort: 0, dataDir, ...more },
      propagator: 'log',
      pipelines: [{ name: 'count', topic: 'in', handler: { use: count } }],
    },
  };
  return { dataDir, errors, options };
}

for (const [name, open] of Object.entries({ start, joinRuntime })) {
  t(`after ${name}, running calls end, later ones reject with the cause, and the program continues`, async () => {
    const { dataDir, errors, options } = setUp(name);
    const runtime = await open(options);
    await runtime.request('in', EVENT);
    rmSync(dataDir, { recursive: true, maxRetries: 5 });
    const calls = [() => runtime.request('in', EVENT), () => runtime.publish('in', EVENT)];
    await Promise.allSettled(
      calls.map(async (call) => {
        for (;;) await call();
      }),
    );
    await eventually(() => errors.some((text) => CAUSE.test(text)));
    for (const call of calls) await assert.rejects(call, CAUSE);
    assert.is(await runtime.stop(), false);
    assert.not(existsSync(dataDir));
  });
}

t('the backup keeps its last good moment, and the next start restores it', async () => {
  const { dataDir, options } = setUp('backed-up', { backup: { to: join(directory.path, 'backup'), leaseMs: 1000 } });
  const first = await start(options);
  await first.request('in', EVENT);
  await first.stop();
  const second = await start(options);
  rmSync(dataDir, { recursive: true, maxRetries: 5 });
  await eventually(() => second.isStopping);
  await second.close();
  const third = await start(options);
  assert.is(await third.request('in', EVENT).finally(() => third.close()), 2);
});

t.run();
