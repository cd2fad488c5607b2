/** `status` and the metrics show the steps of a pipeline with operators, and where its time stands. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { startTestEnsemble } from 'threadkeeper/testing';
import { defineOperator, partitionOfKey } from '../../../core/hooks/index.ts';
import { definePipeline } from '../../../plugins/streams/index.ts';
import type { Dashboard } from '../../../runtime/app/api/page-server/dashboard.ts';
import type { PipelineStatus, Runtime } from '../../../runtime/app/index.ts';
import { type TestTopology, testTopology, VirtualClock } from '../../../runtime/app/testing.ts';
import { formatStatus } from '../../../runtime/cli/status.ts';
import { eventually } from '../../support/eventually.ts';
import { parsePrometheusText } from '../../support/prometheus-text.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { add, at, numbers, START_MS, SUM, TEN_SECONDS, timeAt } from './support.ts';

const t = suite('scenario/streams/status', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('stream-status');
const opened: (TestTopology | Runtime)[] = [];
let lastPage = '';
t.after.each(async () => {
  for (const one of opened.splice(0)) await one.close();
});
t.after(() => directory.remove());

const ONE_PARTITION = { use: 'log', options: { partitions: 1 } };
const windowOf = (options: object = {}) => ({ use: 'window', options: { ...TEN_SECONDS, ...options } });
const sums = definePipeline('sums', (from) => {
  const values = from(numbers).filter((value) => value > 0);
  values.scan(add, 0).keep();
  values.window(TEN_SECONDS).aggregate(SUM).to('out');
});

function fail(): never {
  throw new Error('a bug');
}

async function inKit(config: object): Promise<TestTopology> {
  const topology = await testTopology({ propagator: ONE_PARTITION, ...config });
  opened.push(topology);
  return topology;
}

async function inFolder(folder: string, config: object): Promise<Runtime> {
  const cwd = join(directory.path, folder);
  mkdirSync(cwd, { recursive: true });
  const onReady = ({ page }: { readonly page?: string | null }): void => {
    lastPage = page ?? '';
  };
  const runtime = await start({ config, cwd, env: {}, log() {}, onReady });
  opened.push(runtime);
  return runtime;
}

function statusIn(topology: TestTopology, name: string): PipelineStatus {
  return topology.status().pipelines.find((one) => one.name === name) as PipelineStatus;
}

/** Each step as `<name> <in>><out>`, with its discards. */
function countsOf({ steps = [] }: PipelineStatus): readonly string[] {
  return steps.map((step) => [step.name, `${step.in}>${step.out}`, ...Object.entries(step.discarded).flat()].join(' '));
}

function entriesOf({ steps = [] }: PipelineStatus): Readonly<Record<string, number | undefined>> {
  return Object.fromEntries(steps.flatMap(({ name, state }) => (state === undefined ? [] : [[name, state?.entries]])));
}

t('each operator counts what it gets, passes on and discards', async () => {
  const positive = { use: 'filter', options: { where: { part: 'data', above: 0 } } };
  const atStart = { use: 'map', options: { time: 'data.start' } };
  const operators = [positive, windowOf(), atStart, windowOf({ tumbling: { sizeMs: 60_000 } })];
  const topology = await inKit({ pipelines: [{ name: 'w', topic: 'in', operators, to: 'out' }] });
  await topology.publish('in', [at(1, 'a', 1), at(2, 'a', -1), at(3, 'b', 1), at(12, 'a', 1), at(4, 'a', 1)]);
  const status = statusIn(topology, 'w');
  assert.equal(countsOf(status), ['filter 5>4', 'window 4>2 late 1', 'map 2>2', 'window#2 2>0']);
  assert.equal(Object.keys(entriesOf(status)), ['window', 'window#2']);
  assert.equal(
    status.eventTime?.map(({ operator, nextCloseMs }) => [operator, nextCloseMs]),
    [
      ['window', START_MS + 20_000],
      ['window#2', START_MS + 60_000],
    ],
  );
});

t('a definition counts each step of each branch, and its keep has the kept keys', async () => {
  const topology = await inKit({ handlers: [sums] });
  await topology.publish(numbers, [at(1, 'a', 1), at(2, 'a', -1), at(3, 'b', 1), at(12, 'a', 1), at(4, 'a', 1)]);
  const status = statusIn(topology, 'sums');
  assert.equal(countsOf(status), ['from 5>5', 'filter 5>4', 'scan 4>4', 'keep 4>4', 'window 4>2 late 1', 'to 2>2']);
  assert.equal(
    status.steps?.map(({ after }) => after.join()),
    ['', 'from', 'filter', 'scan', 'filter', 'window'],
  );
  const { scan, keep, window = 0 } = entriesOf(status);
  assert.equal([scan, keep, window > 0], [2, 2, true]);
});

t('an event counts once although full batches are undone, and one that fails counts nowhere', async () => {
  const wide = definePipeline('wide', (from) =>
    from(numbers)
      .flatMap((value) => Array.from({ length: 900 }, () => value))
      .map((value) => (value === 7 ? fail() : value))
      .to('out'),
  );
  const topology = await inKit({ handlers: [wide] });
  await topology.publish(
    numbers,
    [1, 2, 3, 7, 4, 5].map((value) => at(value, 'a', value)),
  );
  assert.is(topology.events('out').length, 4500);
  assert.equal(countsOf(statusIn(topology, 'wide')), ['from 5>5', 'flatMap 5>4500', 'map 4500>4500', 'to 4500>4500']);
});

t('a result that fails alone leaves no count in the later steps', async () => {
  const checked = definePipeline('checked', (from) =>
    from(numbers)
      .window(TEN_SECONDS)
      .aggregate(SUM)
      .map((result) => result)
      .map((result) => (result.key === 'b' ? fail() : result))
      .to('out'),
  );
  const topology = await inKit({ handlers: [checked] });
  await topology.publish(numbers, [at(1, 'a', 1), at(2, 'b', 1), at(12, 'a', 1)]);
  const status = statusIn(topology, 'checked');
  assert.is(status.deadLetters, 1);
  assert.equal(countsOf(status), ['from 3>3', 'window 3>1', 'map 1>1', 'map-2 1>1', 'to 1>1']);
});

t('each partition says where its time stands, and idleMs closes its window when it has said', async () => {
  const operators = [windowOf({ outOfOrderMs: 2000, idleMs: 5000 })];
  const propagator = { use: 'log', options: { partitions: 2 } };
  const clock = new VirtualClock();
  const topology = await inKit({ clock, propagator, pipelines: [{ name: 'w', topic: 'in', operators, to: 'out' }] });
  const partition = partitionOfKey('a', 2);
  const timeOf = () => statusIn(topology, 'w').eventTime?.find((one) => one.partition === partition);
  await topology.publish('in', [at(3, 'a', 1)]);
  assert.equal(timeOf(), {
    partition,
    operator: 'window',
    watermarkMs: START_MS + 1000,
    newestMs: START_MS + 3000,
    outOfOrderMs: 2000,
    idleMs: 5000,
    nextCloseMs: START_MS + 10_000,
    nextStep: 'window',
    idleCloseAtMs: clock.now() + 9000,
    heldBy: 'events',
    cause: 'it waits for later events, or for idleMs',
  });
  await topology.advance(8000);
  assert.is(topology.events('out').length, 0);
  await topology.advance(2000);
  assert.is(topology.events('out').length, 1);
  assert.equal([timeOf()?.heldBy, timeOf()?.nextCloseMs, timeOf()?.watermarkMs], [null, null, START_MS + 10_000]);
});

t("a definition's next close is its next window, also if a total expires before that", async () => {
  const both = definePipeline('both', (from) =>
    from(numbers).scan(add, 0, { ttlMs: 2000 }).window(TEN_SECONDS).aggregate(SUM).to('out'),
  );
  const topology = await inKit({ handlers: [both] });
  await topology.publish(numbers, [at(1, 'a', 1)]);
  const [time] = statusIn(topology, 'both').eventTime ?? [];
  assert.equal([time?.nextStep, time?.nextCloseMs], ['window', START_MS + 10_000]);
});

t('a merge that waits for an input holds the time of its definition', async () => {
  const pairs = definePipeline('pairs', (from) =>
    from(numbers)
      .merge(from('in'))
      .window(TEN_SECONDS)
      .aggregate({ count: { by: 'count' } })
      .to('out'),
  );
  const copying = { name: 'copy', topic: 'raw', operators: [{ use: 'map' }], to: 'in' };
  const ensemble = { replicas: 1, clientPort: 0, inMemory: true };
  const runtime = await inFolder('merged', { ensemble, propagator: ONE_PARTITION, pipelines: [pairs, copying] });
  const timeOf = () => runtime.pipelines.statusOf('pairs').eventTime?.[0];
  await runtime.publish(numbers, [at(1, 'a', 1)]);
  await runtime.catchUp('pairs');
  await runtime.pause('copy');
  await runtime.publish('raw', [at(2, 'a', 1)]);
  await runtime.publish(numbers, [at(25, 'a', 1)]);
  await eventually(() => timeOf()?.heldBy === 'merge');
  assert.match(timeOf()?.cause ?? '', /pipeline copy is paused/);
  await runtime.resume('copy');
  await eventually(() => timeOf()?.nextCloseMs === START_MS + 30_000 && timeOf()?.heldBy === 'events');
});

t('the time of a partition that a parked event blocks says so', async () => {
  const broken = definePipeline('broken', (from) =>
    from(numbers)
      .map((value) => (value === 7 ? fail() : value))
      .window(TEN_SECONDS)
      .aggregate(SUM)
      .to('out'),
  );
  const topology = await inKit({ handlers: [broken], pipelines: [{ name: 'broken', handling: { onPoison: 'park' } }] });
  await topology.publish(numbers, [at(1, 'a', 1), at(2, 'a', 7), at(25, 'a', 1)]);
  assert.is(statusIn(topology, 'broken').eventTime?.[0]?.heldBy, 'parked');
});

t('a reprocess that counts late events holds the watermark, and leaves it where later events are late', async () => {
  let onEvent = (): void => {};
  const use = defineOperator({
    name: 'spy',
    create: () => ({
      apply(event) {
        onEvent();
        return [{ event, topic: null }];
      },
    }),
  });
  const operators = [{ use }, windowOf()];
  const topology = await inKit({ pipelines: [{ name: 'w', topic: 'in', operators, to: 'out', inFlightMax: 1 }] });
  const timeOf = () => statusIn(topology, 'w').eventTime?.[0];
  await topology.publish('in', [at(1, 'a', 1), at(55, 'a', 1), at(2, 'a', 1)]);
  let during = timeOf();
  onEvent = () => {
    during = timeOf();
  };
  await topology.reprocess('w', { from: 'start', countLate: true });
  await topology.catchUp('w');
  assert.equal([during?.heldBy, during?.watermarkMs, during?.newestMs], ['reprocess', null, START_MS + 55_000]);
  assert.equal([timeOf()?.heldBy, timeOf()?.watermarkMs], ['events', START_MS + 55_000]);
  await topology.publish('in', [at(45, 'a', 1)]);
  assert.equal(statusIn(topology, 'w').discarded, { late: 2 });
});

t('a held watermark names the pipeline that holds it, and a pause goes before that', async () => {
  let finish = (): void => {};
  const slow = new Promise<void>((resolve) => (finish = resolve));
  const convert = async (event: { readonly partitionkey?: string }) => {
    if (event.partitionkey === 'slow') await slow;
    return { events: [{ topic: 'in', event }] };
  };
  const runtime = await inFolder('held', {
    ensemble: { replicas: 1, clientPort: 0, inMemory: true },
    propagator: ONE_PARTITION,
    pipelines: [
      { name: 'convert', topic: 'raw', handler: { use: convert, concurrency: 4 } },
      { name: 'w', topic: 'in', operators: [windowOf()], to: 'out' },
    ],
  });
  const timeOf = () => runtime.pipelines.statusOf('w').eventTime?.[0];
  try {
    await runtime.publish('raw', [at(1, 'slow', 1), at(2, 'a', 1), at(25, 'a', 1)]);
    await eventually(() => timeOf()?.heldBy === 'pipeline');
    assert.match(timeOf()?.cause ?? '', /pipeline convert/);
    assert.equal([timeOf()?.newestMs, timeOf()?.nextCloseMs], [START_MS + 25_000, START_MS + 10_000]);
    assert.match(formatStatus(await runtime.status()), /partition 0 .*T00:00:10Z \(window\) +pipeline convert/);
    await runtime.pause('w');
    assert.is(timeOf()?.heldBy, 'pause');
    await runtime.resume('w');
  } finally {
    finish();
  }
  await eventually(() => timeOf()?.nextCloseMs === START_MS + 30_000 && timeOf()?.heldBy === 'events');
});

t('the text and the metrics have the same facts, and each step knows its size after a restart', async () => {
  const config = {
    ensemble: { replicas: 1, clientPort: 0, metricsPort: 0 },
    propagator: ONE_PARTITION,
    pipelines: [sums],
  };
  const first = await inFolder('restart', config);
  await first.publish(numbers, [at(1, 'a', 1), at(3, 'b', 1), at(12, 'a', 1), at(13, 'c', 1), at(4, 'a', 1)]);
  await first.catchUp('sums');
  const { warnings } = await first.reprocess('sums', { dryRun: true });
  assert.not.match(warnings.join(), /handler/);
  const status = await first.status();
  const text = formatStatus(status);
  assert.match(text, /^window \(after filter\) +5 +2 +1 late +\d+ entries, \d+ KiB in memory$/m);
  assert.match(text, new RegExp(`^partition 0 +${timeAt(13).replace('.000', '')} .* and has no idleMs$`, 'm'));
  assert.not.match(text, /sums\.handler/);
  const scrape = async () => {
    const response = await fetch(`http://127.0.0.1:${status.replicas[0]?.metricsPort}/metrics`);
    return new Map([...parsePrometheusText(await response.text()).values()].flatMap(({ samples }) => [...samples]));
  };
  const [step, clock] = ['pipeline="sums",step="window"', 'pipeline="sums",operator="steps",partition="0"'];
  const before = entriesOf(first.pipelines.statusOf('sums'));
  const expected = {
    [`threadkeeper_step_in_total{${step}}`]: 5,
    [`threadkeeper_step_out_total{${step}}`]: 2,
    [`threadkeeper_step_discarded_total{${step},cause="late"}`]: 1,
    [`threadkeeper_step_state_entries{${step}}`]: before.window,
    [`threadkeeper_watermark_timestamp_seconds{${clock}}`]: START_MS / 1000 + 13,
    [`threadkeeper_next_close_timestamp_seconds{${clock}}`]: START_MS / 1000 + 20,
    [`threadkeeper_watermark_held{${clock},cause="events"}`]: 0,
  };
  await eventually(async () => (await scrape()).get(`threadkeeper_step_in_total{${step}}`) === 5);
  const samples = await scrape();
  assert.equal(Object.fromEntries(Object.keys(expected).map((name) => [name, samples.get(name)])), expected);

  await first.stop();
  const second = await inFolder('restart', config);
  await second.catchUp('sums');
  await eventually(() => entriesOf(second.pipelines.statusOf('sums')).scan !== undefined);
  assert.equal(entriesOf(second.pipelines.statusOf('sums')), { ...before, scan: 3, keep: 3 });
  await second.publish(numbers, [at(14, 'a', 1), at(15, 'd', 1)]);
  await second.catchUp('sums');
  assert.is(entriesOf(second.pipelines.statusOf('sums')).scan, 4);
});

t('status and the page add up the steps of all processes, and list the partitions of each', async () => {
  const site = await startTestEnsemble({ replicas: 1, kafka: true });
  const config = {
    ensemble: { connect: site.connectString, ui: { port: 0 } },
    propagator: { use: 'kafka', options: { brokers: site.kafka.brokers, partitions: 4 } },
    pipelines: [{ name: 'w', topic: 'in', operators: [windowOf()], to: 'out' }],
  };
  try {
    const both = [await inFolder('a', config), await inFolder('b', config)] as const;
    await eventually(() => both.every(({ pipelines }) => pipelines.statusOf('w').partitions?.own === 2));
    await both[0].publish(
      'in',
      [...'abcdefghijklmnop'].map((key) => at(1, key, 1)),
    );
    await eventually(async () => /^window +16 +0 /m.test(formatStatus(await both[0].status())), { everyMs: 500 });
    const text = formatStatus(await both[1].status());
    assert.equal(text.match(/^partition \d/gm), ['partition 0', 'partition 1', 'partition 2', 'partition 3']);
    const { pipelines } = (await (await fetch(`${lastPage}api/dashboard`)).json()) as Dashboard;
    assert.equal(pipelines.flatMap(countsOf), ['window 16>0']);
    assert.is(pipelines[0]?.eventTime?.length, 4);
  } finally {
    for (const one of opened.splice(0)) await one.close();
    await site.close();
  }
});

t.run();
