import { placeAt } from '../../../../../core/events/state/backlog-lanes.ts';
import { firingOf } from '../../../../../core/events/state/key-record.ts';
import { KeyStore } from '../../../../../core/events/state/key-store.ts';
import { packed } from '../../../../../core/events/state/packs.ts';
import { type StoreRecord, storeEvent, waitingText } from '../../../../../core/events/state/record-format.ts';
import { memoryStore, type OrderedStore } from '../../../../../core/events/store/ordered-store.ts';
import { type Lane, tenantOf } from '../../../../../core/events/tenants/lane.ts';
import { positionAfter } from '../../../../../core/events/tenants/lane-index.ts';
import { seededChance } from '../../../../../runtime/testing/seeded-chance.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/state/backlog-index');

const KEYS = [null, '', 'a/hot', 'a/"\n\\', 'b/é'];
const LANES = ['', 'a', 'b'].flatMap((tenant) => [1, 3].map((priority) => ({ tenant, priority })));

type Job = Record<'partition' | 'id' | 'priority' | 'stamp' | 'as', number> & { readonly key: string | null };

function recordOf({ partition, id, key, as, priority, stamp }: Job) {
  const data = id % 7 === 0 ? '\n'.repeat(20 * id) : undefined;
  const event = { specversion: '1.0', id: String(id), source: '/', type: 'job', data } as const;
  // Packs mix both forms of a delivery.
  const usual = id % 3 > 0 && key !== null && { partitionkey: key, time: '2026-01-01T00:00:00Z' };
  const text = waitingText(
    { dueMs: 0, as, seek: 0, rank: { priority, stamp } },
    { topic: 'in', partition, offset: id, key, event: { ...event, ...usual }, timeMs: 0, topicId: 'id' },
  );
  return { type: 'waiting', partition, id, text } as const;
}

function contentOf(store: OrderedStore): readonly (string | null)[][] {
  return store.keys({ from: '', before: '~', limit: Infinity }).map((key) => [key, store.get(key)]);
}

function idsIn({ backlog }: KeyStore, lane: Lane, from = ''): number[] {
  const ids: number[] = [];
  for (let entry = backlog.lanes.first(lane, from, () => true); entry !== null;) {
    ids.push(placeAt(entry).id);
    entry = backlog.lanes.first(lane, positionAfter(entry), () => true);
  }
  return ids;
}

function check(records: KeyStore, jobs: readonly Job[], seed: string): void {
  const isFirst = (job: Job): boolean =>
    job.key === null || job === jobs.find(({ key, partition }) => key === job.key && partition === job.partition);
  for (const lane of LANES) {
    const own = jobs.filter((job) => tenantOf(job.key) === lane.tenant && job.priority === lane.priority);
    assert.equal(
      idsIn(records, lane),
      own
        .filter(isFirst)
        .sort((a, b) => a.stamp - b.stamp)
        .map(({ id }) => id),
      seed,
    );
  }
  for (const home of [0, 1]) {
    const own = jobs.filter(({ partition }) => partition === home);
    const texts = Array.from(records.backlog.placesIn(home), (place) => records.backlog.entry(place)?.text);
    assert.equal(
      texts,
      own.map((job) => recordOf(job).text),
      seed,
    );
    assert.is(records.counts.partitions[home]?.backlog?.events ?? 0, own.length, seed);
    for (const key of KEYS) {
      const ids = Array.from(records.backlog.placesOf(key, home), ({ id }) => id);
      assert.equal(
        ids,
        own.flatMap((job) => (job.key === key ? job.id : [])),
        seed,
      );
    }
  }
}

t('packs and lanes match a plain list, also after a replay or a compaction, and leave nothing behind', () => {
  for (let seed = 1; seed <= 20; seed += 1) {
    const chance = seededChance(seed);
    const below = (count: number): number => Math.floor(chance() * count);
    const [store, rebuilt, topic] = [memoryStore(), memoryStore(), [] as StoreRecord[]];
    const records = new KeyStore(store);
    const commit = (wanted: readonly StoreRecord[]): void => {
      const written = records.toCommit(wanted);
      for (const record of written) records.apply(record);
      topic.push(...written);
    };
    let jobs: Job[] = [];
    for (let round = 0; round < 8; round += 1) {
      // The stamps of two processes can overlap.
      const [partition, stamp, first] = [below(2), 1.8e15 + below(100), records.counts.nextId];
      const added = Array.from({ length: below(40) }, (_, n): Job => {
        const key = below(3) === 0 ? (KEYS[below(KEYS.length)] ?? null) : `a/${first + n}`;
        return { partition, id: first + n, key, as: 1, priority: below(9) === 0 ? 1 : 3, stamp: stamp + n };
      });
      const retried = jobs.filter(() => below(9) === 0).map((job) => Object.assign(job, { as: job.as + 1 }));
      // Format 7 has a record for each event.
      commit([...retried.map(recordOf), ...(round === 0 ? added.map(recordOf) : packed(added.map(recordOf)))]);
      const ended = jobs.filter(() => below(3) === 0);
      commit(ended.map((job) => ({ ...recordOf(job), text: null })));
      jobs = [...jobs.filter((job) => !ended.includes(job)), ...added];
      check(records, jobs, `seed ${seed}`);
    }
    const [content, counts] = [contentOf(store), structuredClone(records.counts)];
    for (const record of topic.slice(below(topic.length))) records.apply(record);
    const last = new Map(topic.map((record) => [storeEvent(record, '').partitionkey, record]));
    const fresh = new KeyStore(rebuilt);
    for (const record of topic) if (last.get(storeEvent(record, '').partitionkey) === record) fresh.apply(record);
    assert.equal([contentOf(store), records.counts, contentOf(rebuilt)], [content, counts, content], `seed ${seed}`);
    commit(jobs.map((job) => ({ ...recordOf(job), text: null })));
    assert.equal(contentOf(store), [], `seed ${seed}`);
  }
});

t('a store that has only counted its firings keeps them, and forgets each when it ends', () => {
  const store = memoryStore();
  const records = new KeyStore(store);
  const put = (id: number, atMs: number | null): readonly number[] => {
    const head = { dueMs: 0, as: 1, seek: 0, rank: { priority: 3, stamp: id } };
    const text = atMs === null ? null : waitingText(head, firingOf({ topic: 'in', partition: 0, key: 'k' }, atMs));
    records.apply({ type: 'waiting', partition: 0, id, text });
    return records.backlog.firingsOf('k');
  };
  assert.equal([put(1, 100), put(2, 200)], [[100], [100, 200]]);
  // As layout 8 has it.
  store.set('Fk', '2');
  assert.equal([put(3, 300), put(1, null), put(2, null), put(3, null)], [[0, 0, 300], [0, 300], [300], []]);
  assert.equal(contentOf(store), []);
});

t.run();
