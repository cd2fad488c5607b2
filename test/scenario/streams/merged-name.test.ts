/** What a definition takes under the name of its topic `<name>.merged`, and how it exports a deletion. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { definePipeline } from '../../../plugins/streams/index.ts';
import { type App, defineApp } from '../../../runtime/app/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { add, at, numbers, START_MS } from './support.ts';

const t = suite('scenario/streams/merged-name', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('merged-name');
const opened: { stop(): Promise<unknown> }[] = [];
let folders = 0;

const sums = definePipeline('sums', (from) =>
  from(numbers)
    .keyBy((_, { key }) => key)
    .scan(add, 0)
    .keep(),
);
const FIRST = [at(1, 'a', 1), at(2, 'a', 2)];

async function inKit(options: Parameters<typeof testTopology>[0] = {}): Promise<TestTopology> {
  const topology = await testTopology({ handlers: [sums], ...options });
  opened.push({ stop: () => topology.close() });
  return topology;
}

async function open(options: Parameters<typeof defineApp>[0] = {}): Promise<App> {
  const cwd = join(directory.path, String(++folders));
  mkdirSync(cwd);
  const app = defineApp({ handlers: [sums], cwd, config: {}, log() {}, ...options });
  opened.push(app);
  await app.publish(numbers, FIRST);
  await app.catchUp('sums');
  return app;
}

async function sumAfter(app: App, value: number): Promise<unknown> {
  await app.publish(numbers, at(9, 'a', value));
  await app.catchUp('sums');
  return await app.stateOf(sums, 'a');
}

async function openWithRoutes() {
  const [port = 0] = await findFreePorts(1);
  const app = await open({ config: { ensemble: { ui: { port } } } });
  const send = (route: string, params: object, signal: AbortSignal | null = null) => {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(params) };
    return fetch(`http://127.0.0.1:${port}/api/events.${route}`, { ...request, signal });
  };
  const ask = async (route: string, params: object): Promise<string> => await (await send(route, params)).text();
  return { app, ask };
}

t.after.each(async () => {
  for (const one of opened.splice(0)) await one.stop();
});
t.after(() => directory.remove());

t('a schema of the merged topic still checks the inputs', async () => {
  const app = await open({ config: { schemas: { 'sums.merged': { schema: { type: 'number', maximum: 5 } } } } });
  assert.equal([await sumAfter(app, 10), (await app.deadLetters('sums')).length], [3, 1]);
});

t('an export has a deletion as an entry, and after its import, older values stay out', async () => {
  const handlers = [definePipeline('last', (from) => from('rows').keep())];
  const [source, target] = [await inKit({ handlers }), await inKit({ handlers })];
  await source.publish('rows', [at(5, 'a', 1), at(5, 'b', null), at(5, 'c', 3)]);
  const exported: unknown[] = [];
  for await (const { key, state, timers } of source.states('last', { raw: true })) {
    for await (const { name, value } of source.entries('last', key)) {
      exported.push([key, name, value, timers.map((timer) => timer.name)]);
      await target.setState('last', key, { entries: { [name]: value } });
    }
    await target.setState('last', key, { state: state ?? null }, { raw: true });
  }
  assert.equal(exported, [['b', 'deleted', START_MS + 5000, ['deleted']]]);
  await target.publish('rows', at(4, 'b', 'older'));
  assert.equal([await target.stateOf('last', 'b'), await target.stateOf('last', 'c')], [undefined, 3]);
  await target.setState('last', 'b', { entries: null });
  await target.publish('rows', at(4, 'b', 'older'));
  assert.is(await target.stateOf('last', 'b'), 'older');
});

t('a seek in the merged topic skips the backlog of the inputs, or repeats them', async () => {
  const { app, ask } = await openWithRoutes();
  const seek = (to: unknown) => ask('seek', { topic: 'sums.merged', group: 'sums', to, keepState: true });
  assert.match(await ask('seek', { topic: 'sums.merged', group: 'sums', to: 'start' }), /sums was not moved/);
  await app.pause('sums');
  await app.publish(numbers, at(3, 'a', 100));
  await seek('end');
  await app.resume('sums');
  assert.is(await sumAfter(app, 4), 7);
  assert.match(await seek('start'), /count twice/);
  await app.catchUp('sums');
  assert.is(await app.stateOf(sums, 'a'), 114);
  assert.match(await seek({ offset: 2 }), /start, end or a time/);
  assert.match(await ask('groups', { topic: 'sums.merged' }), '"group":"sums"');
  for (const route of ['tail', 'losses'])
    assert.match(await ask(route, { topic: 'sums.merged', ...(route === 'tail' && { last: 1 }) }), 'stores no events');
});

t.run();
