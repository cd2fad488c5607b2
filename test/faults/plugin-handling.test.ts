/**
 * A handler that throws, hangs, exhausts memory or ends its thread fails its own events, by name, and nobody else's: the
 * other keys of its pipeline and the other pipelines go on, and so does this thread.
 */

import type { DeadLetter } from '../../core/events/contracts.ts';
import type { EventInit } from '../../core/events/envelope/envelope.ts';
import { eventually } from '../support/eventually.ts';
import { type PipelinesUnderTest, startTestPipelines, testPlugin } from '../support/pipelines.ts';
import { lateAnswers } from '../support/plugins/faulty-handler.ts';
import { assert, suite } from '../support/suite.ts';

const handling = suite('faults/plugin-handling');

const RETRY = { attempts: 2, delayMs: 5, maxDelayMs: 5 };

let running: PipelinesUnderTest | null = null;
handling.after.each(async () => {
  await running?.pipelines.close();
  running = null;
});

/** The pipeline with the faulty handler, and beside it one with a good handler that has nothing to do with it. */
async function start(handler: Readonly<Record<string, unknown>> = {}): Promise<PipelinesUnderTest> {
  running = await startTestPipelines({
    pipelines: [
      {
        name: 'faulty',
        topic: 'faulty',
        handler: { use: testPlugin('faulty-handler'), retry: RETRY, ...handler },
      },
      {
        name: 'neighbour',
        topic: 'neighbour',
        generator: { use: 'interval', options: { everyMs: 10 } },
        handler: { use: testPlugin('slow-handler'), options: { delayMs: 0 } },
      },
    ],
  });
  return running;
}

function order(what: string, key: string): EventInit {
  return { type: 'order', partitionkey: key, data: { do: what } };
}

/** Gives the bad order between good ones, and waits until all have met their fate. */
async function fateOf(what: string, { pipelines, znodes }: PipelinesUnderTest, attempts = 2): Promise<DeadLetter> {
  await pipelines.publish('faulty', [order('ok', 'good'), order(what, 'bad'), order('ok', 'good'), order('ok', 'bad')]);
  await eventually(() => {
    const [faulty] = pipelines.status().pipelines;
    return faulty?.handled === 3 && faulty.deadLetters === 1 && faulty.inFlight === 0;
  });
  assert.equal(znodes.json('/handled/faulty'), { good: 2, bad: 1 });
  const before = pipelines.status().pipelines[1]?.handled ?? 0;
  await eventually(() => (pipelines.status().pipelines[1]?.handled ?? 0) > before);
  assert.is(pipelines.status().pipelines[1]?.deadLetters, 0);
  const [letter] = pipelines.deadLetters('faulty');
  assert.ok(letter);
  assert.equal([letter.attempts, letter.cause.plugin], [attempts, 'faulty']);
  return letter;
}

handling('a handler that throws', async () => {
  const { cause } = await fateOf('throw', await start());
  assert.match(cause.message, /plugin faulty failed in handler .*: RangeError: told to throw/);
});

handling('an event whose data are too deep for a thread is a dead letter that says so; others go on', async () => {
  const { pipelines } = await start();
  const deep: unknown = JSON.parse(`${'['.repeat(20_000)}${']'.repeat(20_000)}`);
  await pipelines.publish('faulty', [{ type: 'order', partitionkey: 'deep', data: deep }, order('ok', 'good')]);
  const letter = await eventually(() => pipelines.deadLetters('faulty')[0]);
  assert.match(letter?.cause.message ?? '', /cannot be sent to a handler thread: their data is nested too deeply/);
  await eventually(() => pipelines.status().pipelines[0]?.handled === 1);
});

handling('a handler that throws, inline', async () => {
  const { cause } = await fateOf('throw', await start({ threads: 0 }));
  assert.match(cause.message, /told to throw/);
});

handling('a handler that hangs', async () => {
  const { cause } = await fateOf('hang', await start({ timeoutMs: 1000 }));
  assert.match(cause.message, /took longer than 1000 ms; its thread was ended/);
});

handling('a handler that exhausts memory', async () => {
  const { cause } = await fateOf('eat', await start({ memoryMiB: 32 }));
  assert.match(cause.message, /used more than 32 MiB; its thread was ended/);
});

handling('a handler that ends its thread', async () => {
  const { cause } = await fateOf('exit', await start());
  assert.match(cause.message, /ended its own thread with exit code 7/);
});

handling('a handler that returns nonsense', async () => {
  const { cause } = await fateOf('nonsense', await start(), 1);
  assert.match(cause.message, /znodes\[0\]\.path: not a valid znode path/);
});

handling('a handler that says that no attempt can help', async () => {
  const { pipelines, znodes } = await start({ retry: { ...RETRY, attempts: 5 } });
  await pipelines.publish('faulty', [order('never', 'bad'), order('ok', 'bad')]);
  await eventually(() => pipelines.status().pipelines[0]?.handled === 1);
  const [letter] = pipelines.deadLetters('faulty');
  assert.is(letter?.attempts, 1);
  assert.match(letter?.cause.message ?? '', /NonRetryableError: told never to do it/);
  assert.equal(znodes.json('/handled/faulty'), { bad: 1 });
});

handling('a handler that leaks outside its heap: its thread is replaced, named, and no event is to blame', async () => {
  const { pipelines, znodes, lines } = await start({ memoryMiB: 32, batchMax: 1 });
  await pipelines.publish(
    'faulty',
    Array.from({ length: 20 }, () => order('leak', 'k')),
  );
  await eventually(() => pipelines.status().pipelines[0]?.handled === 20);
  const [status] = pipelines.status().pipelines;
  assert.equal([status?.deadLetters, status?.retried], [0, 0]);
  assert.ok((status?.threadRestarts ?? 0) > 0);
  assert.ok(
    lines.some((line) => /faulty handler \S+: a handler thread .* used more than 32 MiB outside its heap/.test(line)),
  );
  assert.equal(znodes.json('/handled/faulty'), { k: 20 });
});

handling('after a thread died, its events are handled on another one', async () => {
  const { pipelines, znodes } = await start();
  await pipelines.publish('faulty', [order('ok', 'a')]);
  await eventually(() => pipelines.status().pipelines[0]?.handled === 1);
  await pipelines.publish('faulty', [order('exit', 'bad'), order('ok', 'b')]);
  await eventually(() => pipelines.status().pipelines[0]?.handled === 2);
  const threads = znodes.paths.filter((path) => path.startsWith('/threads/faulty/'));
  assert.is(threads.length, 2);
  assert.ok((pipelines.status().pipelines[0]?.threadRestarts ?? 0) >= 1);
});

for (const threads of [1, 0]) {
  const where = threads === 0 ? 'inline' : 'on a thread';
  handling(
    `each event has the whole timeout for itself, ${where}: a long batch of slow ones is handled once`,
    async () => {
      const { pipelines, znodes } = await start({ threads, timeoutMs: 2000 });
      await pipelines.publish(
        'faulty',
        Array.from({ length: 8 }, () => order('late', 'k')),
      );
      await eventually(() => pipelines.status().pipelines[0]?.handled === 8);
      const [status] = pipelines.status().pipelines;
      assert.equal([status?.retried, status?.deadLetters, status?.threadRestarts], [0, 0, 0]);
      assert.equal(znodes.json('/handled/faulty'), { k: 8 });
    },
  );
}

handling('an answer that comes after the timeout changes nothing', async () => {
  lateAnswers.length = 0;
  const { pipelines, znodes } = await start({ threads: 0, timeoutMs: 50 });
  await pipelines.publish('faulty', [order('late', 'k')]);
  await eventually(() => pipelines.status().pipelines[0]?.deadLetters === 1);
  assert.match(pipelines.deadLetters('faulty')[0]?.cause.message ?? '', /took longer than 50 ms/);
  await eventually(() => lateAnswers.length === 2);
  await pipelines.publish('faulty', [order('ok', 'k')]);
  await eventually(() => pipelines.status().pipelines[0]?.handled === 1);
  assert.equal(znodes.json('/handled/faulty'), { k: 1 });
});

handling(
  'a call that outlasts its timeout twice loses its thread, has no effect, and the next event runs on another',
  async () => {
    const { pipelines, znodes } = await start({ threads: 1, timeoutMs: 100 });
    await pipelines.publish('faulty', [order('deaf', 'k')]);
    await eventually(() => pipelines.status().pipelines[0]?.deadLetters === 1);
    assert.match(pipelines.deadLetters('faulty')[0]?.cause.message ?? '', /took longer than 100 ms/);
    await pipelines.publish('faulty', [order('ok', 'k')]);
    await eventually(() => pipelines.status().pipelines[0]?.handled === 1);
    assert.equal(znodes.json('/handled/faulty'), { k: 1 });
    assert.ok((pipelines.status().pipelines[0]?.threadRestarts ?? 0) >= 2);
  },
);

handling('a call that ends at its signal keeps its thread, and its neighbors run once', async () => {
  const { pipelines, znodes } = await start({ timeoutMs: 2000, concurrency: 4, retry: { attempts: 1 } });
  await pipelines.publish('faulty', [order('wait', 'slow'), order('ok', 'a'), order('ok', 'b')]);
  await eventually(() => pipelines.status().pipelines[0]?.handled === 2);
  await eventually(
    () => pipelines.status().pipelines[0]?.deadLetters === 1 && pipelines.status().pipelines[0]?.running === 0,
  );
  const [status] = pipelines.status().pipelines;
  assert.equal([status?.calls, status?.threadRestarts, znodes.json('/handled/faulty')], [3, 0, { a: 1, b: 1 }]);
});

for (const what of ['hang', 'exit']) {
  handling(`an event that ends its thread (${what}) costs its running neighbors no attempt`, async () => {
    const { pipelines, znodes } = await start({ timeoutMs: 1500, concurrency: 4, retry: { attempts: 1 } });
    await pipelines.publish('faulty', [order('late', 'a'), order('late', 'b'), order(what, 'bad')]);
    await eventually(() => pipelines.status().pipelines[0]?.handled === 2);
    const [status] = pipelines.status().pipelines;
    assert.equal([status?.retried, status?.deadLetters, znodes.json('/handled/faulty')], [0, 1, { a: 1, b: 1 }]);
  });
}

handling('a few slow events spread over all threads, even after many instant ones', async () => {
  const { pipelines, znodes } = await start({ threads: 3 });
  await pipelines.publish(
    'faulty',
    Array.from({ length: 300 }, (_, key) => order('nothing', `k${key}`)),
  );
  await eventually(() => pipelines.status().pipelines[0]?.handled === 300);
  await pipelines.publish(
    'faulty',
    Array.from({ length: 6 }, (_, key) => order('late', `k${key}`)),
  );
  await eventually(() => pipelines.status().pipelines[0]?.handled === 306);
  assert.is(znodes.paths.filter((path) => path.startsWith('/threads/faulty/')).length, 3);
});

handling('a rejection that nothing awaits is logged, and the thread continues', async () => {
  const { pipelines, lines } = await start();
  await pipelines.publish('faulty', [order('stray', 'a'), order('late', 'b')]);
  await eventually(() => pipelines.status().pipelines[0]?.handled === 2);
  assert.ok(lines.some((line) => /nothing awaited it: forgotten/.test(line)));
  assert.is(pipelines.status().pipelines[0]?.threadRestarts, 0);
});

handling('events of a key keep their order through a retry', async () => {
  const { pipelines, znodes } = await start({ retry: { ...RETRY, attempts: 1 } });
  await pipelines.publish('faulty', [
    { ...order('ok', 'k'), id: 'first' },
    { ...order('throw', 'k'), id: 'bad' },
    { ...order('ok', 'k'), id: 'last' },
  ]);
  await eventually(() => pipelines.status().pipelines[0]?.handled === 2);
  assert.is(znodes.text('/last/faulty'), 'last');
});

handling.run();
