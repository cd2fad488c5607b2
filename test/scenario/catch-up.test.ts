/** What `catchUp` waits for, what it leaves out, and when it rejects. */

import { connectRuntime } from 'threadkeeper/client';
import { defineHandler, NonRetryableError, RetryLaterError, UnavailableError } from 'threadkeeper/plugin';
import { definePipeline } from 'threadkeeper/streams';
import { type TestTopology, testTopology } from 'threadkeeper/testing';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/catch-up');

const HOUR_MS = 3_600_000;
const PARKED = /pipeline totals is blocked by a parked event.*events release totals/;
const cleanups: (() => unknown)[] = [];
const log = (): void => {};
const order = (partitionkey: string, more = {}) => ({ type: 'order', partitionkey, ...more });
const postponed = (ms: number) => new RetryLaterError('too early', ms, { usesAttempt: false });

t.after.each(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** Counts the orders of each key. @param errorOf  what a call throws, if anything */
function totals(errorOf: (key: string) => unknown, settings = {}) {
  const handled: string[] = [];
  const use = defineHandler({
    name: 'totals',
    create: () => ({
      handle({ partitionkey: key = '' }) {
        const error = errorOf(key);
        if (error) throw error;
        handled.push(key);
      },
    }),
  });
  return { handled, pipelines: [{ name: 'totals', topic: 'totals', handler: { use, threads: 0, ...settings } }] };
}

const KINDS = {
  'on log': { propagator: 'log', settings: {} },
  'in memory': { propagator: 'memory', settings: {} },
  'with priorities': { propagator: 'log', settings: { priorities: true } },
};

for (const [kind, { propagator, settings }] of Object.entries(KINDS)) {
  async function open(errorOf: (key: string) => unknown, more = {}) {
    const { handled, pipelines } = totals(errorOf, { ...settings, ...more });
    const topology = await testTopology(unchecked({ pipelines: pipelines.map((one) => ({ ...one, propagator })) }));
    cleanups.push(() => topology.close());
    return { topology, handled };
  }

  for (const error of [new Error('down'), new UnavailableError('down'), new RetryLaterError('busy', 20_000)])
    t(`${kind}, it waits through the retries after a ${error.name}`, async () => {
      let backAtMs = Infinity;
      const { topology, handled } = await open(() => topology.clock.now() < backAtMs && error);
      backAtMs = topology.clock.now() + 30_000;
      await topology.publish('totals', [order('ada'), order('ada'), order('bob')]);
      await topology.catchUp('totals');
      assert.equal(handled.toSorted(), ['ada', 'ada', 'bob']);
    });

  t(`${kind}, an event that stays broken is finished as a dead letter`, async () => {
    const { topology } = await open(() => new Error('broken'));
    await topology.publish('totals', order('ada'));
    await topology.catchUp('totals');
    assert.is(topology.deadLetters().length, 1);
  });

  for (const ms of [200, 24 * HOUR_MS])
    t(
      `${kind}, it leaves out delayed events, a wait of ${ms} ms without an attempt, and what is behind it`,
      async () => {
        let failures = 8;
        const errorOf = (key: string) => (key === 'early' ? postponed(ms) : failures-- > 0 && new Error('down'));
        const { topology, handled } = await open(errorOf);
        const notbefore = new Date(topology.clock.now() + HOUR_MS).toISOString();
        await topology.publish('totals', [order('early'), order('early'), order('eve', { notbefore }), order('ada')]);
        await topology.catchUp('totals', { timeoutMs: HOUR_MS / 2 });
        assert.equal(handled, ['ada']);
      },
    );

  for (const onPoison of ['park', 'stop'])
    t(`${kind}, it rejects for an event that ${onPoison} holds`, async () => {
      const { topology } = await open(() => new NonRetryableError('broken'), { onPoison });
      await topology.publish('totals', [order('ada'), order('ada')]);
      await assert.rejects(topology.catchUp('totals', { timeoutMs: HOUR_MS }), PARKED);
    });

  t(`${kind}, it rejects for a retry in a paused pipeline`, async () => {
    const { topology } = await open(() => new RetryLaterError('busy', 20_000));
    await topology.publish('totals', order('ada'));
    await topology.pause('totals');
    await assert.rejects(topology.catchUp('totals', { timeoutMs: HOUR_MS }), /is paused, and has events left/);
  });
}

/** Counts the orders that pass a call, one call at a time. Ada's call fails at first, and the key `early` waits for a minute. */
async function openStream() {
  let failures = 3;
  const passed: string[] = [];
  const stream = definePipeline('totals', (from) => {
    const call = async (_: unknown, { key }: { readonly key: unknown }) => {
      if (key === 'early' && topology.clock.elapsedMs() < 60_000) throw postponed(60_000);
      if (key === 'ada' && failures-- > 0) throw new Error('down');
      return String(key);
    };
    from('totals')
      .mapAsync(call, { concurrency: 1 })
      .tap((key) => void passed.push(key))
      .window({ tumbling: { sizeMs: HOUR_MS } })
      .aggregate({ count: { by: 'count' } })
      .to('counts');
  });
  const topology: TestTopology = await testTopology({ handlers: [stream], realWaitMs: 0 });
  cleanups.push(() => topology.close());
  return { topology, passed };
}

t('in a stream, it waits through the retries of a call, and leaves out a postponed one and all behind it', async () => {
  const { topology, passed } = await openStream();
  await topology.publish('totals', [order('ada'), order('early'), ...Array(3000).fill(order('early'))]);
  await topology.catchUp('totals');
  assert.equal(passed, ['ada']);
});

t("advanceTime waits for a stream's postponed call, whose event would be late", async () => {
  const { topology } = await openStream();
  await topology.publish('totals', order('early', { time: '2020-01-01T00:00:00Z' }));
  await topology.advanceTime('totals', '2020-01-02T00:00:00Z');
  assert.equal([topology.events('counts').length, topology.deadLetters().length], [1, 0]);
});

/** These waits never end, so `catchUp` would time out. */
for (const ms of [200, 24 * HOUR_MS]) {
  const call = async (_: unknown, { key }: { readonly key: unknown }) => {
    if (key === 'early') throw postponed(ms);
    return String(key);
  };
  const open = async (options: unknown) => {
    const topology = await testTopology({ realWaitMs: 0, ...unchecked<object>(options) });
    cleanups.push(() => topology.close());
    return topology;
  };
  const at = (key: string, hours: number) => order(key, { time: new Date(Date.UTC(2020, 0, 1, hours)).toISOString() });
  const WITHIN = { timeoutMs: 60_000 };

  t(
    `after operators, it waits through retries, and leaves out a wait of ${ms} ms and the batches behind it`,
    async () => {
      let failures = 3;
      const errorOf = (key: string) => (key === 'early' ? postponed(ms) : failures-- > 0 && new Error('down'));
      const { handled, pipelines } = totals(errorOf);
      const topology = await open({ pipelines: pipelines.map((one) => ({ ...one, operators: [{ use: 'dedupe' }] })) });
      await topology.publish('totals', [order('ada'), ...Array.from({ length: 3000 }, () => order('early'))]);
      await topology.catchUp('totals', WITHIN);
      assert.equal(handled, ['ada']);
    },
  );

  t(`in a merge, it leaves out a wait of ${ms} ms, and the events that the merge has left`, async () => {
    const passed: string[] = [];
    const stream = definePipeline('totals', (from) => {
      from('a')
        .mapAsync(call, { concurrency: 1 })
        .merge(from('b').mapAsync(call))
        .tap((key) => void passed.push(key))
        .to('out');
    });
    const topology = await open({ handlers: [stream] });
    await topology.publish('b', at('ada', 0));
    await topology.publish('a', Array(20_000).fill(at('early', 1)));
    await topology.catchUp('totals', WITHIN);
    assert.equal(passed, ['ada']);
  });

  t(`it leaves out what a merge holds back for a feeder with a wait of ${ms} ms`, async () => {
    const feeder = definePipeline('feeder', (from) => void from('in').mapAsync(call).to('a'));
    const stream = definePipeline('totals', (from) => void from('a').merge(from('b')).to('out'));
    const topology = await open({ handlers: [feeder, stream] });
    await topology.publish('in', at('early', 1));
    await topology.publish('b', at('ada', 2));
    await topology.catchUp('totals', WITHIN);
    assert.equal(topology.events('out'), []);
  });

  t(`it leaves out held windows behind a wait of ${ms} ms`, async () => {
    const feeder = definePipeline('feeder', (from) => void from('in').to('totals'));
    const stream = definePipeline('totals', (from) => {
      const hours = from('totals')
        .mapAsync(call, { concurrency: 1 })
        .window({ tumbling: { sizeMs: HOUR_MS } });
      hours.aggregate({ count: { by: 'count' } }).to('counts');
    });
    const topology = await open({ handlers: [feeder, stream], topics: { in: { partitions: 4 } } });
    await topology.publish('in', [at('ada', 0), at('ada', 5), at('early', 0)]);
    await topology.catchUp('feeder');
    await topology.catchUp('totals', WITHIN);
    assert.equal(topology.events('counts'), []);
  });
}

for (const priorities of [false, true])
  t(`after a restart, it still tells a stored retry from a stored wait (priorities: ${priorities})`, async () => {
    const folder = makeTemporaryDirectory('catch-up');
    cleanups.push(() => folder.remove());
    const errorOf = (key: string) => (key === 'early' ? postponed(HOUR_MS) : new Error('down'));
    const { pipelines } = totals(errorOf, { priorities, retry: { delayMs: HOUR_MS, maxDelayMs: HOUR_MS } });
    const config = { ensemble: { dataDir: folder.path, replicas: 1, clientPort: null }, propagator: 'log', pipelines };
    const first = await start({ config: unchecked(config), log });
    await first.publish('totals', [order('early'), order('ada')]);
    await eventually(async () => {
      const { retrying, stored } = await first.statusOf('totals');
      return retrying === 2 && stored === 2;
    });
    await first.stop();

    const second = await start({ config: unchecked(config), log });
    cleanups.push(() => second.close());
    await assert.rejects(second.catchUp('totals', { timeoutMs: 500 }), /has not caught up/);
    await second.cancel('totals', { key: 'ada' });
    await second.catchUp('totals');
  });

t('a timeout and a signal end the wait, also from another process, and wrong options are refused', async () => {
  const [port] = await findFreePorts(1);
  const { pipelines } = totals(() => new UnavailableError('down'));
  const ensemble = { inMemory: true, replicas: 1, clientPort: 0, ui: { port } };
  const runtime = await start({ config: unchecked({ ensemble, propagator: 'log', pipelines }), log });
  const remote = await connectRuntime(`http://127.0.0.1:${port}`, { log });
  cleanups.push(
    () => runtime.close(),
    () => remote.close(),
  );
  await runtime.publish('totals', order('ada'));
  for (const app of [runtime, remote]) {
    const late = await app.catchUp('totals', { timeoutMs: 50 }).catch(String);
    assert.is(late, 'TimeoutError: pipeline totals has not caught up within 50 ms');
    const leaving = new AbortController();
    const waiting = app.catchUp('totals', { signal: leaving.signal });
    leaving.abort(new Error('gone'));
    await assert.rejects(waiting, /gone/);
    await assert.rejects(app.catchUp('totals', unchecked({ timeout: 5 })), /no option "timeout"/);
    await assert.rejects(app.catchUp('totals', { timeoutMs: -1 }), /expected a timeoutMs above 0/);
  }
  // The stop would wait for an event in memory.
  await runtime.cancel('totals', { key: 'ada' });
});

t.run();
