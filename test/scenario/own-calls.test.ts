/** The owner calls its runtime directly. Its calls still behave like those of a guest. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { type App, defineApp } from 'threadkeeper';
import { defineHandler, definePlugin, fields } from 'threadkeeper/plugin';
import { defineJob, runsOf } from 'threadkeeper/workflow';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/own-calls');
const directory = makeTemporaryDirectory('own-calls');
const visitor = new AsyncLocalStorage<string>();
let app: App;
let handled: unknown[];
let published: unknown[];

const note = (data: unknown) => ({ type: 'note', partitionkey: 'one', data });
const keeper = (name: string) =>
  defineHandler({ name, create: () => ({ handle: ({ data }) => void handled.push(visitor.getStore() ?? data) }) });
const whoAmI = defineJob({ name: 'who', run: () => visitor.getStore() ?? 'nobody' });
const watcher = definePlugin({
  name: 'watcher',
  options: fields({}),
  apply({ hooks }) {
    hooks.publishing.tap((event) => {
      published.push(visitor.getStore());
      return event;
    });
  },
});

t.before(async () => {
  app = defineApp({
    handlers: [keeper('durable'), keeper('volatile'), whoAmI],
    plugins: [watcher],
    config: { ensemble: { dataDir: directory.path }, topics: { volatile: { propagator: 'memory' } } },
    signals: false,
    log() {},
  });
  await app.start();
});

t.before.each(() => {
  [handled, published] = [[], []];
});

t.after(async () => {
  await app.stop();
  directory.remove();
});

for (const topic of ['durable', 'volatile']) {
  t(`on a ${topic} topic, the hook publishing sees each caller's context, and the handler sees none`, async () => {
    await Promise.all([
      visitor.run('ada', () => app.publish(topic, [note(1), note(2)])),
      visitor.run('bob', () => app.publish(topic, note(3))),
      app.publish(topic, note(4)),
    ]);
    await visitor.run('cy', () => app.request(topic, note(5)));
    assert.equal(published, ['ada', 'ada', 'bob', undefined, 'cy']);
    assert.equal(handled, [1, 2, 3, 4, 5]);
  });

  t(`on a ${topic} topic, the handler gets the data as JSON returns it`, async () => {
    const event = note({ at: new Date(0), left: undefined });
    await app.publish(topic, event);
    await app.request(topic, event);
    assert.equal(handled, Array(2).fill({ at: '1970-01-01T00:00:00.000Z' }));
  });

  t(`on a ${topic} topic, an event does not overtake a list that is stored in slices`, async () => {
    const numbers = Array.from({ length: 4100 }, (_, number) => number);
    await Promise.all([app.publish(topic, numbers.map(note)), app.publish(topic, note('last'))]);
    await app.request(topic, note('end'));
    assert.is(handled.indexOf('last'), numbers.length);
  });
}

t('a job does not see the context of its start, nor of the wait for its result', async () => {
  const jobs = runsOf(app, whoAmI);
  assert.is(await visitor.run('ada', async () => await jobs.result((await jobs.start()).key)), 'nobody');
});

t('a caller that polls lets the event loop run, also if its calls fail', async () => {
  const calls = [
    () => app.publish('volatile', []),
    () => app.publish('durable', { type: '' }),
    () => app.request('nowhere', note(1)),
    () => app.stateOf('who', 'nobody'),
  ];
  for (const call of calls) {
    let hasTurned = false;
    setImmediate(() => (hasTurned = true));
    for (let count = 0; count < 2; count += 1) await call().catch(() => {});
    assert.ok(hasTurned, String(call));
  }
});

t.run();
