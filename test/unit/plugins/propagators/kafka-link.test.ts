import type { fetchV17 } from '@platformatic/kafka';
import type { FetchResponse } from '../../../../plugins/propagators/kafka/fetch-response.ts';
import { kafkaCode } from '../../../../plugins/propagators/kafka/kafka-code.ts';
import { CLIENTS_MAX, ClientPool } from '../../../../plugins/propagators/kafka/link/client-pool.ts';
import { LongPolls, POLL_CONNECTIONS } from '../../../../plugins/propagators/kafka/link/long-polls.ts';
import { MetadataCache } from '../../../../plugins/propagators/kafka/link/metadata-cache.ts';
import { OffsetLookups } from '../../../../plugins/propagators/kafka/link/offset-lookups.ts';
import { eventually } from '../../../support/eventually.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/propagators/kafka: link');
const clock = { now: () => 0, elapsedMs: () => 0, wait: async () => {} };

/** A broker that responds when the test says so. Each topic has one partition, which ends at offset 9. */
function pollsAtBroker() {
  const sent: { asked: string; maxWaitMs: number; respond(outcomes: Record<string, string | number>): void }[] = [];
  const send = ([maxWaitMs, , , , , , topics]: fetchV17.FetchRequest) =>
    new Promise<FetchResponse>((resolve) => {
      const asked = topics.map(({ topicId, partitions }) => topicId + partitions.map((one) => one.fetchOffset)).join();
      const partitionWith = (outcome: string | number = '') => {
        const [errorCode, records] = typeof outcome === 'number' ? [outcome, ''] : [0, outcome];
        return { partitionIndex: 0, errorCode, lastStableOffset: 9n, packed: Buffer.from(records) };
      };
      const respond = (outcomes: Record<string, string | number>): void => {
        const responses = topics.map(({ topicId }) => ({ topicId, partitions: [partitionWith(outcomes[topicId])] }));
        resolve(unchecked({ responses }));
      };
      sent.push({ asked, maxWaitMs, respond });
    });
  const polls = new LongPolls(clock, send);
  const fetch = async (topicId: string, offset: number) => {
    const limits = { maxWaitMs: 250, bytesMax: 100, partitionBytesMax: 100 };
    const [part] = await polls.fetch({ topicId, offsets: new Map([[0, offset]]), ...limits });
    return part?.errorCode || String(part?.packed);
  };
  const request = async (index: number) => {
    await eventually(() => sent.length > index);
    const found = sent[index];
    assert.ok(found);
    return found;
  };
  return { fetch, request };
}

t('fetches share a request, each gets its own outcome, and one that got no room continues', async () => {
  const { fetch, request } = pollsAtBroker();
  const all = Promise.all([fetch('a', 1), fetch('b', 1), fetch('c', 1)]);
  assert.is((await request(0)).asked, 'a1,b1,c1');
  (await request(0)).respond({ a: 'of a', b: 29 });
  assert.is((await request(1)).asked, 'c1');
  (await request(1)).respond({ c: 'of c' });
  assert.equal(await all, ['of a', 29, 'of c']);
});

t('readers of one partition share a request only at the same offset', async () => {
  const { fetch, request } = pollsAtBroker();
  const all = Promise.all([fetch('a', 1), fetch('a', 2), fetch('a', 1)]);
  for (const { asked, respond } of [await request(0), await request(1)]) respond({ a: asked });
  assert.equal(await all, ['a1', 'a2', 'a1']);
});

t('a later fetch does not wait for a long one, also when it takes the last connection', async () => {
  const { fetch, request } = pollsAtBroker();
  for (let index = 0; index < POLL_CONNECTIONS; index += 1) {
    void fetch(`topic-${index}`, 9);
    await request(index);
  }
  const last = await request(POLL_CONNECTIONS - 1);
  assert.ok(last.maxWaitMs < 20);
  void fetch('late', 9);
  last.respond({});
  assert.match((await request(POLL_CONNECTIONS)).asked, 'late9');
});

t('a slow request does not use up its pool, which shrinks again afterwards', async () => {
  let open = 0;
  const pool = new ClientPool(1, () => ({ number: ++open, close: async () => void open-- }));
  let respond = (): void => {};
  const slow = pool.use(() => new Promise<void>((resolve) => (respond = resolve)));
  const used: number[] = [];
  for (let call = 0; call < 3; call += 1) void pool.use(async ({ number }) => used.push(number));
  await eventually(() => used.length === 3);
  assert.equal(used, [2, 3, 4]);
  respond();
  await slow;
  await eventually(() => open === 1);
  await pool.close();
  assert.is(open, 0);
  await assert.rejects(
    pool.use(async () => {}),
    /closed/,
  );
});

t('a pool grows only if requests wait, never beyond its limit, and lends a client that has failed last', async () => {
  let open = 0;
  const pool = new ClientPool(2, () => ({ number: ++open, close: async () => {} }));
  const useMany = (until: unknown) =>
    Promise.all(Array.from({ length: 2 * CLIENTS_MAX }, () => pool.use(async () => until)));
  await useMany(null);
  assert.is(open, 2);
  const failed = await pool.use((client) => Promise.reject(client)).catch((client: unknown) => client);
  assert.ok((await pool.use(async (client) => client)) !== failed);
  await useMany(eventually(() => open > 2));
  assert.is(open, CLIENTS_MAX);
  await pool.close();
});

t('lookups of offsets that wait share the next request, and each gets only its own offsets or error', async () => {
  const asked: string[] = [];
  const lookups = new OffsetLookups({ timestamp: -1n, isolation: 1 }, async ([, , topics]) => {
    const offset = asked.push(
      topics.map(({ name, partitions }) => name + partitions.map((one) => one.partitionIndex)).join(' '),
    );
    if (offset === 1) throw new Error('the connection is lost');
    const found = topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map((one) => ({ ...one, offset, errorCode: name === 'b' ? 29 : 0 })),
    }));
    return unchecked({ topics: found });
  });
  const find = (topic: string, ...partitions: number[]) =>
    lookups.find({ topic, partitions }).then((found) => found.map(({ offset }) => offset), kafkaCode);
  const outcomes = await Promise.all([find('a', 0), find('a', 0), find('a', 0), find('a', 0, 1), find('b', 0)]);
  assert.equal(outcomes, [null, [2], [3], [3, 3], 'TOPIC_AUTHORIZATION_FAILED']);
  assert.equal(asked, ['a0', 'a0', 'a0,1 b0']);
});

t('one request renews the metadata of all topics, and a deleted or forbidden one fails alone', async () => {
  const asked: string[] = [];
  const errors: Record<string, number> = {};
  const cache = new MetadataCache(clock, async (names) => {
    asked.push(names.join());
    const topics = names.map((name) => ({ name, topicId: name, errorCode: errors[name] ?? 0, partitions: [] }));
    return unchecked({ brokers: [], clusterId: 'cluster', topics });
  });
  const outcomes = async (names: string[], ageMsMax: number) =>
    (await Promise.allSettled(names.map((name) => cache.layout(name, ageMsMax)))).map(({ status }) => status);
  await outcomes(['a', 'b', 'c', 'd'], Infinity);
  Object.assign(errors, { b: 3, c: 29 });
  assert.equal(await outcomes(['a', 'b', 'c'], -1), ['fulfilled', 'rejected', 'rejected']);
  cache.forget('a');
  await outcomes(['a', 'd'], Infinity);
  assert.equal(asked, ['a,b,c,d', 'a,b,c,d', 'a']);
});

t.run();
