/** The limits of the findings on progress, on virtual time. interop/silent-incidents has whole incidents. */

import { BacklogTrend } from '../../../../../../core/events/progress/backlog-trend.ts';
import { defineGenerator, defineHandler, NonRetryableError } from '../../../../../../core/hooks/index.ts';
import { incidentsOf } from '../../../../../../core/kit/findings/incidents.ts';
import { defineJob, defineWorkflow, runsOf } from '../../../../../../plugins/workflow/index.ts';
import { type HealthFacts, judge } from '../../../../../../runtime/app/services/health/findings.ts';
import { type TestTopology, testTopology } from '../../../../../../runtime/app/testing.ts';
import { StuckGroups } from '../../../../../../runtime/events/topics/consume/stuck-groups.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('app/services/health/progress');
const MINUTE_MS = 60_000;
const FOREVER = 10_000;

let topology: TestTopology;
t.after.each(() => topology?.close());

const work = (minutes: unknown) => topology.clock.wait(Number(minutes) * MINUTE_MS, new AbortController().signal);
const findings = () => judge({ pipelines: topology.status(), plugins: [] });

/** The codes, with `!` for those that raise an alert. */
function verdictOn(facts: Partial<HealthFacts>): string {
  const found = judge({ pipelines: { pipelines: [], topics: [] }, plugins: [], ...facts });
  const alerts = incidentsOf(found).map(({ code }) => code);
  return found.map(({ code }) => code + (alerts.includes(code) ? '!' : '')).join(' ');
}

/** Takes samples meanwhile, as a runtime does. */
async function after(minutes: number): Promise<string> {
  for (let passed = 0; passed < minutes; passed += 0.5) {
    topology.status();
    await topology.advance(MINUTE_MS / 2);
  }
  return verdictOn({ pipelines: topology.status() });
}

/** Starts a job for each of these durations. */
async function queue(minutes: readonly number[], options: object = {}, handler: object = {}) {
  const use = defineJob({ name: 'mail', concurrency: 1, run: ({ data }) => work(data), ...options });
  topology = await testTopology({ pipelines: [{ name: 'mail', topic: 'mail', handler: { use, ...handler } }] });
  const jobs = runsOf(topology, use);
  for (const [at, data] of minutes.entries()) await jobs.start(data, { key: `job-${at}` });
  return jobs;
}

const STALLS = [
  ['after short calls', 3, [0, FOREVER, 0]],
  ['after a call of a minute', 11, [1, 0, FOREVER, 0]],
  ['without a call to go by', 15, [FOREVER, 0]],
  ['with a timeout in its definition', 8, [0, FOREVER, 0], { timeoutMs: 8 * MINUTE_MS }],
  ['with a timeout in the configuration', 8, [0, FOREVER, 0], {}, { timeoutMs: 8 * MINUTE_MS }],
] as const;

for (const [name, limit, minutes, options, handler] of STALLS)
  t(`a queue ${name} is stalled after ${limit} minutes`, async () => {
    await queue(minutes, options, handler);
    assert.equal([await after(limit - 0.5), await after(1)], ['', 'stalled!']);
    assert.match(findings()[0]?.detail ?? '', `"job-${minutes.length - 2}"`);
  });

t('a long job is not stalled until other work waits', async () => {
  const jobs = await queue([0, FOREVER]);
  assert.is(await after(20), '');
  await jobs.start(0);
  assert.is(await after(0.5), 'stalled!');
});

t('a backlog behind calls that may hang within their timeout gets no advice to raise concurrency', async () => {
  await queue([0, FOREVER, 0, 0], { timeoutMs: 60 * MINUTE_MS });
  assert.is(await after(16), 'backlog');
  assert.not.match(findings()[0]?.advice ?? '', 'concurrency');
});

for (const operators of [[], [{ use: 'dedupe' }]])
  t(`a handler after ${operators.length} operators is stalled once its call has outlasted its timeout`, async () => {
    const handler = { use: ({ data }: { data?: unknown }) => work(data), timeoutMs: 10 * MINUTE_MS };
    topology = await testTopology({ pipelines: [{ name: 'bill', topic: 'orders', operators, handler }] });
    for (const [partitionkey, data] of Object.entries({ bob: 0, ada: FOREVER, eve: 0 }))
      await topology.publish('orders', { type: 'order', partitionkey, data }).then(() => topology.advance(1));
    assert.equal([await after(9.5), await after(4)], ['', 'stalled!']);
    assert.match(findings()[0]?.detail ?? '', 'key "ada", has run for 14 minutes');
  });

t('a backlog raises an alert while it keeps growing, and none once it shrinks', async () => {
  const jobs = await queue([]);
  for (let minute = 0; minute < 10; minute++) {
    await Promise.all([1, 1, 1].map((data) => jobs.start(data)));
    await after(1);
  }
  assert.equal([await after(0), await after(4)], ['backlog!', 'backlog']);
});

t('hourly batches are a growing backlog only if each is more than an hour of work', () => {
  const growingMinutes = (batch: number): number => {
    const trend = new BacklogTrend();
    let [size, count] = [0, 0];
    for (let minute = 0; minute < 600; minute++) {
      size = Math.max(0, size - 1) + (minute % 60 === 0 ? batch : 0);
      trend.add(size, minute * MINUTE_MS);
      if (minute >= 480 && trend.keepsGrowing) count++;
    }
    return count;
  };
  assert.equal([growingMinutes(55), growingMinutes(90)], [0, 120]);
});

t('a workflow is unhealthy while nearly all its runs fail, and the advice is not to retry', async () => {
  const charge = (isValid: unknown) => isValid || Promise.reject(new NonRetryableError('401'));
  const order = defineWorkflow({
    name: 'order',
    version: 1,
    run: ({ data }, { step }) => step('charge', () => charge(data)),
  });
  topology = await testTopology({ handlers: [order] });
  const start = async (count: number, isValid: boolean) => {
    for (let at = 0; at < count; at++) await runsOf(topology, order).start(isValid);
    return await after(3);
  };
  await start(30, true);
  assert.equal([await start(1, false), await start(12, false)], ['runs-failed', 'work-failing! runs-failed']);
  for (const { advice } of findings())
    assert.ok(advice.includes('start new runs') && !advice.includes('retry'), advice);
  assert.is(await start(3, true), 'runs-failed!');
});

t('erased events are no failures', async () => {
  const handler = defineHandler({ name: 'visits', state: true, create: () => ({ handle: () => ({ state: 1 }) }) });
  topology = await testTopology({ handlers: [handler] });
  await topology.pause('visits');
  await topology.publish(
    'visits',
    Array.from({ length: 12 }, () => ({ type: 'visit', partitionkey: 'ada' })),
  );
  await topology.erase('ada');
  await topology.resume('visits');
  assert.is(await after(3), '');
  assert.is(topology.status().pipelines[0]?.skipped, 12);
});

t("a queue's only job raises an alert if it fails", async () => {
  await queue([0], { run: () => Promise.reject(new NonRetryableError('no report')) });
  assert.is(await after(1), 'runs-failed!');
});

t('a pause does not count for quietMs', async () => {
  const use = defineGenerator({
    name: 'prices',
    async *generate(_, { clock, signal }) {
      yield { type: 'price' };
      await clock.wait(FOREVER * MINUTE_MS, signal);
    },
  });
  topology = await testTopology({
    pipelines: [{ name: 'prices', topic: 'prices', generator: { use, quietMs: 2 * MINUTE_MS } }],
  });
  await after(1);
  await topology.pause('prices');
  assert.is(await after(3), '');
  await topology.resume('prices');
  assert.equal([await after(1.5), await after(1)], ['', 'generator-quiet!']);
});

t('a consumer with calls of 25 seconds has a finding only if it keeps falling behind', () => {
  const verdictWith = (lagAt: (call: number) => number): string => {
    let [nowMs, lag, verdict] = [0, 0, ''];
    const groups = new StuckGroups(() => nowMs);
    const member = groups.add(
      { isOut: () => true, lag: () => lag, ended: new Promise(() => {}) },
      { topic: 'texts', group: 'g' },
    );
    const event = { specversion: '1.0', id: '1', source: '/', type: 'text' } as const;
    for (let offset = 0; offset < 100; offset++) {
      const delivery = { topic: 'texts', partition: 0, offset, key: null, event };
      [nowMs, lag] = [nowMs + 25_000, lagAt(offset)];
      member.heldUp(delivery, { events: 1, forMs: 25_000 });
      verdict = verdictOn({ stuckGroups: groups.list(), groupSigns: groups.signs() });
      member.settled([delivery]);
    }
    return verdict;
  };
  assert.equal([() => 2, (call: number) => 500 - call, (call: number) => 1 + 2 * call].map(verdictWith), [
    '',
    '',
    'backlog!',
  ]);
});

t('a crash loop takes three starts in 15 minutes, and a group is gone only if its lag grows', () => {
  const crashed = (...minutes: number[]) =>
    verdictOn({ crashes: minutes.map((ago) => ({ agoMs: ago * MINUTE_MS, running: [] })) });
  assert.equal([crashed(15, 5, 0), crashed(14, 5, 0)], ['', 'crash-loop!']);
  const absent = (minutes: number, lag: number) =>
    verdictOn({ absentGroups: [{ group: 'g', topic: 'texts', forMs: minutes * MINUTE_MS, lag, firstLag: 7 }] });
  assert.equal([absent(4, 8), absent(5, 7), absent(5, 8)], ['', '', 'consumer-gone!']);
});

t.run();
