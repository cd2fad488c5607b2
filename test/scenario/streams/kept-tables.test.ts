/** `keep` with a name, and with a history. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { KeyStore } from '../../../core/events/state/key-store.ts';
import { definePipeline } from '../../../plugins/streams/index.ts';
import { type App, type AppOptions, defineApp } from '../../../runtime/app/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { eventually } from '../../support/eventually.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { typeCommand } from '../../support/typed-commands.ts';
import { add, at, numbers, START_MS, SUM, TEN_SECONDS, timeAt } from './support.ts';

const t = suite('scenario/streams/kept-tables', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('kept-tables');
const opened: { stop(): Promise<unknown> }[] = [];
let folders = 0;

const site = definePipeline('site', (from) => {
  const values = from(numbers);
  return [
    values.keep(),
    values.scan(add, 0).keep({ name: 'totals' }),
    values
      .window(TEN_SECONDS, { early: true, lateMs: 20_000 })
      .aggregate(SUM)
      .tap(() => {})
      .map(({ sum }) => sum)
      .keep({ name: 'tens', historyMs: 60_000 }),
  ];
});
const [totals, tens] = [site.kept('totals'), site.kept('tens')];
const THREE_WINDOWS = [at(1, 'a', 1), at(2, 'a', 2), at(3, 'b', 7), at(11, 'a', 10), at(21, 'a', 20)];

async function inKit(options: Parameters<typeof testTopology>[0]): Promise<TestTopology> {
  const topology = await testTopology(options);
  opened.push({ stop: () => topology.close() });
  return topology;
}

async function open(options: AppOptions, folder = ++folders): Promise<App> {
  const cwd = join(directory.path, String(folder));
  mkdirSync(cwd, { recursive: true });
  const app = defineApp({ cwd, log() {}, ...options });
  opened.push(app);
  await app.start();
  return app;
}

async function statesIn(app: Pick<App, 'states'>, name: string, options = {}): Promise<Record<string, unknown>> {
  const states: Record<string, unknown> = {};
  for await (const { key, state } of app.states(name, options)) states[key] = state;
  return states;
}

t.after.each(async () => {
  for (const one of opened.splice(0).reverse()) await one.stop();
});
t.after(() => directory.remove());

for (const propagator of ['log', 'memory']) {
  t(`on ${propagator}, each table has its own values, lists, feeds and counts`, async () => {
    const topology = await inKit({ handlers: [site], propagator });
    const seen: Record<string, string[]> = { site: [], [totals]: [], key: [] };
    for (const name of ['site', totals])
      topology.states$(name).subscribe(({ key, state }) => seen[name]?.push(`${key}=${state}`));
    topology.stateOf$(totals, 'a').subscribe((total) => seen.key?.push(String(total)));
    await topology.publish(numbers, at(1, 'a', 1));
    await topology.publish(numbers, [at(2, 'a', 2), at(3, 'b', 7)]);
    await topology.publish(numbers, at(3, 'c', 9));
    assert.equal(
      [totals, await topology.stateOf(site, 'a'), await topology.stateOf(totals, 'a')],
      ['site/totals', 2, 3],
    );
    assert.equal(await statesIn(topology, 'site'), { a: 2, b: 7, c: 9 });
    assert.equal(await statesIn(topology, 'site', { prefix: '\uffff' }), {});
    assert.equal(await statesIn(topology, 'site/totals'), { a: 3, b: 7, c: 9 });
    assert.equal(await statesIn(topology, totals, { after: 'a', limit: 1 }), { b: 7 });
    assert.equal(await statesIn(topology, totals, { prefix: 'c' }), { c: 9 });
    assert.equal(seen, {
      site: ['a=1', 'a=2', 'b=7', 'c=9'],
      [totals]: ['a=1', 'a=3', 'b=7', 'c=9'],
      key: ['undefined', '1', '3'],
    });
    const { steps = [] } = await topology.statusOf('site');
    const sizes = steps.filter(({ kind }) => kind === 'keep').map(({ name, state }) => `${name} ${state?.entries}`);
    assert.equal(sizes, ['keep 3', 'totals 3', 'tens 6']);
  });
}

t('a key that looks like one of another table stays in its own', async () => {
  const topology = await inKit({ handlers: [site] });
  const key = `${'\uffff'.repeat(4)}totals/a`;
  await topology.publish(numbers, [at(1, 'a', 1), at(2, key, 5)]);
  assert.equal([await topology.stateOf(totals, 'a'), await topology.stateOf(site, key)], [1, 5]);
  await topology.erase(key);
  assert.equal([await topology.stateOf(site, key), await topology.stateOf(totals, key)], [undefined, undefined]);
});

t('two tables can hold the same large total', async () => {
  const lists = definePipeline('lists', (from) =>
    from(numbers)
      .scan((list, value) => (list.push(value) ? list : []), Array<number>(2000).fill(0))
      .keep({ name: 'one' })
      .keep({ name: 'two' }),
  );
  const topology = await inKit({ handlers: [lists] });
  await topology.publish(numbers, [at(1, 'a', 1), at(2, 'a', 2), at(3, 'a', 3)]);
  for (const name of ['one', 'two'] as const)
    assert.equal((await topology.stateOf(lists.kept(name), 'a'))?.slice(1999), [0, 1, 2, 3]);
});

t('a wrong name says which tables there are, and a history needs a window', async () => {
  const named = definePipeline('named', (from) => from(numbers).keep({ name: 'one' }).keep({ name: 'two' }));
  const topology = await inKit({ handlers: [site, named] });
  assert.throws(() => site.kept('ten' as never), /site has no keep with the name ten \(names: totals, tens\)/);
  await assert.rejects(topology.stateOf('site/ten', 'a'), /You can read: site, site\/totals, site\/tens$/);
  await assert.rejects(topology.stateOf(named, 'a'), /no keep without a name. You can read: named\/one, named\/two/);
  await assert.rejects(topology.setState('named', 'a', { state: 1 }), /no keep without a name/);
  await assert.rejects(topology.stateOf('other/one', 'a'), /there is no pipeline other /);
  await assert.rejects(topology.stateOf('named.handler', 'a'), /there is no pipeline named.handler/);
  await assert.rejects(topology.historyOf('site/totals', 'a'), /site\/totals has no history/);
  await assert.rejects(topology.historyOf(tens, 'a', { to: 'soon' }), /to: expected a date/);
  assert.throws(
    () => definePipeline('p', (from) => from(numbers).keep({ name: 'a' }).keep({ name: 'a' })),
    /two steps have the name a/,
  );
  assert.throws(
    () =>
      definePipeline('p', (from) =>
        from(numbers)
          .window(TEN_SECONDS)
          .aggregate(SUM)
          .keyBy(() => 'all')
          .keep({ historyMs: 1 }),
      ),
    /keep: historyMs needs the results of a window, found those of keyBy/,
  );
  const sliding = { sliding: { sizeMs: 1000 } };
  assert.throws(
    () => definePipeline('p', (from) => from(numbers).window(sliding).aggregate(SUM).keep({ historyMs: 1 })),
    /keep: remove historyMs: a sliding window/,
  );
});

t('a history has the newest result of each window, until the time is historyMs past its end', async () => {
  const topology = await inKit({ handlers: [site], propagator: 'log' });
  await topology.publish(numbers, THREE_WINDOWS);
  assert.equal([await topology.historyOf(tens, 'a'), await topology.historyOf(tens, 'c')], [[3, 10, 20], []]);
  await topology.publish(numbers, at(4, 'a', 100));
  assert.equal([await topology.historyOf(tens, 'a'), await topology.stateOf(tens, 'a')], [[103, 10, 20], 20]);
  const selected = async (options: object) => await topology.historyOf(tens, 'a', options);
  assert.equal(await selected({ from: timeAt(10) }), [10, 20]);
  assert.equal(await selected({ from: START_MS + 1, to: new Date(timeAt(20)) }), [10]);
  assert.equal(await selected({ to: START_MS + 20_001, reverse: true, limit: 2 }), [20, 10]);
  assert.equal([await selected({ from: timeAt(20), to: timeAt(10) }), await selected({ limit: 0 })], [[], []]);
  await topology.advanceTime('site', START_MS + 69_999);
  assert.equal(await selected({}), [103, 10, 20]);
  await topology.advanceTime('site', START_MS + 70_000);
  assert.equal([await selected({}), await topology.historyOf(tens, 'b')], [[10, 20], []]);
  await topology.advanceTime('site', START_MS + 90_000);
  assert.equal([await selected({}), await statesIn(topology, tens)], [[], { a: 20, b: 7 }]);
  assert.is((await topology.statusOf('site')).steps?.at(-1)?.state?.entries, 2);
});

t('a session replaces those that it covers, in one batch or in many, and a redrive brings back none', async () => {
  let fails = true;
  const visits = definePipeline('visits', (from) =>
    from(numbers, { outOfOrderMs: 100_000 })
      .window({ session: { gapMs: 10_000 } }, { early: true })
      .aggregate(SUM)
      .map(({ sum }) => {
        if (sum === 64 && fails) throw new Error('not now');
        return sum;
      })
      .keep({ historyMs: 1_000_000 }),
  );
  const topology = await inKit({ handlers: [visits], propagator: 'log' });
  const valuesOf = (key: string) => [at(0, key, 1), at(2, key, 2), at(18, key, 4), at(50, key, 8), at(10, key, 16)];
  await topology.publish(numbers, valuesOf('a'));
  for (const value of valuesOf('b')) await topology.publish(numbers, value);
  await topology.publish(numbers, [at(1, 'c', 64), at(2, 'c', 1)]);
  fails = false;
  assert.is(await topology.redrive('visits'), 1);
  const all = () => Promise.all([...'abc'].map((key) => topology.historyOf(visits, key)));
  assert.equal(await all(), [[23, 8], [23, 8], [65]]);
  await topology.advanceTime('visits', START_MS + 2_000_000);
  assert.equal([await all(), (await topology.statusOf('visits')).steps?.at(-1)?.state?.entries], [[[], [], []], 3]);
});

t('a redriven early result leaves the final one, null removes a window, and ttlMs only the latest value', async () => {
  let fails = true;
  const sums = definePipeline('sums', (from) =>
    from(numbers)
      .window(TEN_SECONDS, { early: true })
      .aggregate(SUM)
      .map(({ sum }) => {
        if (sum === 1 && fails) throw new Error('not now');
        return sum > 1000 ? 'x'.repeat(1_000_000) : sum || null;
      })
      .keep({ historyMs: 600_000, ttlMs: 30_000 }),
  );
  const topology = await inKit({ handlers: [sums] });
  await topology.publish(numbers, [at(1, 'a', 1), at(2, 'a', 2), at(11, 'a', 5), at(12, 'b', 5)]);
  fails = false;
  assert.is(await topology.redrive('sums'), 1);
  await topology.publish(numbers, [at(13, 'b', -5), at(21, 'a', 7), at(22, 'a', 1000)]);
  assert.match(topology.deadLetters('sums').at(-1)?.cause.message ?? '', /its value cannot be kept/);
  await topology.advanceTime('sums', START_MS + 100_000);
  assert.equal([await topology.historyOf(sums, 'a'), await topology.historyOf(sums, 'b')], [[3, 5, 7], []]);
  assert.equal(await statesIn(topology, 'sums'), {});
});

t('a restart and a rename keep the tables, a reprocess builds them again, and an erase reaches them all', async () => {
  const folder = ++folders;
  let app = await open({ handlers: [site] }, folder);
  await app.publish(numbers, [...THREE_WINDOWS, at(22, 'ba', 8), at(22, 'c', 9)]);
  await app.catchUp('site');
  await app.setState(tens, 'set', { state: 1, entries: { [`${timeAt(0)}/${timeAt(10)}`]: 1 } });
  await app.stop();
  app = await open({ handlers: [site] }, folder);
  assert.equal([await app.historyOf(tens, 'a'), await app.historyOf(tens, 'set')], [[3, 10, 20], [1]]);
  await app.reprocess('site');
  await app.catchUp('site');
  assert.equal([await app.historyOf(tens, 'a'), await app.historyOf(tens, 'set')], [[3, 10, 20], []]);
  assert.equal(await statesIn(app, totals), { a: 33, b: 7, ba: 8, c: 9 });
  await app.erase({ prefix: 'b' });
  assert.equal([await statesIn(app, tens), await app.historyOf(tens, 'ba')], [{ a: 20, c: 9 }, []]);
  await app.stop();

  // An erase also reaches a table that a deploy has removed.
  const fewer = definePipeline('shop', (from) => from(numbers).scan(add, 0).keep({ name: 'totals' }));
  const renamed = (name: string, formerly: string) => ({ pipelines: [{ name, formerly }] }) as never;
  app = await open({ handlers: [fewer], config: renamed('shop', 'site') }, folder);
  assert.equal(await statesIn(app, fewer.kept('totals')), { a: 33, c: 9 });
  await app.erase('a');
  await app.stop();
  app = await open({ handlers: [site], config: renamed('site', 'shop') }, folder);
  for (const table of ['site', totals, tens]) assert.equal(await statesIn(app, table), { c: 9 });
  assert.equal([await app.historyOf(tens, 'a'), await app.historyOf(tens, 'c')], [[], [9]]);
});

t('the timeline names the table of each value', async () => {
  const topology = await inKit({ handlers: [site], propagator: 'log', timeline: { keepMs: 60_000 } });
  await topology.publish(numbers, at(1, 'a', 1));
  const entries = await topology.timeline('a', { pipeline: totals });
  assert.equal(entries.flatMap(({ pipeline, state }) => (state ? pipeline : [])).sort(), ['site', tens, totals]);
});

t("30 of a key's 10,000 windows read at most 32 records, and a long history comes whole", async () => {
  const seconds = definePipeline('seconds', (from) =>
    from(numbers)
      .window({ tumbling: { sizeMs: 1000 } })
      .aggregate(SUM)
      .map(({ sum }) => sum)
      .keep({ historyMs: 1e9 }),
  );
  const app = await open({ handlers: [seconds] });
  const all = Array.from({ length: 10_001 }, (_, second) => second);
  // Most of them come as from an import, which is faster.
  for (let from = 0; from < 9000; from += 3000) {
    const entries = all.slice(from, from + 3000).map((second) => [`${timeAt(second)}/${timeAt(second + 1)}`, second]);
    await app.setState('seconds', 'a', { entries: Object.fromEntries(entries) });
  }
  await app.publish(
    numbers,
    all.slice(9000).map((second) => at(second, 'a', second)),
  );
  await app.catchUp('seconds');
  assert.equal(await app.historyOf(seconds, 'a', { reverse: true }), all.slice(0, -1).reverse());
  const read = new Set<string>();
  const { note, noteNames } = KeyStore.prototype;
  KeyStore.prototype.note = function (name) {
    read.add(name);
    return note.call(this, name);
  };
  KeyStore.prototype.noteNames = function (range) {
    const names = noteNames.call(this, range);
    for (const name of names) read.add(name);
    return names;
  };
  try {
    const found = await app.historyOf(seconds, 'a', { from: timeAt(5000), to: timeAt(5030) });
    assert.equal(found, all.slice(5000, 5030));
  } finally {
    Object.assign(KeyStore.prototype, { note, noteNames });
  }
  assert.ok(read.size >= 30 && read.size <= 32, `${read.size} records`);
});

t('events state shows a table, a key in all tables, and a history', async () => {
  const config = { ensemble: { replicas: 1, clientPort: 0 }, propagator: 'log', pipelines: [site as never] };
  const runtime = await start({ config, cwd: join(directory.path, String(++folders)), env: {}, log() {} });
  opened.push(runtime);
  await runtime.publish(numbers, THREE_WINDOWS);
  await runtime.catchUp('site');
  const state = (words: string) =>
    typeCommand(['events', 'state', ...words.split(' '), '--client-port', `${runtime.clientPorts[0]}`]);
  assert.match((await state('site/totals')).stdout, /^a +33\nb +7$/m);
  assert.match(
    (await state('site a')).stdout,
    /state of the handler .* 20\n.*value in site\/totals .* 33\n.*value in site\/tens .* 20/,
  );
  assert.match((await state('site/totals b')).stdout, /value in site\/totals .* 7\s*$/);
  const { stdout, stderr } = await state(`site/tens a --history --to ${timeAt(20)} --reverse --limit 1 --json`);
  assert.equal(JSON.parse(stdout), [{ start: timeAt(10), end: timeAt(20), value: 10 }]);
  assert.match(stderr, /there are more than 1/);
  assert.match((await state('site/tens --history')).stderr, /a history needs KEY and --history/);
  assert.match((await state('site/tens a --history --from soon')).stderr, /from: expected a date/);
});

t('on Kafka, each worker, a web process and one without the definition read tables and histories', async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort };
  const server = await start({ config: { ensemble }, log() {} });
  opened.push({ stop: () => server.close() });
  const config = {
    ensemble: { connect: server.connectString },
    propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 2 } },
  };
  const workers = [await open({ handlers: [site], config }), await open({ handlers: [site], config })] as const;
  const web = await open({ config });
  await web.publish(numbers, THREE_WINDOWS);
  await workers[0].catchUp('site');
  for (const app of [...workers, web, await open({ handlers: [site], config, pipelines: false })]) {
    assert.equal([await app.historyOf(tens, 'a'), await app.historyOf(tens, 'b')], [[3, 10, 20], [7]]);
    assert.equal(await statesIn(app, totals), { a: 33, b: 7 });
  }
  const seen: unknown[] = [];
  web.stateOf$('site', 'b').subscribe((value) => seen.push(value));
  await eventually(() => seen.includes(7));
  await web.setState('site', 'b', { state: 8 });
  await eventually(() => seen.includes(8));
  await workers[1].erase('a');
  assert.equal([await web.historyOf(tens, 'a'), await statesIn(web, tens)], [[], { b: 7 }]);
});

t.run();
