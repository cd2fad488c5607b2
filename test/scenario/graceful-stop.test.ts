import { setTimeout as pause } from 'node:timers/promises';
import { type Configuration, type Runtime, start } from 'threadkeeper';
import { type CloudEvent, RequestError } from 'threadkeeper/plugin';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/graceful-stop');
const directory = makeTemporaryDirectory('graceful-stop');
/** Longer than a test may take, so that a stop which waits for it fails the test. */
const NEVER_MS = 3_600_000;
let runs = 0;
let runtime: Runtime;

function pipeline(
  name: string,
  use: (event: CloudEvent) => unknown,
  { propagator = 'log', ...more }: Record<string, unknown> = {},
) {
  return { name, topic: name, propagator: { use: propagator }, handler: { use, stopTimeoutMs: NEVER_MS, ...more } };
}

async function run(...pipelines: readonly object[]): Promise<void> {
  const ensemble = { clientPort: 0, replicas: 1, dataDir: `${directory.path}/${runs}` };
  runtime = await start({ config: { ensemble, pipelines } as Configuration, log: () => {} });
}

const isRunning = () => runtime.pipelines.status().pipelines.some(({ running }) => running > 0);
const reasonOf = (reply: Promise<unknown>) =>
  reply.catch((error: unknown) => (error instanceof RequestError ? error.reason : error));
const echo = ({ data }: CloudEvent) => ({ reply: data });

/** Finishes only after the stop has begun, and has had time to close whatever it closes early. */
function during<Result>(act: (event: CloudEvent) => Result): (event: CloudEvent) => Promise<Result> {
  return async (event) => {
    await eventually(() => runtime.isStopping);
    await pause(50);
    return await act(event);
  };
}

t.before.each(() => void runs++);
t.after.each(() => runtime.close());
t.after(() => directory.remove());

for (const [how, propagator] of [
  ['stop', 'log'],
  ['stop', 'memory'],
  ['close', 'log'],
  ['close', 'memory'],
] as const) {
  t(`a running handler can publish to a ${propagator} topic during ${how}, and its event is handled once`, async () => {
    const seen: string[] = [];
    const mail = during(async () => {
      seen.push('mail');
      await runtime.publish('sent', { type: 'sent' });
    });
    const pipelines = [pipeline('sent', () => void seen.push('sent'), { propagator }), pipeline('mail', mail)];
    await run(...pipelines);
    await runtime.publish('mail', { type: 'welcome' });
    await eventually(isRunning);
    await runtime[how]();
    assert.equal(seen, how === 'stop' && propagator === 'log' ? ['mail'] : ['mail', 'sent']);
    await assert.rejects(runtime.publish('sent', { type: 'late' }), /draining/);
    await run(...pipelines);
    await runtime.close();
    assert.equal(seen, ['mail', 'sent']);
  });
}

t('a running handler gets replies from another pipeline, and from another key of its own', async () => {
  const ask = during(async () => ({
    reply: [
      await runtime.request('prices', { type: 'price', data: 7 }),
      await runtime.request('orders', { type: 'stock', partitionkey: 'tea', data: 3 }),
    ],
  }));
  const orders = (event: CloudEvent) => (event.type === 'order' ? ask(event) : echo(event));
  await run(pipeline('prices', echo), pipeline('orders', orders, { concurrency: 2 }));
  const reply = runtime.request('orders', { type: 'order', partitionkey: 'ada' });
  await eventually(isRunning);
  assert.equal(await Promise.all([reply, runtime.stop()]), [[7, 3], true]);
});

t('accepted requests that have not started get their replies, also after operators', async () => {
  const split = {
    ...pipeline('split', echo, { order: 'key' }),
    operators: [{ use: 'filter', options: { where: { part: 'data', above: 0 } } }],
  };
  await run(pipeline('plain', echo), split);
  const replies = [1, 2, 3].flatMap((data) =>
    ['plain', 'split'].map((topic) => runtime.request(topic, { type: 'ask', partitionkey: 'ada', data })),
  );
  assert.equal(await Promise.all([runtime.stop(), ...replies]), [true, 1, 1, 2, 2, 3, 3]);
});

t('senders that wait at the http generator get their replies too', async () => {
  const port = await findFreePortRun(1);
  await run({ ...pipeline('orders', during(echo)), generator: { use: 'http', options: { port, reply: true } } });
  const post = async (body: string): Promise<unknown> =>
    await (await fetch(`http://127.0.0.1:${port}/`, { method: 'POST', body })).json();
  const replies = ['tea', 'milk', 'sugar'].map(post);
  await eventually(() => runtime.pipelines.status().pipelines[0]?.generated === 3);
  assert.equal(await Promise.all([runtime.stop(), ...replies]), [true, 'tea', 'milk', 'sugar']);
});

t('a request that cannot run rejects with closed, does not hold up the stop, and is handled once later', async () => {
  const handled: string[] = [];
  let isDown = true;
  const handle = ({ type }: CloudEvent): void => {
    if (isDown && type !== 'paused') throw new Error('down');
    handled.push(type);
  };
  const retry = { attempts: 5, delayMs: 3 * NEVER_MS, maxDelayMs: 3 * NEVER_MS };
  await run(pipeline('paused', handle), pipeline('backoff', handle, { retry }), pipeline('delayed', handle));
  await runtime.pipelines.pause('paused');
  const options = { timeoutMs: NEVER_MS };
  const replies = [
    runtime.request('paused', { type: 'paused' }, options),
    runtime.request('backoff', { type: 'backoff' }, options),
    runtime.request('delayed', { type: 'delayed', notbefore: '2999-01-01T00:00:00Z' }, options),
  ].map(reasonOf);
  assert.equal(await Promise.all([runtime.stop(), ...replies]), [true, 'closed', 'closed', 'closed']);
  isDown = false;
  await run(pipeline('paused', handle));
  await runtime.pipelines.resume('paused');
  await runtime.close();
  assert.equal(handled, ['paused']);
});

t('a stop does not start on a backlog that is too long to reach the request behind it', async () => {
  let calls = 0;
  await run(pipeline('slow', () => pause(200, void calls++), { stopTimeoutMs: 120_000 }));
  await runtime.publish(
    'slow',
    Array.from({ length: 5000 }, () => ({ type: 'job' })),
  );
  const reply = reasonOf(runtime.request('slow', { type: 'ask' }, { timeoutMs: NEVER_MS }));
  await eventually(() => calls > 2);
  const before = calls;
  assert.equal(await Promise.all([runtime.stop(), reply]), [true, 'closed']);
  assert.ok(calls - before < 20, `${calls - before} more events were started`);
});

for (const propagator of ['log', 'memory']) {
  t(
    `callers that never pause do not keep a stop of a ${propagator} topic going, and lose no accepted request`,
    async () => {
      let [handled, replied] = [0, 0];
      await run(pipeline('busy', () => pause(2, void handled++), { propagator }));
      const call = async (): Promise<string> => {
        for (; ; replied += 1) await runtime.request('busy', { type: 'ask' }, { timeoutMs: NEVER_MS });
      };
      const ends = Array.from({ length: 8 }, () => call().catch(({ message }: Error) => message));
      await eventually(() => replied > 20);
      assert.is(await runtime.stop(), true);
      for (const end of await Promise.all(ends)) assert.match(end, /the request was not sent/);
      assert.is(handled, replied);
    },
  );
}

t.run();
