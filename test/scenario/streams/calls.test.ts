/** The step `mapAsync` in the test kit: order, bounds, failures, time, and the operations. calls-live.test.ts has real apps. */

import { type CloudEvent, NonRetryableError, RetryLaterError, UnavailableError } from '../../../core/hooks/index.ts';
import { type CallOptions, definePipeline, type From, type Stream } from '../../../plugins/streams/index.ts';
import { type TestTopology, type TestTopologyOptions, testTopology } from '../../../runtime/app/testing.ts';
import { assert, suite } from '../../support/suite.ts';
import { unchecked } from '../../support/unchecked.ts';
import { HeldService } from './held-service.ts';
import { add, at, numbers, SUM, TEN_SECONDS } from './support.ts';

const t = suite('scenario/streams/calls');
const NO_JITTER = { delayMs: 100, jitter: 0 };

let topology: TestTopology;
t.after.each(() => topology?.close());

async function run(build: (from: From) => Stream<unknown>, more: TestTopologyOptions = {}): Promise<void> {
  const definition = definePipeline('p', (from) => void build(from).to('out'));
  topology = await testTopology({ handlers: [definition], realWaitMs: 0, ...more });
}

async function runHeld(options: CallOptions = {}, more: TestTopologyOptions = {}): Promise<HeldService> {
  const service = new HeldService();
  await run((from) => from(numbers).mapAsync(service.call, options), more);
  return service;
}

const send = (...values: number[]) =>
  topology.publish(
    numbers,
    values.map((value) => at(value, `k${value}`, value)),
  );
const outputs = () => topology.events('out').map(({ event }) => event.data);
const status = () => topology.status().pipelines[0];
const letters = () =>
  topology
    .deadLetters()
    .map(({ event, attempts, cause }) => [
      (event as CloudEvent).data,
      attempts,
      cause.message.replace(/^.*? steps: /, ''),
    ]);

async function answer(service: HeldService, ...values: number[]): Promise<void> {
  for (const value of values) service.answer(value);
  await topology.advance(0);
}

for (const propagator of ['log', 'kafka', 'memory']) {
  const more = {
    propagator: propagator === 'kafka' ? { use: 'kafka', options: { brokers: ['localhost:1'] } } : propagator,
  };

  t(`on ${propagator}, calls run side by side, and events keep their order, key, time and id`, async () => {
    const service = await runHeld({ concurrency: 3 }, more);
    await send(1, 2, 3, 4, 5);
    assert.equal(service.asked, [1, 2, 3]);
    await answer(service, 3, 2);
    assert.equal([service.asked, outputs()], [[1, 2, 3, 4, 5], []]);
    await answer(service, 1, 5);
    assert.equal(outputs(), [10, 20, 30]);
    await answer(service, 4);
    const seen = (topic: string) =>
      topology.events(topic).map(({ event }) => [event.id, event.partitionkey, event.time]);
    assert.equal([outputs(), seen('out')], [[10, 20, 30, 40, 50], seen('numbers')]);
  });

  for (const isMerged of propagator === 'memory' ? [false] : [false, true]) {
    t(
      `on ${propagator}, ${isMerged ? 'merged' : 'unmerged'}, idleMs closes no window while a call is open`,
      async () => {
        const service = new HeldService();
        await run((from) => {
          const called = from(numbers, { idleMs: 1000 }).mapAsync(service.call, { timeoutMs: 600_000 });
          return (isMerged ? called.keyBy(() => 'a') : called)
            .window(TEN_SECONDS)
            .aggregate(SUM)
            .map(({ sum }) => sum);
        }, more);
        await topology.publish(numbers, [at(1, 'a', 1), at(2, 'a', 2)]);
        await answer(service, 1);
        await topology.advance(60_000);
        assert.equal(outputs(), []);
        await answer(service, 2);
        await topology.advance(20_000);
        assert.equal(outputs(), [30]);
      },
    );
  }
}

t('16 calls run at once by default, and status counts them and the committed values', async () => {
  const service = new HeldService();
  await run((from) =>
    from(numbers)
      .filter((value) => value > 0)
      .flatMap((value) => [value, -value])
      .mapAsync(service.call),
  );
  await send(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10);
  await answer(service, 1, -1);
  const steps = status()?.steps?.map((step) => `${step.name} ${step.in} ${step.out}`);
  assert.equal(steps, ['from 2 2', 'filter 2 1', 'flatMap 1 2', 'mapAsync 2 2', 'to 2 2']);
  assert.equal(status()?.steps?.[3]?.calls, {
    slots: 16,
    running: 16,
    waiting: 0,
    retrying: 0,
    retried: 0,
    calls: 2,
    totalMs: 0,
  });
});

t('a call gets the key, the time and the event of its value', async () => {
  await run((from) =>
    from(numbers, { time: (value) => value })
      .keyBy((value) => value + 1)
      .mapAsync(async (_, context) => {
        const { key, time, event, signal } = { ...context };
        return [key, time, event.type, event.data, signal.aborted];
      }),
  );
  await send(7);
  assert.equal(outputs(), [['8', 7, 'value', 7, false]]);
});

t('behind an open call, calls run ahead only within a bound of bytes', async () => {
  const service = new HeldService();
  const large = 'x'.repeat(1 << 20);
  let calls = 0;
  await run((from) =>
    from(numbers)
      .mapAsync(async (value, context) => (++calls === 1 ? service.call(value, context) : large), { concurrency: 2 })
      .map(() => 1),
  );
  await send(...Array.from({ length: 100 }, (_, value) => value));
  assert.ok(calls > 10 && calls < 20, `${calls} calls`);
  await answer(service, 0);
  assert.equal([calls, outputs().length], [100, 100]);
});

t('retries hold later events, and each attempt gets the value as it was', async () => {
  const seen: unknown[] = [];
  const call = async (value: { n: number }) => {
    seen.push([value.n++, topology.clock.elapsedMs()]);
    if (value.n === 2 && seen.length < 4) throw new Error('busy');
    return value.n;
  };
  await run((from) =>
    from(numbers)
      .map((n) => ({ n }))
      .mapAsync(call, { retry: NO_JITTER }),
  );
  await send(1, 5);
  await topology.advance(299);
  assert.equal([outputs(), status()?.retrying], [[], 1]);
  await topology.advance(1);
  assert.equal(seen, [
    [1, 0],
    [5, 0],
    [1, 100],
    [1, 300],
  ]);
  assert.equal([outputs(), status()?.retried], [[2, 6], 2]);
});

t(
  'a final failure makes the whole event a dead letter, aborts its other calls, and a redrive calls again',
  async () => {
    const service = new HeldService();
    let isBroken = true;
    const call: HeldService['call'] = async (value, context) => {
      if (value === -1 && isBroken) throw new Error('broken');
      return value === 1 && isBroken ? await service.call(value, context) : value;
    };
    await run(
      (from) =>
        from(numbers)
          .flatMap((value) => [value, -value])
          .mapAsync(call, { retry: { delayMs: 1 } }),
      {
        pipelines: [{ name: 'p', handling: { retry: { attempts: 3, delayMs: 60_000 } } }],
      },
    );
    await send(1, 2);
    await topology.advance(100);
    assert.equal([outputs(), letters(), service.aborted], [[2, -2], [[1, 3, 'step mapAsync: broken']], [1]]);
    isBroken = false;
    await topology.redrive('p');
    assert.equal(outputs(), [2, -2, 1, -1]);
  },
);

t('NonRetryableError, undefined and a throw before the call fail at once, and only their event', async () => {
  const check = (value: number) => assert.ok(value !== 3, 'three');
  const call = async (value: number) => {
    if (value === 1) throw new NonRetryableError('never');
    return value === 2 ? unchecked<number>(undefined) : value;
  };
  await run((from) => from(numbers).tap(check).mapAsync(call));
  await send(0, 1, 2, 3, 4);
  assert.equal(outputs(), [0, 4]);
  assert.equal(letters(), [
    [1, 1, 'step mapAsync: NonRetryableError: never'],
    [2, 1, 'step mapAsync: NonRetryableError: its function has returned undefined. For no value, return null'],
    [3, 1, 'step tap: three'],
  ]);
});

t('a timeout aborts the signal, is logged, and uses an attempt', async () => {
  const service = await runHeld({ timeoutMs: 500, retry: { attempts: 2, ...NO_JITTER } });
  await send(1);
  await topology.advance(1100);
  assert.equal([service.aborted, letters()], [[1, 1], [[1, 2, 'step mapAsync: took longer than 500 ms']]]);
  assert.match(
    topology.lines.join('\n'),
    /the call of step mapAsync for event .* has timed out, and is retried as attempt 2/,
  );
});

t('UnavailableError waits without using attempts, with a finding, and with no more calls than slots', async () => {
  const asked = new Set<number>();
  let isDown = true;
  const call = async (value: number) => {
    asked.add(value);
    if (isDown) throw new UnavailableError('no connection');
    return value;
  };
  await run((from) => from(numbers).mapAsync(call, { concurrency: 2, retry: { attempts: 1 } }));
  await send(1, 2, 3, 4);
  await topology.advance(600_000);
  const detail = 'its target is unavailable, and events wait for it: step mapAsync: UnavailableError: no connection';
  assert.equal([[...asked], status()?.stall], [[1, 2], { cause: 'target-away', detail }]);
  assert.ok(topology.lines.some((line) => line.includes(detail)));
  isDown = false;
  await topology.advance(10_000);
  assert.equal([outputs(), letters(), status()?.stall], [[1, 2, 3, 4], [], null]);
});

t('after unavailableMs, an outage uses attempts, and RetryLaterError sets the delay', async () => {
  const call = async (value: number) => {
    if (value === 1) throw new UnavailableError('down');
    if (topology.clock.elapsedMs() === 0) throw new RetryLaterError('later', 50_000);
    return topology.clock.elapsedMs();
  };
  await run((from) => from(numbers).mapAsync(call, { retry: { attempts: 2, unavailableMs: 5000 } }));
  await send(1, 2);
  await topology.advance(60_000);
  assert.equal([outputs(), letters()], [[50_000], [[1, 2, 'step mapAsync: UnavailableError: down']]]);
});

t('a refused commit runs the later steps again on the same results, and calls nothing again', async () => {
  const asked: number[] = [];
  await run((from) =>
    from(numbers)
      .mapAsync(async (value) => ({ value, count: asked.push(value) }))
      .map((result) => (result.value += 100)),
  );
  const fault = topology.fail('p', { at: 'commit', lost: 'request' });
  await send(1, 2);
  await topology.advance(10_000);
  assert.equal([fault.hits, asked, outputs()], [1, [1, 2], [101, 102]]);
});

t('a pause begins no call, and finishes the events whose calls are open', async () => {
  const service = await runHeld({ concurrency: 2 });
  await send(1, 2, 3);
  const paused = topology.pause('p');
  await answer(service, 2, 1);
  await paused;
  assert.equal(
    [service.asked, outputs()],
    [
      [1, 2],
      [10, 20],
    ],
  );
  await topology.resume('p');
  await answer(service, 3);
  assert.equal(
    [service.asked, outputs()],
    [
      [1, 2, 3],
      [10, 20, 30],
    ],
  );
});

t('a pause does not wait for an outage, and makes no retry', async () => {
  const service = await runHeld();
  await send(1, 2);
  service.fail(1, new UnavailableError('down'));
  await answer(service, 2);
  await topology.pause('p');
  await topology.advance(60_000);
  assert.equal(service.asked, [1, 2]);
  await topology.resume('p');
  await answer(service, 1);
  assert.equal(
    [service.asked, outputs()],
    [
      [1, 2, 1],
      [10, 20],
    ],
  );
});

t("an erase aborts its key's call, and the events behind it continue", async () => {
  const service = await runHeld();
  await send(1, 2, 3);
  await answer(service, 2, 3);
  await topology.erase(['k1', 'k3'], { topics: [] });
  assert.equal([service.aborted, service.asked, outputs()], [[1], [1, 2, 3], [20]]);
});

t('an event expires before its call or never, and a delayed one is called when it is due', async () => {
  const service = await runHeld({ concurrency: 1 });
  const soon = new Date(topology.clock.now() + 1000).toISOString();
  const times = [{ expiresat: soon }, { expiresat: soon }, { notbefore: soon }];
  await topology.publish(
    numbers,
    times.map((time, value) => ({ ...at(value, 'a', value), ...time })),
  );
  await topology.advance(2000);
  await answer(service, 0);
  await answer(service, 2);
  assert.equal([service.asked, outputs(), status()?.expired], [[0, 2], [0, 20], 1]);
});

t('a reprocess calls again, and a redriven result does not', async () => {
  const asked: number[] = [];
  let isBroken = true;
  await run((from) =>
    from(numbers)
      .mapAsync(async (value) => value * asked.push(value))
      .keyBy(() => 'a')
      .window(TEN_SECONDS)
      .aggregate(SUM)
      .tap(() => assert.not.ok(isBroken))
      .map(({ sum }) => sum),
  );
  await send(1, 2, 11);
  isBroken = false;
  await topology.redrive('p');
  assert.equal([asked, outputs()], [[1, 2, 11], [5]]);
  await topology.reprocess('p', { from: 'start' });
  assert.equal([asked.length, outputs()], [6, [5, 14]]);
});

t("the kit's clock waits for a call that does real work", async () => {
  const call = (value: number) => new Promise<number>((resolve) => setTimeout(resolve, 5, value));
  await run((from) => from(numbers).mapAsync(call, { concurrency: 1 }), { realWaitMs: 20_000 });
  await send(1, 2);
  await topology.advance(3_600_000);
  assert.equal([outputs(), status()?.retried], [[1, 2], 0]);
});

t('a chain that cannot work is refused, with what to write instead', () => {
  const call = async (value: unknown) => value;
  const refusals: [(values: Stream<number>, from: From) => Stream<unknown, unknown>, RegExp][] = [
    [
      (values) => values.scan(add, 0).map(String).mapAsync(call),
      /cannot follow step scan, which has state.*second stream/,
    ],
    [(values) => values.dedupe().mapAsync(call), /cannot follow step dedupe/],
    [(values, from) => values.merge(from('other')).mapAsync(call), /each branch its own mapAsync, and merge after/],
    [(values) => values.to('copy').mapAsync(call), /step from has one, to to and mapAsync.*its own from\(topic\)/],
    [(values) => values.mapAsync(call).keep().mapAsync(call), /step mapAsync-2 cannot follow a branch/],
    [(values) => values.mapAsync(unchecked(5)), /mapAsync: expected a function/],
    [(values) => values.mapAsync(call, { concurrency: 0 }), /concurrency.*1 to 1024/],
    [(values) => values.mapAsync(call, unchecked({ retry: { tries: 1 } })), /retry\.tries/],
    [(values) => values.map(unchecked(call)), /use mapAsync/],
  ];
  for (const [build, message] of refusals)
    assert.throws(() => definePipeline('p', (from) => build(from(numbers), from).to('out')), message);
});

t.run();
