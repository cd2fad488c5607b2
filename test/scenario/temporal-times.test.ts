/** Whatever takes a `Date` takes an `Instant` or a `ZonedDateTime`, and refuses a Temporal value that has no zone. */

import { defineHandler } from '../../core/hooks/index.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import { defineWorkflow, runsOf } from '../../plugins/workflow/index.ts';
import { readCredentials } from '../../runtime/app/data/continuous-backup/credentials.ts';
import { startTestEnsemble, type TestTopology, testTopology, VirtualClock } from '../../runtime/app/testing.ts';
import { assert, suite } from '../support/suite.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/temporal times');
const START_MS = Date.UTC(2024, 0, 1);
const MINUTE_MS = 60_000;
const LOCAL = unchecked<Date>(Temporal.PlainDateTime.from('2024-01-01T00:01'));

let topology: TestTopology | undefined;
t.after.each(() => topology?.close());

const instantAt = (minute: number) => Temporal.Instant.fromEpochMilliseconds(START_MS + minute * MINUTE_MS);
const isoAt = (minute: number): string => new Date(START_MS + minute * MINUTE_MS).toISOString();
const KINDS = {
  Date: (minute: number) => new Date(isoAt(minute)),
  Instant: instantAt,
  ZonedDateTime: (minute: number) => instantAt(minute).toZonedDateTimeISO('Asia/Kolkata'),
};

for (const [kind, timeAt] of Object.entries(KINDS)) {
  t(`a timer, also of setState, fires at a ${kind}`, async () => {
    const fired: number[] = [];
    const alarms = defineHandler({
      name: 'alarms',
      state: true,
      create: () => ({
        handle: () => ({ timers: { ring: { at: timeAt(1) } } }),
        onTimer: ({ atMs }) => void fired.push(atMs - START_MS),
      }),
    });
    topology = await testTopology({ handlers: [alarms] });
    await topology.publish('alarms', { type: 'set', partitionkey: 'ada' });
    await topology.setState('alarms', 'bob', { timers: { ring: { at: timeAt(2) } } });
    await topology.advance(3 * MINUTE_MS);
    assert.equal(fired, [MINUTE_MS, 2 * MINUTE_MS]);
  });

  t(`sleepUntil takes a ${kind}, and the string that a step makes of it`, async () => {
    const nap = defineWorkflow({
      name: 'nap',
      async run(_, { step, sleepUntil }) {
        await sleepUntil('first', timeAt(1));
        await sleepUntil('second', await step('plan', () => timeAt(2)));
      },
    });
    topology = await testTopology({ handlers: [nap] });
    const naps = runsOf(topology, nap);
    await naps.start(null, { key: 'ada' });
    await naps.result('ada');
    const ends = (await naps.get('ada'))?.steps.map(({ endedAtMs = 0 }) => endedAtMs - START_MS);
    assert.equal(ends, [MINUTE_MS, MINUTE_MS, 2 * MINUTE_MS]);
  });

  t(`a stream's time and timers, advanceTime, historyOf and read take a ${kind}`, async () => {
    const minutes = definePipeline('minutes', (from) => {
      const values = from('in', { time: (minute) => timeAt(Number(minute)) });
      values
        .window({ tumbling: { sizeMs: MINUTE_MS } })
        .aggregate({ count: { by: 'count' } })
        .keep({ historyMs: 60 * MINUTE_MS });
      values
        .process({ handle: () => ({ timers: { a: { at: timeAt(4) } } }), onTimer: () => ({ emit: [1] }) })
        .to('out');
    });
    topology = await testTopology({ handlers: [minutes] });
    const events = [0, 1, 2].map((data) => ({ type: 'a', partitionkey: 'ada', time: isoAt(data), data }));
    await topology.publish('in', events);
    await topology.advanceTime('minutes', timeAt(5));
    const range = { from: timeAt(1), to: timeAt(2) };
    const windows = await topology.historyOf('minutes', 'ada', range);
    const read = await Array.fromAsync(topology.read('in', range));
    assert.equal([windows.map((one) => propertiesOf(one).start), read.map(({ data }) => data)], [[isoAt(1)], [1]]);
    assert.equal(
      topology.events('out').map(({ event }) => event.time),
      [isoAt(4)],
    );
  });

  t(`the operator map takes a ${kind} from a topic in memory`, async () => {
    const operators = [{ use: 'map', options: { time: 'data.at' } }];
    topology = await testTopology({
      propagator: 'memory',
      pipelines: [{ name: 'p', topic: 'in', operators, to: 'out' }],
    });
    await topology.publish('in', { type: 'a', data: { at: timeAt(1) } });
    assert.is(topology.events('out')[0]?.event.time, isoAt(1));
  });

  t(`the credentials of a bucket expire at a ${kind}`, () => {
    assert.equal(readCredentials({ expiration: timeAt(1) }).expiration, new Date(isoAt(1)));
  });
}

t("the client's at takes each of them", async () => {
  const clock = new VirtualClock(START_MS);
  const ensemble = await startTestEnsemble({ replicas: 1, clock, inMemory: false });
  try {
    const client = ensemble.client();
    await client.create('/price', 'old');
    await clock.advance(2 * MINUTE_MS);
    await client.setData('/price', 'new');
    for (const timeAt of Object.values(KINDS))
      assert.is(String((await client.at(timeAt(1)).getData('/price')).data), 'old');
  } finally {
    await ensemble.close();
  }
});

t('a Temporal value without a zone is refused, with the classes that would do', async () => {
  topology = await testTopology({ topics: { in: {} } });
  const open = topology;
  const reading = async () => await Array.fromAsync(open.read('in', { from: LOCAL }));
  await assert.rejects(reading(), /from: expected a Date, an Instant, a ZonedDateTime.* found 2024-01-01T00:01/);
});

t.run();
