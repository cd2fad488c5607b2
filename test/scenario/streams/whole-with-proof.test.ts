/** A value is whole only with proof: what a deploy may change without a mark, and what lacks the events that retention has removed. */

import { Kafka, logLevel } from 'kafkajs';
import { offsetPath } from '../../../core/events/topics/names.ts';
import { definePipeline, type From, type Stream } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { testTopology } from '../../../runtime/app/testing.ts';
import { checkpointPath } from '../../../runtime/pipelines/event-path/source/checkpoint.ts';
import { eventually } from '../../support/eventually.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { afterCall, removeUpTo, Site } from './backfill-support.ts';
import { add, at, numbers, SUM, TEN_SECONDS } from './support.ts';

const t = suite('scenario/streams/whole-with-proof', { timeoutMs: 120_000 });
const site = new Site();
t.after.each(() => site.close());
t.after(() => site.directory.remove());

const ONE = { topics: { numbers: { partitions: 1 }, others: { partitions: 1 } } };
const EVENTS = [at(1, 'a', 1), at(2, 'a', 1), at(11, 'b', 2), at(21, 'a', 4)];

type Chain = (from: From) => unknown;

async function deploy(chain: Chain, ...events: ReturnType<typeof at<number>>[]): Promise<Runtime> {
  const app = await site.deploy(
    definePipeline('p', (from) => void chain(from)),
    ONE,
  );
  if (events.length > 0) await app.publish(numbers, events);
  await app.catchUp('p');
  return app;
}

/** A partial value has a question mark. */
async function rowsOf(app: Pick<Runtime, 'states'>, table = 'p'): Promise<string> {
  const rows = await Array.fromAsync(app.states(table));
  return rows.map(({ key, state, partial }) => `${key}=${JSON.stringify(state)}${partial ? '?' : ''}`).join(' ');
}

async function findingOf(app: Runtime): Promise<string> {
  const found = (await app.status()).findings?.filter(({ code }) => code === 'lacks-past') ?? [];
  return found.map(({ detail, advice }) => `${detail}. ${advice}`).join();
}

/** The pipelines that report a loss. */
async function lossesIn(app: Runtime): Promise<readonly string[]> {
  const { findings = [] } = await app.status();
  return findings.flatMap(({ code, pipeline = '' }) => (code === 'retention-loss' ? pipeline : []));
}

const total = (values: Stream<number>) => values.scan(add, 0).keep();
const TOTAL: Chain = (from) => total(from(numbers));

const CHANGES: Record<string, readonly [after: Chain, rows: string]> = {
  'adds keyBy': [(from) => total(from(numbers).keyBy(() => 'all')), 'all=8'],
  'adds a filter': [(from) => total(from(numbers).filter((value) => value > 1)), 'a=4 b=2'],
  'adds a map': [(from) => total(from(numbers).map((value) => -value)), 'a=-6 b=-2'],
  'adds dedupe': [(from) => total(from(numbers).dedupe({ by: (value) => value })), 'a=5 b=2'],
  'changes a seed': [(from) => from(numbers).scan(add, 100).keep(), 'a=106 b=102'],
  'adds ttlMs': [(from) => from(numbers).scan(add, 0, { ttlMs: 15_000 }).keep(), 'a=4 b=2'],
  'removes the step with state': [(from) => from(numbers).keep(), 'a=4 b=2'],
};

for (const [what, [after, rows]] of Object.entries(CHANGES))
  t(`after a deploy that ${what}, the table is what the new chain gives`, async () => {
    await deploy(TOTAL, ...EVENTS);
    assert.is(await rowsOf(await deploy(after)), rows);
  });

t('keys that ttlMs has forgotten return when a deploy removes it', async () => {
  const app = await deploy((from) => from(numbers).keep({ ttlMs: 5000 }), ...EVENTS);
  assert.is(await rowsOf(app), 'a=4');
  assert.is(await rowsOf(await deploy((from) => from(numbers).keep())), 'a=4 b=2');
});

t('a longer history gets its earlier windows, and another time gives other windows', async () => {
  const chain = (historyMs: number, options = {}): Chain => {
    const kind = { tumbling: { sizeMs: 10_000 } };
    return (from) =>
      from(numbers, options)
        .window(kind, { early: true })
        .aggregate({ n: { by: 'count' } })
        .keep({ historyMs });
  };
  const countsIn = async (app: Runtime) => (await app.historyOf<{ n: number }>('p', 'a')).map(({ n }) => n);
  assert.equal(await countsIn(await deploy(chain(1000), ...EVENTS)), [1]);
  assert.equal(await countsIn(await deploy(chain(60_000))), [2, 1]);
  const time = Date.parse(EVENTS[3]?.time ?? '');
  assert.equal(await countsIn(await deploy(chain(60_000, { time: () => time }))), [3]);
});

t('a change whose backfill has to wait leaves every value partial, also the next ones', async () => {
  await deploy((from) => total(afterCall(from(numbers))), ...EVENTS);
  const after: Chain = (from) => total(afterCall(from(numbers)).filter((value) => value > 1));
  assert.is(await rowsOf(await deploy(after)), 'a=6? b=2?');
  const app = await deploy(after, at(31, 'a', 8));
  assert.is(await rowsOf(app), 'a=14? b=2?');
  assert.match(await findingOf(app), 'events backfill p');
  await app.backfill('p');
  assert.is(await rowsOf(app), 'a=12 b=2');
});

t('harmless changes mark nothing, and start no backfill', async () => {
  const call = async (value: number) => value;
  await deploy((from) => total(from(numbers).mapAsync(call)), ...EVENTS);
  const app = await deploy((from) =>
    from(numbers, { outOfOrderMs: 5, idleMs: 5000, aheadMs: 9000, discarded: 'others', time: 'event' })
      .tap(() => {})
      .mapAsync(call, { concurrency: 2, timeoutMs: 999 })
      .scan((sum, value) => sum + 2 * value, 0, { name: 'scan' })
      .to('others')
      .keep(),
  );
  assert.equal([await rowsOf(app), await findingOf(app)], ['a=6 b=2', '']);
  const isLogged = () => site.lines.some((line) => /code of table p has changed.*events backfill p"/.test(line));
  await eventually(isLogged);
  assert.not.match(site.lines.join('\n'), 'a backfill');
});

const streamOf = (chain: Chain) => definePipeline('p', (from) => void chain(from));

async function withoutStream(act: (app: Runtime) => Promise<void>): Promise<void> {
  const other = definePipeline('other', (from) => from('others').keep());
  await act(await site.deploy(other, { ...ONE, strict: false }));
}

function cutTopic(): Promise<void> {
  return withoutStream(async (app) => {
    await app.publish(numbers, EVENTS);
    await removeUpTo(app, [2]);
  });
}

async function removeAll(app: Runtime): Promise<void> {
  const partition = (await (await app.eventLog()).openTopic('numbers')).partition(0);
  await removeUpTo(app, [(await partition.writtenEnd()) ?? 0]);
}

/** Where the stream would continue after a crash. */
async function storedOffsetOf(app: Runtime, chain: Chain): Promise<number> {
  const path = chain === TOTAL ? offsetPath('p', 'numbers', 0) : checkpointPath('p');
  const { data } = await app.client().getData(path);
  return Number(/"offsets?":\[?(\d+)/.exec(String(data))?.[1]);
}

const MERGED: Chain = (from) => total(from(numbers).keyBy((_, { key }) => key));

for (const [how, chain] of Object.entries({ 'by partition': TOTAL, merged: MERGED })) {
  t(
    `a new stream lacks the first events, also after a restart and a backfill, until you say where it begins: ${how}`,
    async () => {
      await cutTopic();
      assert.is(await rowsOf(await deploy(chain)), 'a=4? b=2?');
      const app = await deploy(chain, at(31, 'a', 8));
      await app.backfill('p');
      assert.is(await rowsOf(app), 'a=12? b=2?');
      assert.match(await findingOf(app), /topic numbers no longer has its first events.*reprocess p --from start/);
      await app.reprocess('p', { from: 'start' });
      await app.catchUp('p');
      assert.equal([await rowsOf(app), await findingOf(app)], ['a=12 b=2', '']);
      assert.is(await rowsOf(await deploy(chain)), 'a=12 b=2');
    },
  );

  t(`retention that overtakes a stream makes its values partial, and not before that: ${how}`, async () => {
    let app = await deploy(chain, ...EVENTS);
    await removeUpTo(app, [4]);
    app = await deploy(chain, at(22, 'c', 1));
    assert.is(await rowsOf(app), 'a=6 b=2 c=1');
    await app.pause('p');
    for (const event of [at(23, 'b', 1), at(24, 'a', 1), at(25, 'a', 8)]) await app.publish(numbers, event);
    await removeUpTo(app, [7]);
    app = await site.deploy(
      definePipeline('p', (from) => void chain(from)),
      ONE,
    );
    await app.resume('p');
    await app.catchUp('p');
    assert.is(await rowsOf(app), 'a=14? b=2? c=1?');
    assert.is(await rowsOf(await deploy(chain, at(26, 'c', 1))), 'a=14? b=2? c=2?');
    assert.not.match(site.lines.join('\n'), 'a step has changed');
  });

  const FEEDER = definePipeline('feeder', (from) => from('others').to('numbers'));
  const deployFed = async (...events: typeof EVENTS): Promise<Runtime> => {
    const app = await site.deploy(FEEDER, { ...ONE, pipelines: [FEEDER, streamOf(chain)] });
    if (events.length > 0) await app.publish('others', events);
    await app.catchUp('feeder');
    await app.catchUp('p');
    return app;
  };

  for (const [topic, run] of Object.entries({ without: deploy.bind(null, chain), with: deployFed }))
    t(`one removed event is a gap, in a topic ${topic} transactions: ${how}`, async () => {
      await run(...EVENTS);
      await withoutStream(async (app) => {
        await app.publish(numbers, at(22, 'b', 1));
        await removeAll(app);
      });
      const app = await run(at(23, 'a', 8));
      assert.is(await rowsOf(app), 'a=14? b=2?');
      assert.equal(await lossesIn(app), ['p']);
    });

  t(`the marker of the last transaction is no gap: ${how}`, async () => {
    await deployFed(...EVENTS);
    await withoutStream(removeAll);
    const app = await deploy(chain, at(22, 'b', 1));
    assert.equal([await rowsOf(app), await lossesIn(app)], ['a=6 b=3', []]);
  });

  t(`nor is a transaction that was aborted after the stream's last commit: ${how}`, async () => {
    const [kafkaPort = 0] = await findFreePorts(1);
    const ensemble = { replicas: 1, clientPort: null, dataDir: site.dataDir, kafkaPort };
    const app = await site.deploy(streamOf(chain), { ...ONE, ensemble });
    await app.publish(numbers, EVENTS);
    await app.catchUp('p');
    const kafka = new Kafka({ brokers: [`127.0.0.1:${kafkaPort}`], logLevel: logLevel.NOTHING });
    const producer = kafka.producer({ transactionalId: 'shop', idempotent: true, maxInFlightRequests: 1 });
    await producer.connect();
    const transaction = await producer.transaction();
    await transaction.send({ topic: 'numbers', messages: [{ key: 'a', value: '1' }] });
    await transaction.abort();
    await producer.disconnect();
    // Its events, the aborted one, and the marker.
    await eventually(async () => (await storedOffsetOf(app, chain)) === EVENTS.length + 2, { withinMs: 20_000 });
    await withoutStream(removeAll);
    assert.is(await rowsOf(await deploy(chain, at(22, 'b', 1))), 'a=6 b=3');
  });
}

t('a merge remembers a gap that no event follows, because its position passes that at once', async () => {
  await deploy(MERGED, ...EVENTS);
  await withoutStream(async (app) => {
    await app.publish(numbers, at(22, 'b', 1));
    await removeAll(app);
  });
  const app = await site.deploy(streamOf(MERGED), ONE);
  await eventually(async () => (await storedOffsetOf(app, MERGED)) === EVENTS.length + 1);
  assert.is(await rowsOf(await deploy(MERGED, at(23, 'a', 8))), 'a=14? b=2?');
});

for (const how of ['on log', 'on kafka', 'merged'])
  t(`a gap outlasts a stop before the next tick, although the event after it fails: ${how}`, async () => {
    const [kafkaPort = 0] = await findFreePorts(1);
    const ensemble = { replicas: 1, clientPort: null, dataDir: `${site.dataDir}-broker`, kafkaPort };
    const config = { ...ONE, propagator: 'log', ensemble };
    await using broker = how === 'on kafka' ? await start({ config, log() {} }) : null;
    const onKafka = { propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}` } }, topics: {} };
    const checked = (value: number) => (value < 0 ? assert.unreachable('negative') : value) as number;
    const keyed = (values: Stream<number>) => (how === 'merged' ? values.keyBy((_, { key }) => key) : values);
    const stream = streamOf((from) => total(keyed(from(numbers).map(checked))));
    const run = async (...events: typeof EVENTS): Promise<Runtime> => {
      const app = await site.deploy(stream, broker === null ? ONE : onKafka);
      if (events.length > 0) await app.publish(numbers, events);
      await app.catchUp('p');
      return app;
    };
    const overtake = async (app: Runtime): Promise<void> => {
      await app.publish(numbers, at(22, 'b', 1));
      await removeAll(app);
      await app.publish(numbers, at(22, 'b', -1));
    };
    await run(...EVENTS);
    await withoutStream((app) => overtake(broker ?? app));
    await site.deploy(stream, broker === null ? ONE : onKafka);
    await eventually(() => site.lines.some((line) => line.includes('negative')), { everyMs: 1 });
    const rows = await rowsOf(await run(at(23, 'a', 8)));
    await site.close();
    assert.is(rows, 'a=14? b=2?');
  });

t('a stream that begins at the end lacks nothing', async () => {
  await cutTopic();
  const topics = { numbers: { partitions: 1, propagator: { use: 'log', options: { from: 'end' } } } };
  const app = await site.deploy(
    definePipeline('p', (from) => total(from(numbers))),
    { topics },
  );
  await app.publish(numbers, at(31, 'a', 8));
  await app.catchUp('p');
  assert.equal([await rowsOf(app), await findingOf(app)], ['a=8', '']);
});

t('a table without state marks what a missed event may replace, also after a restart and a backfill', async () => {
  const chain: Chain = (from) => from(numbers).keep();
  await deploy(chain, at(1, 'a', 1));
  await withoutStream(async (app) => {
    for (const event of [at(9, 'b', 9), at(9, 'c', 9), at(5, 'b', 5)]) await app.publish(numbers, event);
    await removeUpTo(app, [3]);
  });
  assert.is(await rowsOf(await deploy(chain)), 'a=1? b=5?');
  const app = await deploy(chain, at(5, 'c', 5));
  assert.is(await rowsOf(app), 'a=1? b=5? c=5?');
  await app.backfill('p');
  assert.is(await rowsOf(app), 'a=1? b=5? c=5?');
});

t('a table that moves to another topic gets all results of its new window', async () => {
  const sums = (topic: typeof numbers, name: string): Chain => {
    return (from) => from(topic).window(TEN_SECONDS, { name, early: true }).aggregate(SUM).keep({ historyMs: 60_000 });
  };
  const app = await deploy(sums(numbers, 'old'), at(19, 'a', 1));
  await app.publish('others', [at(11, 'b', 2), at(22, 'b', 4)]);
  const moved = await deploy(sums({ ...numbers, name: 'others' }, 'new'));
  const history = await moved.historyOf<{ sum: number; partial?: true }>('p', 'b');
  assert.is(history.map(({ sum, partial }) => `${sum}${partial ? '?' : ''}`).join(), '2,4');
});

/** Only `sums` needs more than each key's last event. */
const ofRows = (values: Stream<number>) => {
  values.keep({ name: 'rows' });
  values.scan(add, 0).keep({ name: 'sums' });
};
const OF_ROWS: Record<string, Chain> = {
  'by partition': (from) => ofRows(from(numbers)),
  merged: (from) => ofRows(from(numbers).keyBy((_, { key }) => key)),
};

async function marksIn(app: Pick<Runtime, 'countStates' | 'catchUp'>): Promise<string> {
  await app.catchUp('p');
  const isMarked = async (name: string) => 'true' in (await app.countStates(`p/${name}`, { by: 'partial' }));
  return `${(await isMarked('rows')) ? 'rows' : ''}${(await isMarked('sums')) ? 'sums' : ''}`;
}

for (const [how, chain] of Object.entries(OF_ROWS)) {
  t(`compaction that overtakes a stream makes its totals partial, and not its rows: ${how}`, async () => {
    const propagator = { use: 'log', options: { segmentMs: 5000 } };
    const topics = { numbers: { partitions: 1, cleanup: 'compact', propagator } } as const;
    await using app = await testTopology({ handlers: [streamOf(chain)], topics });
    const publishTwice = async () => {
      await app.publish(numbers, [at(1, 'a', 1), at(2, 'a', 1)]);
      await app.advance(60_000);
    };
    await publishTwice();
    await publishTwice();
    assert.equal([await marksIn(app), await rowsOf(app, 'p/sums')], ['', 'a=4']);
    await app.pause('p');
    for (let round = 0; round < 4; round += 1) await publishTwice();
    await app.resume('p');
    assert.is(await marksIn(app), 'sums');
  });

  for (const use of ['log', 'kafka'])
    t(`so are those of a new stream on a compacted topic, until a reprocess: ${how}, on ${use}`, async () => {
      const [kafkaPort = 0] = await findFreePorts(1);
      const compacted = { propagator: { use: 'log', options: { cleanup: 'compact', segmentBytes: 4096 } } };
      const config = { ...compacted, topics: { numbers: { partitions: 1 } } };
      const ensemble = { replicas: 1, clientPort: null, dataDir: `${site.dataDir}-broker`, kafkaPort };
      await using broker = use === 'kafka' ? await start({ config: { ...config, ensemble }, log() {} }) : null;
      const writer = broker ?? (await site.deploy(streamOf(chain), { ...config, pipelines: [] }));
      await writer.publish(numbers, [at(0, 'once', 1), at(0, 'twice', 1), at(0, 'twice', 1)]);
      const isCompacted = async () => {
        await writer.publish(numbers, Array(50).fill(at(1, 'a', 1)));
        return (await Array.fromAsync(writer.read('numbers', { key: 'twice' }))).length === 1;
      };
      await eventually(isCompacted, { everyMs: 200 });
      const onKafka = { propagator: { use, options: { brokers: `127.0.0.1:${kafkaPort}` } }, topics: {} };
      const app = await site.deploy(streamOf(chain), broker === null ? config : onKafka);
      assert.is(await marksIn(app), 'sums');
      assert.match(await findingOf(app), /^p\/sums lacks .* compaction .* topic numbers.*reprocess p --from start/);
      await app.reprocess('p', { from: 'start' });
      assert.equal([await marksIn(app), await findingOf(app)], ['', '']);
      await site.close();
    });
}

t('the log names a backfill for edited options of an rc file, but none for a table that gets one anyway', async () => {
  let version: number | undefined;
  const linesAfter = async (...operators: readonly object[]) => {
    const window = { use: 'window', options: TEN_SECONDS };
    const pipelines = [{ name: 'p', topic: 'numbers', operators: [...operators, window, 'keep'] }];
    const before = site.lines.length;
    const app = await site.deploy(streamOf(TOTAL), { ...ONE, pipelines });
    await app.publish(numbers, EVENTS.slice(-1));
    await app.catchUp('p');
    const noted = async () => (await app.status()) && (await app.client().exists('/threadkeeper/pipelines/p/module'));
    await eventually(async () => (await noted())?.version !== version, { withinMs: 30_000 });
    version = (await noted())?.version;
    return site.lines.slice(before).join('\n');
  };
  const above = (limit: number) => ({ use: 'filter', options: { where: { part: 'data', above: limit } } });
  await linesAfter();
  assert.not.match(await linesAfter(above(1)), 'the code of table');
  assert.match(await linesAfter(above(2)), 'the code of table p has changed');
});

t.run();
