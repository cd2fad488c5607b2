/** Plugins as the manual describes them: packages in `use`, objects in `defineApp`, tapable's taps, and the hook `problem`. */

import { execFile } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { firstValueFrom } from 'rxjs';
import { type App, type AppOptions, ConfigError, defineApp, NonRetryableError } from 'threadkeeper';
import {
  defineGenerator,
  defineHandler,
  definePlugin,
  fields,
  type KeyProblem,
  type Plugin,
  text,
} from 'threadkeeper/plugin';
import { propagatorChecks, testTopology } from 'threadkeeper/testing';
import { defineJob, defineWorkflow, runsOf } from 'threadkeeper/workflow';
import { moduleUrl, packageUrl } from '../../runtime/kit/own-files.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/app plugins');
const directory = makeTemporaryDirectory('app-plugins');
const PLUGIN_API = import.meta.resolve('threadkeeper/plugin');
const CLI = fileURLToPath(moduleUrl('../../runtime/app/cli/main.ts', import.meta.url));
const QUEUE = packageUrl('examples/queue-propagator.mjs').href;
const opened: { close(): Promise<void> }[] = [];
let [projects, cwd] = [0, ''];
let lines: string[] = [];

t.before.each(() => {
  [cwd, lines] = [join(directory.path, String(++projects)), []];
  mkdirSync(cwd);
});
t.after.each(async () => {
  for (const one of opened.splice(0)) await one.close();
});
t.after(() => directory.remove());

function define(options: AppOptions, rc?: object): App {
  if (rc !== undefined) writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify(rc));
  const app = defineApp({ cwd, env: {}, log: (_, line) => void lines.push(line), ...options });
  opened.push(app);
  return app;
}

function install(name: string, code: string): void {
  const folder = join(cwd, 'node_modules', name);
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ name, type: 'module', exports: './index.js' }));
  writeFileSync(join(folder, 'index.js'), `import * as api from '${PLUGIN_API}';\nexport default api.${code}`);
}

t(
  'use names packages: an operator, and a handler that two pipelines run, on a thread and on the main thread',
  async () => {
    install(
      '@acme/shout',
      "defineHandler({ name: 'shout', create: () => ({ handle: ({ data }) => ({ reply: data + '!' }) }) })",
    );
    install(
      'upper',
      "defineOperator({ name: 'up', create: () => ({ apply: (e) => [{ event: { ...e, data: e.data.toUpperCase() }, topic: null }] }) })",
    );
    const pipelines = [
      { name: 'a', topic: 'a', handler: '@acme/shout' },
      { name: 'b', topic: 'b', operators: ['upper'], handler: { use: '@acme/shout', threads: 0, order: 'key' } },
    ];
    const app = define({}, { pipelines });
    assert.is(await app.request('a', { type: 'word', data: 'tea' }), 'tea!');
    assert.is(await app.request('b', { type: 'word', data: 'tea' }), 'TEA!');
  },
);

t('a name that is neither built in nor installed is refused, with the nearest one', async () => {
  for (const [handler, hint] of Object.entries({ webhok: /did you mean webhook/, fs: /installed package/ })) {
    const app = define({}, { pipelines: [{ name: 'a', topic: 'a', handler }] });
    assert.match((await assert.rejects(() => app.start(), ConfigError)).message, hint);
  }
});

t("an rc file uses an app's plugins by name and gives them options, and config lint knows them", async () => {
  const heard: string[] = [];
  const audit = definePlugin({
    name: 'audit',
    options: fields({ mark: text('default') }),
    apply: ({ hooks }, { mark }) => hooks.handled.tap('Audit', ([event]) => void heard.push(`${mark} ${event?.type}`)),
  });
  const once = defineGenerator({
    name: 'once',
    async *generate() {
      yield { type: 'tick' };
    },
  });
  const sink = defineHandler({ name: 'sink', create: () => ({ handle() {} }) });
  const rc = { plugins: [['audit', { mark: 'rc' }]], pipelines: [{ name: 'sink', generator: 'once' }] };
  await define({ handlers: [sink], plugins: [[audit, { mark: 'code' }], once] }, rc).start();
  await eventually(() => heard.length > 0);
  assert.equal(heard, ['rc tick']);
  await promisify(execFile)(process.execPath, [CLI, 'config', 'lint'], { cwd });
});

t('a path among the plugins of an app is refused, with the place where it belongs', async () => {
  const app = define({ plugins: ['./audit.js' as never] });
  assert.match((await assert.rejects(() => app.start(), TypeError)).message, /plugins\[0\].*belong in the rc file/);
});

t('an rc module without a default export is refused', async () => {
  writeFileSync(join(cwd, '.threadkeeperrc.mjs'), 'export const config = { pipelines: [] };');
  const app = defineApp({ cwd, env: {} });
  assert.match((await assert.rejects(() => app.start(), ConfigError)).message, /expected a default export/);
});

t('a tap with stage or before is refused, because taps run in load order', async () => {
  const tap = { name: 'staged', stage: -1 };
  const staged: Plugin = { name: 'staged', apply: ({ hooks }) => hooks.init.tap(tap, () => {}) };
  await assert.rejects(
    define({ plugins: [staged] }).start(),
    /staged.*a tap of init has no option "stage".* load order/,
  );
});

t('taps that reject are logged with their plugin and hook, and events are still handled', async () => {
  const reject = () => Promise.reject(new Error('no pager'));
  const pager: Plugin = {
    name: 'pager',
    async apply({ hooks }) {
      hooks.handling.tap(reject);
      hooks.handled.tap({ name: 'Pager' }, reject);
      hooks.deadLettered.tap('Pager', reject);
      hooks.problem.tap(reject);
      hooks.callContext.tap(reject as never);
      await reject();
    },
  };
  const picky = defineHandler({
    name: 'picky',
    labels: true,
    create: () => ({
      handle({ type }) {
        if (type === 'bad') throw new NonRetryableError('bad');
        return { labels: { problem: 'odd' }, reply: 'handled' };
      },
    }),
  });
  const app = define({ handlers: [picky], plugins: [pager] });
  await app.publish('picky', { type: 'bad', partitionkey: 'a' });
  assert.is(await app.request('picky', { type: 'good', partitionkey: 'a' }), 'handled');
  for (const hook of ['apply', 'handling', 'handled', 'deadLettered', 'problem', 'callContext'])
    await eventually(() => lines.some((line) => new RegExp(`pager.*${hook}.*no pager`).test(line)));
});

t('an async tap of a hook that needs its result at once fails the call, and says why', async () => {
  const late: Plugin = {
    name: 'late',
    apply: ({ hooks }) => hooks.publishing.tap((async () => assert.unreachable()) as never),
  };
  const topology = await testTopology({ plugins: [late], pipelines: [{ name: 'p', topic: 'p', handler: 'log' }] });
  opened.push(topology);
  assert.match((await assert.rejects(() => topology.publish('p', [{ type: 'a' }]), Error)).message, /not a promise/);
});

t('the hook problem hears each failure of a job and each hold of a run once', async () => {
  const heard: KeyProblem[] = [];
  const pager: Plugin = { name: 'pager', apply: ({ hooks }) => hooks.problem.tap((one) => void heard.push(one)) };
  const fail = (): never => {
    throw new Error('no paper');
  };
  const retry = { attempts: 2, delayMs: 1 };
  const print = defineJob({ name: 'print', retry, run: ({ data }) => (data === 'fine' ? null : fail()) });
  const book = defineWorkflow({ name: 'book', version: 1, retry, run: (_, { step }) => step('print', fail) });
  const topology = await testTopology({ handlers: [print, book], plugins: [pager] });
  opened.push(topology);
  const [jobs, runs] = [runsOf(topology, print), runsOf(topology, book)];
  await jobs.start('fine', { key: 'a' });
  await jobs.start('bad', { key: 'b' });
  await topology.advance(1000);
  await runs.start(null, { key: 'c' });
  await topology.advance(1000);
  await topology.publish('book', [{ type: 'news', partitionkey: 'c' }]);
  await jobs.retry('b');
  await topology.advance(1000);
  assert.equal(
    heard.map(({ pipeline, key, cause }) => [pipeline, key, cause.includes('no paper')]),
    [
      ['print', 'b', true],
      ['book', 'c', true],
      ['print', 'b', true],
    ],
  );
});

async function printedFor(use: string): Promise<string> {
  const [{ log }, printed] = [console, [] as string[]];
  console.log = (line: string) => printed.push(line);
  try {
    await propagatorChecks({ use }).at(-1)?.run();
  } finally {
    console.log = log;
  }
  return printed.join();
}

t('propagatorChecks prints which features a propagator lacks, and not those that it has', async () => {
  assert.match(await printedFor(QUEUE), /- durable state.*: no prepare and no scan and no progress\n/);
  assert.match(await printedFor(QUEUE), /- cancel.*: no offsetsOf\n/);
  assert.not.match(await printedFor('log'), /durable state|cancel/);
});

t("the refusal of state names only the methods that the topic's propagator lacks", async () => {
  writeFileSync(
    join(cwd, 'half.mjs'),
    `import { definePropagator } from '${PLUGIN_API}';
    const subscribe = () => ({ pull: async () => null, settle() {}, progress() {}, close() {} });
    const create = () => ({ guarantee: 'at-least-once', batchMax: 1, publish() {}, prepare() {}, subscribe, close() {} });
    export default definePropagator({ name: 'half', create });`,
  );
  const counter = defineHandler({ name: 'counter', state: true, create: () => ({ handle() {} }) });
  const app = define({ handlers: [counter] }, { propagator: './half.mjs' });
  assert.match(
    (await assert.rejects(() => app.start(), Error)).message,
    /the propagator of topic counter has no scan$/,
  );
});

function hooked(hook: 'init' | 'start', act: () => Promise<void> | void): Plugin {
  return { name: hook, apply: ({ hooks }) => hooks[hook].tap(act) };
}

const mail = defineJob({ name: 'mail', run: () => 'sent' });

t(
  'the hooks init and start can await get and set, and their other calls follow the start, with an error if awaited',
  async () => {
    const seen: unknown[] = [];
    let later: Promise<unknown> | undefined;
    const init = hooked('init', async () => void (await app.set('/mode', 'fast')));
    const start = hooked('start', async () => {
      later = runsOf(app, mail).start(null, { key: 'later' });
      seen.push(...(await Promise.all([app.get('/mode'), app.get('/none')])));
      for (const call of [
        () => app.start(),
        () => app.status(),
        () => app.lock('/lock', () => {}),
        () => app.request('mail', { type: 'start', partitionkey: 'asked' }),
        () => runsOf(app, mail).start(null, { key: 'raced' }),
        () => runsOf(app, mail).get('later'),
      ]) {
        lines.length = 0;
        const logged = eventually(() => lines.some((line) => line.startsWith('a hook awaits a call of the app')));
        assert.is(await Promise.race([call(), logged]), true);
      }
    });
    const app: App = define({ handlers: [mail], plugins: [init, start] });
    await app.start();
    await later;
    const mails = runsOf(app, mail);
    assert.equal([seen, await mails.result('later')], [['fast', null], 'sent']);
    await eventually(async () => (await mails.get('raced'))?.phase === 'done');
  },
);

t('the log names the cause while a start hook waits for a subscription of its app', async () => {
  const start = hooked('start', async () => {
    const logged = eventually(() => lines.some((line) => line.startsWith("calls wait for the app's start")));
    assert.is(await Promise.race([firstValueFrom(app.watch('/mode')), logged]), true);
  });
  const app: App = define({ plugins: [start] });
  await app.start();
  await firstValueFrom(app.watch('/mode'));
});

t('an async apply that rejects or taps late is a finding, and holds up no start', async () => {
  const late: Plugin = {
    name: 'late',
    async apply({ hooks }) {
      await new Promise<void>((resolve) => hooks.start.tap(() => resolve()));
      hooks.handled.tap(() => {});
    },
  };
  const broken: Plugin = { name: 'broken', apply: () => Promise.reject(new Error('no pager')) };
  const fine: Plugin = { name: 'fine', apply: async ({ hooks }) => hooks.handled.tap(() => {}) };
  const { findings = [] } = await define({ plugins: [late, broken, fine] }).status();
  const details = findings.filter(({ code }) => code === 'plugin-degraded').map(({ detail }) => detail.split('.')[0]);
  assert.equal(details.sort(), [
    'broken: its async apply has failed: no pager',
    'late: its tap of handled came too late, and is never called',
  ]);
});

t.run();
