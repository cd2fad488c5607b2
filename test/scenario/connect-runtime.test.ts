import { firstValueFrom, lastValueFrom, take, toArray } from 'rxjs';
import { type Configuration, type Runtime, start } from 'threadkeeper';
import {
  connectRuntime,
  defineTopic,
  EventDataError,
  EventFormatError,
  type RemoteRuntime,
  RequestError,
  RuntimeConnectionError,
} from 'threadkeeper/client';
import { plainRecord, recordOf } from 'threadkeeper/plugin';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import counting from '../support/plugins/counting-handler.ts';
import { PAYMENT } from '../support/schemas.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const remotely = suite('scenario/connect-runtime');
const password = 'pässword: with spaces';
const payments = defineTopic('payments', PAYMENT);
const pipelines: Configuration['pipelines'] = [
  { name: 'payments', topic: 'payments', propagator: { use: 'log', options: { partitions: 3 } } },
  { name: 'clicks', topic: 'clicks', propagator: 'memory' },
  { name: 'visits', topic: 'visits', propagator: { use: 'log' }, handler: { use: counting, threads: 0 } },
];
const directory = makeTemporaryDirectory('connect-runtime');
let runs = 0;
let port: number;
let runtime: Runtime;
let remote: RemoteRuntime;

async function run(ui: 'with page' | 'without page' = 'with page'): Promise<void> {
  const dataDir = `${directory.path}/${runs}`;
  const ensemble = { clientPort: 0, replicas: 1, dataDir, ui: ui === 'with page' ? { port, password } : null };
  runtime = await start({ config: { ensemble, pipelines }, log: () => {} });
}

const connect = (options: object = {}) =>
  connectRuntime(`http://127.0.0.1:${port}`, { password, log: () => {}, ...options });
const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, at) => from + at);
const paid = (euros: number) => ({ type: 'paid', partitionkey: `key-${euros % 5}`, data: { cents: 100 * euros } });
const sorted = (values: Iterable<number>): number[] => [...values].sort((a, b) => a - b);
const failureOf = (promise: Promise<unknown>): Promise<unknown> =>
  promise.then(
    () => null,
    (error: unknown) => error,
  );

remotely.before.each(async () => {
  runs += 1;
  port = await findFreePortRun(1);
  await run();
  remote = await connect();
});

remotely.after.each(async () => {
  await remote.close();
  await runtime.close();
});

remotely.after(() => directory.remove());

remotely(
  'a subscriber gets what its program publishes next, in the order of the calls, and completes on close',
  async () => {
    const seen: unknown[] = [];
    const ended = remote.events('clicks').forEach(({ data }) => void seen.push(data));
    await Promise.all(range(0, 3000).map((data) => remote.publish('clicks', { type: 'click', data })));
    await eventually(() => seen.length >= 3000);
    await remote.close();
    await ended;
    assert.equal(seen, range(0, 3000));
  },
);

remotely(
  'across restarts, a durable topic has no gap and no duplicate, and one in memory reports its gap',
  async () => {
    const seen: number[] = [];
    const gaps: string[] = [];
    const onGap = ({ topic }: { readonly topic: string }) => gaps.push(topic);
    await remote.publish(payments, paid(-1));
    remote.events(payments, { onGap }).subscribe(({ data }) => seen.push(data.euros));
    remote.events('clicks', { onGap }).subscribe();
    await remote.publish(payments, range(0, 100).map(paid));
    await runtime.close();
    await run('without page');
    await runtime.publish(payments, range(100, 200).map(paid));
    await runtime.close();
    const waiting = remote.publish(payments, range(200, 300).map(paid));
    await run();
    await waiting;
    await eventually(() => seen.length >= 300 && gaps.length > 0);
    assert.equal(sorted(seen), range(0, 300));
    assert.equal(gaps, ['clicks']);
  },
);

remotely('a consumer gets what it had not acknowledged, after a restart of either side', async () => {
  await remote.publish(payments, range(0, 60).map(paid));
  const options = { group: 'report', ack: 'manual', unackedMax: 10 } as const;
  const saved: number[] = [];
  for await (const { event, ack } of await remote.consumer(payments, options)) {
    if (saved.length === 40) break;
    saved.push(event.data.euros);
    await ack();
    if (saved.length === 20) await runtime.close().then(() => run());
  }
  await remote.close();
  remote = await connect();
  const rest = await firstValueFrom(
    (await remote.consumer(payments, { group: 'report', ack: 'manual' })).deliveries$.pipe(take(20), toArray()),
  );
  assert.equal(sorted([...saved, ...rest.map(({ event }) => event.data.euros)]), range(0, 60));
});

remotely('a consumer continues at the place that it seeks', async () => {
  await remote.publish(
    'payments',
    range(0, 5).map((data) => ({ type: 'paid', partitionkey: 'ada', data })),
  );
  const consumer = await remote.consumer('payments', { group: 'report', ack: 'manual' });
  const seen: unknown[] = [];
  for await (const { event } of consumer) {
    if (seen.push(event.data) === 2) await consumer.seek('start');
    if (event.data === 4) break;
  }
  assert.equal(seen, [0, 1, 0, 1, 2, 3, 4]);
});

remotely('state can be read, and followed across a restart', async () => {
  const seen: unknown[] = [];
  const visit = { type: 'visit', partitionkey: 'ada' };
  remote.stateOf$<number>('visits', 'ada').subscribe((count) => seen.push(count));
  await remote.publish('visits', visit);
  await eventually(() => seen.length === 2);
  await runtime.close();
  await run();
  await remote.publish('visits', visit);
  await eventually(() => seen.length >= 3);
  assert.equal(seen, [undefined, 1, 2]);
  assert.equal([await remote.stateOf('visits', 'ada'), await remote.stateOf('visits', 'bob')], [2, undefined]);
  assert.instance(await failureOf(remote.stateOf('clicks', 'ada')), RangeError);
});

remotely('a request resolves with the reply, and rejects with the reason why there is none', async () => {
  const visit = { type: 'visit', partitionkey: 'ada' };
  assert.equal([await remote.request('visits', visit), await remote.request('visits', visit)], [1, 2]);
  await runtime.pipelines.pause('visits');
  const late = await failureOf(remote.request('visits', visit, { timeoutMs: 20 }));
  assert.ok(late instanceof RequestError && late.reason === 'timeout');
  await runtime.pipelines.resume('visits');
});

remotely('errors have the classes that they have in the process, and fail only their own call', async () => {
  const [, bad, good] = await Promise.all(
    [paid(1), { type: 'paid', time: 'noon' }, paid(2)].map((event) => failureOf(remote.publish('payments', event))),
  );
  assert.ok(bad instanceof EventFormatError && bad.faults.length === 1 && good === null);
  assert.instance(
    await failureOf(remote.publish(payments, { type: 'paid', data: { cents: Number.NaN } })),
    EventDataError,
  );
  assert.instance(await failureOf(remote.publish('nowhere', paid(1))), RangeError);
  assert.instance(await failureOf(remote.consumer('nowhere', { group: 'report', ack: 'manual' })), RangeError);
  assert.instance(await failureOf(lastValueFrom(remote.events('nowhere'))), RangeError);
});

remotely('a missing event is refused with the cause, here and in the process', async () => {
  for (const target of [remote, runtime]) {
    for (const event of [null, undefined]) {
      await assert.rejects(() => target.publish(payments, unchecked(event)), /expected an object/);
      await assert.rejects(() => target.request('visits', unchecked(event)), /expected an event with a type/);
    }
  }
});

remotely('a wrong password and a process that stays away are told apart', async () => {
  const refused = await failureOf(connect({ password: 'wrong' }));
  assert.ok(refused instanceof RuntimeConnectionError && refused.code === 'REFUSED');
  await runtime.close();
  const away = await failureOf(connect({ connectTimeoutMs: 100 }));
  assert.ok(away instanceof RuntimeConnectionError && away.code === 'UNREACHABLE' && away.applied === 'no');
});

remotely('a plain record keeps its bytes when it is published, observed, consumed and forwarded', async () => {
  const init = { key: Buffer.of(255), value: '{"n": 1.0}', headers: { tag: ['a', null] }, timestamp: 5, partition: 2 };
  const observing = lastValueFrom(remote.events('payments').pipe(take(2), toArray()));
  await remote.publish('payments', [plainRecord(init), { type: 'ordinary' }]);
  const { key, value, headers } = recordOf(unchecked(plainRecord(init)));
  const expected = { key, value, headers, textHeaders: { tag: 'a' }, timestamp: 5 };
  const observed = (await observing).find(({ type }) => type !== 'ordinary');
  assert.equal(recordOf(unchecked(observed)), expected);
  for await (const { event, partition } of await remote.consumer('payments', {
    group: 'copy',
    from: 'start',
    ack: 'manual',
  })) {
    if (event.type === 'ordinary') continue;
    assert.equal([recordOf(event), partition], [expected, 2]);
    await remote.publish('visits', event);
    break;
  }
  for await (const { event } of await runtime.consumer('visits', { group: 'check', from: 'start', ack: 'manual' })) {
    assert.equal(recordOf(event), expected);
    break;
  }
});

remotely('a request keeps the value and the headers of its plain record', async () => {
  await remote.request('visits', plainRecord({ key: 'ada', value: '{"n": 1.0}', headers: { tag: 'a' } }));
  for await (const { event } of await runtime.consumer('visits', { group: 'check', from: 'start', ack: 'manual' })) {
    assert.equal([String(recordOf(event).value), recordOf(event).textHeaders.tag], ['{"n": 1.0}', 'a']);
    break;
  }
});

remotely('a record with an impossible timestamp is refused, and its topic keeps working', async () => {
  const record = { topic: '', partition: -1, offset: -1, key: null, value: null, headers: [] };
  const authorization = `Basic ${Buffer.from(`:${password}`).toString('base64')}`;
  for (const timeMs of [Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER]) {
    const response = await fetch(`http://127.0.0.1:${port}/api/runtime.publish`, {
      method: 'POST',
      headers: { authorization, 'content-type': 'application/json' },
      body: JSON.stringify({ topic: 'payments', calls: [[{ type: 'record' }]], records: [[{ ...record, timeMs }]] }),
    });
    assert.match(await response.text(), /failure/);
  }
  await remote.publish('payments', paid(1));
});

remotely.run();
