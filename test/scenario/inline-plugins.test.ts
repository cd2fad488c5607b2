/** Steps and plugins that stand in the program itself, in place of names and paths. */

import { defineGenerator, defineHandler, definePlugin, fields, type Plugin, text } from '../../core/hooks/index.ts';
import { ConfigError, defineConfig, type Runtime, start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/inline plugins');

const ensemble = { inMemory: true, clientPort: 0, replicas: 1 } as const;
let runtime: Runtime | null = null;
t.after.each(async () => {
  await runtime?.close();
  runtime = null;
});

t('a plain function handles events, on the main thread', async () => {
  const seen: unknown[] = [];
  runtime = await start({
    config: {
      ensemble,
      pipelines: [{ name: 'billing', topic: 'orders', handler: { use: ({ data }) => void seen.push(data) } }],
    },
  });
  await runtime.publish('orders', [{ type: 'order', data: 'tea' }]);
  await eventually(() => seen.length === 1);
  assert.equal(seen, ['tea']);
});

t('steps and plugins with options may stand in the program, each used twice', async () => {
  const greeter = defineHandler({
    name: 'greeter',
    options: fields({ greeting: text('hello') }),
    create: ({ greeting }) => ({
      handle: ({ data }) => ({ znodes: [{ type: 'put', path: `/${greeting}`, data: String(data) }] }),
    }),
  });
  const once = defineGenerator({
    name: 'once',
    async *generate() {
      yield { type: 'guest', data: 'Ada' };
    },
  });
  const told: string[] = [];
  const audit = definePlugin({
    name: 'audit',
    options: fields({ prefix: text() }),
    apply: ({ hooks }, { prefix }) => hooks.handled.tap((events) => void told.push(`${prefix}${events.length}`)),
  });
  runtime = await start({
    config: defineConfig({
      ensemble,
      plugins: [[audit, { prefix: 'handled ' }]],
      pipelines: [
        { name: 'a', topic: 'guests', generator: { use: once }, handler: { use: greeter } },
        { name: 'b', topic: 'guests', handler: { use: greeter, options: { greeting: 'welcome' } } },
      ],
    }),
  });
  const client = runtime.client();
  for (const path of ['/hello', '/welcome']) {
    await eventually(async () => (await client.exists(path)) !== null);
    assert.is(String((await client.getData(path)).data), 'Ada');
  }
  await eventually(() => told.length === 2);
  assert.equal(told, ['handled 1', 'handled 1']);
});

t('another function of the same name replaces the one that runs, and what it does not touch flows on', async () => {
  const seen: string[] = [];
  const content = (
    text: string,
    beat = defineHandler({ name: 'beat', create: () => ({ handle: () => undefined }) }),
  ) => ({
    ensemble,
    pipelines: [
      { name: 'billing', topic: 'orders', handler: { use: () => void seen.push(text) } },
      { name: 'beats', topic: 'beats', handler: { use: beat } },
    ],
  });
  const beat = defineHandler({ name: 'beat', create: () => ({ handle: () => undefined }) });
  const running = await start({ config: content('old', beat) });
  runtime = running;
  await running.publish('orders', [{ type: 'order' }]);
  await eventually(() => seen.length === 1);
  const { steps, untouched } = await running.liveConfig.apply({ content: content('new', beat) });
  const keys = ['the code of billing/handler'];
  assert.equal(steps, [{ type: 'change-pipeline', pipeline: 'billing', stages: ['sink'], moves: false, keys }]);
  assert.equal(untouched, ['beats']);
  await running.publish('orders', [{ type: 'order' }]);
  await eventually(() => seen.length === 2);
  assert.equal(seen, ['old', 'new']);
  // A recreated plugin also counts as a different one.
  assert.equal((await running.liveConfig.apply({ content: content('newest') })).untouched, []);
  await running.publish('orders', [{ type: 'order' }]);
  await eventually(() => seen.length === 3);
  assert.is(seen[2], 'newest');
});

t('a function that was replaced goes on if the new configuration fails', async () => {
  const seen: string[] = [];
  const content = (text: string, use: string | Plugin) => ({
    ensemble,
    pipelines: [
      { name: 'billing', topic: 'orders', handler: { use: () => void seen.push(text) } },
      { name: 'other', topic: 'other', handler: { use, threads: 0 } },
    ],
  });
  const running = await start({ config: content('old', 'log') });
  runtime = running;
  const broken = defineHandler({
    name: 'broken',
    create: () => {
      throw new Error('no database');
    },
  });
  await assert.rejects(running.liveConfig.apply({ content: content('new', broken) }), /no database/);
  await running.publish('orders', [{ type: 'order' }]);
  await eventually(() => seen.length === 1);
  assert.equal(seen, ['old']);
});

t('a handler in the program cannot run on other threads, and the start says so', async () => {
  const pipelines = [{ name: 'billing', topic: 'orders', handler: { use: () => undefined, threads: 2 } }];
  const error = await assert.rejects(() => start({ config: { ensemble, pipelines } }), ConfigError);
  assert.match(error.message, /pipelines\[0\]\.handler\.threads: expected 0: .*, found 2/);
});

t('what is neither a name, a plugin nor a function is refused by key', async () => {
  const pipelines = [{ name: 'billing', topic: 'orders', handler: { use: { handle: () => undefined } as never } }];
  const error = await assert.rejects(() => start({ config: { ensemble, pipelines } }), ConfigError);
  assert.match(error.message, /pipelines\[0\]\.handler\.use: expected .*defineHandler/);
});

t.run();
