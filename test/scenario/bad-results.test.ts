/** A later operator throws on a result: that result is the dead letter, time moves on, and a redrive resumes behind its operator. */

import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { defineOperator } from '../../core/hooks/index.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { BATCH_BYTES_MAX } from '../../runtime/events/topics/batches.ts';
import { eventually } from '../support/eventually.ts';
import { second } from '../support/operator-bench.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { readVisible } from '../support/topic-progress.ts';

const t = suite('scenario/bad-results');

let isBroken = true;
let runtime: Runtime;

t.before.each(() => {
  isBroken = true;
});
t.after.each(() => runtime.close());

/** Numbers what it gets in each partition, so a result that is not undone leaves a gap. */
const numbering = defineOperator({
  name: 'numbering',
  create: () => ({
    apply(event, { state }) {
      const number = Number(state.get('count') ?? 0) + 1;
      state.put('count', number);
      return [{ event: { ...event, number }, topic: null }];
    },
  }),
});

const picky = defineOperator({
  name: 'picky',
  stateless: true,
  create: () => ({
    apply(event) {
      if (isBroken && event.partitionkey === 'bad') throw new Error('no price for this one');
      return [{ event, topic: null }];
    },
  }),
});

/** Holds each event until the next tick. */
const timer = defineOperator({
  name: 'timer',
  create: () => ({
    apply(event, { state }) {
      state.put(event.id, event);
      return [];
    },
    tick: ({ state }) =>
      state.range('', '~').map(([name, event]) => {
        state.delete(name);
        return { event: event as CloudEvent, topic: null };
      }),
  }),
});

/** Its output is too large for the topic, which shows only at the commit. */
const bloating = defineOperator({
  name: 'bloating',
  stateless: true,
  create: () => ({
    apply(event) {
      const isBad = isBroken && event.partitionkey === 'bad';
      return [{ event: isBad ? { ...event, data: 'x'.repeat(BATCH_BYTES_MAX) } : event, topic: null }];
    },
  }),
});

const WINDOW = { use: 'window', options: { tumbling: { sizeMs: 60_000 } } };
const SIDES = { left: { part: 'type', is: 'sale' }, right: { part: 'type', is: 'refund' } };
const JOIN = { use: 'join', options: { ...SIDES, withinMs: 30_000, unmatched: 'left' } };
const LATER = [{ use: numbering }, { use: picky }];

function configOf(operators: readonly object[], settings: object = {}) {
  const pipelines = [{ name: 'p', topic: 'in', operators, to: 'out', ...settings }];
  return { ensemble: { replicas: 1, clientPort: 0, inMemory: true }, propagator: 'log', pipelines };
}

async function begin(config: object): Promise<void> {
  runtime = await start({ config, log() {} });
  const sales = [
    ['a', 1],
    ['bad', 2],
    ['c', 3],
    ['mover', 70],
    ['last', 130],
  ] as const;
  await runtime.publish(
    'in',
    sales.map(([key, seconds]) => ({
      type: 'sale',
      id: `${seconds}`.padStart(3, '0'),
      partitionkey: key,
      time: second(seconds),
    })),
  );
}

async function results(count: number): Promise<readonly string[]> {
  const events: CloudEvent[] = [];
  await eventually(async () => {
    events.length = 0;
    return (await readVisible(runtime, 'out', ({ event }) => events.push(event))) >= count;
  });
  assert.ok(events.every((event) => event.resumeafter === undefined));
  return events.map(({ partitionkey, number }) => `${partitionkey} ${number}`);
}

for (const [name, source, good] of [
  ['window', WINDOW, ['a 1', 'c 2', 'mover 3']],
  ['join', JOIN, ['a 1', 'c 2', 'mover 3']],
  ['timer', { use: timer }, ['a 1', 'c 2', 'mover 3', 'last 4']],
] as const) {
  t(`a bad result of a ${name} fails alone, and resumes behind it, also after a deploy`, async () => {
    await begin(configOf([source, ...LATER]));
    assert.equal(await results(good.length), good);
    await eventually(async () => (await runtime.deadLetters('p')).length > 0);
    const letters = (await runtime.deadLetters('p')).map(({ event, cause }) => [
      propertiesOf(event).resumeafter,
      cause.hook,
    ]);
    assert.equal(letters, [[`p/${name}`, 'operator picky']]);
    assert.is(runtime.pipelines.status().pipelines[0]?.handled, 5);

    await runtime.redrive('p');
    await eventually(() => runtime.pipelines.status().pipelines[0]?.deadLetters === 2);
    isBroken = false;
    await runtime.liveConfig.apply({ content: configOf([{ use: 'map' }, source, ...LATER]) });
    assert.is(await runtime.redrive('p'), 1);
    assert.equal(await results(good.length + 1), [...good, `bad ${good.length + 1}`]);
  });

  t(`so does a result of a ${name} whose output the topic refuses`, async () => {
    await begin(configOf([source, { use: numbering }, { use: bloating }]));
    assert.equal(await results(good.length), good);
    await eventually(async () => (await runtime.deadLetters('p')).length > 0);
    const marks = (await runtime.deadLetters('p')).map(({ event }) => propertiesOf(event).resumeafter);
    assert.equal(marks, [`p/${name}`]);
    assert.is(runtime.pipelines.status().pipelines[0]?.handled, 5);

    isBroken = false;
    assert.is(await runtime.redrive('p'), 1);
    assert.equal(await results(good.length + 1), [...good, `bad ${good.length + 1}`]);
  });
}

t('on memory too, a redrive resumes behind the window', async () => {
  const keys: unknown[] = [];
  const handler = ({ partitionkey, data }: CloudEvent) => void keys.push([partitionkey, propertiesOf(data).count]);
  await begin({ ...configOf([WINDOW, ...LATER], { to: undefined, handler }), propagator: 'memory' });
  await eventually(async () => keys.length === 3 && (await runtime.deadLetters('p')).length === 1);
  isBroken = false;
  await runtime.redrive('p');
  await eventually(() => keys.length === 4);
  assert.equal(keys, [
    ['a', 1],
    ['c', 1],
    ['mover', 1],
    ['bad', 1],
  ]);
});

t('a result whose operator is gone fails again, and says so', async () => {
  await begin(configOf([WINDOW, ...LATER]));
  await results(3);
  await runtime.liveConfig.apply({ content: configOf(LATER) });
  await runtime.redrive('p');
  const said = /a result of operator window, which the pipeline no longer has/;
  await eventually(async () => (await runtime.deadLetters('p')).some(({ cause }) => said.test(cause.message)));
});

t('with skip, a bad result is counted as skipped', async () => {
  await begin(configOf([WINDOW, ...LATER], { handling: { onPoison: 'skip' } }));
  assert.equal(await results(3), ['a 1', 'c 2', 'mover 3']);
  await eventually(() => runtime.pipelines.status().pipelines[0]?.skipped === 1);
  assert.equal(await runtime.deadLetters('p'), []);
});

t('with stop, nothing passes a bad result until it is released', async () => {
  await begin(configOf([WINDOW, ...LATER], { handling: { onPoison: 'stop' } }));
  await eventually(() => runtime.pipelines.parked('p').length === 1);
  isBroken = false;
  await runtime.pipelines.release({ pipeline: 'p', by: 'retry' });
  assert.equal(await results(4), ['a 1', 'bad 2', 'c 3', 'mover 4']);
});

t.run();
