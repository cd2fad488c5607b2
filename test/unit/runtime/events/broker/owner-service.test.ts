/** Rounds of syncs: what is answered, when, and in how many batches; on a disk that syncs when it is told to. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { apis } from '../../../../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../../../../core/events/kafka/error-code.ts';
import { TOPIC_DEFAULTS } from '../../../../../core/events/topics/topic-settings.ts';
import { OwnerService } from '../../../../../runtime/events/broker/owner-service.ts';
import { ownerError } from '../../../../../runtime/events/shared/owner-errors.ts';
import { memoryFileSystem } from '../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { encodeEvents } from '../../../../../runtime/events/topics/batches.ts';
import { OwnerLink } from '../../../../../runtime/events/topics/owners/owner-link.ts';
import { makeLinkPorts } from '../../../../../runtime/kit/bus/link-ports.ts';
import { openPortLink } from '../../../../../runtime/kit/bus/port-link.ts';
import type { FileSystem, SyncCallback } from '../../../../../runtime/kit/files/file-system.ts';
import { isRetryable } from '../../../../../runtime/kit/retry.ts';
import { eventually } from '../../../../support/eventually.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/event-log/owner/owner-service');
const DEAF = { onMoved: () => undefined, onLost: () => undefined };
const REQUEST = { topicId: 'AAAAAAAAAAAAAAAAAAAAAQ', partition: 0, epoch: 1, highWater: null };
let close: () => Promise<void> = async () => undefined;

t.after.each(async () => await close());

interface World {
  readonly link: OwnerLink;
  /** Syncs that are under way, and whether they overlap with others. */
  readonly syncs: { readonly end: SyncCallback; readonly where: 'pool' | undefined }[];
  /** Batches of answers that the link has brought. */
  readonly batches: () => number;
  open(partition: number, settings?: Partial<typeof TOPIC_DEFAULTS>): Promise<number>;
}

function begin(faults: Partial<FileSystem> = {}): World {
  const syncs: World['syncs'] = [];
  const files = memoryFileSystem();
  const { port1, port2 } = makeLinkPorts();
  const service = new OwnerService({
    link: openPortLink(port2),
    directory: '/events',
    files: { ...files, datasync: (_, end, where) => void syncs.push({ end, where }), ...faults },
    nowMs: () => 0,
    warn: (text) => assert.unreachable(text),
  });
  const inner = openPortLink(port1);
  let batches = 0;
  inner.onBatchEnd(() => {
    batches += 1;
  });
  const link = new OwnerLink(1, inner);
  close = async () => {
    link.close();
    for (const { end } of syncs.splice(0)) end(null);
    await service.close();
  };
  return {
    link,
    syncs,
    batches: () => batches,
    async open(partition, settings = {}) {
      const all = { ...TOPIC_DEFAULTS, ...settings };
      await link.open({ ...REQUEST, topic: 't', partition, settings: all }, DEAF);
      return partition;
    },
  };
}

let producers = 0;

/** Writes an event, by a producer of its own. @returns its offset */
async function append(
  link: OwnerLink,
  index: number,
  id: string,
  { name = 't', isTransactional = false } = {},
): Promise<number> {
  producers += 1;
  const stamp = { producerId: producers, producerEpoch: 0, baseSequence: 0, isTransactional };
  const records = encodeEvents([{ specversion: '1.0', source: '/t', type: 't', id }], { stamp, nowMs: 0 });
  const topicData = [{ name, partitionData: [{ index, records }] }];
  const { responses } = await link.request(apis.produce, { acks: -1, timeoutMs: 0, topicData });
  const answer = responses[0]?.partitionResponses[0];
  assert.ok(answer !== undefined);
  if (answer.errorCode !== 0) throw ownerError(answer.errorCode, answer.errorMessage);
  return answer.baseOffset;
}

t('what came together is synced side by side, and answered together when the last sync has ended', async () => {
  const { link, syncs, batches, open } = begin();
  const handles = [await open(0), await open(1), await open(2)];
  const before = batches();
  const appended = handles.map((handle) => append(link, handle, 'a'));
  await eventually(() => syncs.length === 3);
  assert.ok(syncs.every(({ where }) => where === 'pool'));
  const [last, ...others] = syncs.splice(0);
  for (const { end } of others) end(null);
  for (let turn = 0; turn < 5; turn += 1) await nextTurn();
  assert.is(batches(), before, 'nothing is answered before all are');
  last?.end(null);
  await Promise.all(appended);
  assert.is(batches(), before + 1);
});

t('what comes while a round is under way goes with the next one; a single sync may be made in the thread', async () => {
  const { link, syncs, open } = begin();
  const [a, b] = [await open(0), await open(1)];
  const first = append(link, a, 'a');
  await eventually(() => syncs.length === 1);
  assert.is(syncs[0]?.where, undefined);
  const later = [append(link, a, 'b'), append(link, b, 'c')];
  for (let turn = 0; turn < 5; turn += 1) await nextTurn();
  assert.is(syncs.length, 1, 'one round at a time');
  syncs.shift()?.end(null);
  await first;
  await eventually(() => syncs.length === 2);
  for (const { end } of syncs.splice(0)) end(null);
  await Promise.all(later);
});

t('a sync that fails is told to those whose batches it was for, and to nobody else of its round', async () => {
  const { link, syncs, open } = begin();
  const [a, b] = [await open(0), await open(1)];
  const [bad, good] = [append(link, a, 'a'), append(link, b, 'b')];
  await eventually(() => syncs.length === 2);
  const [first, second] = syncs.splice(0);
  first?.end(new Error('the disk is gone'));
  second?.end(null);
  await assert.rejects(bad, /cannot be written/);
  assert.is(await good, 0);
  await assert.rejects(append(link, a, 'c'), /cannot be written/);
});

t('the markers of a transaction share a round of syncs, and each gets its own answer', async () => {
  const { link, syncs, open } = begin();
  const partitions = [await open(0), await open(1)];
  const appended = partitions.map((partition) => append(link, partition, 'a', { isTransactional: true }));
  await eventually(() => syncs.length === 2);
  for (const { end } of syncs.splice(0)) end(null);
  await Promise.all(appended);
  const written = [7, ...partitions].map((partition) =>
    link.writeMarker('t', partition, { producerId: producers - 1 + partition, producerEpoch: 0, isCommit: true }),
  );
  await eventually(() => syncs.length === 2);
  const [first, second] = syncs.splice(0);
  first?.end(new Error('the disk is gone'));
  second?.end(null);
  const { notLeaderOrFollower, kafkaStorageError, none } = KafkaErrorCode;
  assert.equal(await Promise.all(written), [notLeaderOrFollower, kafkaStorageError, none]);
});

t('a topic that is forgotten takes nothing more; others go on', async () => {
  const { link, open } = begin();
  const settings = { ...TOPIC_DEFAULTS, fsync: false };
  const forgotten = await open(0, { fsync: false });
  await link.open({ ...REQUEST, topic: 'tt', settings }, DEAF);
  await append(link, forgotten, 'a');
  await link.forget('t');
  await link.remove('t');
  await assert.rejects(append(link, forgotten, 'late'), /Kafka error 6/);
  assert.is(await append(link, 0, 'b', { name: 'tt' }), 0);
  const anew = await link.open({ ...REQUEST, topic: 't', settings }, DEAF);
  assert.equal([anew.start, anew.stable], [0, 0], 'nothing is left of it');
  // Closing twice does no harm.
  for (let times = 0; times < 2; times += 1) await link.closePartition(anew.handle);
  await assert.rejects(link.remove('../elsewhere'), /is not a valid name for a topic/);
});

t('tools see what producers wrote last, and where their open transactions begin', async () => {
  const { link, open } = begin();
  const partition = await open(0, { fsync: false });
  await append(link, partition, 'a');
  await append(link, partition, 'b', { isTransactional: true });
  const topics = [{ name: 't', partitionIndexes: [partition] }];
  const found = (await link.request(apis.describeProducers, { topics })).topics[0]?.partitions[0]?.activeProducers;
  assert.equal(
    found?.map(({ lastSequence, lastTimestamp, currentTxnStartOffset }) => [
      lastSequence,
      lastTimestamp,
      currentTxnStartOffset,
    ]),
    [
      [0, 0, -1],
      [0, 0, 1],
    ],
  );
});

t('a topic that does not wait for the disk waits for nobody else who does', async () => {
  const { link, syncs, open } = begin();
  const [slow, fast] = [await open(0), await open(1, { fsync: false })];
  const waiting = append(link, slow, 'a');
  await eventually(() => syncs.length === 1);
  assert.is(await append(link, fast, 'b'), 0);
  assert.is(syncs.length, 1);
  syncs.shift()?.end(null);
  await waiting;
});

t('a partition that is closed while a round is under way answers for what it took before', async () => {
  const { link, syncs, open } = begin();
  const [a, b] = [await open(0), await open(1)];
  const first = append(link, a, 'a');
  await eventually(() => syncs.length === 1);
  const second = append(link, b, 'b');
  const closed = link.forget('t');
  await eventually(() => syncs.length === 2);
  for (const { end } of syncs.splice(0)) end(null);
  await first;
  assert.is(await second, 0);
  await closed;
});

t(
  'a partition that cannot be opened for lack of file descriptors is no fault of its events: they may be sent again',
  async () => {
    const { open } = begin({
      list: () => {
        throw Object.assign(new Error('EMFILE: too many open files, scandir'), { code: 'EMFILE', syscall: 'scandir' });
      },
    });
    await assert.rejects(open(0), (error: unknown) => isRetryable(error) && /EMFILE/.test(String(error)));
  },
);

t.run();
