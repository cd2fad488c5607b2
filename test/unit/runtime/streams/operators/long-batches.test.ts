/** A slow batch of operators lets the host run, and still counts each event once. */

import { EventEmitter, once } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { partitionOfKey } from '../../../../../core/events/envelope/partitioner.ts';
import { defineOperator } from '../../../../../core/hooks/define.ts';
import { TURN_MS } from '../../../../../runtime/kit/take-turn.ts';
import { VirtualClock } from '../../../../../runtime/testing/virtual-clock.ts';
import { eventually } from '../../../../support/eventually.ts';
import { startTestPipelines, testPlugin } from '../../../../support/pipelines.ts';
import { newWorld, world } from '../../../../support/plugins/model-propagator.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/pipelines/operators: long batches');
const EVENTS = 40;

t('a batch takes several turns of the event loop', async () => {
  newWorld();
  const turns = new Set<Promise<void>>();
  let turn: Promise<void> | null = null;
  const slow = defineOperator({
    name: 'slow',
    create: () => ({
      apply(event, { state }) {
        turn ??= nextTurn().then(() => {
          turn = null;
        });
        turns.add(turn);
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2 * TURN_MS);
        state.put('count', Number(state.get('count') ?? 0) + 1);
        return [{ event: { ...event, data: state.get('count') }, topic: null }];
      },
    }),
  });
  const propagator = { use: testPlugin('model-propagator') };
  const config = { pipelines: [{ name: 'p', topic: 'in', propagator, operators: [{ use: slow }], to: 'out' }] };
  const { pipelines } = await startTestPipelines(config, world.znodes);
  try {
    const seen: unknown[] = [];
    const counts = Array.from({ length: EVENTS }, (_, at) => at + 1);
    pipelines.events('out').subscribe(({ data }) => seen.push(data));
    await pipelines.publish(
      'in',
      counts.map(() => ({ type: 't', partitionkey: 'k' })),
    );
    await eventually(() => seen.length >= EVENTS);
    assert.equal(seen, counts);
    // Even on a busy thread, a turn has room for at most eight of them.
    assert.ok(turns.size >= EVENTS / 8, `${turns.size} turns`);
  } finally {
    await pipelines.close();
  }
});

t('a batch starts again if the one before it is refused while it yields', async () => {
  newWorld();
  const calls = new EventEmitter();
  const slow = defineOperator({
    name: 'slow',
    create: () => ({
      apply(event, { state }) {
        calls.emit(event.id);
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2 * TURN_MS);
        state.put('count', Number(state.get('count') ?? 0) + 1);
        return [
          {
            event: { type: event.type, partitionkey: String(event.partitionkey), data: state.get('count') },
            topic: null,
          },
        ];
      },
    }),
  });
  const propagator = { use: testPlugin('model-propagator'), options: { partitions: 2 } };
  const config = { pipelines: [{ name: 'p', topic: 'in', propagator, operators: [{ use: slow }], to: 'out' }] };
  const { pipelines } = await startTestPipelines(config, world.znodes);
  try {
    const keys = [0, 1].map((partition) => [...'abcdef'].find((key) => partitionOfKey(key, 2) === partition) ?? '');
    const counts = Array.from({ length: EVENTS / 2 }, (_, at) => at + 1);
    const seen = new Map(keys.map((key): [unknown, unknown[]] => [key, []]));
    pipelines.events('out').subscribe(({ partitionkey, data }) => seen.get(partitionkey)?.push(data));
    // By then, the second batch has changed both partitions. The refused one has changed only one.
    const isCommitting = refuseBadEvents(Promise.all(keys.map((key) => once(calls, `${key}2`))));
    await pipelines.publish('in', [{ type: 'bad', partitionkey: keys[1] ?? '' }]);
    await isCommitting;
    await pipelines.publish(
      'in',
      counts.flatMap((count) => keys.map((key) => ({ type: 't', id: key + count, partitionkey: key }))),
    );
    await eventually(() => [...seen.values()].flat().length >= EVENTS);
    assert.equal([...seen.values()], [counts, counts]);
  } finally {
    await pipelines.close();
  }
});

t('batches of a backlog share a transaction, which writes only the last value of an entry', async () => {
  newWorld();
  const propagator = { use: testPlugin('model-propagator') };
  const operators = [{ use: 'window', options: { tumbling: { sizeMs: 1000 } } }];
  const config = { pipelines: [{ name: 'p', topic: 'in', propagator, operators, to: 'out' }] };
  const { pipelines } = await startTestPipelines(config, world.znodes, new VirtualClock());
  try {
    const events = Array.from({ length: 2000 }, () => ({ type: 't', partitionkey: 'ada' }));
    await pipelines.pause('p');
    while (events.length > 0) await pipelines.publish('in', events.splice(0, 500));
    await pipelines.resume('p');
    await eventually(() => pipelines.statusOf('p').handled === 2000);
    const stored = world.disks.get('p.state')?.[0]?.filter(({ partitionkey }) => partitionkey?.includes('ada'));
    assert.equal(
      stored?.map(({ data }) => data),
      [{ sum: { count: 2000 }, revision: 0 }],
    );
  } finally {
    await pipelines.close();
  }
});

/** The topic `out` holds such events until that moment. Resolves once it has got one. */
function refuseBadEvents(moment: Promise<unknown>): Promise<void> {
  const out = world.topics.get('out');
  assert.ok(out);
  const prepare = out.prepare.bind(out);
  return new Promise((resolve) => {
    out.prepare = async (events, signal) => {
      if (events.every(({ type }) => type !== 'bad')) return await prepare(events, signal);
      resolve();
      await moment;
      throw new RangeError('the topic never takes this event');
    };
  });
}

t.run();
