import {
  type BatchHeader,
  readBatchHeader,
  stampPlace,
} from '../../../../../../core/events/batch-bytes/batch-header.ts';
import { decodeSnapshot, encodeSnapshot } from '../../../../../../core/events/log/partition/producer-snapshot.ts';
import { ProducerStates } from '../../../../../../core/events/log/partition/producer-states.ts';
import { batch } from '../../../../../support/partition-records.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const states = suite('events/log/producer-states');

const DAY_MS = 24 * 3_600_000;

interface Sent {
  readonly epoch?: number;
  readonly sequence: number;
  readonly count?: number;
  readonly isTransactional?: boolean;
}

/** Batches of producer 5, one behind the other. */
class Log {
  producers = new ProducerStates();
  endOffset = 100;
  nowMs = 1000;

  /** The offset of the batch, or why it is refused. */
  send({ epoch = 0, sequence, count = 1, isTransactional = false }: Sent): string {
    const header = this.#headerOf({ epoch, sequence, count, isTransactional });
    const known = this.producers.check(header);
    if (known?.type === 'repeated') return `at ${known.batch.lastOffset - known.batch.offsetDelta}`;
    if (known !== null) return `error ${known.errorCode}`;
    this.producers.note(header, this.nowMs);
    this.endOffset += count;
    return `at ${header.baseOffset}`;
  }

  end(epoch: number, isCommit: boolean): void {
    this.producers.end(
      { producerId: 5, producerEpoch: epoch, isCommit, coordinatorEpoch: 3 },
      this.endOffset,
      this.nowMs,
    );
    this.endOffset += 1;
  }

  #headerOf({ epoch, sequence, count, isTransactional }: Required<Sent>): BatchHeader {
    const words = Array.from({ length: count }, (_, index) => `${index}`);
    const bytes = batch(words, { producerId: 5, producerEpoch: epoch, baseSequence: sequence, isTransactional });
    stampPlace(bytes, 0, { baseOffset: this.endOffset, leaderEpoch: 0 });
    return readBatchHeader(bytes, 0);
  }
}

states('a producer gets the answers that Apache Kafka gives', () => {
  const log = new Log();
  // What a 4.4.0 broker was seen to do, request by request.
  const sent = [10, 10, 12, 9, 11, 12, 13, 14, 15, 16, 17, 11].map((sequence) => log.send({ sequence }));
  assert.equal(sent, [
    ...['at 100', 'at 100', 'error 45', 'error 45'],
    ...['at 101', 'at 102', 'at 103', 'at 104', 'at 105', 'at 106', 'at 107', 'error 45'],
  ]);
  const epochs = [
    { epoch: 1, sequence: 5 },
    { epoch: 1, sequence: 0 },
    { epoch: 0, sequence: 18 },
    { epoch: 1, sequence: 1 },
  ];
  assert.equal(
    epochs.map((one) => log.send(one)),
    ['error 45', 'at 108', 'error 47', 'at 109'],
  );
});

states('after 2147483647 comes 0, within a batch as well', () => {
  const log = new Log();
  const last = 2 ** 31 - 1;
  assert.equal(
    [log.send({ sequence: last - 1, count: 2 }), log.send({ sequence: 0 }), log.send({ sequence: last - 1, count: 2 })],
    ['at 100', 'at 102', 'at 100'],
  );
  const other = new Log();
  assert.equal(
    [
      other.send({ sequence: last, count: 3 }),
      other.send({ sequence: 2 }),
      other.send({ sequence: 2 ** 31 - 1 + 3 - 2 ** 31 }),
    ],
    ['at 100', 'at 103', 'at 103'],
  );
});

states('a producer that was silent for a day may go on wherever it likes, and not earlier', () => {
  const log = new Log();
  log.send({ sequence: 0 });
  log.nowMs += DAY_MS;
  log.producers.expire(log.nowMs);
  assert.is(log.send({ sequence: 5 }), 'error 45');
  log.producers.expire(log.nowMs + 1);
  assert.equal([log.producers.count, log.send({ sequence: 5 })], [0, 'at 101']);
});

states('the last stable offset is where the oldest open transaction begins, until its marker is durable', () => {
  const log = new Log();
  log.send({ sequence: 0 });
  log.send({ sequence: 1, isTransactional: true });
  log.send({ sequence: 2, isTransactional: true });
  assert.is(log.send({ sequence: 3 }), 'error 48', 'a plain batch within a transaction');
  const { transactions } = log.producers;
  assert.equal([transactions.stableOffset(100), transactions.stableOffset(103)], [100, 101]);
  log.end(0, false);
  transactions.settle(103);
  assert.is(transactions.stableOffset(103), 101);
  transactions.settle(104);
  assert.is(transactions.stableOffset(104), 104);
  assert.equal(transactions.abortedIn(102, 103), [
    { producerId: 5, firstOffset: 101, lastOffset: 103, lastStableOffset: 104 },
  ]);
  assert.equal([transactions.abortedIn(100, 101), transactions.abortedIn(104, 200)], [[], []]);
});

states('the end of a transaction under a higher epoch keeps out what its producer still has on the way', () => {
  const log = new Log();
  log.send({ sequence: 0, isTransactional: true });
  log.end(1, false);
  assert.is(log.send({ sequence: 1, isTransactional: true }), 'error 47');
  assert.is(log.send({ epoch: 1, sequence: 0, isTransactional: true }), 'at 102');
  // Here the transaction had written nothing.
  const other = new Log();
  other.producers.end({ producerId: 5, producerEpoch: 1, isCommit: false, coordinatorEpoch: 0 }, null, 0);
  assert.equal([other.send({ sequence: 0 }), other.send({ epoch: 1, sequence: 7 })], ['error 47', 'at 100']);
});

states('a snapshot brings everything back, the last five batches too, and says when it was damaged', () => {
  const log = new Log();
  for (const sequence of [0, 1, 2, 3, 4, 5]) log.send({ sequence, isTransactional: true });
  const bytes = encodeSnapshot(log.producers.list());
  const restored = decodeSnapshot(bytes);
  assert.ok(restored !== null);
  log.producers = new ProducerStates();
  log.producers.restore(restored, 0);
  assert.is(log.producers.transactions.stableOffset(1000), 100);
  const answers = [0, 1, 5, 7, 6].map((sequence) => log.send({ sequence, isTransactional: true }));
  assert.equal(answers, ['error 45', 'at 101', 'at 105', 'error 45', 'at 106']);
  for (let at = 0; at < bytes.length; at++) {
    const spoiled = Buffer.from(bytes);
    spoiled[at] = (spoiled[at] as number) ^ 4;
    assert.is(decodeSnapshot(spoiled), null, `byte ${at}`);
  }
  assert.is(decodeSnapshot(bytes.subarray(0, 9)), null);
});

states.run();
