/** Poison events, dead letters, redrive, delays, rates and pauses, with a virtual clock and a durable model topic. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { CloudEvent, EventInit } from '../../../../../core/events/envelope/envelope.ts';
import { NonRetryableError } from '../../../../../core/events/results/failure.ts';
import type { MapZnodes } from '../../../../../runtime/app/testing.ts';
import { VirtualClock } from '../../../../../runtime/app/testing.ts';
import type { PipelineStatus } from '../../../../../runtime/pipelines/base/pipeline-status.ts';
import type { Pipelines } from '../../../../../runtime/pipelines/pipelines.ts';
import { eventually } from '../../../../support/eventually.ts';
import { startTestPipelines, testPlugin } from '../../../../support/pipelines.ts';
import { idsIn, newWorld, world } from '../../../../support/plugins/model-propagator.ts';
import { resetScript, script } from '../../../../support/plugins/scripted-handler.ts';
import { assert, suite } from '../../../../support/suite.ts';

const handling = suite('runtime/pipeline/handling');

const MODEL = { use: testPlugin('model-propagator') };
/** Without `scan` there is no index of waiting events. */
const NO_INDEX = { propagator: { ...MODEL, options: { scans: false } } };
const RETRY = { attempts: 3, delayMs: 100, maxDelayMs: 1000, jitter: 0 };

class Run {
  readonly pipelines: Pipelines;
  readonly znodes: MapZnodes;
  readonly clock: VirtualClock;
  readonly lines: readonly string[];

  constructor({ pipelines, znodes, lines }: Awaited<ReturnType<typeof startTestPipelines>>, clock: VirtualClock) {
    this.pipelines = pipelines;
    this.znodes = znodes;
    this.clock = clock;
    this.lines = lines;
  }

  get status(): PipelineStatus {
    const [status] = this.pipelines.status().pipelines;
    assert.ok(status);
    return status;
  }

  /** Events `id` or `id:key`. */
  async publish(events: readonly string[], attributes: Partial<EventInit> = {}): Promise<void> {
    await this.pipelines.publish(
      'orders',
      events.map((text) => {
        const [id = '', partitionkey = 'k'] = text.split(':');
        return { ...attributes, type: 'order', id, partitionkey };
      }),
    );
  }

  /** Waits until no event is in progress. */
  async settled(): Promise<void> {
    await eventually(() => this.status.inFlight === 0 && world.topics.get('orders')?.parts.pending === 0);
  }
}

let running: Run | null = null;
handling.before.each(() => {
  newWorld();
  resetScript();
});
handling.after.each(async () => {
  await running?.pipelines.close();
  running = null;
});

async function start(handler: Readonly<Record<string, unknown>> = {}, more: Readonly<Record<string, unknown>> = {}) {
  const clock = new VirtualClock();
  const scripted = { use: testPlugin('scripted-handler'), threads: 0, retry: RETRY, ...handler };
  const config = { pipelines: [{ name: 'p', topic: 'orders', propagator: MODEL, handler: scripted, ...more }] };
  running = new Run(await startTestPipelines(config, world.znodes, clock), clock);
  return running;
}

/** Always fails the events with these ids. */
function failing(...ids: readonly string[]): (event: CloudEvent) => undefined {
  return ({ id }) => {
    if (ids.includes(id.replace(/~r\d+$/, ''))) throw new Error(`bad ${id}`);
    return undefined;
  };
}

handling('a failed event gets all its attempts with growing delays, and then becomes a dead letter', async () => {
  script.act = failing('bad');
  const run = await start();
  await run.publish(['bad', 'next']);
  await eventually(() => script.calls.length === 1);
  await run.clock.advance(99);
  assert.is(script.calls.length, 1);
  await run.clock.advance(1);
  await run.clock.advance(200);
  await run.settled();
  assert.equal(script.calls, ['bad', 'bad', 'bad', 'next']);
  assert.equal([run.status.retried, run.status.deadLetters, run.status.handled], [2, 1, 1]);
  const [letter] = run.pipelines.deadLetters('p');
  assert.equal([letter?.attempts, letter?.topic, letter?.offset], [3, 'orders', 0]);
});

handling('a failure that is not retryable gives the event up after the first attempt', async () => {
  script.act = ({ id }) => {
    if (id === 'bad') throw new NonRetryableError('no such address');
    return undefined;
  };
  const run = await start();
  await run.publish(['bad', 'next']);
  await eventually(() => run.status.handled === 1);
  assert.equal(script.calls, ['bad', 'next']);
  assert.match(run.pipelines.deadLetters()[0]?.cause.message ?? '', /NonRetryableError: no such address/);
});

handling(
  'the transaction that commits the offset writes the dead letter to its topic, with cause, origin and trace',
  async () => {
    script.act = failing('bad');
    const run = await start({ deadLetter: { topic: 'dead' }, retry: { ...RETRY, attempts: 1 } });
    const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
    const before = run.znodes.commits;
    await run.publish(['bad:anna'], { traceparent });
    await eventually(() => run.status.deadLetters === 1);
    // One commit for the publish, and one for the dead letter with the offset.
    assert.is(run.znodes.commits - before, 2);
    const [letter] = world.topics.get('dead')?.disk[0] ?? [];
    assert.equal(
      [letter?.type, letter?.partitionkey, letter?.traceparent, letter?.dltopic, letter?.dloffset, letter?.dlattempts],
      ['threadkeeper.deadletter', 'anna', traceparent, 'orders', '0', 1],
    );
    assert.equal(run.znodes.json('/model/groups/p/orders/0'), { offset: 1, beyond: [] });
  },
);

handling('a dead letter that its topic refuses is not lost: its key waits, and others continue', async () => {
  script.act = failing('bad');
  const run = await start({ deadLetter: { topic: 'dead' }, retry: { ...RETRY, attempts: 1 } });
  const dead = world.topics.get('dead');
  assert.ok(dead);
  const prepare = dead.prepare.bind(dead);
  dead.prepare = () => Promise.reject(new Error('no space left on the device'));
  await run.publish(['bad:a', 'later:a', 'other:b']);
  await eventually(() => run.lines.some((line) => line.includes('refuses a dead letter')));
  await eventually(() => run.status.handled === 1);
  assert.equal([script.calls, run.status.deadLetters], [['bad', 'other'], 0]);
  dead.prepare = prepare;
  await run.clock.advance(10_000);
  await eventually(() => run.status.deadLetters === 1 && run.status.handled === 2);
  assert.is(idsIn('dead')[0]?.length, 1);
});

handling('skip gives events up without a dead letter, and counts them', async () => {
  script.act = failing('bad');
  const run = await start({ onPoison: 'skip', retry: { ...RETRY, attempts: 1 } });
  await run.publish(['bad', 'next']);
  await eventually(() => run.status.handled === 1);
  assert.equal([run.status.skipped, run.status.deadLetters], [1, 0]);
  assert.equal(run.znodes.json('/model/groups/p/orders/0'), { offset: 2, beyond: [] });
});

handling(
  'park blocks the key with all later events, the rest continues, and a release resumes it in order',
  async () => {
    script.act = failing('bad');
    const run = await start({ onPoison: 'park', retry: { ...RETRY, attempts: 1 } }, NO_INDEX);
    await run.publish(['bad:a', 'a1:a', 'b1:b', 'a2:a', 'b2:b']);
    await eventually(() => run.status.handled === 2 && run.status.parked === 3);
    const [parked] = run.pipelines.parked('p');
    assert.equal([parked?.scope, parked?.key, parked?.waiting, parked?.letter.attempts], ['key', 'a', 3, 1]);
    assert.match(parked?.letter.cause.message ?? '', /bad bad/);
    assert.ok(run.lines.some((line) => /key "a" is parked behind event 0\/0, until it is released/.test(line)));
    // Offsets beyond the parked event are committed too, so that nothing is handled again after a crash.
    assert.equal(run.znodes.json('/model/groups/p/orders/0'), { offset: 0, beyond: [2, 4] });
    script.act = () => undefined;
    assert.is(await run.pipelines.release({ pipeline: 'p', key: 'a' }), 1);
    await eventually(() => run.status.handled === 5);
    assert.equal(script.calls.slice(-3), ['bad', 'a1', 'a2']);
    assert.equal([run.status.parked, run.status.parkedKeys], [0, 0]);
  },
);

handling('many poison events do not flood the log: their cause is logged once, and then counted', async () => {
  script.act = failing(...Array.from({ length: 100 }, (_, index) => `bad${index}`));
  const run = await start({ onPoison: 'park', retry: { ...RETRY, attempts: 1 } });
  await run.publish(Array.from({ length: 100 }, (_, index) => `bad${index}:k${index}`));
  await eventually(() => run.status.parkedKeys === 100);
  await run.pipelines.close();
  const lines = run.lines.filter((line) => line.includes('until it is released'));
  assert.equal(
    lines.map((line) => line.endsWith('(99 lines like this left out)')),
    [false, true],
  );
});

handling('a parked event can be given up instead, with or without a dead letter', async () => {
  script.act = failing('bad');
  const run = await start({ onPoison: 'park', retry: { ...RETRY, attempts: 1 } });
  await run.publish(['bad:a', 'a1:a', 'bad:b', 'b1:b']);
  await eventually(() => run.status.parkedKeys === 2);
  assert.is(await run.pipelines.release({ pipeline: 'p', key: 'a', by: 'dead-letter' }), 1);
  assert.is(await run.pipelines.release({ pipeline: 'p', key: 'b', by: 'skip' }), 1);
  await eventually(() => run.status.handled === 2);
  assert.equal([run.status.deadLetters, run.status.skipped, run.status.parked], [1, 1, 0]);
  assert.is(await run.pipelines.release({ pipeline: 'p' }), 0);
});

handling('stop blocks the partition until it is released, and other partitions continue', async () => {
  script.act = failing('bad');
  const two = { propagator: { ...MODEL, options: { partitions: 2 } } };
  const run = await start({ onPoison: 'stop', retry: { ...RETRY, attempts: 1 } }, two);
  const keys = ['a', 'b', 'c', 'd', 'e', 'f'];
  await run.publish(['bad:a', ...keys.map((key) => `${key}1:${key}`)]);
  await eventually(() => run.status.stoppedPartitions.length === 1 && run.status.parked + run.status.handled === 7);
  const [partition = -1] = run.status.stoppedPartitions;
  const waiting = run.status.parked;
  assert.ok(waiting > 1 && run.status.handled > 0, `${waiting} wait`);
  script.act = () => undefined;
  assert.is(await run.pipelines.release({ pipeline: 'p', partition }), 1);
  await eventually(() => run.status.handled === 7);
  assert.equal(run.status.stoppedPartitions, []);
});

handling(
  'without an index, parked events are bounded: beyond the limit they need credits, and pulling stops',
  async () => {
    script.act = failing('bad');
    const run = await start(
      { onPoison: 'park', setAsideMax: 3, retry: { ...RETRY, attempts: 1 } },
      { ...NO_INDEX, inFlightMax: 4 },
    );
    await run.publish(['bad:a', ...Array.from({ length: 20 }, (_, index) => `a${index}:a`), 'b1:b']);
    await eventually(() => run.status.parked === 7);
    assert.equal([run.status.handled, await run.pipelines.lag('p')], [0, 22]);
    assert.match(run.status.stall?.detail ?? '', /7 parked.*its propagator cannot store them/);
    await run.pipelines.release({ pipeline: 'p', by: 'skip' });
    await eventually(() => run.status.handled === 21);
    assert.is(await run.pipelines.lag('p'), 0);
  },
);

handling(
  'redrive sends matching events again, once, in one transaction with the offset of the dead letter',
  async () => {
    script.act = failing('bad1', 'bad2', 'bad3');
    const run = await start({ deadLetter: { topic: 'dead' }, retry: { ...RETRY, attempts: 1 } });
    await run.publish(['bad1:a', 'bad2:b', 'bad3:a', 'good:c']);
    await eventually(() => run.status.deadLetters === 3);
    const dry = await run.pipelines.redrive({ pipeline: 'p', filter: { key: 'a' }, dryRun: true });
    assert.equal([dry.from, dry.examined, dry.matched, dry.redriven], ['topic', 3, 2, 0]);
    script.act = () => undefined;
    const report = await run.pipelines.redrive({ pipeline: 'p', filter: { key: 'a' } });
    assert.equal([report.matched, report.redriven], [2, 2]);
    await eventually(() => run.status.handled === 3);
    assert.equal(script.calls.slice(-2), ['bad1~r1', 'bad3~r1']);
    const again = await run.pipelines.redrive({ pipeline: 'p', filter: { key: 'a' } });
    assert.equal([again.examined, again.redriven], [1, 0], 'only the third dead letter is left');
    assert.is((await run.pipelines.redrive({ pipeline: 'p' })).redriven, 1);
  },
);

handling('redrive respects its rate and limit', async () => {
  script.act = failing(...Array.from({ length: 10 }, (_, index) => `e${index}`));
  const run = await start({ deadLetter: { topic: 'dead' }, retry: { ...RETRY, attempts: 1 } });
  await run.publish(Array.from({ length: 10 }, (_, index) => `e${index}:k${index}`));
  await eventually(() => run.status.deadLetters === 10);
  script.act = () => undefined;
  const redriving = run.pipelines.redrive({ pipeline: 'p', perSecond: 2, limit: 4 });
  await assert.rejects(run.pipelines.redrive({ pipeline: 'p' }), /already has a redrive in progress/);
  for (const handled of [1, 2, 3, 4]) {
    await eventually(() => run.status.handled === handled);
    await run.clock.advance(499);
    assert.is(run.status.handled, handled);
    await run.clock.advance(1);
  }
  assert.equal([(await redriving).redriven, run.status.handled], [4, 4]);
});

handling('without a topic, dead letters are redriven from memory and removed there', async () => {
  script.act = failing('bad');
  const run = await start({ retry: { ...RETRY, attempts: 1 } }, { propagator: { use: 'memory' } });
  await run.publish(['bad', 'good']);
  await eventually(() => run.status.deadLetters === 1);
  script.act = () => undefined;
  const report = await run.pipelines.redrive({ pipeline: 'p', filter: { cause: 'bad bad' } });
  assert.equal([report.from, report.redriven, run.pipelines.deadLetters('p').length], ['memory', 1, 0]);
  await eventually(() => run.status.handled === 2);
  await assert.rejects(run.pipelines.redrive({ pipeline: 'p', to: 'nowhere' }), /no pipeline has the topic nowhere/);
  await assert.rejects(run.pipelines.redrive({ pipeline: 'q' }), /there is no pipeline q \(pipelines: p\)/);
});

handling('a delayed event waits for its time, and its key does not wait for it', async () => {
  const run = await start();
  const at = (ms: number): string => new Date(run.clock.now() + ms).toISOString();
  await run.publish(['late:a'], { notbefore: at(60_000) });
  await run.publish(['a1:a', 'b1:b']);
  await eventually(() => run.status.handled === 2);
  assert.equal([script.calls, run.status.delayed, run.status.inFlight], [['a1', 'b1'], 1, 0]);
  await run.clock.advance(59_999);
  assert.is(run.status.handled, 2);
  await run.clock.advance(1);
  await eventually(() => run.status.handled === 3);
  assert.is(run.status.delayed, 0);
});

handling('without an index, delayed events beyond the limit need credits until they are due', async () => {
  const run = await start({ setAsideMax: 2 }, { ...NO_INDEX, inFlightMax: 3 });
  const notbefore = new Date(run.clock.now() + 1000).toISOString();
  await run.publish(['d1', 'd2', 'd3', 'd4', 'd5', 'd6'], { notbefore });
  await run.publish(['now']);
  await eventually(() => run.status.delayed === 5);
  assert.equal([run.status.handled, await run.pipelines.lag('p')], [0, 7]);
  await run.clock.advance(1000);
  await eventually(() => run.status.handled === 7);
});

handling('handlers go on while offsets are committed, for as many events again of any key', async () => {
  script.act = () => ({});
  const run = await start({}, { inFlightMax: 2 });
  run.pipelines.pause('p');
  await run.publish(['1:a', '2:a', '3:a', '4:a', '5:b', '6:b']);
  const commit = run.znodes.commit.bind(run.znodes);
  let release = (): void => {};
  const held = new Promise<void>((resolve) => {
    release = resolve;
  });
  run.znodes.commit = async (ops) => {
    await held;
    return await commit(ops);
  };
  run.pipelines.resume('p');
  await eventually(() => script.calls.length === 4);
  for (let turn = 0; turn < 10; turn++) await nextTurn();
  assert.equal([script.calls.length, run.status.inFlight], [4, 4]);
  release();
  await run.settled();
  assert.is(script.calls.length, 6);
});

handling('an expired event is not handled, but counted, and kept as a dead letter if configured', async () => {
  for (const onExpired of ['drop', 'dead-letter'] as const) {
    newWorld();
    resetScript();
    const run = await start({ onExpired });
    const expiresat = new Date(run.clock.now() + 1000).toISOString();
    run.pipelines.pause('p');
    await run.publish(['old', 'older'], { expiresat });
    await run.publish(['fresh']);
    await run.clock.advance(1000);
    run.pipelines.resume('p');
    await eventually(() => run.status.handled === 1);
    await run.settled();
    assert.equal([script.calls, run.status.expired], [['fresh'], 2]);
    assert.is(run.status.deadLetters, onExpired === 'drop' ? 0 : 2);
    assert.equal(run.znodes.json('/model/groups/p/orders/0'), { offset: 3, beyond: [] });
    await run.pipelines.close();
  }
});

handling('an event with an invalid time is refused when published', async () => {
  const run = await start();
  await assert.rejects(run.publish(['x'], { notbefore: 'tomorrow' }), /notbefore: expected an RFC 3339 time/);
});

handling('a rate limits attempts, and a drain respects it', async () => {
  const run = await start({ limits: { perSecond: 10, burst: 2, perKey: { concurrent: 1 } } });
  await run.publish(['1', '2', '3', '4']);
  await eventually(() => run.status.handled === 2);
  await run.clock.advance(99);
  assert.is(run.status.handled, 2);
  await run.clock.advance(1);
  await eventually(() => run.status.handled === 3);
  await run.clock.advance(100);
  await eventually(() => run.status.handled === 4);
});

handling('a paused pipeline starts nothing, and continues where it was', async () => {
  const run = await start();
  run.pipelines.pause('p');
  await run.publish(['1', '2']);
  await run.clock.advance(1000);
  assert.equal([script.calls, run.status.state], [[], 'paused']);
  run.pipelines.resume('p');
  await eventually(() => run.status.handled === 2);
  assert.is(run.status.state, 'running');
});

handling('a final drain leaves a paused pipeline as it is, and waits only for its running handlers', async () => {
  const run = await start({ batchMax: 1 });
  let release = (): void => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  script.act = async () => {
    await released;
    return undefined;
  };
  await run.publish(['1:a', '2:a', '3:b']);
  await eventually(() => script.calls.length === 1);
  run.pipelines.pause('p');
  const drained = run.pipelines.drain();
  release();
  assert.is(await drained, true);
  assert.equal([run.status.handled, script.calls, run.status.state], [1, ['1'], 'paused']);
  assert.ok(run.lines.includes('p: it is paused, so 2 events were not handled'));
});

handling('a drained pipeline has no events left, stays drained, and continues when resumed', async () => {
  const run = await start({}, { generator: { use: 'interval', options: { everyMs: 10 } } });
  await run.clock.untilWaiting();
  await run.clock.advance(50);
  assert.is(await run.pipelines.drain('p'), true);
  const { generated, handled } = run.status;
  assert.equal([generated > 0, handled, run.status.state], [true, generated, 'drained']);
  await run.clock.advance(1000);
  assert.is(run.status.generated, generated);
  run.pipelines.resume('p');
  await run.clock.advance(50);
  await eventually(() => run.status.handled > handled);
  assert.is(run.status.state, 'running');
});

handling('a drain leaves parked events, and reports them', async () => {
  script.act = failing('bad');
  const run = await start({ onPoison: 'park', retry: { ...RETRY, attempts: 1 } });
  await run.publish(['bad:a', 'a1:a', 'b1:b']);
  await eventually(() => run.status.parked === 2);
  assert.is(await run.pipelines.drain('p'), true);
  await run.pipelines.drain();
  assert.ok(run.lines.includes('p: 2 events are parked or not due yet, and were not handled'));
});

handling(
  'a cycle of full topics does not block for ever: events without room become dead letters with the topic in their cause',
  async () => {
    // The handler emits three events into its own topic, which has room for one more, and none of them can be handled before
    // it has finished, because they have its key.
    const propagator = { use: 'memory', options: { capacity: 2 } };
    script.act = ({ id }) => {
      if (!id.startsWith('first')) return undefined;
      const event = { type: 'more', partitionkey: 'k' };
      return { events: [1, 2, 3].map(() => ({ topic: 'orders', event })) };
    };
    const run = await start({}, { propagator });
    await run.publish(['first']);
    await eventually(() => script.calls.length === 1);
    await run.clock.untilWaiting();
    await run.clock.advance(9999);
    assert.is(run.status.handled, 0);
    await run.clock.advance(10_001);
    await eventually(() => run.status.handled === 2);
    assert.is(run.status.deadLetters, 2);
    assert.match(
      run.pipelines.deadLetters()[0]?.cause.message ?? '',
      /orders did not accept it: .*no room for 10000 ms/,
    );
  },
);

handling('fenced events have no effects, and the pipeline continues', async () => {
  const run = await start();
  const group = world.topics.get('orders')?.groups.get('p');
  assert.ok(group);
  group.fenced = true;
  await run.publish(['1', '2']);
  await eventually(() => run.status.fenced === 2);
  assert.is(run.znodes.json('/handled/p'), null);
  group.fenced = false;
  await run.publish(['3']);
  await eventually(() => run.status.handled === 1);
});

handling('an event delivered again while its first copy is in progress counts once', async () => {
  const run = await start({ threads: 0, batchMax: 10, limits: { concurrent: 10 } });
  const group = world.topics.get('orders')?.groups.get('p');
  assert.ok(group);
  let release = (): void => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  script.act = async () => {
    await released;
    return undefined;
  };
  await run.publish(['1:a', '2:a', '3:b']);
  await eventually(() => script.calls.length === 1);
  group.redeliver();
  await run.publish(['4:a']);
  await eventually(() => run.status.inFlight === 5);
  release();
  await eventually(() => run.status.inFlight === 0);
  assert.equal(run.znodes.json('/handled/p'), { a: 3, b: 1 });
  assert.equal([run.status.handled, run.status.fenced, await run.pipelines.lag('p')], [4, 1, 0]);
});

handling('when a partition is reassigned, by a seek for instance, its parked events are dropped', async () => {
  script.act = failing('bad');
  const run = await start({ onPoison: 'park', retry: { ...RETRY, attempts: 1 } });
  await run.publish(['bad:a', '2:a', '3:b']);
  await eventually(() => run.status.handled === 1 && run.status.parked === 2);
  script.act = () => undefined;
  world.topics.get('orders')?.groups.get('p')?.redeliver();
  assert.equal([run.status.parked, run.pipelines.parked('p')], [0, []]);
  await eventually(() => run.status.handled === 3);
  assert.equal(run.znodes.json('/handled/p'), { a: 2, b: 1 });
  assert.equal([run.status.inFlight, run.status.fenced, await run.pipelines.lag('p')], [0, 0, 0]);
});

handling('after a crash at any commit, no event is lost or counted twice', async () => {
  // The process dies before or after its n-th commit; a second one continues from the disk and the znodes.
  for (let crash = 1; crash <= 12; crash += 1) {
    newWorld();
    resetScript();
    script.act = ({ id }) => {
      if (id === 'bad') throw new NonRetryableError('poison');
      return undefined;
    };
    const handler = { options: { emit: 'out' }, deadLetter: { topic: 'dead' }, batchMax: 2 };
    const run = await startBoth(handler);
    await run.publish(['1:a', '2:b', 'bad:a', '3:a', '4:b', '5:c']);
    const { znodes } = run;
    const already = znodes.commits;
    let isDead = false;
    znodes.faultOf = (commit) => {
      if (commit - already < crash && !isDead) return 'none';
      const isFirst = !isDead;
      isDead = true;
      return isFirst && crash % 2 === 0 ? 'reply lost' : 'request lost';
    };
    await eventually(() => isDead || run.status.handled === 5);
    await run.pipelines.close();
    znodes.faultOf = () => 'none';
    const second = await startBoth(handler);
    await eventually(async () => (await second.pipelines.lag('p')) === 0);
    assert.equal(znodes.json('/handled/p'), { a: 2, b: 2, c: 1 }, `crash ${crash}`);
    const passed = (world.topics.get('out')?.disk[0] ?? []).map(({ data }) => data);
    assert.equal([...passed].sort(), ['1', '2', '3', '4', '5'], `crash ${crash}`);
    assert.is(idsIn('dead')[0]?.length, 1, `crash ${crash}`);
    await second.pipelines.close();
  }
});

async function startBoth(handler: Readonly<Record<string, unknown>>): Promise<Run> {
  const clock = new VirtualClock();
  const scripted = { use: testPlugin('scripted-handler'), threads: 0, retry: RETRY, ...handler };
  const config = {
    pipelines: [
      { name: 'p', topic: 'orders', propagator: MODEL, handler: scripted },
      { name: 'out', topic: 'out', propagator: MODEL },
    ],
  };
  running = new Run(await startTestPipelines(config, world.znodes, clock), clock);
  return running;
}

handling.run();
