/** The data directory is deleted or replaced under a runtime that a program embeds. This process is that program. */
import { cpSync, existsSync, mkdirSync, readdirSync, renameSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { defineHandler } from '../../core/hooks/index.ts';
import { type Runtime, type StartOptions, start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { joinRuntime } from '../support/join-runtime.ts';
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

/** In one step: `rmSync` fails if the runtime adds a file meanwhile. */
function remove(dataDir: string): void {
  renameSync(dataDir, `${dataDir}.removed`);
}

for (const [name, open] of Object.entries({ start, joinRuntime })) {
  t(`after ${name}, running calls end, later ones reject with the cause, and the program continues`, async () => {
    const { dataDir, errors, options } = setUp(name);
    const runtime = await open(options);
    await runtime.request('in', EVENT);
    remove(dataDir);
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

/** What needs a new folder, in the time before the runtime notices. */
const LAST_ACTS: Record<string, (runtime: Runtime) => Promise<unknown>> = {
  'a new topic': (runtime) => runtime.publish('new', EVENT),
  'an erase': (runtime) => runtime.erase('a'),
  'a new thread': (runtime) => runtime.killReplica(1),
};

for (const [name, act] of Object.entries(LAST_ACTS)) {
  t(`${name} does not bring the directory back, and the next start restores the backup`, async () => {
    const { dataDir, options } = setUp(name, { backup: { to: join(directory.path, `${name}.backup`), leaseMs: 1000 } });
    const first = await start(options);
    await first.request('in', EVENT);
    await first.stop();
    const second = await start(options);
    assert.is(await second.stateOf('count', 'a'), 1);
    remove(dataDir);
    await Promise.allSettled([act(second)]);
    await eventually(() => second.isStopping);
    await second.close();
    assert.not(existsSync(dataDir));
    const third = await start(options);
    assert.is(await third.request('in', EVENT).finally(() => third.close()), 2);
  });
}

t('a volume that was emptied stays empty, also with three replicas', async () => {
  const { dataDir, options } = setUp('volume', { replicas: 3 });
  const runtime = await start(options);
  await runtime.request('in', EVENT);
  remove(dataDir);
  mkdirSync(dataDir);
  await Promise.allSettled(Object.values(LAST_ACTS).map((act) => act(runtime)));
  await eventually(() => runtime.isStopping);
  await runtime.close();
  assert.equal(readdirSync(dataDir), []);
});

for (const [name, act] of Object.entries({ ...LAST_ACTS, 'a stop': (runtime: Runtime) => runtime.stop() })) {
  t(`${name} writes nothing into a backup that has replaced the directory`, async () => {
    const { dataDir, options } = setUp(`replaced, ${name}`);
    const nightly = `${dataDir}.nightly`;
    const first = await start(options);
    await first.request('in', EVENT).finally(() => first.stop());
    cpSync(dataDir, nightly, { recursive: true, filter: (path) => !basename(path).startsWith('.') });
    const second = await start(options);
    await second.request('in', EVENT);
    const before = filesIn(nightly);
    remove(dataDir);
    renameSync(nightly, dataDir);
    await Promise.allSettled([act(second)]);
    await eventually(() => second.isStopping);
    await second.close();
    assert.equal(filesIn(dataDir), before);
    const third = await start(options);
    assert.is(await third.request('in', EVENT).finally(() => third.close()), 2);
  });
}

function filesIn(folder: string): readonly string[] {
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort();
  return paths.map((path) => `${path} ${statSync(join(folder, path)).mtimeMs}`);
}

t('a new directory inside a new dataLogDir does not count as deleted', async () => {
  const { options } = setUp('outer/data', { dataLogDir: join(directory.path, 'outer') });
  const runtime = await start(options);
  assert.is(await runtime.request('in', EVENT).finally(() => runtime.close()), 1);
});

t.run();
