/** A job's `schedule`, and `cron` pipelines that start jobs, on virtual time. */

import { defineJob, runsOf } from '../../../../plugins/workflow/index.ts';
import { MapZnodes, type TestTopology, testTopology, VirtualClock } from '../../../../runtime/app/testing.ts';
import { collect } from '../../../support/collect.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/job, schedule');
const HOUR = 3_600_000;
const DAY = 24 * HOUR;

let topology: TestTopology | undefined;
let place: { clock: VirtualClock; znodes: MapZnodes };
let calls: string[];
let seed = 0;
t.before.each(() => {
  place = { clock: new VirtualClock(Date.UTC(2030, 0, 1, 0, 30)), znodes: new MapZnodes() };
  calls = [];
});
t.after.each(async () => {
  await topology?.close();
  topology = undefined;
});

/** @param downMs  how long no worker runs before it */
async function deploy(
  settings: object,
  { downMs = 0, pipelines = [] as object[], work = (_: AbortSignal): unknown => 0 } = {},
) {
  await topology?.close();
  await place.clock.advance(downMs);
  const job = defineJob({
    name: 'job',
    retry: { attempts: 1 },
    timeoutMs: DAY,
    run({ data }, { key, signal }) {
      calls.push([key, data ?? [], new Date(place.clock.now()).toISOString().slice(8, 16)].flat().join(' '));
      return work(signal);
    },
    ...settings,
  });
  const opened = await testTopology({ ...place, propagator: 'log', handlers: [job], pipelines, seed: ++seed });
  topology = opened;
  return { jobs: runsOf(opened, job), advance: (ms: number) => opened.advance(ms) };
}

t('each schedule starts its own key, with its data and in its time zone', async () => {
  const { advance } = await deploy({
    schedule: [
      { key: 'photos', cron: '0 3 * * *', data: 1 },
      { key: 'mails', cron: '0 3 * * *', data: 2 },
      { key: 'berlin', cron: '0 3 * * *', timezone: 'Europe/Berlin' },
    ],
  });
  await advance(2 * DAY);
  const wanted = ['01', '02'].flatMap((day) => [
    `berlin ${day}T02:00`,
    `mails 2 ${day}T03:00`,
    `photos 1 ${day}T03:00`,
  ]);
  assert.equal(calls.sort(), wanted.sort());
  assert.equal(
    topology?.lines.filter((line) => /warn|do not each start/.test(line)),
    [],
  );
});

t('times that are missed while no worker runs give one job, and a restart repeats none', async () => {
  const settings = { schedule: '0 3 * * *' };
  await (await deploy(settings)).advance(HOUR);
  await (await deploy(settings, { downMs: 3 * DAY })).advance(HOUR);
  await (await deploy(settings)).advance(HOUR);
  await (await deploy(settings)).advance(HOUR);
  assert.equal(calls, ['schedule 04T01:30', 'schedule 04T03:00']);
});

t('a changed schedule has missed nothing, and a removed one fires no more', async () => {
  await (await deploy({ schedule: '0 3 * * *' })).advance(10 * HOUR);
  await (await deploy({ schedule: '0 4 * * *' })).advance(DAY);
  await (await deploy({})).advance(2 * DAY);
  assert.equal(calls, ['schedule 01T03:00', 'schedule 02T04:00']);
});

t('jobs of one schedule never overlap', async () => {
  const { advance } = await deploy({ schedule: '@hourly' }, { work: (signal) => place.clock.wait(2.5 * HOUR, signal) });
  await advance(4 * HOUR);
  assert.equal(calls, ['schedule 01T01:00', 'schedule 01T03:30']);
});

t('a failure or a cancel concerns only its own job', async () => {
  const work = (signal: AbortSignal) =>
    calls.length === 1 ? Promise.reject(new Error('down')) : place.clock.wait(HOUR, signal);
  const { jobs, advance } = await deploy({ schedule: '@hourly' }, { work });
  await advance(HOUR);
  assert.is((await jobs.get('schedule'))?.status, 'failed');
  await advance(HOUR);
  await jobs.cancel('schedule');
  await advance(HOUR);
  assert.equal(calls, ['schedule 01T01:00', 'schedule 01T02:00', 'schedule 01T03:00']);
});

t('wrong schedules are refused', async () => {
  await assert.rejects(deploy({ schedule: [{ cron: '@daily' }, { cron: '@hourly' }] }), /give each its own key/);
  await assert.rejects(deploy({ schedule: [{ pattern: '@daily' }] }), /no option "pattern"/);
  await assert.rejects(deploy({ schedule: { cron: '@daily' } }), /or a list/);
  await assert.rejects(deploy({ schedule: 'at three' }), /schedule.*a cron pattern/s);
  await assert.rejects(deploy({ schedule: [{ cron: '@daily', timezone: 'Mars' }] }), /IANA/);
});

const ticks = (name: string, use: string, options: object) => ({
  name,
  topic: 'job',
  generator: { use, options: { ...options, type: 'start', keyPerTick: true } },
});

t('two cron pipelines each get their job, and only ticks at the same time get other keys', async () => {
  const pipelines = [ticks('a', 'cron', { schedule: '0 1,2 * * *' }), ticks('b', 'cron', { schedule: '0 2 * * *' })];
  const { jobs, advance } = await deploy({}, { pipelines });
  await advance(2 * HOUR);
  assert.equal(
    (await collect(jobs.list({ status: 'done' }))).map(({ key }) => key.slice(11)),
    ['01:00:00.000Z', '02:00:00.000Z@a', '02:00:00.000Z@b'],
  );
});

t('two interval pipelines each get their job', async () => {
  const { jobs, advance } = await deploy(
    {},
    { pipelines: ['a', 'b'].map((name) => ticks(name, 'interval', { everyMs: HOUR })) },
  );
  await advance(1.5 * HOUR);
  assert.is((await jobs.counts()).done, 2);
});

t.run();
