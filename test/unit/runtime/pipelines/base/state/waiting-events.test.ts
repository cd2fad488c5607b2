/** The index of waiting events: delays, long pauses and parked keys cost no credit, and survive a restart. */

import { RetryLaterError } from '../../../../../../core/events/results/failure.ts';
import type { Clock, Handler } from '../../../../../../core/hooks/steps.ts';
import { HandlerRig, range } from '../../../../../support/handler-rig.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipelines/base/state/waiting-events');
t.after.each(() => HandlerRig.closeAll());

const DAY_MS = 86_400_000;

/** Notes each call as `id#attempt@ms`, and lets `act` fail it. */
function noting(calls: string[], act: (id: string, attempt: number) => void = () => {}): (clock: Clock) => Handler {
  return (clock) => ({
    handle({ id }, { attempt }) {
      calls.push(`${id}#${attempt}@${clock.elapsedMs()}`);
      act(id, attempt);
    },
  });
}

for (const use of ['log', 'memory']) {
  t(
    `over ${use}, events for now are handled behind any number of delayed ones, and those when they are due`,
    async () => {
      const calls: string[] = [];
      const rig = await HandlerRig.start({ handler: noting(calls), pipeline: { propagator: { use } } });
      await rig.publish(
        range(5000, (n) => `${n}:k${n % 7}`),
        rig.in(600_000),
      );
      await rig.publish(['now:k1']);
      const { delayed, stored, inFlight, stall } = rig.status;
      assert.equal([calls, delayed, stored, inFlight, stall], [['now#1@0'], 5000, 5000, 0, null]);
      await rig.clock.advance(600_000);
      assert.equal(calls.slice(1).sort(), range(5000, (n) => `${n}#1@600000`).sort());
      assert.equal([rig.status.stored, rig.status.storeBytes], [0, 0]);
    },
  );
}

t('a delayed event is handled once and whole, whenever the process restarts', async () => {
  const seen: unknown[] = [];
  const options = {
    handler: (): Handler => ({ handle: ({ data, subject }, { offset }) => void seen.push([data, subject, offset]) }),
  };
  const rig = await HandlerRig.start(options);
  await rig.publish(['1:a'], { ...rig.in(DAY_MS), data: { to: 'ada' }, subject: 'reminder' });
  for (const seed of [2, 3, 4]) {
    await rig.restart(options, seed);
    assert.is(rig.status.delayed, seen.length === 0 ? 1 : 0);
    await rig.clock.advance(DAY_MS / 2);
  }
  assert.equal(seen, [[{ to: 'ada' }, 'reminder', 0]]);
});

t('a long pause keeps its attempt, its time and its key through a restart, and holds up no other key', async () => {
  const calls: string[] = [];
  const handler = noting(calls, (id, attempt) => {
    if (id === 'busy' && attempt < 3) throw new RetryLaterError('busy', 60_000);
  });
  const options = { handler, pipeline: { inFlightMax: 4 } };
  const rig = await HandlerRig.start(options);
  await rig.publish(['busy:a', ...range(20, (n) => `${n}:a`), 'other:b']);
  assert.equal([calls, rig.status.retrying, rig.status.stored], [['busy#1@0', 'other#1@0'], 1, 21]);
  await rig.clock.advance(90_000);
  await rig.restart(options);
  await rig.publish(['last:a']);
  await rig.clock.advance(30_000);
  const behind = [...range(20, String), 'last'].map((id) => `${id}#1@120000`);
  assert.equal(calls.slice(2), ['busy#2@60000', 'busy#3@120000', ...behind]);
});

t('a wait that uses no attempt lasts for days and through a restart, and pauses no tenant', async () => {
  const calls: string[] = [];
  let waits = 2;
  const handler = noting(calls, (id) => {
    if (id === 'early' && waits-- > 0) throw new RetryLaterError('not yet', 30 * DAY_MS, { usesAttempt: false });
  });
  const settings = { retry: { attempts: 1 }, limits: { perTenant: { concurrent: 1 } } };
  const options = { handler, settings };
  const rig = await HandlerRig.start(options);
  await rig.publish(['early:acme/a', 'next:acme/a', 'other:acme/b']);
  await rig.clock.advance(DAY_MS);
  await rig.restart(options);
  await rig.clock.advance(60 * DAY_MS);
  const [once, twice] = [30 * DAY_MS, 60 * DAY_MS];
  assert.equal(calls, ['early#1@0', 'other#1@0', `early#1@${once}`, `early#1@${twice}`, `next#1@${twice}`]);
});

t('other keys flow however many events wait behind a parked key; a restart tries it again', async () => {
  const calls: string[] = [];
  const settings = { onPoison: 'park', retry: { attempts: 1 }, setAsideMax: 2 };
  const handler = noting(calls, (id) => {
    if (id === 'bad') throw new Error('no');
  });
  const rig = await HandlerRig.start({ handler, settings, pipeline: { inFlightMax: 4 } });
  await rig.publish(['bad:a', ...range(300, (n) => `${n}:a`), 'other:b']);
  assert.equal([rig.status.handled, rig.status.parked, rig.status.parkedKeys], [1, 301, 1]);
  calls.length = 0;
  await rig.restart({ handler: noting(calls), settings });
  assert.equal(
    calls,
    ['bad', ...range(300, String)].map((id) => `${id}#1@0`),
  );
});

t('a full index says so, loses nothing, and takes more when there is room', async () => {
  const calls: string[] = [];
  const settings = { stateMiB: 1, setAsideMax: 2 };
  const rig = await HandlerRig.start({ handler: noting(calls), settings, pipeline: { inFlightMax: 4 } });
  await rig.publish(range(30, String), { ...rig.in(10_000), data: 'x'.repeat(100_000) });
  assert.equal([rig.status.stored, rig.status.delayed, rig.status.stall?.cause], [10, 16, 'no-room']);
  assert.match(rig.status.stall?.detail ?? '', /6 delayed.*reached stateMiB \(1\)/);
  await rig.clock.advance(10_000);
  assert.equal([calls.length, rig.status.stall], [30, null]);
  assert.is(rig.topology.lines.filter((line) => line.includes('Events that wait keep their offsets')).length, 1);
});

t('on a durable topic, dead letters survive a restart without a setting', async () => {
  const handler = noting([], () => {
    throw { code: 'E42', message: 'the row is not allowed' };
  });
  const options = { handler, settings: { retry: { attempts: 1 } } };
  const rig = await HandlerRig.start(options);
  await rig.publish(['1:a', '2:b']);
  const before = rig.topology.deadLetters('p');
  assert.match(before[0]?.cause.message ?? '', /"message":"the row is not allowed"/);
  await rig.restart(options);
  assert.equal([before.length, rig.topology.deadLetters('p')], [2, before]);
});

t.run();
