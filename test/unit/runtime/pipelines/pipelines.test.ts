import { setImmediate as nextTurn } from 'node:timers/promises';
import { defineHandler } from 'threadkeeper/plugin';
import { ConfigError } from '../../../../core/kit/errors.ts';
import { eventually } from '../../../support/eventually.ts';
import { type PipelinesUnderTest, startTestPipelines, testPlugin } from '../../../support/pipelines.ts';
import { counts } from '../../../support/plugins/burst-generator.ts';
import { assert, suite } from '../../../support/suite.ts';

const pipelines = suite('runtime/pipeline/pipelines');

let running: PipelinesUnderTest | null = null;
pipelines.after.each(async () => {
  await running?.pipelines.close();
  running = null;
});

async function start(config: unknown): Promise<PipelinesUnderTest> {
  running = await startTestPipelines(config);
  return running;
}

const AGGREGATE = { use: 'znode-aggregate', options: { root: '/sum', value: 'data.index' } };

function burst(count: number, keys = 1): unknown {
  return { use: testPlugin('burst-generator'), options: { count, keys } };
}

pipelines('a drain that runs out of time tells a backlog from a handler that hangs', async () => {
  for (const [passing, line] of [
    [0, /its handler did not finish within 50 ms/],
    [2, /it handled 2 events in 50 ms, but more are left/],
  ] as const) {
    const gates: (() => void)[] = [];
    let left = passing;
    const handleBatch = () =>
      gates.length > 0 && --left > 0 ? undefined : new Promise<undefined>((open) => gates.push(() => open(undefined)));
    const use = defineHandler({ name: 'gated', create: () => ({ handleBatch }) });
    const run = await start({ pipelines: [{ name: 'p', topic: 't', handler: { use, threads: 0, batchMax: 1 } }] });
    await run.pipelines.publish(
      't',
      Array.from({ length: 3 }, () => ({ type: 'x' })),
    );
    await eventually(() => gates.length > 0);
    const draining = run.pipelines.drain(undefined, { withinMs: 50 });
    // Within this turn, so before the time can run out.
    while (run.pipelines.status().pipelines[0]?.state !== 'draining') await Promise.resolve();
    if (passing > 0) gates[0]?.();
    assert.is(await draining, false);
    assert.match(run.lines.join('\n'), line);
    for (const open of gates) open();
    await run.pipelines.close();
  }
});

pipelines('twenty pipelines drain and close without a warning about listeners', async () => {
  const warnings: string[] = [];
  const onWarning = ({ message }: Error): void => void warnings.push(message);
  process.on('warning', onWarning);
  const flows = Array.from({ length: 20 }, (_, index) => {
    return { name: `p${index}`, topic: `t${index}`, generator: burst(1), handler: { use: 'log', threads: 0 } };
  });
  const { pipelines: all } = await start({ pipelines: flows });
  await all.drain();
  await all.close();
  await nextTurn();
  process.off('warning', onWarning);
  assert.equal(warnings, []);
});

pipelines('events flow from generator to znode and observer, and a drain waits for the last', async () => {
  const { pipelines: all, znodes } = await start({
    pipelines: [{ name: 'p', topic: 't', generator: burst(500, 7), handler: AGGREGATE }],
  });
  const seen: string[] = [];
  all.events('t').subscribe(({ id }) => seen.push(id));
  await eventually(() => all.status().pipelines[0]?.generator === 'ended');
  await all.drain();
  const { count, sum } = znodes.json('/sum/total') as { readonly count: number; readonly sum: number };
  assert.equal([count, sum], [500, (499 * 500) / 2]);
  await all.close();
  assert.equal(
    seen,
    Array.from({ length: 500 }, (_, index) => String(index)),
  );
  const [status] = all.status().pipelines;
  assert.equal([status?.generated, status?.handled, status?.inFlight, status?.deadLetters], [500, 500, 0, 0]);
});

pipelines('any number of pipelines drains and closes without warnings of Node.js', async () => {
  const warnings: string[] = [];
  const onWarning = ({ message }: Error): void => void warnings.push(message);
  process.on('warning', onWarning);
  const { pipelines: all } = await start({
    pipelines: Array.from({ length: 20 }, (_, index) => ({
      name: `p${index}`,
      topic: `t${index}`,
      generator: burst(5),
      handler: { use: 'znode-aggregate', options: { root: `/sum/${index}` }, threads: 0 },
    })),
  });
  assert.ok(await all.drain());
  await all.close();
  // Node.js emits warnings in a later turn.
  await nextTurn();
  process.off('warning', onWarning);
  assert.equal(warnings, []);
});

pipelines('a slow handler stops its generator: the limits for events in progress hold', async () => {
  counts.yielded = 0;
  const { pipelines: all } = await start({
    pipelines: [
      {
        name: 'p',
        topic: 't',
        generator: burst(5000),
        propagator: { use: 'memory', options: { capacity: 40 } },
        handler: { use: testPlugin('slow-handler'), options: { delayMs: 20 }, threads: 1, batchMax: 5 },
        inFlightMax: 10,
      },
    ],
  });
  let worst = 0;
  const statusOf = () => all.status().pipelines[0];
  await eventually(() => {
    const { inFlight = 0, handled = 0 } = statusOf() ?? {};
    assert.ok(inFlight <= 10, `${inFlight} in flight`);
    worst = Math.max(worst, counts.yielded - handled);
    return handled >= 100;
  });
  // 40 in the topic, 1 offered by the generator, and 1 that was settled but not counted yet.
  assert.ok(worst <= 50, `${worst} events ahead of the handler`);
});

pipelines('two pipelines of one topic each get every event', async () => {
  const { pipelines: all, znodes } = await start({
    pipelines: [
      { name: 'a', topic: 't', generator: burst(50), handler: { ...AGGREGATE, threads: 0 } },
      { name: 'b', topic: 't', handler: { use: testPlugin('slow-handler'), options: { delayMs: 0 }, threads: 0 } },
    ],
  });
  await eventually(() => all.status().pipelines.every(({ handled }) => handled === 50));
  assert.equal(znodes.json('/slow/b'), { count: 50 });
  assert.is((znodes.json('/sum/total') as { readonly count: number }).count, 50);
});

pipelines('events published from outside are checked before any is published', async () => {
  const { pipelines: all, znodes } = await start({
    pipelines: [{ name: 'p', topic: 't', handler: { ...AGGREGATE, threads: 0 } }],
  });
  await assert.rejects(all.publish('t', [{ type: 'ok', data: { index: 1 } }, { type: '' }]), /not a CloudEvent/);
  await assert.rejects(all.publish('u', [{ type: 'ok' }]), /no pipeline has the topic u \(topics: t\)/);
  await all.publish('t', [{ type: 'ok', data: { index: 4 } }]);
  await all.drain();
  assert.is((znodes.json('/sum/total') as { readonly sum: number }).sum, 4);
});

pipelines('a pipeline waits while the ensemble is unavailable, and counts nothing twice', async () => {
  const { pipelines: all, znodes } = await start({
    pipelines: [
      { name: 'p', topic: 't', generator: burst(300, 3), handler: { ...AGGREGATE, threads: 0, batchMax: 20 } },
    ],
  });
  znodes.faultOf = (commit) => (commit % 3 === 0 ? 'reply lost' : commit % 3 === 1 ? 'request lost' : 'none');
  await eventually(() => all.status().pipelines[0]?.handled === 300);
  assert.is((znodes.json('/sum/total') as { readonly count: number }).count, 300);
});

pipelines(
  'on four threads that fail now and then, no event overtakes another of its key, and each is handled once',
  async () => {
    const keys = 9;
    const { pipelines: all, znodes } = await start({
      pipelines: [
        {
          name: 'p',
          topic: 't',
          generator: burst(900, keys),
          handler: {
            use: testPlugin('flaky-handler'),
            threads: 4,
            batchMax: 7,
            concurrency: 3,
            retry: { attempts: 100, delayMs: 1, maxDelayMs: 3 },
          },
        },
        { name: 'after', topic: 'done', handler: { ...AGGREGATE, threads: 0 } },
      ],
    });
    await eventually(() => all.status().pipelines.every(({ handled }) => handled === 900));
    assert.ok((all.status().pipelines[0]?.retried ?? 0) > 0, 'nothing was retried');
    for (let key = 0; key < keys; key += 1) {
      const written = (znodes.history.get(`/order/k${key}`) ?? []).map(Number);
      assert.equal(
        written,
        [...new Set(written)].sort((a, b) => a - b),
        `key k${key}`,
      );
      assert.is(written.at(-1), 900 - keys + key);
    }
    assert.equal(znodes.json('/order-count'), { count: 900 });
    const { count, sum } = znodes.json('/sum/total') as { readonly count: number; readonly sum: number };
    assert.equal([count, sum], [900, (899 * 900) / 2]);
  },
);

pipelines('an event emitted to an unknown topic fails its handler before anything is applied', async () => {
  const { pipelines: all, znodes } = await start({
    pipelines: [
      {
        name: 'p',
        topic: 't',
        generator: burst(1),
        handler: { use: testPlugin('flaky-handler'), threads: 0, retry: { attempts: 1 } },
      },
    ],
  });
  await eventually(() => all.status().pipelines[0]?.deadLetters === 1);
  assert.match(all.deadLetters()[0]?.cause.message ?? '', /no pipeline has the topic done/);
  assert.equal(znodes.paths, []);
});

pipelines('unknown steps and invalid options are configuration errors, reported together', async () => {
  const error = await assert.rejects(
    startTestPipelines({
      pipelines: [
        {
          name: 'p',
          topic: 't',
          generator: { use: 'replya' },
          handler: { use: 'znode-aggregate', options: { rot: 1 } },
        },
        { name: 'q', topic: 'u', generator: { use: 'interval', options: { everyMs: 0 } } },
      ],
    }),
    ConfigError,
  );
  assert.equal(
    error.problems.map(({ key, found }) => `${key} ${found}`),
    [
      'pipelines[0].generator.use "replya"',
      'pipelines[0].handler.options.rot the unknown key rot',
      'pipelines[0].handler.options.root nothing',
      'pipelines[1].generator.options.everyMs 0',
    ],
  );
  assert.match(error.message, /did you mean replay\?/);
});

pipelines('options that cannot be sent to a pool thread are refused with a way out', async () => {
  for (const [value, message] of [
    [() => 1, /options.extra.0: .*threads: 0 runs it inline.*a function/],
    [Buffer.from('a'), /options.extra.0: .*an instance of Buffer/],
    [new Map([['eu', new (class Prices {})()]]), /options.extra.0.0.1: .*an instance of Prices/],
  ] as const) {
    const handler = { use: testPlugin('slow-handler'), options: { delayMs: 1, since: new Date(), extra: [value] } };
    const starting = startTestPipelines({ pipelines: [{ name: 'p', topic: 't', handler }] });
    assert.match((await assert.rejects(starting, ConfigError)).message, message);
  }
});

pipelines.run();
