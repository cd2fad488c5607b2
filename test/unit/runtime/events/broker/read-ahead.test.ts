/** What is read before a client asks for it: the right batches, once, and not for ever. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { fetchRecords } from '../../../../../runtime/events/broker/fetch.ts';
import { PartitionHome } from '../../../../../runtime/events/broker/partition-home.ts';
import { type PartitionRead, ReadAhead } from '../../../../../runtime/events/broker/read-ahead.ts';
import type { PartitionLog } from '../../../../../runtime/events/storage/partition/partition-log.ts';
import { memoryFileSystem } from '../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { batch, openLog } from '../../../../support/partition-records.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/event-log/owner/read-ahead');
const BATCHES = 200;
const FETCH_BYTES = 256 << 10;
const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAAAQ';

/** One record of 10 KiB in each batch, so that nearly all have left the memory for the newest ones. */
function fill(log: PartitionLog): void {
  for (let index = 0; index < BATCHES; index++) log.append(batch([`${index}:`.padEnd(10 << 10)]), 'runtime');
}

async function begin(
  files = memoryFileSystem(),
): Promise<{ readonly ahead: ReadAhead; readonly place: PartitionRead }> {
  const log = await openLog({ files });
  fill(log);
  await log.sync();
  const options = { topic: 't', topicId: TOPIC_ID, partition: 0, epoch: 1, waitsForDisk: false };
  const home = new PartitionHome({ ...options, log, onMoved: () => undefined });
  const place = { home, offset: 10, bytesMax: FETCH_BYTES, isolation: 'committed' } as const;
  return { ahead: new ReadAhead(), place };
}

t('a client that reads on gets every batch once, and finds the next ones read', async () => {
  let reads = 0;
  const files = memoryFileSystem();
  const { ahead, place } = await begin({
    ...files,
    read: (...part) => {
      reads += 1;
      return files.read(...part);
    },
  });
  const homes = { find: () => place.home, nameOf: () => 't', from: 'client', ahead } as const;
  const seen: string[] = [];
  let withoutRead = 0;
  while (seen.length < BATCHES) {
    const before = reads;
    const answer = await fetchRecords(homes, fetchFrom(seen.length), new AbortController().signal);
    const records = answer.responses?.[0]?.partitions[0]?.records;
    const bytes = Buffer.concat(Array.isArray(records) ? records : []);
    const found = bytes.toString('latin1').match(/\d+(?=: {9})/g) ?? [];
    assert.ok(found.length > 0);
    seen.push(...found);
    withoutRead += reads === before ? 1 : 0;
    answer.onSent?.();
    await nextTurn();
  }
  assert.equal(
    seen,
    Array.from({ length: BATCHES }, (_, index) => String(index)),
  );
  assert.ok(withoutRead >= 6, `${withoutRead} answers without a read`);
});

function fetchFrom(fetchOffset: number): Parameters<typeof fetchRecords>[1] {
  const asked = { partition: 0, currentLeaderEpoch: -1, fetchOffset, lastFetchedEpoch: -1, logStartOffset: -1 };
  const partitions = [{ ...asked, partitionMaxBytes: FETCH_BYTES, replicaDirectoryId: '', highWatermark: -1 }];
  return {
    ...{ clusterId: null, replicaId: -1, replicaState: { replicaId: -1, replicaEpoch: -1 }, maxWaitMs: 0, minBytes: 1 },
    ...{ maxBytes: FETCH_BYTES, isolationLevel: 0, sessionId: 0, sessionEpoch: -1 },
    topics: [{ topic: 't', topicId: TOPIC_ID, partitions }],
    forgottenTopicsData: [],
    rackId: '',
  };
}

t('only the place that was read for is answered, and once', async () => {
  const { ahead, place } = await begin();
  ahead.begin(place);
  assert.is(ahead.take({ ...place, offset: 11 }), null);
  assert.is(ahead.take({ ...place, bytesMax: FETCH_BYTES + 1 }), null);
  assert.is(ahead.take({ ...place, isolation: 'uncommitted' }), null);
  assert.ok((ahead.take(place)?.result.next ?? 0) > 20);
  assert.is(ahead.take(place), null);
});

t('what nobody asks for is dropped, and so is what was removed meanwhile', async () => {
  const { ahead, place } = await begin();
  ahead.begin(place);
  ahead.dropUnused();
  ahead.dropUnused();
  assert.is(ahead.take(place), null);
  ahead.begin(place);
  ahead.forget(place.home);
  assert.is(ahead.take(place), null);
});

t('the newest batches are not read ahead: more may follow until somebody asks', async () => {
  const { ahead, place } = await begin();
  const newest = { ...place, offset: BATCHES - 1 };
  ahead.begin(newest);
  assert.is(ahead.take(newest), null);
});

t.run();
