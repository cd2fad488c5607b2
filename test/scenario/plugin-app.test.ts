/** The `app` in a plugin's `apply`: its calls, its mistakes, and plugins that come and go. programs/observables-everywhere has the places. */

import { first } from 'rxjs';
import { defineHandler, definePlugin, type Plugin, type PluginApp } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { defineJob, runsOf } from 'threadkeeper/workflow';
import { defineApp } from '../../runtime/app/index.ts';
import { absentApp } from '../../runtime/pipelines/base/plugins/absent-app.ts';
import { eventually } from '../support/eventually.ts';
import { makePageProject } from '../support/page-files.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite("scenario/a plugin's app");
const ensemble = { inMemory: true, replicas: 1, clientPort: 0 };
const cleanups: (() => unknown)[] = [];
const keep = defineHandler<undefined, unknown>({
  name: 'keep',
  state: true,
  create: () => ({ handle: ({ data }) => ({ state: data, reply: data }) }),
});
const eventOf = (data: unknown) => ({ type: 'keep', partitionkey: 'ada', data });

t.after.each(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function topologyWith(apply: Plugin['apply'] = () => {}, handlers: readonly Plugin[] = [keep]) {
  const apps: PluginApp[] = [];
  const taker = definePlugin({ name: 'taker', apply: ({ app }) => void apps.push(app) });
  const topology = await testTopology({ handlers, plugins: [{ name: 'mine', apply }, taker] });
  cleanups.push(() => topology.close());
  return { topology, app: apps[0] as PluginApp };
}

t("a plugin may put its own value into its host's app", async () => {
  const server = { routes: [] };
  let kept: unknown;
  const { app } = await topologyWith((host) => {
    Object.assign(host, { app: server });
    kept = host.app;
  });
  assert.is(kept, server);
  assert.is(await app.request('keep', eventOf(1)), 1);
});

t('calls in apply wait for the start, in their order and with their data, but get and set work in init', async () => {
  const seen: unknown[] = [];
  const replies: unknown[] = [];
  await topologyWith(({ app, hooks }) => {
    const data = { count: 1 };
    void app.publish('keep', eventOf(data));
    data.count = 2;
    void app.request('keep', eventOf(data)).then((reply) => replies.push(reply));
    data.count = 3;
    app.events('keep').subscribe((event) => seen.push(event.data));
    hooks.init.tap(async () => void seen.push(await app.set('/mode', 'on'), await app.get('/mode')));
    hooks.start.tap(() => void seen.push('start'));
  });
  await eventually(() => seen.length + replies.length === 6);
  assert.equal(seen, ['on', 'on', 'start', { count: 1 }, { count: 2 }]);
  assert.equal(replies, [{ count: 2 }]);
});

t("runsOf takes it, and its waits leave a topology's clock alone", async () => {
  const job = defineJob({ name: 'job', run: () => 'done' });
  const { topology, app } = await topologyWith(undefined, [job]);
  const [jobs, beganMs] = [runsOf(app, job), topology.clock.now()];
  const result = jobs.result((await jobs.start(null, { delayMs: 1000 })).key);
  await topology.advance(10);
  assert.is(topology.clock.now(), beganMs + 10);
  await topology.advance(1000);
  assert.is(await result, 'done');
});

t('lock and consumer work in a topology', async () => {
  const { topology, app } = await topologyWith();
  assert.is(await app.lock('/lock', () => 'held'), 'held');
  await topology.publish('keep', eventOf(1));
  const consumer = await app.consumer('keep', { group: 'mine', ack: 'manual' });
  assert.is((await consumer[Symbol.asyncIterator]().next()).value?.event.data, 1);
  await consumer.close();
});

t('an unhandled error of a subscription is logged once, and ends neither it nor the process', async () => {
  const seen: unknown[] = [];
  const { topology } = await topologyWith(({ app, hooks }) => {
    app.events('typo').subscribe({ complete: () => seen.push('complete') });
    app.stateOf$('typo', 'ada').subscribe({ error: (error) => seen.push(error.name) });
    app.states$('keep').subscribe(({ state }) => {
      seen.push(state);
      throw new Error('no screen');
    });
    // It fails because of the stop, and must not begin again then.
    app
      .watch('/never')
      .pipe(first(() => false))
      .subscribe();
    hooks.stop.tap(() => void seen.push('stop'));
  });
  for (const count of [1, 2]) {
    await topology.publish('keep', eventOf(count));
    await topology.advance(1500);
    await eventually(() => seen.includes(count));
  }
  await topology.close();
  assert.equal(seen, ['RangeError', 1, 2, 'complete', 'stop']);
  const failed = topology.lines.flatMap((line) => /of plugin mine to (.*?) has failed/.exec(line)?.[1] ?? []);
  assert.equal(failed, ['topic typo', 'pipeline keep', 'the watch of /never']);
});

t("it has each of an app's methods, also where no pipelines run", async () => {
  const { app } = await topologyWith();
  const namesOf = (one: object): string[] =>
    one === Object.prototype ? [] : [...Object.getOwnPropertyNames(one), ...namesOf(Object.getPrototypeOf(one))];
  const inner =
    /^(constructor|hostLog|seams|perform|observe|coordinator|guardCall|owning|watching|followingRows|watchPath|withoutStart)$/;
  const methods = new Set(namesOf(defineApp()).filter((name) => !inner.test(name) && name !== 'close'));
  for (const other of [app, absentApp(() => Promise.reject())])
    assert.equal(
      [...methods].filter((name) => !(name in other)),
      ['start', 'stop'],
    );
});

async function startWith(handler: object, plugins: readonly Plugin[] = [], cwd?: string) {
  const lines: string[] = [];
  const configOf = (one: object) => ({
    ensemble,
    plugins,
    pipelines: [{ name: 'keep', topic: 'keep', handler: one as Plugin }],
  });
  const runtime = await start({
    config: configOf(handler),
    log: (_, text) => void lines.push(text),
    ...(cwd && { cwd }),
  });
  cleanups.push(() => runtime.close());
  return { runtime, lines, reload: (next: object) => runtime.liveConfig.apply({ content: configOf(next) }) };
}

t('a reload moves the events from a replaced plugin to the new one, and a failed reload does not', async () => {
  const seen: string[] = [];
  const version = (name: string) =>
    definePlugin({
      name: 'keep',
      apply(host) {
        const { app, hooks } = host;
        const note = (what: unknown) => void seen.push(`${name} ${what}`);
        keep.apply(host);
        app.events('keep').subscribe({ next: ({ data }) => note(data), complete: () => note('complete') });
        void app.publish('keep', eventOf(`from ${name}`));
        hooks.start.tap(() => assert.not(name === 'broken'));
        hooks.stop.tap(() => note('stop'));
      },
    });
  const { runtime, lines, reload } = await startWith(version('old'));
  await eventually(() => seen.length > 0);
  await assert.rejects(reload(version('broken')), /plugin keep failed in start/);
  await runtime.request('keep', eventOf('between'));
  await reload(version('new'));
  await eventually(() => seen.includes('new from new'));
  const of = (name: string) => seen.filter((line) => line.startsWith(name));
  assert.equal(of('old'), ['old from old', 'old between', 'old complete', 'old stop']);
  assert.equal(of('broken'), ['broken complete', 'broken stop']);
  assert.equal(of('new'), ['new from new']);
  assert.match(lines.join('\n'), /plugin keep has not started, so its waiting calls are dropped: 1/);
});

t('a pool thread repeats nothing of apply, and its later calls are refused', async () => {
  const code = `import { defineHandler } from 'threadkeeper/plugin';
    export default { name: 'pooled', apply(host) {
      const { app, thread } = host;
      const seen = [];
      app.leader('/leader').subscribe((leads) => seen.push(leads));
      app.events('keep').subscribe(({ type }) => seen.push(type));
      app.set('/' + thread, 'applied').catch(() => seen.push('refused'));
      const handle = async () => ({ reply: { thread, seen, call: await app.status().catch(String) } });
      defineHandler({ name: 'pooled', create: () => ({ handle }) }).apply(host);
    } };`;
  const project = makePageProject({ text: '', files: new Map([['pooled.mjs', code]]) });
  cleanups.push(() => project.remove());
  const { runtime } = await startWith({ use: './pooled.mjs', threads: 1 }, [], project.path);
  const reply = JSON.stringify(await runtime.request('keep', eventOf(1)));
  assert.match(reply, /"thread":"handler","seen":\[\],"call":".*cannot call app.status on a pool thread.*threads: 0/);
  await eventually(() => runtime.get('/main'));
  assert.is(await runtime.get('/handler'), null);
});

t('the log names a hook that awaits a call, and page and client work after the start', async () => {
  const apps: PluginApp[] = [];
  const plugin = definePlugin({
    name: 'mine',
    apply({ app, hooks }) {
      apps.push(app);
      hooks.init.tap(async () => {
        await Promise.any([app.status(), new Promise(setImmediate)]);
      });
    },
  });
  const { lines } = await startWith(keep, [plugin]);
  const app = apps[0] as PluginApp;
  const page = app.page({ base: '/admin', authorize: () => true });
  assert.match(await (await page(new Request('http://localhost/admin/api/runtime.status'))).text(), /"name":"keep"/);
  assert.ok(await (await app.client()).exists('/'));
  assert.match(lines.join('\n'), /plugin mine awaits a call of its app/);
});

t.run();
