/** A new key through `map` and `to`, in front of a window, on Apache Kafka in three processes. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { start } from '../../runtime/app/index.ts';
import { startTestEnsemble } from '../../runtime/app/testing.ts';
import { sharedApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('interop/hold on kafka', { timeoutMs: 400_000 });
const ends: (() => unknown)[] = [];
t.after.each(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

const PATIENCE = { withinMs: 180_000, everyMs: 100 };
const ORIGIN_MS = Date.UTC(2020, 0, 1);
const [BIDDERS, WINDOWS, WINDOW_SECONDS] = [12, 10, 600];
const PIPELINES = [
  { name: 'rekey', topic: 'bids', operators: [{ use: 'map', options: { key: 'data.bidder' } }], to: 'by-bidder' },
  {
    name: 'count',
    topic: 'by-bidder',
    operators: [{ use: 'window', options: { tumbling: { sizeMs: WINDOW_SECONDS * 1000 } } }],
    to: 'counts',
  },
];

/** One bid per second, through all bidders and auctions. */
function bids(fromWindow: number, seconds: number) {
  return Array.from({ length: seconds }, (_, n) => ({
    type: 'bid',
    partitionkey: `lot-${n % 37}`,
    time: new Date(ORIGIN_MS + (fromWindow * WINDOW_SECONDS + n) * 1000).toISOString(),
    data: { bidder: `bidder-${n % BIDDERS}` },
  }));
}

async function startThree() {
  const { address } = await sharedApacheKafka();
  const site = await startTestEnsemble({ replicas: 1 });
  const directory = makeTemporaryDirectory('hold-on-kafka');
  ends.push(directory.remove, () => site.close());
  const options = { brokers: address, prefix: 'hold.', partitions: 3, sessionTimeoutMs: 6000 };
  const config = {
    ensemble: { connect: site.connectString },
    propagator: { use: 'kafka', options },
    pipelines: PIPELINES,
  };
  const file = join(directory.path, 'threadkeeper.json');
  writeFileSync(file, JSON.stringify(config));
  const own = await start({ config, log: () => {} });
  ends.push(() => own.close());
  const others = await Promise.all([0, 1].map(() => startThreadkeeper([file], { cwd: directory.path })));
  for (const other of others) ends.push(() => other.kill9());
  await eventually(() => PIPELINES.every(({ name }) => own.pipelines.statusOf(name).partitions?.own === 1), PATIENCE);
  return { own, others };
}

t('every bid of a backlog is counted, also when a process is killed', async () => {
  const { own, others } = await startThree();
  for (const round of [0, 1]) {
    await own.pause('rekey');
    await own.publish('bids', bids(round * WINDOWS, WINDOWS * WINDOW_SECONDS));
    const { handled } = own.pipelines.statusOf('rekey');
    await own.resume('rekey');
    await eventually(() => own.pipelines.statusOf('rekey').handled > handled, { ...PATIENCE, everyMs: 1 });
    if (round === 1) await others[0]?.kill9();
    for (const { name } of PIPELINES) await own.catchUp(name);
  }
  await own.publish('bids', bids(2 * WINDOWS, BIDDERS));
  for (const { name } of PIPELINES) await own.catchUp(name);
  const counts: number[] = [];
  for await (const events of own.pipelines.services.topics.named('counts').propagator.scan(AbortSignal.timeout(60_000)))
    counts.push(...events.map(({ data }) => (data as { count: number }).count));
  assert.equal(counts, Array(2 * WINDOWS * BIDDERS).fill(WINDOW_SECONDS / BIDDERS));
});

t.run();
