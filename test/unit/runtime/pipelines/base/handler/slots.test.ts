/** The event is the unit: of a slot, a timeout, a retry and a result. On a virtual clock, so durations are exact. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { NonRetryableError, UnavailableError } from '../../../../../../core/events/results/failure.ts';
import type { Clock, Handler } from '../../../../../../core/hooks/steps.ts';
import { systemClock, systemTimer } from '../../../../../../runtime/events/shared/seams.ts';
import { SharedTable, type SlotReport } from '../../../../../../runtime/pipelines/base/handler/shared-table.ts';
import { Slots } from '../../../../../../runtime/pipelines/base/handler/slots.ts';
import { HandlerRig, range } from '../../../../../support/handler-rig.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { withThreadTime } from '../../../../../support/thread-time.ts';

const t = suite('runtime/pipelines/base/handler/slots');
t.after.each(() => HandlerRig.closeAll());

const NEVER = new AbortController().signal;

/** Waits as many milliseconds as the event's data says, and notes each call. */
function waiting(calls: string[] = []): (clock: Clock) => Handler {
  return (clock) => ({
    async handle({ id, data }, { signal }) {
      calls.push(id);
      await clock.wait(Number(data ?? 0), signal);
    },
  });
}

t('10,000 short events of other keys all finish while one event of 60 s runs', async () => {
  const rig = await HandlerRig.start({
    handler: waiting(),
    settings: { concurrency: 500, timeoutMs: 120_000 },
    pipeline: { propagator: { use: 'memory', options: { capacity: 20_000 } } },
  });
  await rig.publish(['long:long'], { data: 60_000 });
  await rig.publish(
    range(10_000, (n) => `${n}:k${n}`),
    { data: 50 },
  );
  await rig.clock.advance(1100);
  assert.equal([rig.status.handled, rig.status.running, rig.status.oldestMs], [10_000, 1, 1100]);
  await rig.clock.advance(60_000);
  assert.equal([rig.status.handled, rig.status.retried], [10_001, 0]);
});

t('all slots are used, also beyond batchMax and the old inFlightMax; a plugin may declare them', async () => {
  for (const [declared, settings, slots] of [
    [2000, {}, 2000],
    [2000, { concurrency: 3 }, 3],
    [undefined, {}, 1],
  ] as const) {
    const rig = await HandlerRig.start({ handler: waiting(), settings, ...(declared && { concurrency: declared }) });
    await rig.publish(
      range(2500, (n) => `${n}:k${n}`),
      { data: 1000 },
    );
    assert.equal([rig.status.slots, rig.status.running], [slots, slots]);
  }
});

t('a backlog over 100 keys keeps 50 slots busy, and each key in order', async () => {
  const calls: string[] = [];
  const rig = await HandlerRig.start({ handler: waiting(calls), settings: { concurrency: 50 } });
  await rig.publish(
    range(2500, (n) => `${n}:k${n % 100}`),
    { data: 20 },
  );
  await rig.clock.advance(1020);
  assert.is(rig.status.handled, 2500);
  assert.equal(
    calls.filter((id) => Number(id) % 100 === 7),
    range(25, (n) => String(n * 100 + 7)),
  );
});

t('one hot key takes no room from the others, and keeps its order through a restart', async () => {
  const calls: string[] = [];
  const options = { handler: waiting(calls), settings: { concurrency: 4 }, pipeline: { inFlightMax: 16 } };
  const rig = await HandlerRig.start(options);
  await rig.publish(
    range(200, (n) => `${n}:hot`),
    { data: 1000 },
  );
  await rig.publish(['other:cold']);
  await rig.clock.advance(500);
  assert.equal([calls, rig.status.handled], [['0', 'other'], 1]);
  await rig.restart(options);
  await rig.clock.advance(200_000);
  assert.equal(calls.slice(2), range(200, String));
  assert.equal([rig.status.handled, rig.status.stored], [200, 0]);
});

t('a timeout aborts the signal and fails that event alone; attempts count from 1', async () => {
  const seen: string[] = [];
  const handler = (clock: Clock): Handler => ({
    async handle({ id }, { attempt, signal }) {
      seen.push(`${id}#${attempt}`);
      signal.addEventListener('abort', () => seen.push(signal.reason.name));
      await clock.wait(id === 'slow' && attempt === 1 ? 5000 : 600, signal);
    },
  });
  const rig = await HandlerRig.start({ handler, settings: { concurrency: 2, timeoutMs: 1000 } });
  await rig.publish(['slow:a', '1:b', '2:b', '3:b']);
  await rig.clock.advance(2000);
  assert.equal(seen, ['slow#1', '1#1', '2#1', 'TimeoutError', 'slow#2', '3#1']);
  assert.equal([rig.status.handled, rig.status.retried], [4, 1]);
});

t(
  'after a timeout the key waits for the call to end, for one more timeout at most, and its result is discarded',
  async () => {
    for (const [takesMs, nextAtMs] of [
      [1500, 1500],
      [9000, 2000],
    ] as const) {
      const handler = (clock: Clock): Handler => ({
        async handle({ id }) {
          if (id === 'deaf') await clock.wait(takesMs, NEVER);
          return { events: [{ topic: 'out', event: { type: 'done', data: id } }] };
        },
      });
      const rig = await HandlerRig.start({
        handler,
        settings: { concurrency: 2, timeoutMs: 1000, retry: { attempts: 1 } },
      });
      await rig.publish(['deaf:a', 'next:a']);
      await rig.clock.advance(1000);
      assert.match(rig.topology.deadLetters()[0]?.cause.message ?? '', /took longer than 1000 ms/);
      await rig.clock.advance(10_000);
      assert.equal(
        rig.topology.events('out').map(({ atMs, event }) => [event.data, atMs]),
        [['next', nextAtMs]],
      );
    }
  },
);

t(
  'a refused result fails its own event; later ones of its key run again at no cost, and other keys do not',
  async () => {
    const calls: string[] = [];
    const handler = (): Handler => ({
      handle({ id }, { attempt }) {
        calls.push(`${id}#${attempt}`);
        const topic = id === 'bad' && attempt === 1 ? 'nowhere' : 'out';
        return { events: [{ topic, event: { type: 'done', data: id } }] };
      },
    });
    const rig = await HandlerRig.start({ handler });
    await rig.publish(['warm:a']);
    await rig.publish(['1:a', 'bad:a', '2:a', '3:b']);
    await rig.clock.advance(100);
    assert.equal(calls.slice(1), ['1#1', 'bad#1', '2#1', '3#1', 'bad#2', '2#1']);
    assert.equal([rig.emitted, rig.status.retried], [['warm', '1', '3', 'bad', '2'], 1]);
  },
);

t('while the target is away no attempt is used, and the status and the log say why nothing moves', async () => {
  let isAway = true;
  const attempts = new Set<number>();
  const handler = (): Handler => ({
    handle(_, { attempt }) {
      attempts.add(attempt);
      if (isAway) throw new UnavailableError('the database restarts');
    },
  });
  const rig = await HandlerRig.start({ handler });
  await rig.publish(['1:a', '2:a', '3:b']);
  await rig.clock.advance(600_000);
  const { stall, retrying, retried, deadLetters, stored } = rig.status;
  assert.equal([stall?.cause, retrying, retried, deadLetters, stored], ['target-away', 2, 0, 0, 0]);
  isAway = false;
  await rig.clock.advance(20_000);
  assert.equal([rig.status.handled, rig.status.stall, [...attempts]], [3, null, [1]]);
  assert.equal(rig.topology.lines, [
    'p: it is not moving: its target is unavailable, and events wait for it: UnavailableError: the database restarts',
    'p: it moves again',
  ]);
});

t(
  'when all slots wait, the status says so; when the only slot waits while a backlog grows, the log suggests more',
  async () => {
    const stuck = await HandlerRig.start({ handler: waiting(), settings: { concurrency: 2 } });
    await stuck.publish(['1', '2', '3'], { data: 20_000 });
    await stuck.clock.advance(5000);
    assert.equal(stuck.status.stall, {
      cause: 'slots-busy',
      detail: 'all 2 slots have waited for the handler for 5 s',
    });
    const slow = await HandlerRig.start({ handler: waiting() });
    for (let second = 0; second < 30; second += 1) {
      await slow.publish(range(20, String), { data: 100 });
      await slow.clock.advance(1000);
    }
    assert.equal([slow.status.stall, slow.status.handlerMs, slow.topology.lines.length], [null, 100, 1]);
    assert.match(slow.topology.lines[0] ?? '', /backlog grows .* waits 100 ms for each event: set handler.concurrency/);
  },
);

t('handleBatch keeps its batches, and after a throw its events come one by one', async () => {
  const batches: string[] = [];
  const handler = (): Handler => ({
    handleBatch(events, [first]) {
      batches.push(`${events.map(({ id }) => id).join('')}#${first?.attempt}`);
      if (events.some(({ id }) => id === 'x')) throw new NonRetryableError('no');
    },
  });
  const rig = await HandlerRig.start({ handler, settings: { batchMax: 3, concurrency: 10 } });
  await rig.publish(['a', 'b', 'c', 'd', 'x']);
  await rig.clock.advance(100);
  assert.equal([batches, rig.status.handled, rig.status.deadLetters], [['abc#1', 'dx#1', 'd#1', 'x#1'], 4, 1]);
});

t('emitted events join the trace of their cause, unless they have their own', async () => {
  const events = [{ type: 'x' }, { type: 'x', traceparent: 'own' }].map((event) => ({ topic: 'out', event }));
  const rig = await HandlerRig.start({ handler: () => ({ handle: () => ({ events }) }) });
  const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
  await rig.publish(['1'], { traceparent, tracestate: 'vendor=1' });
  assert.equal(
    rig.topology.events('out').map(({ event }) => [event.traceparent, event.tracestate]),
    [
      [traceparent, 'vendor=1'],
      ['own', undefined],
    ],
  );
});

t('a handler without a method, and one that emits what cannot be cloned, fail with the reason', async () => {
  const unclonable: Handler = { handle: () => ({ events: [{ topic: 'out', event: { type: 'x', data: () => 1 } }] }) };
  for (const [handler, reason] of [
    [{}, /neither handle nor handleBatch/],
    [unclonable, /JSON cannot hold a function/],
  ] as const) {
    const rig = await HandlerRig.start({ handler: () => handler, settings: { retry: { attempts: 1 } } });
    await rig.publish(['1']);
    assert.match(rig.topology.deadLetters()[0]?.cause.message ?? '', reason);
  }
});

t(
  'after operators, order "key" lets other keys pass a retry; in both orders retries count and dead letters have stacks',
  async () => {
    for (const [order, early] of [
      ['partition', []],
      ['key', ['good']],
    ] as const) {
      const handler = (): Handler => ({
        handle({ id }) {
          if (id === 'bad') throw new Error('no');
          return { events: [{ topic: 'out', event: { type: 'done', data: id } }] };
        },
      });
      const operators = [{ use: 'filter', options: { where: { part: 'type', is: 'job' } } }];
      const rig = await HandlerRig.start({ handler, settings: { order }, pipeline: { operators } });
      await rig.publish(['bad:a', 'good:b']);
      assert.equal(rig.emitted, early);
      await rig.clock.advance(300);
      const retried = rig.topology.status().pipelines.reduce((sum, one) => sum + one.retried, 0);
      assert.equal([rig.emitted, retried], [['good'], 2]);
      assert.match(rig.topology.deadLetters()[0]?.cause.stack ?? '', /slots\.test/);
    }
  },
);

/** Gives one run of 200 events to a handler that returns at once. */
function runInstantly(clock: Clock, handle: () => undefined, report: (report: SlotReport) => void = () => {}): Slots {
  const table = SharedTable.withRows(1);
  const loaded = { handler: { handle }, state: null, clock };
  const slots = new Slots({ loaded, table, concurrency: 1, timeoutMs: 1000, startTimer: systemTimer, report });
  const event = { specversion: '1.0', id: '1', source: '/t', type: 't' } as const;
  const deliveries = Array.from({ length: 200 }, (_, offset) => ({
    topic: 't',
    partition: 0,
    offset,
    key: 'k',
    event,
  }));
  table.open(0, 1);
  slots.take({ type: 'runs', runs: [0, 1, deliveries.length, 1], deliveries, records: [] });
  return slots;
}

t('instant calls give the event loop a turn after 4 ms, and a slower call at once', async () => {
  for (const [callMs, callsPerTurn] of [
    [0.125, [33, 32]],
    [1, [1, 1]],
  ] as const) {
    await withThreadTime(async (work) => {
      let calls = 0;
      const slots = runInstantly(systemClock, () => {
        calls += 1;
        work(callMs);
      });
      const first = calls;
      await nextTurn();
      assert.equal([first, calls - first], callsPerTurn);
      await slots.close();
    });
  }
});

t("on the machine's clock, calls are timed in fractions of a millisecond", async () => {
  const { totalMs } = await new Promise<SlotReport>((resolve) => runInstantly(systemClock, () => undefined, resolve));
  assert.not.ok(Number.isInteger(totalMs), `${totalMs} ms`);
});

t('effects on the same znodes share a transaction, however many they are', async () => {
  const handler = (): Handler => ({
    handle: ({ partitionkey }) => ({
      znodes: [{ type: 'combine', path: `/counts/${partitionkey}`, fields: { n: { by: 'sum', value: 1 } } }],
    }),
  });
  const rig = await HandlerRig.start({ handler, settings: { batchMax: 1000 }, pipeline: { inFlightMax: 4000 } });
  const { znodes } = rig.topology;
  // The first commit is the publish. The results gather while the next one waits.
  const publishedAt = znodes.commits + 1;
  znodes.faultOf = (commit) => (commit > publishedAt ? 'request lost' : 'none');
  await rig.publish(range(4000, (n) => `${n}:k${n % 2}`));
  znodes.faultOf = () => 'none';
  const before = znodes.commits;
  await rig.clock.advance(10_000);
  assert.equal([znodes.json('/counts/k0'), znodes.json('/counts/k1')], [{ n: 2000 }, { n: 2000 }]);
  assert.is(znodes.commits - before, 2);
});

t.run();
