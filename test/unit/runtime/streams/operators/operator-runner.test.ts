/** Pipelines with operators, with a virtual clock and a durable model topic: exactly once, despite losses, moves and refusals. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { EventInit } from '../../../../../core/events/envelope/envelope.ts';
import { VirtualClock } from '../../../../../runtime/app/testing.ts';
import type { PipelineStatus } from '../../../../../runtime/pipelines/base/pipeline-status.ts';
import type { Pipelines } from '../../../../../runtime/pipelines/pipelines.ts';
import { eventually } from '../../../../support/eventually.ts';
import { startTestPipelines, testPlugin } from '../../../../support/pipelines.ts';
import { orders, resetOrders } from '../../../../support/plugins/counting-operator.ts';
import { idsIn, newWorld, world } from '../../../../support/plugins/model-propagator.ts';
import { resetScript, script } from '../../../../support/plugins/scripted-handler.ts';
import { assert, suite } from '../../../../support/suite.ts';

const running = suite('runtime/pipelines/operators');

const COUNTING = { use: testPlugin('counting-operator') };
const TICKING = { ...COUNTING, options: { ticks: true } };

interface Setup {
  /** Default: an operator that counts. */
  readonly operators?: readonly unknown[];
  readonly partitions?: number;
  readonly pipeline?: Readonly<Record<string, unknown>>;
  /** Topics that no operator names. */
  readonly topics?: readonly string[];
}

class Run {
  readonly pipelines: Pipelines;
  readonly clock: VirtualClock;
  readonly lines: readonly string[];

  constructor({ pipelines, lines }: Awaited<ReturnType<typeof startTestPipelines>>, clock: VirtualClock) {
    this.pipelines = pipelines;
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
      'in',
      events.map((text) => {
        const [id = '', partitionkey = 'k'] = text.split(':');
        return { ...attributes, type: 'order', id, partitionkey };
      }),
    );
  }

  /** Waits until no event is in progress, and the last transaction has ended. */
  async settled(): Promise<void> {
    // The model delivers by promises alone, so what was published is in flight after this turn.
    await nextTurn();
    await eventually(() => this.status.inFlight === 0 && world.topics.get('in')?.parts.pending === 0);
  }
}

let current: Run | null = null;
running.before.each(() => {
  newWorld();
  resetScript();
  resetOrders();
});
running.after.each(end);

async function end(): Promise<void> {
  await current?.pipelines.close();
  current = null;
}

async function start({
  operators = [COUNTING],
  partitions = 1,
  pipeline = { to: 'out' },
  topics = [],
}: Setup = {}): Promise<Run> {
  await end();
  const clock = new VirtualClock();
  const propagator = { use: testPlugin('model-propagator'), options: { partitions } };
  const others = topics.map((topic) => ({ name: topic, topic, propagator }));
  const config = { pipelines: [{ name: 'p', topic: 'in', propagator, operators, ...pipeline }, ...others] };
  current = new Run(await startTestPipelines(config, world.znodes, clock), clock);
  return current;
}

function out(): readonly string[] {
  return idsIn('out').flat();
}

/** Writes to the change log as another member would: a count for key k. */
async function countElsewhere(count: number): Promise<void> {
  const state = world.topics.get('p.state');
  const last = state?.disk[0]?.at(-1);
  assert.ok(state && last);
  await state.publish([{ ...last, id: 'elsewhere', data: count }], new AbortController().signal);
}

function offsets(): unknown {
  return world.znodes.json('/model/groups/p/in/0');
}

running('emitted events, state changes and offsets of a batch are one transaction', async () => {
  const run = await start();
  const before = world.znodes.commits;
  await run.publish(['1', '2', '3:other']);
  await run.settled();
  assert.equal(out(), ['1=1', '2=2', '3=1']);
  assert.is(world.znodes.commits - before, 2, 'the publish, and the batch');
  assert.equal(offsets(), { offset: 3, beyond: [] });
  assert.equal([run.status.handled, run.status.inFlight], [3, 0]);
  assert.equal(
    world.topics.get('p.state')?.disk[0]?.map(({ partitionkey, data }) => [partitionkey, data]),
    [
      ['[0,"counting-operator","k"]', 2],
      ['[0,"counting-operator","other"]', 1],
    ],
  );
});

running('state survives the process, and is restored before the first event', async () => {
  const first = await start({ partitions: 3 });
  await first.publish(['1:a', '2:b', '3:c', '4:a']);
  await first.settled();
  const second = await start({ partitions: 3 });
  await second.publish(['5:a', '6:b', '7:d']);
  await second.settled();
  assert.equal([...out()].sort(), ['1=1', '2=1', '3=1', '4=2', '5=3', '6=2', '7=1']);
  assert.is(world.topics.get('p.state')?.scans, 1, 'read once for all partitions');
});

running('lost requests, lost replies and outdated parts do not change any count', async () => {
  const run = await start({ partitions: 2 });
  let chance = 7;
  world.znodes.faultOf = () => {
    chance = (Math.imul(chance, 1664525) + 1013904223) >>> 0;
    return chance % 5 === 0 ? 'request lost' : chance % 5 === 1 ? 'reply lost' : 'none';
  };
  world.znodes.beforeCommit = () => {
    if (chance % 7 === 0) world.topics.get('p.state')?.disturb();
  };
  const keys = ['a', 'b', 'c', 'd', 'e'];
  const published = new Map<string, number>();
  for (let round = 0; round < 30; round += 1) {
    const key = keys[round % keys.length] ?? '';
    world.topics
      .get('in')
      ?.publish(
        [{ specversion: '1.0', id: `${round}`, source: '/t', type: 't', partitionkey: key }],
        new AbortController().signal,
      )
      .catch(() => {});
    published.set(key, (published.get(key) ?? 0) + 1);
    await run.clock.advance(500);
  }
  await eventually(async () => {
    await run.clock.advance(3000);
    return run.status.inFlight === 0 && (await run.pipelines.lag('p')) === 0;
  });
  world.znodes.faultOf = () => 'none';
  const again = await start({ partitions: 2 });
  await again.publish(keys.map((key) => `last:${key}`));
  await again.settled();
  const last = out().filter((id) => id.startsWith('last='));
  const handled = new Map(
    keys.map((key) => [
      key,
      world.topics
        .get('in')
        ?.disk.flat()
        .filter(({ partitionkey }) => partitionkey === key).length,
    ]),
  );
  assert.equal(last.map((id) => Number(id.slice(5))).sort(), [...handled.values()].sort());
  assert.is(out().length, world.topics.get('in')?.disk.flat().length, 'each event once');
});

running(
  'an event that makes an operator throw fails alone, names the operator, and leaves no trace in the state',
  async () => {
    orders.failing = (id) => id === 'bad';
    const run = await start();
    await run.publish(['1', 'bad', '2', '3']);
    await eventually(() => run.status.handled === 3);
    assert.equal(out(), ['1=1', '2=2', '3=3']);
    const [letter] = run.pipelines.deadLetters('p');
    assert.equal(
      [letter?.cause.plugin, letter?.cause.hook, letter?.offset, letter?.attempts],
      ['counting-operator', 'operator counting-operator', 1, 1],
    );
    assert.match(letter?.cause.message ?? '', /bad bad/);
  },
);

running('with onPoison stop its partition waits, in order, until it is released; others continue', async () => {
  orders.failing = (id) => id === 'bad';
  const handling = { onPoison: 'stop' };
  const run = await start({ partitions: 2, pipeline: { to: 'out', handling } });
  await run.publish(['1:a', 'bad:a', '2:a', '3:a']);
  await eventually(() => run.status.parked === 3);
  const [stopped = 0] = run.status.stoppedPartitions;
  const other = ['b', 'c', 'd', 'e'].find((key) => idsOfKey(key) !== stopped) ?? '';
  await run.publish([`x:${other}`]);
  await eventually(() => out().includes('x=1'));
  orders.failing = () => false;
  await run.pipelines.release({ pipeline: 'p' });
  await eventually(() => run.status.handled === 5);
  assert.equal(
    idsIn('out')[stopped]?.filter((id) => !id.startsWith('x')),
    ['1=1', 'bad=2', '2=3', '3=4'],
  );
});

/** The partition of a key in topic `in`, by the routing of the model. */
function idsOfKey(key: string): number {
  return world.topics.get('in')?.partitionOf(key) ?? -1;
}

running(
  'events of a partition are processed by offset, whatever their keys and however small the batches',
  async () => {
    const run = await start({ pipeline: { to: 'out', handling: { batchMax: 2 } } });
    await run.publish(['1:a', '2:b', '3:a', '4:c', '5:b', '6:a', '7:c']);
    await run.settled();
    assert.equal(out(), ['1=1', '2=1', '3=2', '4=1', '5=2', '6=3', '7=2']);
  },
);

running('output to an unknown topic fails its event, and its state changes are undone', async () => {
  const rules = [{ where: { part: 'id', is: 'lost=2' }, to: 'nowhere' }];
  const handling = { retry: { attempts: 2, delayMs: 100, maxDelayMs: 100, jitter: 0 } };
  const run = await start({
    operators: [COUNTING, { use: 'route', options: { rules } }],
    pipeline: { to: 'out', handling },
  });
  await run.publish(['1', 'lost', '2']);
  await eventually(async () => {
    await run.clock.advance(100);
    return run.status.handled === 2;
  });
  assert.equal(out(), ['1=1', '2=2']);
  assert.match(run.pipelines.deadLetters('p')[0]?.cause.message ?? '', /no pipeline has the topic nowhere/);
});

running('output without a destination fails its event, and the error says what to configure', async () => {
  const run = await start({ pipeline: {} });
  await run.publish(['1']);
  await eventually(() => run.status.deadLetters === 1);
  assert.match(run.pipelines.deadLetters('p')[0]?.cause.message ?? '', /set a topic \(to\), or add a handler/);
});

running('the state of a partition that went away and came back includes changes by other members', async () => {
  const run = await start();
  await run.publish(['1', '2']);
  await run.settled();
  await countElsewhere(42);
  world.topics.get('in')?.groups.get('p')?.redeliver();
  await run.publish(['3']);
  await run.settled();
  assert.equal(out(), ['1=1', '2=2', '3=43']);
});

running('events of a partition that has moved are not counted, and its state is read again', async () => {
  const run = await start();
  await run.publish(['1']);
  await run.settled();
  const group = world.topics.get('in')?.groups.get('p');
  assert.ok(group);
  group.fenced = true;
  await run.publish(['2', '3']);
  await eventually(() => run.status.fenced === 2);
  assert.equal([out(), offsets()], [['1=1'], { offset: 1, beyond: [] }]);
  await countElsewhere(7);
  group.fenced = false;
  await run.publish(['4']);
  await eventually(() => run.status.handled === 2);
  assert.equal(out(), ['1=1', '4=8']);
});

running(
  'what becomes due as time passes is committed once, in its own transaction, even if replies are lost',
  async () => {
    const run = await start({ operators: [TICKING] });
    await run.publish(['1']);
    await run.settled();
    orders.due = 2;
    const before = world.znodes.commits;
    world.znodes.faultOf = (commit) => (commit === before + 1 ? 'reply lost' : 'none');
    await run.clock.advance(1000);
    await eventually(() => out().length === 3);
    await run.clock.advance(5000);
    assert.equal(out(), ['1=1', 'tick 1', 'tick 2']);
    assert.is(world.znodes.commits - before, 1);
  },
);

running('timed actions do not run for partitions of other members', async () => {
  const run = await start({ operators: [TICKING] });
  await run.publish(['1']);
  await run.settled();
  const group = world.topics.get('in')?.groups.get('p');
  assert.ok(group);
  group.fenced = true;
  orders.due = 1;
  await run.clock.advance(1000);
  await eventually(() => orders.due === 0);
  group.fenced = false;
  orders.due = 1;
  await run.clock.advance(1000);
  await eventually(() => out().length === 2);
  assert.equal(out(), ['1=1', 'tick 1']);
});

running('timed actions wait while a partition has unprocessed events', async () => {
  orders.failing = (id) => id === 'bad';
  const run = await start({ operators: [TICKING], pipeline: { to: 'out', handling: { onPoison: 'stop' } } });
  await run.publish(['1', 'bad']);
  await eventually(() => run.status.parked === 1);
  orders.due = 1;
  await run.clock.advance(5000);
  assert.equal([out(), orders.due], [['1=1'], 1]);
  orders.failing = () => false;
  await run.pipelines.release({ pipeline: 'p' });
  await eventually(() => run.status.handled === 2);
  await run.clock.advance(1000);
  await eventually(() => out().length === 3);
  assert.equal(out(), ['1=1', 'bad=2', 'tick 1']);
});

running('idle windows of partitions without events also close after a restart', async () => {
  const window = { use: 'window', options: { tumbling: { sizeMs: 1000 }, idleMs: 5000 } };
  const first = await start({ operators: [window] });
  await first.publish(['1:a', '2:a', '3:b'], { time: '2024-01-01T00:00:00.500Z' });
  await first.settled();
  assert.equal(out(), []);
  const second = await start({ operators: [window] });
  await second.clock.advance(20_000);
  await eventually(() => out().length === 2);
  assert.equal(
    world.topics.get('out')?.disk[0]?.map(({ data }) => data),
    [
      { key: 'a', start: '2024-01-01T00:00:00.000Z', end: '2024-01-01T00:00:01.000Z', count: 2 },
      { key: 'b', start: '2024-01-01T00:00:00.000Z', end: '2024-01-01T00:00:01.000Z', count: 1 },
    ],
  );
});

running('when many windows are due at once, they close in several transactions of limited size', async () => {
  const window = { use: 'window', options: { tumbling: { sizeMs: 1000 }, idleMs: 5000 } };
  const run = await start({ operators: [window], partitions: 8 });
  const keys = Array.from({ length: 2400 }, (_, index) => `${index}:k${index}`);
  const time = { time: '2024-01-01T00:00:00.500Z' };
  for (let at = 0; at < keys.length; at += 800) {
    await run.publish(keys.slice(at, at + 800), time);
    await run.settled();
  }
  const before = world.znodes.commits;
  await run.clock.advance(20_000);
  await eventually(() => out().length === 2400);
  await run.clock.advance(5000);
  assert.is(new Set(out()).size, 2400);
  assert.is(out().length, 2400, 'each once');
  assert.ok(world.znodes.commits - before >= 5, 'no more than a thousand events of a topic in one transaction');
  assert.equal(run.lines, []);
});

running('no event is processed while the state cannot be read completely', async () => {
  const first = await start();
  await first.publish(['1']);
  await first.settled();
  const second = await start();
  const state = world.topics.get('p.state');
  assert.ok(state);
  const scan = state.scan.bind(state);
  state.scan = () => {
    throw new Error('offset 0 does not read');
  };
  await second.publish(['2']);
  await eventually(() => second.lines.some((line) => line.includes('cannot read topic p.state yet')));
  state.scan = scan;
  await eventually(async () => {
    await second.clock.advance(1000);
    return out().length === 2;
  });
  assert.equal(out(), ['1=1', '2=2']);
});

const HANDLER = { use: testPlugin('scripted-handler'), threads: 0 };
const RETRY = { attempts: 3, delayMs: 100, maxDelayMs: 100, jitter: 0 };

running('a handler gets the output of the operators, and its effects join their transaction', async () => {
  const run = await start({ pipeline: { handler: HANDLER } });
  // The first batch is one event: it shows how long the handler takes.
  await run.publish(['1']);
  await run.settled();
  const before = world.znodes.commits;
  await run.publish(['2', '3:b']);
  await run.settled();
  assert.equal(script.calls, ['1=1', '2=2', '3=1']);
  assert.is(world.znodes.commits - before, 2);
  assert.equal(world.znodes.json('/handled/p'), { k: 2, b: 1 });
});

running(
  'an event that the handler gives up becomes a dead letter, and the state changes of its cause remain',
  async () => {
    script.act = ({ id }) => {
      if (id === '2=2') throw new Error('no such address');
      return undefined;
    };
    const handler = { ...HANDLER, retry: RETRY, deadLetter: { topic: 'dead' } };
    const run = await start({ pipeline: { handler } });
    await run.publish(['1', '2', '3', '4:b']);
    await eventually(async () => {
      await run.clock.advance(100);
      return run.status.handled === 3;
    });
    assert.equal(script.calls.filter((id) => id === '2=2').length, 3);
    assert.is(script.calls.at(-1), '3=3', 'later events of its key wait for it');
    assert.equal(world.znodes.json('/handled/p'), { k: 2, b: 1 });
    const [letter] = world.topics.get('dead')?.disk[0] ?? [];
    assert.equal([letter?.type, letter?.partitionkey, letter?.dloffset], ['threadkeeper.deadletter', 'k', '1']);
    assert.equal(run.status.deadLetters, 1);
    // Redriven, it goes straight to the handler, and does not pass the operators.
    script.act = () => undefined;
    const { redriven } = await run.pipelines.redrive({ pipeline: 'p' });
    assert.is(redriven, 1);
    await eventually(() => run.status.handled === 4);
    assert.equal(world.znodes.json('/handled/p'), { k: 3, b: 1 });
    await run.publish(['5']);
    await eventually(() => script.calls.includes('5=4'));
  },
);

running('a handler on several threads gets its events by key, and handles each once, in order', async () => {
  const handler = { use: testPlugin('relay-handler'), threads: 3, batchMax: 20 };
  const operators = [{ use: 'filter', options: { where: { part: 'data', atLeast: 0 } } }];
  const run = await start({ operators, pipeline: { handler }, topics: ['out'] });
  const events = Array.from({ length: 90 }, (_, data) => ({
    type: 'n',
    id: `${data}`,
    partitionkey: `k${data % 6}`,
    data,
  }));
  await run.pipelines.publish('in', events);
  await eventually(() => run.status.handled === 90);
  assert.equal(world.znodes.json('/relayed'), { count: 90, sum: (89 * 90) / 2 });
  const relayed = world.topics.get('out')?.disk[0]?.map(({ data }) => Number(data)) ?? [];
  for (let key = 0; key < 6; key += 1) {
    const ofKey = events.map(({ data }) => data).filter((data) => data % 6 === key);
    assert.equal(
      relayed.filter((data) => data % 6 === key),
      ofKey,
    );
  }
});

running('a batch with many changes is committed in parts, and no event overtakes another', async () => {
  const numbers = Array.from({ length: 400 }, (_, number) => number);
  const split = { use: 'split', options: { part: 'data' } };
  const run = await start({ operators: [split, COUNTING] });
  const events = Array.from({ length: 12 }, (_, event) => ({
    type: 'list',
    id: `${event}`,
    data: numbers,
    partitionkey: 'k',
  }));
  const before = world.znodes.commits;
  await run.pipelines.publish('in', events);
  await eventually(() => run.status.handled === 12);
  assert.ok(world.znodes.commits - before > 3);
  assert.equal(
    out().map((id) => Number(id.split('=')[1])),
    Array.from({ length: 4800 }, (_, index) => index + 1),
  );
});

running('stateless operators need no change log, and are still exactly once', async () => {
  const filter = { use: 'filter', options: { where: { part: 'id', isNot: '2' } } };
  const run = await start({ operators: [filter] });
  const before = world.znodes.commits;
  await run.publish(['1', '2', '3']);
  await run.settled();
  assert.equal([out(), offsets()], [['1', '3'], { offset: 3, beyond: [] }]);
  assert.is(world.znodes.commits - before, 2);
  assert.not(world.topics.has('p.state'));
});

running('an event from a timed action that the handler gives up is a dead letter without an offset', async () => {
  script.act = ({ type }) => {
    if (type === 'tick') throw new Error('not now');
    return undefined;
  };
  const handler = { ...HANDLER, retry: { ...RETRY, attempts: 1 } };
  const run = await start({ operators: [TICKING], pipeline: { handler } });
  await run.publish(['1']);
  await run.settled();
  orders.due = 1;
  await run.clock.advance(1000);
  await eventually(() => run.status.deadLetters === 1);
  const [letter] = run.pipelines.deadLetters('p');
  assert.equal([letter?.partition, letter?.offset, letter?.cause.hook], [0, null, 'handler scripted']);
});

running('a drain waits for published events that have not been fetched yet', async () => {
  const run = await start();
  const group = world.topics.get('in')?.groups.get('p');
  assert.ok(group);
  const pull = group.pull.bind(group);
  let fetch = (): void => {};
  const fetched = new Promise<void>((resolve) => {
    fetch = resolve;
  });
  // The open pull ends with the first event; the next one is as slow as a busy disk.
  group.pull = async (max) => {
    await fetched;
    return await pull(max);
  };
  await run.publish(['1']);
  await eventually(() => run.status.handled === 1);
  await run.publish(['2']);
  const drained = run.pipelines.drain('p');
  await run.clock.advance(200);
  assert.is(run.status.state, 'draining');
  fetch();
  await eventually(async () => {
    await run.clock.advance(20);
    return run.status.state === 'drained';
  });
  assert.equal([await drained, run.status.handled], [true, 2]);
});

running('with a propagator without transactions, state is kept in memory, without further guarantees', async () => {
  const run = await start({ pipeline: { propagator: { use: 'memory' }, to: 'out' } });
  const seen: string[] = [];
  run.pipelines.events('out').subscribe(({ id }) => seen.push(id));
  await run.publish(['1', '2']);
  await eventually(() => seen.length === 2);
  assert.equal(seen, ['1=1', '2=2']);
  assert.equal(
    run.pipelines.status().topics.map(({ name }) => name),
    ['in', 'out'],
  );
});

running.run();
