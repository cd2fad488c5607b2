/** A definition in a real app is a pipeline like any other, under its one name. */

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { definePipeline, type PipelineDefinition, type Stream } from '../../../plugins/streams/index.ts';
import { type App, type AppConfiguration, defineApp } from '../../../runtime/app/index.ts';
import { eventually } from '../../support/eventually.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { add, at, numbers, SUM, TEN_SECONDS, timeAt } from './support.ts';

const t = suite('scenario/streams/operations', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('streams');
const apps: App[] = [];
const lines: string[] = [];
let folders = 0;
let cwd: string;

function newFolder(): void {
  cwd = join(directory.path, String(++folders));
  mkdirSync(cwd);
}

async function open(handlers: readonly PipelineDefinition[], config?: AppConfiguration): Promise<App> {
  const app = defineApp({ handlers, cwd, ...(config && { config }), log: (_, text) => void lines.push(text) });
  apps.push(app);
  await app.start();
  return app;
}

async function stopAll(): Promise<void> {
  await Promise.all(apps.splice(0).map((app) => app.stop()));
}

async function deploy(definition: PipelineDefinition, config: AppConfiguration = {}): Promise<App> {
  await stopAll();
  return await open([definition], { topics: { numbers: { partitions: 4 } }, ...config });
}

async function stateAfter(app: App, name: string, key: string, ...values: readonly number[]): Promise<unknown> {
  if (values.length > 0)
    await app.publish(
      numbers,
      values.map((value) => at(value, key, value)),
    );
  await app.catchUp(name);
  return await app.stateOf(name, key);
}

const define = (chain: (values: Stream<number>) => Stream<unknown>, name = 'totals') =>
  definePipeline(name, (from) => chain(from(numbers)).keep());
const merged = (values: Stream<number>) => values.keyBy((_, { key }) => key || 'none').scan(add, 0);
/** It keeps only the totals that have a key. */
const separate = (values: Stream<number>) =>
  values.scan(add, 0).flatMap((total, { key }) => (key === '' ? [] : [total]));

t.before.each(newFolder);
t.after.each(async () => {
  await stopAll();
  lines.length = 0;
});
t.after(() => directory.remove());

t('it pauses, keeps its state through a rename, and is computed again by a reprocess', async () => {
  // Only an edited function changes results without a backfill.
  const times = (factor: number) => (values: Stream<number>) => merged(values.map((value) => factor * value));
  let app = await deploy(define(times(1)));
  assert.is(await stateAfter(app, 'totals', 'a', 1, 2), 3);
  await app.pause('totals');
  await assert.rejects(stateAfter(app, 'totals', 'a', 3), /paused/);
  assert.is(await app.stateOf('totals', 'a'), 3);
  await app.resume('totals');
  assert.is(await stateAfter(app, 'totals', 'a'), 6);

  app = await deploy(define(times(1), 'sums'), { pipelines: [{ name: 'sums', formerly: 'totals' }] });
  assert.is(await stateAfter(app, 'sums', 'a', 4), 10);
  app = await deploy(define(times(2), 'sums'));
  assert.is(await stateAfter(app, 'sums', 'a', 5), 20);
  await app.reprocess('sums', { from: 'start' });
  assert.is(await stateAfter(app, 'sums', 'a'), 30);
});

t('a Date lasts through a restart while its value waits', async () => {
  const dated = definePipeline('totals', (from) => {
    const days = from(numbers, { outOfOrderMs: 5000 }).map((day) => ({ day: new Date(day * 86_400_000) }));
    const on = (date: number) => days.filter(({ day }) => day.getUTCDate() === date, { deletes: false });
    const [first, second] = [on(2), on(3)];
    const pairs: readonly Stream<Record<'left' | 'right', { day: Date } | null>>[] = [
      first.join(second, { withinMs: 5000 }),
      second.lookup(first),
      first.combineLatest(second),
    ];
    return days
      .process({ handle: ({ day }) => ({ emit: [day.getUTCDate()] }) })
      .merge(
        ...pairs.map((one) =>
          one.map(({ left, right }) => (left?.day.getUTCDate() ?? 0) * (right?.day.getUTCDate() ?? 0)),
        ),
      )
      .scan(add, 0)
      .keep();
  });
  await stateAfter(await deploy(dated), 'totals', 'a', 1);
  await stateAfter(await deploy(dated), 'totals', 'a', 2);
  // 2 and 3 January, and their product from each of the three pairs.
  assert.is(await stateAfter(await deploy(dated), 'totals', 'a', 20), 2 + 3 + 3 * 6);
});

t('a deploy that makes state unclear holds the pipeline, until the steps have names or a reprocess', async () => {
  let app = await deploy(define((values) => values.scan(add, 0)));
  assert.is(await stateAfter(app, 'totals', 'a', 1, 2), 3);
  app = await deploy(
    define((values) =>
      values
        .dedupe()
        .scan((most, value) => Math.max(most, value), 0)
        .scan(add, 0),
    ),
  );
  await assert.rejects(stateAfter(app, 'totals', 'a', 3), /blocked: its scan steps .* \{ name: 'scan' \}.* reprocess/);
  assert.match(JSON.stringify(await app.statusOf('totals')), 'unclear whose state is whose');
  assert.equal(await app.deadLetters(), []);
  app = await deploy(
    define((values) => values.scan((most, value) => Math.max(most, value), 0).scan(add, 0, { name: 'scan' })),
  );
  assert.is(await stateAfter(app, 'totals', 'a'), 6);
});

/** Values without a key have a total in each partition, so the tables cannot become one. */
async function heldByMerge(): Promise<App> {
  const app = await deploy(define(separate));
  await app.publish(numbers, at(1, 'a', 1));
  for (const data of [1, 2, 3, 4]) await app.publish(numbers, { type: 'value', data });
  await app.catchUp('totals');
  await assert.rejects(
    deploy(define(merged)),
    /would begin to read all partitions in one process, but .* values without a key/,
  );
  return await deploy(define(merged), { strict: false });
}

t('a merge that cannot join the tables is refused, and without strict it is blocked until a reprocess', async () => {
  const app = await heldByMerge();
  await assert.rejects(
    stateAfter(app, 'totals', 'a', 2),
    /blocked: its state is from reading each partition separately/,
  );
  await app.reprocess('totals', { from: 'start' });
  assert.is(await stateAfter(app, 'totals', 'a'), 3);
});

t('a blocked deploy is one finding, also in a pause, and none is left once it is taken back', async () => {
  let app = await heldByMerge();
  await assert.rejects(stateAfter(app, 'totals', 'a', 2), /blocked/);
  const findings = async () => (await app.status()).findings?.map(({ code, advice }) => `${code}: ${advice}`) ?? [];
  const only = /^loading: This does not end by itself\. [^:]* take the deploy back, .* reprocess totals`\.$/;
  assert.match((await findings()).join('\n'), only);
  await app.pause('totals');
  assert.match((await findings()).join('\n'), only);
  await app.resume('totals');
  app = await deploy(define(separate));
  assert.is(await stateAfter(app, 'totals', 'a', 3), 6);
  assert.equal(await findings(), []);
});

for (const keeps of [false, true]) {
  t(`a deploy without state begins to merge where it has stopped${keeps ? ', with keep' : ''}`, async () => {
    const seen: number[] = [];
    const copy = (...topics: readonly string[]) =>
      definePipeline('copy', (from) => {
        for (const topic of topics) {
          const values = from(topic).filter((value) => seen.push(Number(value)) > 0);
          if (keeps && topic === 'numbers') values.keep();
          else values.to('out');
        }
      });
    let app = await deploy(copy('numbers'));
    await app.publish(numbers, [at(1, 'a', 1), at(2, 'b', 2)]);
    await app.catchUp('copy');
    await app.pause('copy');
    await app.publish(numbers, [at(3, 'a', 3), at(4, 'c', 4)]);
    app = await deploy(copy('numbers', 'others'));
    await app.resume('copy');
    await app.publish('others', at(5, 'a', 5));
    await app.catchUp('copy');
    assert.equal(seen.splice(0).sort(), [1, 2, 3, 4, 5]);
    await app.reprocess('copy');
    await app.catchUp('copy');
    assert.equal(seen.sort(), [1, 2, 3, 4, 5]);
    seen.length = 0;
    app = await deploy(copy('numbers'));
    await app.publish(numbers, at(6, 'a', 6));
    await app.catchUp('copy');
    assert.equal(seen, [6]);
  });
}

t('a first value from a wrong clock is too early, and leaves no key in the future', async () => {
  const app = await deploy(define((values) => values));
  await app.publish(numbers, at(100 * 365 * 86_400, 'a', 7));
  assert.is(await stateAfter(app, 'totals', 'a', 1), 1);
  assert.match(lines.join('\n'), 'is in the future');
});

t('an erase takes a key out of every step, and the page shows the steps and what they hold', async () => {
  const all = definePipeline('all', (from) => {
    const values = from(numbers)
      .keyBy((_, { key }) => key)
      .dedupe();
    values
      .window(TEN_SECONDS)
      .aggregate({ ...SUM, all: { by: 'distinct', of: (_, { key }) => key } })
      .to('out');
    values.join(values, { withinMs: 5000 }).to('out');
    values.lookup(values, { ttlMs: 60_000 }).to('out');
    values.combineLatest(values).to('out');
    values.process({ handle: () => ({ state: 1, timers: { a: { afterMs: 9000 } } }), onTimer() {} }).to('out');
    return values.scan(add, 0, { name: 'total', ttlMs: 60_000 }).keep({ ttlMs: 60_000 });
  });
  const app = await deploy(all, { topics: { numbers: { partitions: 1 } } });
  const page = app.page({ base: '/', authorize: () => true });
  const ask = async (name: string, params: object): Promise<string> => {
    const headers = { origin: 'http://app', 'content-type': 'application/json' };
    const request = new Request(`http://app/api/${name}`, { method: 'POST', headers, body: JSON.stringify(params) });
    return await (await page(request)).text();
  };
  const heldFor = async (key: string) => [
    ...new Set((await ask('keys.held', { pipeline: 'all', key })).match(/(?<="kind":")[\w-]+(?=: )/g)),
  ];
  assert.match(await ask('dashboard', {}), '"outputs":["out"]');
  await app.publish(numbers, [at(1, 'lovelace', 1), at(1, 'babbage', 2)]);
  await app.catchUp('all');
  assert.match(
    await ask('dashboard', {}),
    '"operators":["from numbers","keyBy","dedupe","window","to out","join (after dedupe, dedupe)"',
  );
  const steps = ['window', 'join', 'lookup', 'combineLatest', 'process', 'total', 'keep'];
  assert.equal(await heldFor('lovelace'), steps);
  await app.erase('lovelace', { topics: ['out'] });
  assert.equal(
    [await heldFor('lovelace'), await heldFor('babbage'), await app.stateOf(all, 'lovelace')],
    [[], steps, undefined],
  );
  await app.stop();
  assert.equal([isOnDisk('lovelace'), isOnDisk('babbage')], [false, true]);
});

function isOnDisk(text: string): boolean {
  const files = readdirSync(cwd, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return files.some(({ parentPath, name }) => readFileSync(join(parentPath, name)).includes(text));
}

t(
  'from the rc file, it takes the settings of its entry, and a reload runs its edited steps with their state',
  async () => {
    const write = (steps: string): void =>
      writeFileSync(
        join(cwd, 'totals.mjs'),
        `import { definePipeline } from '${import.meta.resolve('threadkeeper/streams')}';
      export default definePipeline('totals', (from) => from('numbers')${steps}.scan((a, b) => a + b, 0).keep());`,
      );
    const pipelines = ['./totals.mjs', { name: 'totals', handling: { onPoison: 'skip' } }];
    const ensemble = { replicas: 1, clientPort: null };
    writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify({ ensemble, propagator: 'log', pipelines }));
    write('');
    const runtime = await start({ cwd, log: (_, text) => void lines.push(text) });
    try {
      await runtime.publish(numbers, at(0, 'a', 1));
      await runtime.catchUp('totals');
      write(".map((value) => value === 2 ? value.no.field : 10 * value).to('tens')");
      await runtime.liveConfig.apply();
      // A stored configuration has the steps of its time, and gets those of the code.
      await runtime.liveConfig.rollback(1);
      await runtime.publish(numbers, [at(1, 'a', 2), at(2, 'a', 3)]);
      await runtime.catchUp('totals');
      assert.equal([await runtime.stateOf('totals', 'a'), await runtime.deadLetters()], [31, []]);
      assert.is((await runtime.statusOf('totals')).skipped, 1);
    } finally {
      await runtime.close();
    }
  },
);

async function startKafka() {
  const [kafkaPort = 0] = await findFreePorts(1);
  const server = await start({
    config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1, kafkaPort } },
    log() {},
  });
  const onKafka = {
    ensemble: { connect: server.connectString },
    propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 2 } },
  };
  return { server, onKafka };
}

t('on Kafka too, a definition without state begins to merge where it has stopped', async () => {
  const { server, onKafka } = await startKafka();
  const seen: unknown[] = [];
  try {
    for (const topics of [['numbers'], ['numbers', 'others']]) {
      const copy = definePipeline('copy', (from) =>
        topics.map((topic) =>
          from(topic)
            .filter((value) => seen.push(value) > 0)
            .to('out'),
        ),
      );
      await stopAll();
      const app = await open([copy], onKafka);
      await app.publish(numbers, at(0, 'a', topics.length));
      await app.catchUp('copy');
    }
    assert.equal(seen, [1, 2]);
  } finally {
    await stopAll();
    await server.close();
  }
});

t('on Kafka, two processes share a definition, and another pool reads what it writes', async () => {
  const { server, onKafka } = await startKafka();
  const config = { ...onKafka, pipelines: [{ name: 'sums', handling: { batchMax: 50 } }] };
  const sums = definePipeline('sums', (from) =>
    from(numbers, { outOfOrderMs: 60_000 })
      .keyBy((value) => value % 2)
      .window(TEN_SECONDS)
      .aggregate(SUM)
      .map(({ sum }) => sum)
      .to('sums'),
  );
  const totals = definePipeline('totals', (from) =>
    from('sums')
      .scan((total, sum) => total + Number(sum), 0)
      .keep(),
  );
  try {
    const processes: App[] = [];
    for (const definition of [sums, sums, totals]) {
      newFolder();
      processes.push(await open([definition], config));
    }
    const [first, second, other] = processes as [App, App, App];
    await first.publish(
      numbers,
      Array.from({ length: 30 }, (_, value) => at(value, `k${value}`, value)),
    );
    await second.advanceTime('sums', timeAt(30));
    await eventually(
      async () => (await other.stateOf(totals, '0')) === 210 && (await other.stateOf(totals, '1')) === 225,
      { withinMs: 60_000 },
    );
    assert.not.match(lines.join('\n'), /cannot run|is missing/);
  } finally {
    await stopAll();
    await server.close();
  }
});

t.run();
