/**
 * Configurations that change while events flow, with a real ensemble and the durable log: nothing lost, nothing handled twice, and
 * who does not differ does not notice.
 */

import type { Configuration } from '../../runtime/app/config/configuration.ts';
import type { PipelineStatus, Runtime } from '../../runtime/app/index.ts';
import type { Client } from '../../runtime/client/index.ts';
import { eventually } from '../support/eventually.ts';
import { testPlugin } from '../support/pipelines.ts';
import { interference } from '../support/plugins/interfering-handler.ts';
import { resetScript, script } from '../support/plugins/scripted-handler.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/config reload');

const LOG = { use: 'log', options: { partitions: 3 } };
const APPLIED = '/threadkeeper/config/applied';

const directory = makeTemporaryDirectory('config-reload');
t.after(() => directory.remove());

let runtime: Runtime | null = null;
t.before.each(() => resetScript());
t.after.each(async () => {
  await runtime?.close();
  runtime = null;
  interference.act = async () => {};
});

const lines: string[] = [];
/** One replica starts sooner, and what a client has written there, the runtime reads at once. */
const ENSEMBLE = { inMemory: true, clientPort: 0, replicas: 1 };

async function begin(content: Configuration): Promise<Runtime> {
  lines.length = 0;
  runtime = await start({
    config: { ...content, ensemble: { ...ENSEMBLE, ...content.ensemble } },
    log: (_level, text) => void lines.push(text),
  });
  return runtime;
}

function apply(to: Runtime, content: Configuration) {
  const ensemble = { ...ENSEMBLE, ...content.ensemble };
  return to.liveConfig.apply({ content: { ...content, ensemble } });
}

function statusOf(of: Runtime, name: string): PipelineStatus {
  const status = of.pipelines.status().pipelines.find((one) => one.name === name);
  assert.ok(status);
  return status;
}

/** Sees what was committed before. */
async function json(client: Client, path: string): Promise<unknown> {
  await client.sync(path);
  const { data } = await client.getData(path);
  return JSON.parse(data?.toString() ?? 'null');
}

function counting(count: number, keys = 7) {
  return { use: testPlugin('counting-generator'), options: { count, keys } };
}

const MANY = 1_000_000;
const RELOADS = 4;
const PATIENCE = { withinMs: 250_000 };

t(
  'a pipeline that changes again and again under load handles each event once, and one beside it flows without a pause',
  async () => {
    const relay = (batchMax: number) => ({ use: testPlugin('relay-handler'), threads: batchMax % 2, batchMax });
    const changing = { name: 'changing', topic: 'in', generator: counting(MANY), propagator: LOG };
    const steady = {
      name: 'steady',
      topic: 'beat',
      generator: { use: 'interval', options: { everyMs: 5 } },
      propagator: LOG,
      handler: { use: testPlugin('idle-handler'), threads: 0 },
    };
    const out = { name: 'out', topic: 'out', propagator: LOG };
    // On a disk, as who needs it has it.
    const ensemble = { inMemory: false, dataDir: directory.path };
    const run = await begin({ pipelines: [{ ...changing, handler: relay(100) }, steady, out], ensemble });
    for (let reload = 1; reload <= RELOADS; reload += 1) {
      const [before, steadyBefore] = [statusOf(run, 'changing').handled, statusOf(run, 'steady').handled];
      await eventually(() => statusOf(run, 'changing').handled > before);
      const generator = { ...counting(MANY), options: { count: MANY, keys: 7, batch: 10 + reload } };
      const { untouched, changed } = await apply(run, {
        pipelines: [{ ...changing, generator, handler: relay(50 + reload) }, out, steady],
        ensemble,
      });
      assert.equal([untouched, changed], [['out', 'steady'], true]);
      await eventually(() => statusOf(run, 'steady').handled > steadyBefore);
      assert.is(statusOf(run, 'steady').generator, 'running');
    }
    assert.ok(await run.pipelines.drain('changing', PATIENCE));
    const { generated, handled, fenced } = statusOf(run, 'changing');
    assert.equal([handled, fenced], [generated, 0]);
    const client = run.client({ retry: { type: 'untilElapsed', elapsedMsMax: 30_000 } });
    assert.equal(await json(client, '/relayed'), { count: generated, sum: (generated * (generated - 1)) / 2 });
    const passed = run.pipelines.status().topics.find(({ name }) => name === 'out');
    assert.is(passed?.published, generated);
  },
);

t('while new stages are being made, however long that takes, other pipelines flow', async () => {
  const handler = (batch: string) => ({ use: testPlugin('interfering-handler'), threads: 0, options: { batch } });
  const steady = {
    name: 'steady',
    topic: 'beat',
    generator: { use: 'interval', options: { everyMs: 5 } },
    handler: { use: testPlugin('idle-handler'), threads: 0 },
  };
  const content = (batch: string) => ({ pipelines: [steady, { name: 'p', topic: 'in', handler: handler(batch) }] });
  const run = await begin(content('x'));
  let beatsMeanwhile = 0;
  interference.act = async () => {
    const before = statusOf(run, 'steady').handled;
    await eventually(() => statusOf(run, 'steady').handled >= before + 20);
    beatsMeanwhile = statusOf(run, 'steady').handled - before;
  };
  await apply(run, content('y'));
  assert.ok(beatsMeanwhile >= 20);
});

t(
  'a reload while the leader dies loses nothing and handles nothing twice, whether it succeeds or is taken back',
  async () => {
    const pipeline = (inFlightMax: number) => ({
      name: 'p',
      topic: 'in',
      generator: counting(MANY),
      propagator: LOG,
      inFlightMax,
      handler: { use: testPlugin('relay-handler'), threads: 0 },
    });
    const out = { name: 'out', topic: 'out', propagator: LOG };
    const ensemble = { replicas: 3 };
    const run = await begin({ ensemble, pipelines: [pipeline(1), out] });
    for (let inFlightMax = 20; inFlightMax < 23; inFlightMax += 1) {
      // In memory, who comes back has everything from the others: two of three at once would lose it.
      await eventually(async () => {
        const { replicas } = await run.status();
        return replicas.length === 3 && replicas.every(({ role }) => role.active);
      });
      const before = statusOf(run, 'p').handled;
      await eventually(() => statusOf(run, 'p').handled > before);
      const applying = apply(run, { ensemble, pipelines: [pipeline(inFlightMax), out] });
      await run.killReplica('leader');
      const [{ status }] = await Promise.allSettled([applying]);
      const recorded = (await run.liveConfig.history()).length;
      const inForce = run.pipelines.config.pipelines[0]?.inFlightMax;
      assert.is(inForce === inFlightMax, status === 'fulfilled');
      assert.ok(recorded >= 1);
    }
    assert.ok(await run.pipelines.drain('p', PATIENCE));
    const { generated, handled, fenced } = statusOf(run, 'p');
    assert.equal(handled + fenced >= generated, true);
    const client = run.client({ retry: { type: 'untilElapsed', elapsedMsMax: 30_000 } });
    assert.equal(await json(client, '/relayed'), { count: generated, sum: (generated * (generated - 1)) / 2 });
  },
);

t('state of operators goes on where it was, from the change log and in memory', async () => {
  for (const propagator of [LOG, { use: 'memory' }]) {
    const operators = [{ use: testPlugin('counting-operator') }];
    const content = (batchMax: number) => ({
      pipelines: [
        {
          name: 'p',
          topic: 'in',
          propagator,
          operators,
          handler: { use: testPlugin('scripted-handler'), threads: 0, batchMax },
        },
      ],
    });
    const run = await begin(content(10));
    const seen = (from: number) =>
      run.publish(
        'in',
        Array.from({ length: 10 }, (_, index) => ({
          type: 'x',
          id: `${propagator.use}${from + index}`,
          partitionkey: 'k',
        })),
      );
    await seen(0);
    await eventually(() => statusOf(run, 'p').handled === 10);
    await apply(run, content(20));
    await seen(10);
    await eventually(() => statusOf(run, 'p').handled === 20);
    const counts = script.calls.map((id) => Number(id.split('=')[1]));
    assert.equal(
      counts,
      Array.from({ length: 20 }, (_, index) => index + 1),
    );
    await run.close();
    resetScript();
  }
});

t('a new handler that cannot be made keeps the old one, the error is told, and nothing is recorded', async () => {
  const pipeline = { name: 'p', topic: 'in', generator: counting(300), propagator: LOG };
  const run = await begin({
    pipelines: [
      { ...pipeline, handler: { use: testPlugin('relay-handler') } },
      { name: 'out', topic: 'out', propagator: LOG },
    ],
  });
  const broken = { ...pipeline, handler: { use: testPlugin('broken-handler') } };
  await assert.rejects(
    apply(run, { pipelines: [broken, { name: 'out', topic: 'out', propagator: LOG }] }),
    /plugin broken failed in handler broken: no database here/,
  );
  await eventually(() => statusOf(run, 'p').handled === 300);
  const client = run.client();
  assert.equal(await json(client, '/relayed'), { count: 300, sum: (300 * 299) / 2 });
  assert.equal(
    (await run.liveConfig.history()).map(({ number, comment }) => [number, comment]),
    [[1, 'start']],
  );
});

t(
  'retention and compression of a topic change while it is written to; partitions do not, and nothing stops for the question',
  async () => {
    const pipeline = (options: object) => ({
      name: 'p',
      topic: 'in',
      generator: counting(300),
      propagator: { use: 'log', options },
      handler: { use: testPlugin('idle-handler'), threads: 0 },
    });
    const run = await begin({ pipelines: [pipeline({ partitions: 2 })] });
    const { steps } = await apply(run, {
      pipelines: [pipeline({ partitions: 2, retentionMs: 3_600_000, compression: 'gzip' })],
    });
    assert.equal(steps, [{ type: 'change-topic', topic: 'in', keys: ['options.compression', 'options.retentionMs'] }]);
    const [topic] = await run.topics();
    assert.equal([topic?.settings.retentionMs, topic?.settings.compression], [3_600_000, 'gzip']);
    await assert.rejects(
      apply(run, { pipelines: [pipeline({ partitions: 3 })] }),
      /topic in: propagator\.options\.partitions: expected 2, because a reload cannot change it.*found 3/,
    );
    await eventually(() => statusOf(run, 'p').handled === 300);
  },
);

t('a schema holds from the reload on; one that is incompatible refuses the whole reload', async () => {
  const pipelines = [
    { name: 'p', topic: 'in', propagator: LOG, handler: { use: testPlugin('idle-handler'), threads: 0 } },
  ];
  const schemas = (schema: object) => ({ in: { schema } });
  const run = await begin({ pipelines });
  await run.publish('in', [{ type: 'x', data: 'anything' }]);
  // A first schema applies to the backlog too.
  await eventually(() => statusOf(run, 'p').handled === 1);
  await apply(run, { pipelines, schemas: schemas({ type: 'object', required: ['a'] }) });
  await assert.rejects(run.publish('in', [{ type: 'x', data: 'anything' }]), /does not match the schema of topic in/);
  await run.publish('in', [{ type: 'x', data: { a: 1 } }]);
  const other = pipelines.map((pipeline) => ({ ...pipeline, inFlightMax: 7 }));
  await assert.rejects(
    apply(run, { pipelines: other, schemas: schemas({ type: 'object', required: ['a', 'b'] }) }),
    /schemas\.in\.schema: expected a change that is backward compatible/,
  );
  await run.publish('in', [{ type: 'x', data: { a: 2 } }]);
  await eventually(() => statusOf(run, 'p').handled === 3);
  await apply(run, { pipelines });
  await run.publish('in', [{ type: 'x', data: 'anything' }]);
});

t(
  'znodes that are new are made, those that are there stay; settings of the ensemble are told to need a restart',
  async () => {
    const pipelines = [{ name: 'p', topic: 'in', handler: { use: testPlugin('idle-handler'), threads: 0 } }];
    const run = await begin({ pipelines, znodes: { '/config/a': 'one' } });
    const { restart, changed } = await apply(run, {
      pipelines,
      znodes: { '/config/a': 'two', '/config/b': 'new' },
      ensemble: { snapCount: 1234, superDigest: 'super:aGFzaA==' },
    });
    assert.equal([restart, changed], [['ensemble.snapCount', 'ensemble.superDigest'], true]);
    const client = run.client();
    await client.sync('/config');
    const texts = await Promise.all(
      ['/config/a', '/config/b'].map(async (path) => (await client.getData(path)).data?.toString()),
    );
    assert.equal(texts, ['one', 'new']);
    const again = await run.liveConfig.plan({
      content: { pipelines, ensemble: { ...ENSEMBLE, snapCount: 1234 } },
    });
    assert.equal(again.restart, ['ensemble.snapCount']);
  },
);

t('of two who apply at once one wins, and the other is told the number that it lost against', async () => {
  const content = (inFlightMax: number) => ({
    pipelines: [{ name: 'p', topic: 'in', inFlightMax, handler: { use: testPlugin('idle-handler'), threads: 0 } }],
  });
  const run = await begin(content(1));
  const outcomes = await Promise.allSettled([apply(run, content(2)), apply(run, content(3))]);
  assert.equal(
    outcomes.map(({ status }) => status),
    ['fulfilled', 'rejected'],
  );
  const [, lost] = outcomes;
  assert.match(lost?.status === 'rejected' ? String(lost.reason) : '', /configuration 2 is being applied/);
  assert.equal([run.pipelines.config.pipelines[0]?.inFlightMax, (await run.liveConfig.history()).length], [2, 2]);
  // One that was planned before the other was applied.
  await assert.rejects(
    run.liveConfig.apply({ content: content(4) }, { expected: 1 }),
    /configuration 2 was applied since this was planned, against 1/,
  );
});

t('an apply whose znode was changed by somebody else at the last moment is taken back', async () => {
  const content = (inFlightMax: number, batch = 'x') => ({
    pipelines: [
      {
        name: 'p',
        topic: 'in',
        inFlightMax,
        propagator: LOG,
        handler: { use: testPlugin('interfering-handler'), threads: 0, options: { batch } },
      },
    ],
  });
  const run = await begin(content(1));
  const client = run.client();
  interference.act = async () => {
    const { data } = await client.getData(APPLIED);
    await client.setData(APPLIED, data ?? '');
  };
  await assert.rejects(apply(run, content(2, 'y')), /configuration 1 was applied meanwhile/);
  interference.act = async () => {};
  await run.publish('in', [{ type: 'x', id: 'after' }]);
  await eventually(() => statusOf(run, 'p').handled === 1);
  assert.is(run.pipelines.config.pipelines[0]?.inFlightMax, 1);
});

t('a rollback applies an earlier configuration as a new one, and is one step of its own', async () => {
  const content = (inFlightMax: number) => ({
    pipelines: [{ name: 'p', topic: 'in', inFlightMax, handler: { use: testPlugin('idle-handler'), threads: 0 } }],
  });
  const run = await begin(content(1));
  await apply(run, content(2));
  await apply(run, content(3));
  const { number, steps } = await run.liveConfig.rollback(2);
  assert.is(number, 4);
  assert.equal(steps, [
    { type: 'change-pipeline', pipeline: 'p', stages: ['sink'], moves: false, keys: ['inFlightMax'] },
  ]);
  assert.is(run.pipelines.config.pipelines[0]?.inFlightMax, 2);
  const history = await run.liveConfig.history();
  assert.equal(
    history.map(({ number, comment }) => [number, comment]),
    [
      [4, 'rollback to 2'],
      [3, ''],
      [2, ''],
      [1, 'start'],
    ],
  );
  assert.is(history[0]?.digest, history[2]?.digest);
  await assert.rejects(run.liveConfig.rollback(5), /there is no configuration 5 \(kept: 1 to 4\)/);
});

t('secrets are in no znode; a rollback takes them from what runs, or says that nobody has them', async () => {
  const content = (name: string, batchMax: number) => ({
    pipelines: [
      {
        name,
        topic: 'in',
        handler: {
          use: 'webhook',
          threads: 0,
          batchMax,
          options: { url: 'http://me:hunter2@127.0.0.1:9/', headers: { authorization: 'hunter2' } },
        },
      },
    ],
  });
  const run = await begin(content('p', 1));
  await apply(run, content('p', 2));
  const client = run.client();
  const kept = JSON.stringify([await json(client, APPLIED), await json(client, '/threadkeeper/config/history/1')]);
  assert.not.match(kept, /hunter2/);
  assert.match(kept, /\(hidden\)/);
  await run.liveConfig.rollback(1);
  assert.equal(run.pipelines.config.pipelines[0]?.handler?.options, content('p', 1).pipelines[0]?.handler.options);
  await apply(run, content('q', 1));
  await assert.rejects(
    run.liveConfig.rollback(1),
    /was stored without pipelines\.p\.handler\.options\.url, .*authorization/,
  );
});

t('a znode that is no configuration is told by its path, and stops neither the start nor the events', async () => {
  const content = (inFlightMax: number) => ({
    pipelines: [{ name: 'p', topic: 'in', inFlightMax, handler: { use: testPlugin('idle-handler'), threads: 0 } }],
  });
  const run = await begin(content(1));
  const client = run.client();
  for (const garbage of ['{', '[]', '{"number":"x"}', '{"number":1,"hidden":[[1]]}']) {
    await client.setData(APPLIED, garbage);
    await assert.rejects(apply(run, content(2)), new RegExp(`${APPLIED} does not contain`));
  }
  await client.delete(APPLIED);
  assert.is((await apply(run, content(2))).number, 2);
});

t('a reload accepts the number of partitions that a topic has grown to, and no other', async () => {
  const handler = { use: testPlugin('idle-handler'), threads: 0, deadLetter: { topic: 'failed' } };
  const having = (partitions: number) => ({
    pipelines: [{ name: 'p', topic: 'in', propagator: { use: 'log', options: { partitions } }, handler }],
  });
  const run = await begin(having(2));
  await (await run.eventLog()).growTopic('in', 4);
  await assert.rejects(apply(run, having(3)), /partitions: expected 4, .*found 3/);
  await assert.rejects(apply(run, having(5)), /partitions: expected 4, .*events grow.*found 5/);
  assert.equal((await apply(run, having(4))).untouched, ['p']);
  const counts = Object.fromEntries((await run.topics()).map(({ topic, settings }) => [topic, settings.partitions]));
  assert.equal([counts.in, counts.failed], [4, 2]);
  await run.publish(
    'in',
    [...'abcdefgh'].map((partitionkey) => ({ type: 'x', partitionkey })),
  );
  await eventually(() => statusOf(run, 'p').handled === 8);
});

t.run();
