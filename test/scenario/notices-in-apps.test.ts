/** Notices of real apps: in the command line and the metrics, after a deploy and a restart, and in other processes. */

import { join } from 'node:path';
import { defineHandler, partitionOfKey } from '../../core/hooks/index.ts';
import type { App, Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { type KafkaSite, openKafkaSite } from '../support/kafka-site.ts';
import { skip } from '../support/movable-clock.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { reading, windowOf } from '../support/time-topology.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/notices in apps', { timeoutMs: 180_000 });

let site: KafkaSite;
let runtime: Runtime;
let lines: string[] = [];
t.before.each(async () => {
  site = await openKafkaSite(2);
  lines = [];
});
t.after.each(async () => {
  await runtime?.close();
  await site.close();
});

function configOf(config: object) {
  const ensemble = { replicas: 1, clientPort: 0, metricsPort: 0, dataDir: join(site.path, 'data') };
  return { ensemble, propagator: 'log', ...config };
}

async function restart(config: object): Promise<void> {
  await runtime?.stop();
  runtime = await start({ config: configOf(config), log: (_, text) => lines.push(text) });
}

const reload = (config: object) => runtime.liveConfig.apply({ content: configOf(config) });
const many = (count: number, event: object = {}) =>
  Array.from({ length: count }, () => ({ type: 't', partitionkey: 'k', data: { size: 1 }, ...event }));
const noticesOf = async (app: Pick<App, 'status'> = runtime) => (await app.status()).notices ?? [];
const codesOf = async (app?: Pick<App, 'status'>) =>
  (await noticesOf(app)).map(({ code, pipeline, topic }) => `${pipeline ?? topic} ${code}`);
const counting = defineHandler({
  name: 'counting',
  state: true,
  create: () => ({ handle: (_event, { state = 0 }) => ({ state: Number(state) + 1 }) }),
});
const counter = (name: string) => ({ name, topic: 'in', handler: { use: counting, threads: 0 } });
const MISSPELT = { use: 'filter', options: { where: { part: 'data.sise', above: 0 } } };

t('status lists notices as text and as JSON, while the verdict and the metrics know nothing of them', async () => {
  const topics = { in: { dedupeMs: 86_400_000, dedupeCount: 500 } };
  await restart({ topics, pipelines: [{ name: 'p', topic: 'in', operators: [MISSPELT], to: 'out' }] });
  await runtime.publish('in', many(1000));
  await runtime.catchUp('p');
  const saidOnce = () => ['dedupeCount', 'data.sise'].map((word) => lines.filter((one) => one.includes(word)).length);
  assert.equal(saidOnce(), [1, 1]);
  const status = async (...flags: readonly string[]) =>
    (await typeCommand(['status', ...flags, '--client-port', String(runtime.clientPorts[0])])).stdout;
  const text = await status();
  assert.match(text, /^healthy\n\nnotices \(these may be meant\):\np: operator filter: .*\n {2}\[absent-part\] If/);
  assert.match(text, /\ntopic in has forgotten ids after .*\n {2}\[dedupe-forgets\] Raise/);
  const { findings, notices, replicas } = JSON.parse(await status('--json'));
  assert.equal([findings, notices], [[], await noticesOf()]);
  const metrics = await (await fetch(`http://127.0.0.1:${replicas[0].metricsPort}/metrics`)).text();
  assert.match(metrics, 'threadkeeper_pipeline_');
  assert.not.match(metrics, /^threadkeeper_(finding|incident)\{/m);
  assert.equal(saidOnce(), [1, 1]);
  await reload({ topics, pipelines: [{ name: 'p', topic: 'in', operators: [{ use: 'map' }], to: 'out' }] });
  assert.equal(await codesOf(), ['in dedupe-forgets']);
});

t('a pipeline with state that a deploy or a reload adds hears that the start of its topic is gone', async () => {
  const propagator = { use: 'log', options: { segmentBytes: 4096, retentionBytes: 8192 } };
  await restart({ propagator, pipelines: [counter('old')] });
  const reader = await (await runtime.eventLog()).reader('in');
  await eventually(async () => {
    await runtime.publish('in', many(100));
    await runtime.catchUp('old');
    return (await reader.offsetAt(0, 'start')) > 0;
  });
  assert.equal(await codesOf(), []);
  const pipelines = [counter('old'), counter('new'), { name: 'plain', topic: 'in', handler: () => {} }];
  await restart({ propagator, pipelines });
  await eventually(() => lines.some((line) => line.includes('topic in no longer has its first events')));
  assert.equal(await codesOf(), ['new start-is-gone']);
  await restart({ propagator, pipelines });
  assert.equal(await codesOf(), []);
  await reload({ propagator, pipelines: [...pipelines, counter('newer')] });
  assert.equal(await codesOf(), ['newer start-is-gone']);
});

t('a reprocess is still shown after a restart, and no longer once it has caught up', async () => {
  const config = { pipelines: [counter('p')] };
  await restart(config);
  await runtime.publish('in', many(50));
  await runtime.catchUp('p');
  await runtime.pause('p');
  await runtime.reprocess('p');
  await restart(config);
  assert.equal((await eventually(async () => (await noticesOf())[0]))?.progress, { done: 0, total: 50 });
  await runtime.resume('p');
  await runtime.catchUp('p');
  assert.equal(await codesOf(), []);
  await runtime.pause('p');
  await runtime.publish('in', many(50));
  await restart(config);
  assert.equal(await codesOf(), []);
});

async function twoProcesses(operators: readonly { use: string; options: object }[]): Promise<readonly [App, App]> {
  const open = (name: string) => {
    const config = { ...site.optionsOf(name).config, pipelines: [{ name: 'p', topic: 'in', operators, to: 'out' }] };
    return site.startApp(name, { config });
  };
  const apps = [await open('one'), await open('two')] as const;
  await site.untilShared(apps[0], 'p', 2);
  return apps;
}

const [KEY_0 = '', KEY_1 = ''] = [0, 1].map((one) => [...'abcdef'].find((key) => partitionOfKey(key, 2) === one));

t('each process shows the notices of all, and those that they share only once', async () => {
  const apps = await twoProcesses([MISSPELT]);
  for (const partitionkey of [KEY_0, KEY_1]) {
    await apps[0].publish('in', many(1000, { partitionkey }));
    await apps[0].catchUp('p');
    for (const app of apps) assert.equal(await codesOf(app), ['p absent-part']);
  }
  await apps[0].pause('p');
  await apps[0].reprocess('p');
  for (const app of apps) {
    await eventually(async () => (await noticesOf(app)).every(({ progress }) => progress !== undefined));
    assert.equal(await codesOf(app), ['p reprocessing']);
  }
  await apps[0].resume('p');
  await eventually(async () => !(await codesOf(apps[1])).includes('p reprocessing'));
});

t('a quiet partition is compared with those of other processes', async () => {
  const apps = await twoProcesses([windowOf(1)]);
  await apps[0].publish('in', [reading(KEY_0, 0), reading(KEY_1, 0), reading(KEY_1, 10)]);
  await apps[0].catchUp('p');
  skip(61_000);
  await eventually(async () => (await codesOf(apps[1])).includes('p quiet-partition'));
});

t.run();
