/** A job's large data becomes text in the call, and stays text until `run` (E377). Events have one limit of size in every role. */

import { definePipeline, type Stream } from '../../plugins/streams/index.ts';
import { defineJob, type RunsHandle, runsOf } from '../../plugins/workflow/index.ts';
import { defineApp, start } from '../../runtime/app/index.ts';
import { testTopology } from '../../runtime/app/testing.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/large data', { timeoutMs: 120_000 });
const { parse, stringify } = JSON;
const ROWS = Array.from({ length: 300 }, (_, id) => ({
  id,
  card: '4111111111111111',
  title: 'Thé "$&"',
  at: new Date(id),
}));

const closers: (() => unknown)[] = [];
t.after.each(async () => {
  Object.assign(JSON, { parse, stringify });
  for (const close of closers.splice(0).reverse()) await close();
});

function opened<One extends { close(): unknown }>(one: One): One {
  closers.push(() => one.close());
  return one;
}

function newOptions() {
  const directory = makeTemporaryDirectory('large-data');
  closers.push(directory.remove);
  return { config: { ensemble: { dataDir: directory.path, replicas: 1, clientPort: null } }, env: {}, log() {} };
}

function callersOf({ stack = '' }: Error): string {
  return (
    stack
      .match(/[\w-]+\.[jt]s:\d+/g)
      ?.slice(2)
      .join(' < ') ?? ''
  );
}

/** For each page, where its data was encoded or parsed. */
function watchJson(): Map<string, string[]> {
  const passes = new Map<string, string[]>();
  const note = (text: string | undefined): void => {
    for (const [page] of String(text).matchAll(/<page \d+>/g))
      passes.set(page, [...(passes.get(page) ?? []), callersOf(new Error())]);
  };
  JSON.parse = (text, revive) => {
    note(text);
    return parse(text, revive);
  };
  JSON.stringify = (...args: unknown[]) => {
    const text = Reflect.apply(stringify, JSON, args);
    note(text);
    return text;
  };
  return passes;
}

const pageOf = (number: number) => ({ page: `<page ${number}>`, rows: ROWS });
let onRun = (_data: unknown): void => {};
const save = defineJob({ name: 'save', run: ({ data }) => onRun(data) });

/** It reads no run meanwhile, because a read may have to decode the events that the pipeline has not reached. */
async function assertPasses(
  jobs: RunsHandle,
  { count, most }: { count: number; most: number },
  settle = async () => {},
) {
  await jobs.result((await jobs.start(null)).key);
  const arrived = new Set<string>();
  const allHaveRun = new Promise<void>((resolve) => {
    onRun = (data) => void (arrived.add(stringify(data)).size === count && resolve());
  });
  const pages = Array.from({ length: count }, (_, number) => pageOf(number));
  const passes = watchJson();
  await Promise.all(pages.map((page) => jobs.start(page)));
  await settle();
  await allHaveRun;
  assert.ok(pages.every((page) => arrived.has(stringify(page))));
  assert.is(passes.size, count);
  for (const stacks of passes.values()) assert.ok(stacks.length <= most, stacks.join('\n'));
}

t("an app encodes or parses a job's data at most three times, also in a burst", async () => {
  const app = opened(defineApp({ handlers: [save], signals: false, ...newOptions() }));
  await assertPasses(runsOf(app, save), { count: 1, most: 3 });
  await assertPasses(runsOf(app, save), { count: 100, most: 3 });
});

t("a guest's start is parsed and encoded once more, when it reaches the owner", async () => {
  const options = newOptions();
  await opened(defineApp({ handlers: [save], signals: false, ...options })).start();
  const guest = opened(await joinRuntime({ ...options, pipelines: false }));
  await assertPasses(runsOf(guest, save), { count: 3, most: 5 });
});

t('an event of nearly 16 MiB can be published in every role, and a larger one is refused with its key', async () => {
  const { config, ...others } = newOptions();
  const options = { ...others, config: { ...config, topics: { files: { propagator: 'log' } } } };
  const owner = opened(defineApp({ signals: false, ...options }));
  await owner.start();
  const guest = opened(await joinRuntime({ ...options, pipelines: false }));
  const topology = opened(await testTopology({ topics: { files: { propagator: 'log' } } }));
  const file = (bytes: number) => ({ type: 'file', partitionkey: 'ada', data: 'x'.repeat(bytes) });
  for (const role of [owner, guest, topology]) {
    await role.publish('files', file((16 << 20) - (65 << 10)));
    await assert.rejects(role.publish('files', file(16 << 20)), /the event for key "ada" is too large/);
  }
  await assert.rejects(owner.publish('files', file(40 << 20)), /the event for key "ada" is too large/);
});

async function assertNamesStepAndKey(propagator: 'log' | { use: string; options: object }, bytes: number) {
  const large = () => 'x'.repeat(bytes);
  const ends = {
    sent: [(values) => values.map(large).to('out'), 'the output of step to in topic out for key "shop" is too large'],
    kept: [
      (values) => values.map(large).keep({ name: 'totals' }),
      /step totals(,| for) key "shop"(: its value cannot be kept| is too large)/,
    ],
    summed: [
      (values) =>
        values
          .scan(large, '', { name: 'sum' })
          .filter(() => false)
          .to('out'),
      'the state of step sum for key "shop" is too large',
    ],
  } satisfies Record<string, [(values: Stream<unknown>) => Stream<unknown, unknown>, string | RegExp]>;
  const handlers = Object.entries(ends).map(([name, [end]]) =>
    definePipeline(name, (from) => end(from('in').keyBy(() => 'shop'))),
  );
  const { config, ...others } = newOptions();
  const app = opened(
    defineApp({ handlers, signals: false, ...others, config: { ...config, propagator, topics: { out: {} } } }),
  );
  await app.publish('in', { type: 'order', partitionkey: 'ada', data: 1 });
  for (const [name, [, message]] of Object.entries(ends)) {
    await app.catchUp(name);
    await eventually(async () => (await app.deadLetters(name)).length > 0);
    assert.match((await app.deadLetters(name))[0]?.cause.message ?? '', message);
  }
  const file = { type: 'file', partitionkey: 'ada', data: large() };
  await assert.rejects(app.publish('out', file), /the event for key "ada" is too large/);
}

t('a value that is too large for its topic or its table names the step and the key', async () => {
  await assertNamesStepAndKey('log', 16 << 20);
});

t('on Kafka, a value above eventBytesMax names the step and the key too', async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const ensemble = { replicas: 1, clientPort: 0, inMemory: true, kafkaPort };
  opened(await start({ config: { ensemble }, log() {} }));
  const options = { brokers: `127.0.0.1:${kafkaPort}`, eventBytesMax: 20_000 };
  await assertNamesStepAndKey({ use: 'kafka', options }, 30_000);
});

t('a test topology keeps the text too', async () => {
  const topology = opened(await testTopology({ handlers: [save] }));
  await assertPasses(runsOf(topology, save), { count: 30, most: 3 }, () => topology.advance(1000));
});

t('large data is shown before its start is handled, and is recognized when the start is repeated', async () => {
  const lines: string[] = [];
  const log = (_: string, text: string) => void lines.push(text);
  const app = opened(defineApp({ handlers: [save], signals: false, ...newOptions(), log }));
  const jobs = runsOf(app, save);
  await app.pause('save');
  await jobs.start(pageOf(1), { key: 'k', id: 'once' });
  assert.equal((await jobs.get('k'))?.event?.data, parse(stringify(pageOf(1))));
  await app.resume('save');
  await app.publish('save', { type: 'start', partitionkey: 'k', id: 'once', data: pageOf(1) });
  await app.catchUp('save');
  assert.not.match(lines.join(), 'with other data');
  await jobs.start(pageOf(2), { key: 'k', id: 'once' });
  await assert.rejects(jobs.start({ rows: ROWS, tags: new Set() }), /data.tags: JSON cannot hold a Set/);
  await app.catchUp('save');
  assert.match(lines.join(), 'with other data');
  assert.match(
    await jobs.start({ rows: ROWS, user: Promise.resolve() }).then(String, String),
    'a promise as data.user',
  );
});

t("the schema of input checks large data, and run gets the schema's output", async () => {
  const validate = (value: unknown) =>
    Array.isArray(value) ? { value: { count: value.length } } : { issues: [{ message: 'expected rows' }] };
  const input = { '~standard': { version: 1, vendor: 'test', validate } } as const;
  const count = defineJob({ name: 'count', input, run: ({ data }) => data });
  const jobs: RunsHandle = runsOf(opened(await testTopology({ handlers: [count] })), count);
  assert.equal(await jobs.result((await jobs.start(ROWS)).key), { count: ROWS.length });
  assert.match(await jobs.start(pageOf(1)).then(String, String), 'expected rows');
});

t.run();
