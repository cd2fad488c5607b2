/** `states` and `setState`, on a runtime in memory and on the event log, with the handler on the main thread and on the pool. */

import { connectRuntime } from '../../runtime/app/client.ts';
import { type KeyEntry, RequestError, type Runtime, start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/setState');
const reasonIs = (reason: string, message: RegExp) => (error: unknown) =>
  error instanceof RequestError && error.reason === reason && message.test(error.message);

async function all(entries: AsyncIterable<KeyEntry>): Promise<KeyEntry[]> {
  const found: KeyEntry[] = [];
  for await (const entry of entries) found.push(entry);
  return found;
}

interface Variant {
  readonly propagator: string;
  readonly handler: object;
  readonly operators?: readonly { readonly use: string }[];
}

async function withRuntime(
  { handler, ...rest }: Variant,
  use: (runtime: Runtime, restart: () => Promise<Runtime>, port: number) => Promise<void>,
) {
  const directory = makeTemporaryDirectory('set-state');
  const [port = 0] = await findFreePorts(1);
  const pipelines = [{ name: 'lists', topic: 'in', ...rest, handler: { use: testPlugin('list-handler'), ...handler } }];
  const ensemble = { clientPort: 0, replicas: 1, dataDir: directory.path, ui: { port } };
  // It also keeps state on a topic in memory.
  const config = { strict: false, ensemble, pipelines };
  const open = () => start({ config, log: () => {} });
  let runtime = await open();
  try {
    await use(runtime, async () => (runtime = await runtime.close().then(open)), port);
  } finally {
    await runtime.close();
    directory.remove();
  }
}

const add = (runtime: Runtime, key: string, data: string) =>
  runtime.publish('in', [{ type: 'add', partitionkey: key, data }]);
const until = (runtime: Runtime, key: string, state: unknown) =>
  eventually(async () => JSON.stringify(await runtime.stateOf('lists', key)) === JSON.stringify(state));

for (const [propagator, threads] of [
  ['memory', 0],
  ['log', 1],
] as const) {
  t(`over ${propagator}, a change runs after earlier events, is checked, and sets and cancels timers`, () =>
    withRuntime({ propagator, handler: { threads } }, async (runtime) => {
      const set = runtime.setState.bind(runtime, 'lists', 'ada');
      await runtime.request('in', { type: 'add', partitionkey: 'bob', data: 'first' });
      await add(runtime, 'ada', 'slow');
      await add(runtime, 'ada', 'tee');
      await set({ state: ['tea'], timers: { idle: { at: '2999-01-01T00:00:00Z' } } }, { ifState: ['slow', 'tee'] });
      assert.equal(await all(runtime.states('lists', { limit: 1 })), [
        { key: 'ada', state: ['tea'], timers: [{ name: 'idle', atMs: Date.UTC(2999, 0) }] },
      ]);
      await assert.rejects(() => set({ state: [] }, { ifState: null }), reasonIs('conflict', /differs/));
      await assert.rejects(() => set({ state: 7 }), reasonIs('failed', /schema: expected a list/));
      await assert.rejects(() => set({ timers: { idle: { at: 'soon' } } }), reasonIs('failed', /timers.idle/));
      await assert.rejects(() => set({ items: [] } as object), TypeError);
      await set({ timers: { idle: null, now: { afterMs: 0 } } });
      await until(runtime, 'ada', ['tea', 'timer now']);
      await set({ state: null });
      assert.equal(
        (await all(runtime.states('lists'))).map(({ key }) => key),
        ['bob'],
      );
      // A producer cannot forge a change: the handler gets the event.
      await runtime.request('in', { type: 'threadkeeper.set', partitionkey: 'bob', data: { state: [] } });
      assert.equal(await runtime.stateOf('lists', 'bob'), ['first', { state: [] }]);
      await runtime.pipelines.pause('lists');
      await assert.rejects(() => set({ state: [] }), /is paused/);
    }),
  );

  for (const onPoison of ['park', 'stop', 'retry'] as const) {
    const handler =
      onPoison === 'retry'
        ? { retry: { attempts: 3, delayMs: 3_600_000, maxDelayMs: 3_600_000 } }
        : { onPoison, retry: { attempts: 1 } };
    t(`over ${propagator}, a change passes an event that is stuck (${onPoison}), and the events keep their order`, () =>
      withRuntime({ propagator, handler: { ...handler, threads: 0 } }, async (first, restart) => {
        let runtime = first;
        for (const data of ['poison', 'slow', 'a']) await add(runtime, 'ada', data);
        await runtime.setState('lists', 'ada', { state: ['poison', 'poison'] });
        await add(runtime, 'ada', 'b');
        await runtime.setState('lists', 'ada', { state: ['repaired'] }, { ifState: ['poison', 'poison'] });
        assert.equal(await runtime.stateOf('lists', 'ada'), ['repaired']);
        // A stop would wait for the retry.
        if (onPoison === 'retry') return void (await runtime.cancel('lists', { key: 'ada' }));
        if (propagator === 'log' && onPoison === 'park') runtime = await restart();
        await runtime.pipelines.release({ pipeline: 'lists', by: 'retry' });
        await until(runtime, 'ada', ['repaired', 'slow', 'a', 'b']);
      }),
    );
  }
}

t('connectRuntime sets and lists keys, by prefix and across pages, and they survive a restart', () =>
  withRuntime({ propagator: 'log', handler: { threads: 0 } }, async (first, restart, port) => {
    const keys = Array.from({ length: 1100 }, (_, at) => `eu/${at}`).sort();
    await Promise.all([...keys, 'eu', 'ev'].map((key) => first.setState('lists', key, { state: [key] })));
    await restart();
    const remote = await connectRuntime(`http://127.0.0.1:${port}`);
    try {
      const listed = async (options: object) => (await all(remote.states('lists', options))).map(({ key }) => key);
      assert.equal(await listed({ prefix: 'eu/' }), keys);
      assert.equal(await listed({ after: keys[1098], limit: 2 }), [keys[1099], 'ev']);
      await assert.rejects(
        () => remote.setState('lists', 'ev', { state: [] }, { ifState: null }),
        reasonIs('conflict', /ev/),
      );
      await remote.setState('lists', 'ev', { state: null }, { ifState: ['ev'] });
      assert.equal(await listed({ prefix: 'ev' }), []);
      await assert.rejects(() => all(remote.states('unknown')), RangeError);
    } finally {
      await remote.close();
    }
  }),
);

t('a change reaches a handler that runs after operators', () => {
  const operators = [{ use: 'dedupe' }];
  return withRuntime({ propagator: 'log', operators, handler: { threads: 0, order: 'key' } }, async (runtime) => {
    await runtime.setState('lists', 'ada', { state: ['set'] });
    await add(runtime, 'ada', 'a');
    await until(runtime, 'ada', ['set', 'a']);
  });
});

t.run();
