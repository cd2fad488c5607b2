/** Which sessions stay in a history, and the time zone of the dates that select its windows. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { firstMomentAt, localTimeIn } from '../../../core/kit/time-zone.ts';
import { definePipeline } from '../../../plugins/streams/index.ts';
import { type App, type AppOptions, defineApp, type HistoryOptions } from '../../../runtime/app/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { typeCommand } from '../../support/typed-commands.ts';
import { at, numbers, START_MS, SUM, timeAt } from './support.ts';

const t = suite('scenario/streams/histories', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('histories');
const opened: { stop(): Promise<unknown> }[] = [];
const ONE_PARTITION = { numbers: { partitions: 1 } };
const YEAR_MS = 365 * 86_400_000;

t.after.each(async () => {
  for (const one of opened.splice(0).reverse()) await one.stop();
});
t.after(() => directory.remove());

async function inKit(definition: NonNullable<AppOptions['handlers']>[number]): Promise<TestTopology> {
  const topology = await testTopology({ handlers: [definition], topics: ONE_PARTITION });
  opened.push({ stop: () => topology.close() });
  return topology;
}

async function open(folder: string, options: AppOptions, lines: string[] = []): Promise<App> {
  const cwd = join(directory.path, folder);
  mkdirSync(cwd, { recursive: true });
  const app = defineApp({ cwd, log: (_, text) => void lines.push(text), ...options });
  opened.push(app);
  await app.start();
  return app;
}

function visits({ early = false, gapMs = 10_000, fails = (_sum: number): boolean => false }) {
  return definePipeline('visits', (from) =>
    // The late values would be dead letters too.
    from(numbers, { discarded: null })
      .window({ session: { gapMs } }, { early })
      .aggregate(SUM)
      .map(({ sum, final }) => {
        if (final && fails(sum)) throw new Error('not now');
        return `${sum}${final ? '' : ' early'}`;
      })
      .keep({ historyMs: YEAR_MS }),
  );
}

/** The first session closes. Late values then stretch the second one back over it. */
const STRETCHED = [at(0, 'a', 1), at(2, 'a', 2), at(13, 'a', 4), at(5, 'a', 8), at(-1, 'a', 16)];

for (const early of [false, true]) {
  t(`a final session stays when a later one covers it, ${early ? 'with' : 'without'} early results`, async () => {
    const topology = await inKit(visits({ early }));
    await topology.publish(numbers, STRETCHED);
    assert.equal(await topology.historyOf('visits', 'a'), early ? ['28 early', '3'] : ['3']);
    await topology.advanceTime('visits', timeAt(100));
    assert.equal(await topology.historyOf('visits', 'a'), ['28', '3']);
    await topology.advanceTime('visits', START_MS + YEAR_MS + 12_000);
    assert.equal(await topology.historyOf('visits', 'a'), ['28']);
  });

  t(`so does one that a redrive brings back, ${early ? 'with' : 'without'} early results`, async () => {
    let isBroken = true;
    const topology = await inKit(visits({ early, fails: (sum) => isBroken && sum === 3 }));
    await topology.publish(numbers, STRETCHED);
    await topology.advanceTime('visits', timeAt(100));
    isBroken = false;
    assert.is(await topology.redrive('visits'), 1);
    assert.equal(await topology.historyOf('visits', 'a'), ['28', '3']);
  });
}

t('after a deploy that lowers the gap, a final session replaces its own early result', async () => {
  const before = await open('gap', { handlers: [visits({ early: true })] });
  await before.publish(numbers, at(0, 'a', 1));
  await before.catchUp('visits');
  await before.stop();
  const after = await open('gap', { handlers: [visits({ early: true, gapMs: 5000 })] });
  await after.advanceTime('visits', timeAt(100));
  assert.equal(await after.historyOf('visits', 'a'), ['1']);
});

const BERLIN = 'Europe/Berlin';
const ZONES: Readonly<Record<string, string>> = { a: BERLIN, b: 'Europe/London' };

const site = definePipeline('site', (from) => {
  const values = from(numbers);
  const KINDS = {
    days: { days: { timezone: BERLIN } },
    months: { months: { timezone: (_: number, { key }: { readonly key: string }) => ZONES[key] ?? '' } },
    utc: { months: {} },
    fives: { tumbling: { sizeMs: 5 * 3_600_000 } },
  };
  for (const [name, kind] of Object.entries(KINDS))
    values
      .window(kind, { early: true, name: `by-${name}` })
      .aggregate(SUM)
      .map(({ sum }) => sum)
      .keep({ name, historyMs: YEAR_MS });
});

/** Noon of 31 October, and of 1 and 2 November. */
const NOONS = ['2023-10-31', '2023-11-01', '2023-11-02'].flatMap((day, number) =>
  ['a', 'b'].map((partitionkey) => ({ type: 'value', time: `${day}T12:00:00Z`, partitionkey, data: 2 ** number })),
);
const FIRST = { from: '2023-11-01', to: '2023-11-02' };

t('timezone applies to the dates that have no zone, and only to those', async () => {
  const topology = await inKit(site);
  await topology.publish(numbers, NOONS);
  const days = (options: HistoryOptions) => topology.historyOf('site/days', 'a', { timezone: BERLIN, ...options });
  assert.equal(await days(FIRST), [2]);
  for (const from of ['2023-11', '1 Nov 2023', '2023-11-01T00:00', '2023-10-31 23:59', '2023-10-31T23:00Z'])
    assert.equal([from, await days({ from })], [from, [2, 4]]);
  const midnightMs = Date.UTC(2023, 10, 1);
  const absolute = ['2023-11-01Z', '2023-11-01T00:00Z', '2023-11-01 00:00 UTC', '2023-11-01T02:00+02:00'];
  for (const from of [...absolute, String(midnightMs), midnightMs, new Date(midnightMs), '2023-11-01T00:01'])
    assert.equal([from, await days({ from })], [from, [4]]);
  assert.equal(await days({ ...FIRST, timezone: 'UTC' }), [4]);
  await assert.rejects(days({ timezone: 'Berlin' }), /timezone: expected an IANA time zone .* found "Berlin"/);
});

t('a time that the clocks skip is the moment of their change, and one that they repeat is the first', () => {
  const CASES = [
    [BERLIN, '2023-03-26T02:30', '2023-03-26T01:00'],
    [BERLIN, '2023-03-26T04:00', '2023-03-26T02:00'],
    [BERLIN, '2023-10-29T02:30', '2023-10-29T00:30'],
    [BERLIN, '2023-10-29T03:00', '2023-10-29T02:00'],
    ['America/Santiago', '2023-09-03T00:00', '2023-09-03T04:00'],
    ['Pacific/Kiritimati', '2023-01-02T00:00', '2023-01-01T10:00'],
  ] as const;
  for (const [zone, local, utc] of CASES)
    assert.is(firstMomentAt(Date.parse(`${local}Z`), localTimeIn(zone)), Date.parse(`${utc}Z`), `${local} in ${zone}`);
});

t("without timezone a date is in the table's zone, and is refused if a function gives that", async () => {
  const topology = await inKit(site);
  await topology.publish(numbers, NOONS);
  assert.equal(await topology.historyOf('site/days', 'a', FIRST), [2]);
  assert.equal(await topology.historyOf('site/utc', 'a', { from: '2023-11' }), [6]);
  assert.equal(await topology.historyOf('site/fives', 'a', FIRST), [2]);
  await assert.rejects(topology.historyOf('site/months', 'a', { to: '2023-11' }), /to: "2023-11" has no .* timezone/);
  assert.equal(await topology.historyOf('site/months', 'a', { to: '2023-11', timezone: BERLIN }), [1]);
  assert.equal(await topology.historyOf('site/months', 'a', { to: '2023-10-31T23:00Z' }), [1]);
});

t('the command and HTTP take timezone, and need none', async () => {
  const [clientPort = 0] = await findFreePorts(1);
  const app = await open('tools', { handlers: [site], config: { ensemble: { clientPort } } });
  await app.publish(numbers, NOONS);
  await app.catchUp('site');
  const state = (flags: string) =>
    typeCommand(`events state site/days a --history --json --client-port ${clientPort} ${flags}`.split(' '));
  const valuesIn = (entries: readonly { value: number }[]) => entries.map(({ value }) => value);
  assert.equal(valuesIn(JSON.parse((await state(`--from 2023-11-01 --timezone ${BERLIN}`)).stdout)), [2, 4]);
  assert.match((await state('--timezone Berlin')).stderr, /timezone: expected an IANA time zone/);
  const headers = { origin: 'http://app', 'content-type': 'application/json' };
  const body = JSON.stringify({ pipeline: 'site/days', key: 'a', ...FIRST, timezone: BERLIN });
  const page = app.page({ base: '/', authorize: () => true });
  const response = await page(new Request('http://app/api/runtime.historyOf', { method: 'POST', headers, body }));
  assert.match(await response.text(), /"entries":\[\{"name":"[^"]+","value":2\}\]/);
  assert.equal(valuesIn(JSON.parse((await state('--from 2023-11-01')).stdout)), [2, 4]);
});

t('so do a worker and a web process on Kafka, with or without the definition', async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const server = await start({
    config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1, kafkaPort } },
    log() {},
  });
  opened.push({ stop: () => server.close() });
  const config = {
    ensemble: { connect: server.connectString },
    propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 1 } },
  };
  const worker = await open('worker', { handlers: [site], config });
  await worker.publish(numbers, NOONS);
  await worker.catchUp('site');
  const [web, bare] = [
    await open('web', { handlers: [site], config, pipelines: false }),
    await open('bare', { config }),
  ];
  for (const app of [worker, web, bare]) {
    assert.equal(await app.historyOf('site/days', 'a', FIRST), [2]);
    assert.equal(await app.historyOf('site/days', 'a', { ...FIRST, timezone: 'UTC' }), [4]);
    await assert.rejects(app.historyOf('site/months', 'a', FIRST), /from: "2023-11-01" has no time zone/);
  }
});

t.run();
