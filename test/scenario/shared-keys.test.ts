/** Two runtimes share a pipeline over `kafka`. Each can ask about any key, whichever of them has its partition. */

import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { partitionOfKey } from '../../core/events/envelope/partitioner.ts';
import { NonRetryableError, RetryLaterError } from '../../core/events/results/failure.ts';
import { defineHandler } from '../../core/hooks/define.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { scanTopic } from '../../runtime/events/topics/consume/topic-scan.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { range } from '../support/handler-rig.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/shared keys');

const KEYS = range(12, (n) => `k${n}`);
const log = (): void => {};
const fired: string[] = [];
const firedBy = new Map<string, string>();
let areTimersBroken = false;
const stores = makeTemporaryDirectory('shared-keys');
let brokers: string;
let server: Runtime;
let first: Runtime;
let second: Runtime;

async function startWorker(worker: string): Promise<Runtime> {
  const use = defineHandler<undefined, { count: number; worker: string }>({
    name: 'counter',
    state: true,
    entries: true,
    labels: true,
    create: () => ({
      handle: ({ type, redriveof }, { state }) => {
        if (type === 'busy')
          throw redriveof === undefined ? new NonRetryableError('no') : new RetryLaterError('busy', 3_600_000);
        if (type === 'bad' && redriveof === undefined) throw new NonRetryableError('no');
        if (type === 'arm' || type === 'cancel') return { timers: { late: type === 'arm' ? { afterMs: 0 } : null } };
        const next = { count: (state?.count ?? 0) + 1, worker };
        return { state: next, reply: next };
      },
      onTimer({ key }) {
        if (areTimersBroken) throw new NonRetryableError('no');
        fired.push(key);
        firedBy.set(key, worker);
      },
    }),
  });
  const propagator = { use: 'kafka', options: { brokers, partitions: 4 } };
  const pipelines = [{ name: 'visits', topic: 'in', propagator, handler: { use, threads: 0 } }];
  const ensemble = { connect: server.connectString, name: 'shop', storeDir: stores.path };
  return await start({ config: { ensemble, pipelines }, log });
}

const visit = (partitionkey: string) => ({ type: 'visit', partitionkey });
const statesOf = (runtime: Runtime) => Promise.all(KEYS.map((key) => runtime.stateOf('visits', key)));
const handled = (runtime: Runtime): number => runtime.pipelines.status().pipelines[0]?.handled ?? 0;

const total = (count: 'handled' | 'delayed' | 'cancelled' | 'splitKeys' | 'problemKeys' | 'retried'): number =>
  [first, second].reduce((sum, one) => sum + (one.pipelines.status().pipelines[0]?.[count] ?? 0), 0);

/** Visits every key once, and waits until that is committed. */
async function visitAll(): Promise<void> {
  const before = handled(first) + handled(second);
  await first.publish('in', KEYS.map(visit));
  await eventually(() => handled(first) + handled(second) === before + KEYS.length);
}

async function untilShared(): Promise<void> {
  await eventually(async () => {
    await visitAll();
    return handled(first) > 0 && handled(second) > 0;
  });
}

/** Like a producer with another partitioner. */
async function sendTo(partition: number, key: string): Promise<void> {
  const kafka = new Kafka({ brokers: [brokers], logLevel: logLevel.NOTHING });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  await producer.send({ topic: 'in', messages: [{ key, value: '1', partition }] }).finally(() => producer.disconnect());
}

t.before(async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  server = await start({ config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1, kafkaPort } }, log });
  brokers = `127.0.0.1:${kafkaPort}`;
  first = await startWorker('first');
  second = await startWorker('second');
  await untilShared();
});

t.after(async () => {
  await Promise.all([first?.close(), second?.close()]);
  await server?.close();
});

t('each process sets and reads the entries and labels of every key, and counts its own problems', async () => {
  const value = 'x'.repeat(300_000);
  await Promise.all(
    KEYS.map((key) => first.setState('visits', key, { entries: { [key]: value }, labels: { problem: 'yes' } })),
  );
  for (const runtime of [first, second]) {
    assert.equal(await runtime.countStates('visits', { by: 'problem' }), { yes: KEYS.length });
    for (const name of KEYS) assert.equal(await collect(runtime.entries('visits', name)), [{ name, value }]);
  }
  await eventually(() => total('problemKeys') === KEYS.length);
  await Promise.all(KEYS.map((key) => second.setState('visits', key, { entries: null, labels: null })));
  for (const key of KEYS) assert.equal(await collect(first.entries('visits', key)), []);
});

t('both read the same committed state of every key, and observe its changes', async () => {
  await visitAll();
  const states = await statesOf(first);
  assert.equal(await statesOf(second), states);
  assert.equal(new Set(states.map((state) => propertiesOf(state).worker)), new Set(['first', 'second']));
  assert.is(await first.stateOf('visits', 'nobody'), undefined);
  assert.is((await second.pipelines.keysOf('visits').states({ key: null, limit: 100 })).length, KEYS.length);

  const { count } = unchecked<{ count: number }>(states[0]);
  const seen = KEYS.map((): number[] => []);
  for (const [at, key] of KEYS.entries())
    first.stateOf$('visits', key).subscribe((state) => seen[at]?.push(Number(propertiesOf(state).count)));
  await eventually(() => seen.every(({ length }) => length === 1));
  await visitAll();
  await eventually(() => seen.every(({ length }) => length === 2));
  assert.equal(
    seen,
    KEYS.map(() => [count, count + 1]),
  );
});

t('each gets the replies to its requests, whichever of them runs the handler', async () => {
  for (const runtime of [first, second]) {
    const replies = await Promise.all(KEYS.map((key) => runtime.request('in', visit(key), { timeoutMs: 60_000 })));
    assert.equal(replies, await statesOf(runtime));
    assert.equal(new Set(replies.map((reply) => propertiesOf(reply).worker)), new Set(['first', 'second']));
  }
});

t('what one redrives is handled once by the owner of its partition, and does not pass the topic', async () => {
  const before = await statesOf(first);
  const letters = (): number => [first, second].reduce((sum, one) => sum + one.pipelines.deadLetters().length, 0);
  await first.publish(
    'in',
    KEYS.map((partitionkey) => ({ type: 'bad', partitionkey })),
  );
  await eventually(() => letters() === KEYS.length);
  const published = first.pipelines.status().topics.find(({ name }) => name === 'in')?.published;
  const handledBefore = handled(first) + handled(second);
  assert.is((await first.pipelines.redrive({ pipeline: 'visits' })).redriven, KEYS.length);
  await eventually(() => handled(first) + handled(second) === handledBefore + KEYS.length);
  assert.is(first.pipelines.status().topics.find(({ name }) => name === 'in')?.published, published);
  await visitAll();
  assert.equal(
    await statesOf(second),
    before.map((state) => ({ ...propertiesOf(state), count: unchecked<{ count: number }>(state).count + 2 })),
  );
});

t('a request that is repeated in the other process gets the first reply, also without a key', async () => {
  const ask = (runtime: Runtime, key: string | undefined, at: number) =>
    runtime
      .request(
        'in',
        { type: 'visit', id: `once-${at}`, ...(key && { partitionkey: key }) },
        { onDuplicate: 'reply', pipeline: 'visits', timeoutMs: 60_000 },
      )
      .catch(({ message }) => message);
  const askAll = (runtime: Runtime) => Promise.all([...KEYS, undefined].map((key, at) => ask(runtime, key, at)));
  const letters = (): number => first.pipelines.deadLetters().length + second.pipelines.deadLetters().length;
  const before = letters();
  const [replies, meanwhile] = await Promise.all([askAll(first), askAll(second)]);
  assert.equal([meanwhile, await askAll(first), await askAll(second)], [replies, replies, replies]);
  assert.match(String(replies.pop()), /each event needs a key/);
  assert.equal([replies, letters()], [await statesOf(first), before + 1]);
});

t('either sets the state of any key, and the other lists it', async () => {
  const before = await statesOf(first);
  const after = before.map((state) => ({ ...propertiesOf(state), count: 100 }));
  await Promise.all(
    KEYS.map((key, at) => second.setState('visits', key, { state: after[at] }, { ifState: before[at] })),
  );
  const listed = new Map<string, unknown>();
  for await (const { key, state } of first.states('visits', { prefix: 'k' })) listed.set(key, state);
  assert.equal(
    KEYS.map((key) => listed.get(key)),
    after,
  );
});

t('a cancel lasts until the partition of its event is read, also if another partitioner has chosen that', async () => {
  await visitAll();
  const states = await statesOf(first);
  const [key = '', other = ''] = ['first', 'second'].map(
    (worker) => KEYS[states.findIndex((state) => propertiesOf(state).worker === worker)],
  );
  const before = await first.stateOf('visits', key);
  const topic = await (await server.eventLog()).openTopic('visits.state');
  const isMarkRemoved = async (): Promise<boolean> => {
    for await (const events of scanTopic(topic.partitions, new AbortController().signal))
      if (events.some(({ partitionkey, data }) => partitionkey?.includes('/c/') && data === undefined)) return true;
    return false;
  };
  await first.pipelines.pause('visits');
  await eventually(() => second.pipelines.status().pipelines[0]?.state === 'paused');
  // It ends the pull that began before the pause.
  await first.publish('in', [visit(other)]);
  await eventually(() => second.pipelines.status().pipelines[0]?.inFlight === 1);
  await sendTo(partitionOfKey(other, 4), key);
  await first.cancel('visits', { key });
  await eventually(isMarkRemoved);
  await second.close();
  await first.pipelines.resume('visits');
  await first.request('in', visit(other), { timeoutMs: 60_000 });
  await eventually(async () => (await first.pipelines.lag('visits')) === 0);
  const after = await first.stateOf('visits', key);
  second = await startWorker('second');
  await untilShared();
  assert.equal(after, before);
});

t('either cancels the events of any key', async () => {
  const before = total('cancelled');
  const notbefore = new Date(Date.now() + 3_600_000).toISOString();
  await first.publish(
    'in',
    KEYS.map((key) => ({ ...visit(key), notbefore })),
  );
  await eventually(() => total('delayed') === KEYS.length);
  for (const key of KEYS) await first.cancel('visits', { key });
  await eventually(() => total('cancelled') === before + KEYS.length && total('delayed') === 0);
});

t('either cancels redriven events, whichever of them holds these', async () => {
  const [cancelled, retried] = [total('cancelled'), total('retried')];
  const letters = () => [first, second].flatMap((one) => one.pipelines.deadLetters());
  // The second event of a key waits behind the first one's retry.
  const events = [...KEYS, ...KEYS].map((partitionkey) => ({ type: 'busy', partitionkey }));
  await first.publish('in', events);
  await eventually(() => letters().filter(({ event }) => propertiesOf(event).type === 'busy').length === events.length);
  await first.pipelines.redrive({ pipeline: 'visits', filter: { type: 'busy' } });
  await eventually(() => total('retried') === retried + KEYS.length);
  for (const key of KEYS) await first.cancel('visits', { key });
  await eventually(() => total('cancelled') === cancelled + events.length);
});

t(
  'a key that a producer sends to every partition keeps one state, and status counts the forwarded events',
  async () => {
    const counts = () =>
      Promise.all([first, second].map(async (one) => propertiesOf(await one.stateOf('visits', 'nomad')).count));
    assert.is(total('splitKeys'), 0);
    for (const partition of [0, 1, 2, 3]) {
      await sendTo(partition, 'nomad');
      await eventually(async () => (await counts()).every((count) => count === partition + 1));
    }
    await eventually(() => total('splitKeys') === 3);
  },
);

t('a timer waits for the backlog of its partition, which has the event that cancels it', async () => {
  await first.pipelines.pause('visits');
  await eventually(() => second.pipelines.status().pipelines[0]?.state === 'paused');
  const [kept, ...cancelled] = KEYS;
  await first.publish(
    'in',
    KEYS.map((partitionkey) => ({ type: 'arm', partitionkey })),
  );
  await first.publish('in', range(6000, (n) => `other ${n % 50}`).map(visit));
  await first.publish(
    'in',
    cancelled.map((partitionkey) => ({ type: 'cancel', partitionkey })),
  );
  await second.pipelines.resume('visits');
  await eventually(async () => {
    const lags = await Promise.all([first, second].map((one) => one.pipelines.lag('visits')));
    return fired.length > 0 && lags.every((lag) => lag === 0);
  });
  assert.equal(fired, [kept]);
});

t(
  'after a growth, large entries, delayed events and redriven timers are where the events of their keys go',
  async () => {
    const value = 'x'.repeat(300_000);
    const letters = (): number => first.pipelines.deadLetters().length + second.pipelines.deadLetters().length;
    const [lettersBefore, cancelled, split] = [letters(), total('cancelled'), total('splitKeys')];
    const notbefore = new Date(Date.now() + 3_600_000).toISOString();
    await Promise.all(KEYS.map((key) => first.setState('visits', key, { entries: { large: value } })));
    areTimersBroken = true;
    await first.publish(
      'in',
      KEYS.flatMap((key) => [
        { ...visit(key), type: 'arm' },
        { ...visit(key), notbefore },
      ]),
    );
    await eventually(() => letters() === lettersBefore + KEYS.length && total('delayed') === KEYS.length);
    areTimersBroken = false;
    firedBy.clear();

    await first.pipelines.growExternalTopic('in', 7);
    await visitAll();
    await second.pipelines.redrive({ pipeline: 'visits' });
    await eventually(() => firedBy.size === KEYS.length);
    assert.equal(
      KEYS.map((key) => firedBy.get(key)),
      (await statesOf(first)).map((state) => propertiesOf(state).worker),
    );
    for (const key of KEYS) {
      assert.equal(await collect(second.entries('visits', key)), [{ name: 'large', value }]);
      await first.cancel('visits', { key });
    }
    await eventually(() => total('cancelled') === cancelled + KEYS.length && total('delayed') === 0);
    assert.is(total('splitKeys'), split);
  },
);

t.after(() => stores.remove());

t.run();
