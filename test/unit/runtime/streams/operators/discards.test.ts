/** What operators discard is counted once, logged once and sent where they say; a tick knows about backlogs and pauses. */

import { defineOperator } from '../../../../../core/hooks/define.ts';
import type { Subscription } from '../../../../../core/hooks/steps.ts';
import { discardLines } from '../../../../../runtime/app/services/health/combined-flows.ts';
import { VirtualClock } from '../../../../../runtime/app/testing.ts';
import { completeSubscription } from '../../../../../runtime/pipelines/base/plugins/complete-propagator.ts';
import { TickGate } from '../../../../../runtime/streams/operators/tick-gate.ts';
import { eventually } from '../../../../support/eventually.ts';
import { type PipelinesUnderTest, startTestPipelines, testPlugin } from '../../../../support/pipelines.ts';
import { newWorld, world } from '../../../../support/plugins/model-propagator.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/pipelines/operators: discards and ticks');

let running: PipelinesUnderTest | null = null;
t.before.each(() => void newWorld());
t.after.each(() => running?.pipelines.close());

/** Discards events whose type is not `good`, with the type as the cause; `kept` ones go to a topic. */
const PICKY = defineOperator({
  name: 'picky',
  stateless: true,
  create: () => ({
    apply(event) {
      if (event.type === 'good') return [{ event, topic: null }];
      const discard = { cause: event.type, detail: `event ${event.id}` };
      return [{ event, topic: event.type === 'kept' ? 'bin' : null, discard }];
    },
  }),
});

async function startPicky() {
  const propagator = { use: testPlugin('model-propagator') };
  const pipelines = [
    { name: 'p', topic: 'in', propagator, operators: [{ use: PICKY }], to: 'out' },
    { name: 'bin', topic: 'bin', propagator },
  ];
  const run = await startTestPipelines({ pipelines }, world.znodes, new VirtualClock());
  running = run;
  const status = () => run.pipelines.status().pipelines.find(({ name }) => name === 'p');
  const publish = async (types: readonly string[]): Promise<void> => {
    const events = [...types, 'good'].map((type, index) => ({ type, id: `e${index}` }));
    await run.pipelines.publish('in', events);
    await eventually(() => status()?.handled === 1 && status()?.inFlight === 0);
  };
  return { status, publish, lines: run.lines };
}

t('discarded events are counted by cause and not as handled, and each cause is logged once', async () => {
  const { status, publish, lines } = await startPicky();
  await publish(['late', 'kept', 'late', 'late']);
  assert.equal(status()?.discarded, { late: 3, kept: 1 });
  assert.equal(lines, [
    'p: operator picky discards events (late): event e0. Further ones are not logged: see status',
    'p: operator picky discards events (kept): event e1. Further ones are not logged: see status',
  ]);
  const stored = (topic: string) => world.topics.get(topic)?.disk[0]?.map((event) => [event.id, event.discardcause]);
  assert.equal([stored('out'), stored('bin')], [[['e4', undefined]], [['e1', 'kept']]]);
});

t('an operator that invents causes cannot flood the metrics', async () => {
  const { status, publish } = await startPicky();
  await publish(Array.from({ length: 100 }, (_, index) => `cause-${index}`));
  assert.equal([Object.keys(status()?.discarded ?? {}).length, status()?.discarded?.other], [33, 68]);
});

t('status adds the discards of all processes', () => {
  assert.equal(discardLines('p', [{ discarded: { late: 2 } }, {}, { discarded: { 'no-key': 1, late: 4 } }]), [
    'p: its operators discarded 7 events: 6 late, 1 no-key',
  ]);
  assert.equal(discardLines('p', [{ discarded: {} }]), []);
});

function gateOver(lagging: Pick<Subscription, 'lag' | 'lags'>) {
  const clock = new VirtualClock();
  const subscription = { pull: async () => null, settle: async () => {}, close: async () => {}, ...lagging };
  return { clock, gate: new TickGate(completeSubscription(subscription), clock) };
}

t('a partition has a backlog if its propagator says so, or only knows that some partition has one', async () => {
  const cases: readonly (readonly [Pick<Subscription, 'lag' | 'lags'>, readonly boolean[]])[] = [
    [{ lags: () => [{ partition: 1, lag: 3 }], lag: () => 3 }, [false, true]],
    [{ lags: async () => [{ partition: 0, lag: 1 }] }, [true, false]],
    [{ lag: () => 3 }, [true, true]],
    [{ lag: () => 0 }, [false, false]],
    [{ lags: () => Promise.reject(new Error('the broker is away')) }, [true, true]],
  ];
  for (const [lagging, expected] of cases) assert.equal([0, 1].map(await gateOver(lagging).gate.backlogs()), expected);
});

t('a broker that does not answer is asked once, and counts as a backlog', async () => {
  let asked = 0;
  const lags = (): Promise<never> => {
    asked += 1;
    return new Promise(() => {});
  };
  const { gate, clock } = gateOver({ lags });
  const first = gate.backlogs();
  await clock.advance(1000);
  assert.equal([(await first)(0), (await gate.backlogs())(0), asked, gate.runningMs], [true, true, 1, 0]);
});

t('the running time starts again after a pause, but not after a slow batch', async () => {
  const { gate, clock } = gateOver({});
  await gate.during(() => clock.advance(9000));
  await clock.advance(1000);
  assert.is(await gate.during(async () => gate.runningMs), 10_000);
  await clock.advance(9000);
  assert.is(await gate.during(async () => gate.runningMs), 0);
});

t.run();
