/** A partition's log against the simplest log that could be: a list of batches in memory. */
import type { Isolation, PartitionLog } from '../../../../../../runtime/events/storage/partition/partition-log.ts';
import { RefusedBatchError } from '../../../../../../runtime/events/storage/segments/errors.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { Prng } from '../../../../../simulation/prng.ts';
import { batch, batchesOf, contentOf, openLog } from '../../../../../support/partition-records.ts';
import { seedsToPlay } from '../../../../../support/seeds.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const model = suite('runtime/events/topics/partition: model');

interface Entry {
  readonly first: number;
  readonly next: number;
  /** Nothing for a marker. */
  readonly lines: readonly string[];
  /** Null outside of transactions. */
  readonly transaction: { outcome: 'open' | 'committed' | 'aborted' } | null;
}

class Model {
  readonly entries: Entry[] = [];
  readonly open = new Map<number, { outcome: 'open' | 'committed' | 'aborted' }>();
  readonly sequences = new Map<number, number>();
  durableTo = 0;

  get endOffset(): number {
    return this.entries.at(-1)?.next ?? 0;
  }

  visible(isolation: Isolation): string[] {
    const open = this.entries.find(({ transaction }) => transaction?.outcome === 'open');
    const to = isolation === 'committed' ? Math.min(open?.first ?? this.durableTo, this.durableTo) : this.durableTo;
    const isSeen = ({ transaction }: Entry): boolean =>
      isolation === 'uncommitted' || transaction?.outcome !== 'aborted';
    return this.entries.filter((entry) => entry.first < to && isSeen(entry)).flatMap(({ lines }) => lines);
  }
}

function append(log: PartitionLog, { entries, open, sequences, endOffset }: Model, prng: Prng): void {
  const producerId = prng.between(-1, 3);
  const isTransactional = producerId >= 0 && (open.has(producerId) || prng.chance(0.5));
  const baseSequence = producerId < 0 ? -1 : (sequences.get(producerId) ?? 0);
  const words = Array.from({ length: prng.between(1, 4) }, (_, index) =>
    `${endOffset + index}`.repeat(prng.between(1, 30)),
  );
  const stamp = producerId < 0 ? {} : { producerId, producerEpoch: 0, baseSequence, isTransactional };
  if (producerId >= 0 && prng.chance(0.1)) {
    const wrong = batch(words, { ...stamp, baseSequence: baseSequence + 1 });
    if (sequences.has(producerId)) assert.throws(() => log.append(wrong, 'client'), RefusedBatchError);
  }
  const { first, next } = log.append(batch(words, stamp), 'client');
  assert.is(first, endOffset);
  if (producerId >= 0) sequences.set(producerId, baseSequence + words.length);
  if (isTransactional && !open.has(producerId)) open.set(producerId, { outcome: 'open' });
  const lines = words.map((word, index) => `${first + index} ${word}`);
  entries.push({ first, next, lines, transaction: isTransactional ? (open.get(producerId) ?? null) : null });
}

function end(log: PartitionLog, { entries, open, endOffset }: Model, prng: Prng): void {
  const producerId = prng.between(0, 3);
  const isCommit = prng.chance(0.5);
  const { first, next } = log.appendMarker({ producerId, producerEpoch: 0, isCommit, coordinatorEpoch: 0 });
  const transaction = open.get(producerId);
  assert.equal([first, next], [endOffset, transaction === undefined ? endOffset : endOffset + 1]);
  if (transaction === undefined) return;
  transaction.outcome = isCommit ? 'committed' : 'aborted';
  open.delete(producerId);
  entries.push({ first, next, lines: [], transaction: null });
}

model(
  'whatever is appended, ended, synced and opened again, readers of both kinds get what the model says',
  async () => {
    for (const seed of seedsToPlay(15)) {
      const prng = new Prng(seed);
      const files = memoryFileSystem();
      const expected = new Model();
      const settings = { segmentBytesMax: prng.pick([500, 3000, 1 << 20]), indexIntervalBytes: prng.pick([1, 500]) };
      let epoch = 1;
      let log = await openLog({ files, settings });
      for (let step = 0; step < 150; step++) {
        const act = prng.below(20);
        if (act < 12) append(log, expected, prng);
        else if (act < 15) end(log, expected, prng);
        else if (act < 18) {
          await log.sync();
          expected.durableTo = expected.endOffset;
        } else if (act === 18 && prng.chance(0.3)) {
          if (prng.chance(0.5)) await log.close();
          epoch += prng.below(2);
          log = await openLog({ files, settings, epoch });
          expected.durableTo = expected.endOffset;
        }
        // A marker counts once it is durable: until then its transaction is open for readers.
        if (expected.durableTo < expected.endOffset) continue;
        const when = `seed ${seed}, step ${step}`;
        for (const isolation of ['committed', 'uncommitted'] as const) {
          const all = expected.visible(isolation);
          const from = prng.below(expected.endOffset + 1);
          const bytesMax = prng.pick([1, 300, 1 << 20]);
          const later = all.filter((line) => Number.parseInt(line, 10) >= from);
          assert.equal(contentOf(log, { from, bytesMax, isolation }), later, `${when}, ${isolation} from ${from}`);
        }
        const { batches } = log.read(0, { bytesMax: 700, isolation: 'uncommitted' });
        const sizes = [...batchesOf(batches)].map(({ bytes }) => bytes.length);
        assert.ok(sizes.length <= 1 || sizes.reduce((sum, size) => sum + size, 0) <= 700, `${when}: limits are kept`);
      }
      await log.close();
    }
  },
);

model.run();
