/** Findings that depend on what a pipeline remembers, on virtual time. */

import { NonRetryableError, UnavailableError } from '../../../../../../core/hooks/index.ts';
import { defineJob, defineWorkflow, runsOf } from '../../../../../../plugins/workflow/index.ts';
import { findingsOf } from '../../../../../../runtime/app/services/health/findings.ts';
import { type TestTopology, testTopology } from '../../../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('app/services/health/signs');
const MINUTE_MS = 60_000;
const retry = { attempts: 20, delayMs: 10 * MINUTE_MS, maxDelayMs: 10 * MINUTE_MS };

let topology: TestTopology;
t.after.each(() => topology.close());

function fail(): never {
  throw new Error('it is down');
}

async function open(options: Omit<Parameters<typeof defineJob>[0], 'name'>) {
  const job = defineJob({ name: 'mail', ...options });
  topology = await testTopology({ handlers: [job], propagator: 'log' });
  return runsOf(topology, job);
}

async function foundAfter(minutes: number): Promise<string> {
  await topology.advance(minutes * MINUTE_MS);
  const findings = findingsOf({ pipelines: topology.status(), plugins: [] });
  return findings.map(({ code, detail }) => `${code}: ${detail}`).join('\n');
}

t('failed jobs count while they are recent and still failed, and refused data is no streak of attempts', async () => {
  let isRefused = true;
  const jobs = await open({ run: () => isRefused && Promise.reject(new NonRetryableError('no address')) });
  for (let at = 0; at < 25; at++) await jobs.start(at).then(() => topology.advance(2000));
  assert.match(await foundAfter(1), /^runs-failed: 25 jobs have failed in the last 15 minutes.*no address$/);
  assert.is(await foundAfter(15), '');
  const { key } = await jobs.start(null);
  assert.match(await foundAfter(1), /^work-failing: 26 of the last 26 .*\nruns-failed: 1 job has failed/);
  isRefused = false;
  await jobs.retry(key);
  assert.is(await foundAfter(1), '');
});

t("a workflow's first step does not hide that its second always fails, and a cancel ends the finding", async () => {
  const order = defineWorkflow({
    name: 'order',
    version: 1,
    async run(_, { step }) {
      await step('reserve', () => {});
      await step('charge', fail, retry);
    },
  });
  topology = await testTopology({ handlers: [order], propagator: 'log' });
  const orders = runsOf(topology, order);
  for (let at = 0; at < 6; at++) await orders.start(at).then(() => topology.advance(1000));
  assert.match(await foundAfter(1), /^attempts-failing: 6 attempts .*it is down$/);
  await orders.cancel({});
  await orders.start(null, { delayMs: 60 * MINUTE_MS });
  assert.is(await foundAfter(1), '');
});

for (const operators of [[], [{ use: 'dedupe' }]])
  t(`an event that keeps failing after ${operators.length} operators is a warning until it succeeds`, async () => {
    let isDown = true;
    const handler = { use: () => (isDown ? fail() : undefined), retry: { attempts: 100, maxDelayMs: 10_000 } };
    topology = await testTopology({ pipelines: [{ name: 'bill', topic: 'orders', operators, handler }] });
    await topology.publish('orders', { type: 'order' });
    assert.match(await foundAfter(1), /^retrying: \d+ attempts .*it is down$/);
    isDown = false;
    assert.is(await foundAfter(1), '');
  });

t('a job in its backoff holds up its schedule from the second time on', async () => {
  await open({ schedule: '* * * * *', retry, run: fail });
  assert.not.match(await foundAfter(1.9), 'schedule-held-up');
  assert.match(await foundAfter(2), /^schedule-held-up: .*failing for.*it is down/);
});

t('a pause of the whole pipeline is a finding once its schedule is overdue', async () => {
  await open({ schedule: '* * * * *', run() {} });
  await topology.pause('mail');
  assert.is(await foundAfter(4), '');
  assert.match(await foundAfter(3), /^paused: it is paused, and its schedule was due/);
  await topology.resume('mail');
  assert.is(await foundAfter(1), '');
});

t('a schedule whose every job fails is an outage, although each job replaces the last', async () => {
  await open({ schedule: '* * * * *', run: fail });
  assert.match(await foundAfter(3.5), /^attempts-failing/);
});

t('ended jobs that expire in a pause are no overdue work', async () => {
  const jobs = await open({ keepMs: MINUTE_MS, run() {} });
  await jobs.result((await jobs.start(null)).key);
  await topology.pause('mail');
  assert.is(await foundAfter(30), '');
});

t("the finding of a failed job or run names its error's cause", async () => {
  const call = () => Promise.reject(new TypeError('fetch failed', { cause: new Error('connect ECONNREFUSED') }));
  const mail = defineJob({ name: 'mail', retry: { attempts: 1 }, run: call });
  const refuse = () => call().catch((cause) => Promise.reject(new NonRetryableError('no charge', { cause })));
  const order = defineWorkflow({ name: 'order', version: 1, run: (_, { step }) => step('charge', refuse) });
  topology = await testTopology({ handlers: [mail, order], propagator: 'log' });
  await runsOf(topology, mail).start(null);
  await runsOf(topology, order).start(null);
  const found = await foundAfter(1);
  assert.match(found, /^runs-failed: 1 job .*error: TypeError: fetch failed, caused by connect ECONNREFUSED$/m, found);
  assert.match(
    found,
    /^runs-failed: 1 run .*no charge, caused by TypeError: fetch failed, caused by connect ECONNREFUSED$/m,
    found,
  );
});

async function assertErasesMessage(): Promise<void> {
  await topology.advance(MINUTE_MS);
  assert.match(JSON.stringify(topology.status()), 'secret of ada');
  await topology.erase('ada');
  assert.not.match(JSON.stringify(topology.status()), 'secret of ada');
}

t("an erase removes a job's error from the status, and the outage stays a finding", async () => {
  const jobs = await open({ retry, run: ({ data }) => Promise.reject(new Error(`secret of ${data}`)) });
  for (const key of [...'12345', 'ada']) await jobs.start(key, { key }).then(() => topology.advance(1000));
  await assertErasesMessage();
  assert.match(await foundAfter(1), /^attempts-failing: 6 attempts .*an erase has removed/);
  assert.match(await foundAfter(10), /^attempts-failing: .*secret of \d$/);
});

for (const operators of [[], [{ use: 'dedupe' }]])
  t(`an erase removes the error of an event after ${operators.length} operators`, async () => {
    const handler = { use: () => Promise.reject(new Error('secret of ada')) };
    topology = await testTopology({ pipelines: [{ name: 'bill', topic: 'orders', operators, handler }] });
    await topology.publish('orders', { type: 'order', partitionkey: 'ada' });
    await assertErasesMessage();
  });

t('an erase removes the error of an unavailable target, while other keys still wait for it', async () => {
  let failing = '';
  const use = () => Promise.reject(new UnavailableError(`secret of ${failing}`, { retryAfterMs: 2 * MINUTE_MS }));
  topology = await testTopology({ pipelines: [{ name: 'bill', topic: 'orders', handler: { use } }] });
  for (failing of ['bob', 'ada']) {
    await topology.publish('orders', { type: 'order', partitionkey: failing });
    await topology.advance(1000);
  }
  await assertErasesMessage();
});

t.run();
