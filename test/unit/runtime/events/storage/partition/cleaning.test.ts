import type { PartitionLog } from '../../../../../../runtime/events/storage/partition/partition-log.ts';
import { verifyPartition } from '../../../../../../runtime/events/storage/partition/verify-partition.ts';
import { compressBatch } from '../../../../../../runtime/events/storage/records/batch-compression.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { Prng } from '../../../../../simulation/prng.ts';
import { batch, contentOf, openLog, store, TIME_MS, type Word } from '../../../../../support/partition-records.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const clean = suite('runtime/events/topics/partition: cleaning');

const COMPACT = {
  cleanup: 'compact',
  segmentBytesMax: 400,
  retentionMs: null,
  dirtyRatioMin: 0.1,
  tombstoneMs: 1000,
} as const;

/** Cleans until nothing is left to do. */
async function cleanAll(log: PartitionLog): Promise<{ readonly removed: number; readonly compacted: number }> {
  let removed = 0;
  let compacted = 0;
  for (let slices = 0; slices < 10_000; slices++) {
    const report = log.clean();
    removed += report.removedSegments;
    compacted += report.compactedBytes;
    if (!report.hasMore) return { removed, compacted };
    await new Promise((resolve) => setImmediate(resolve));
  }
  throw new Error('cleaning never ends');
}

function word(key: string, value: string | null): Word {
  return { key, value: value === null ? null : `${key}=${value}` };
}

async function fill(log: PartitionLog): Promise<void> {
  for (let index = 0; index < 8; index++) await store(log, batch([word('filler', `${index}`)]));
}

function withoutFiller(log: PartitionLog): string[] {
  return contentOf(log).filter((line) => !line.includes('filler'));
}

clean('segments go by age, oldest first, and never the offsets behind them', async () => {
  let nowMs = TIME_MS;
  const files = memoryFileSystem();
  const settings = { segmentBytesMax: 300, retentionMs: 1000 };
  const log = await openLog({ files, nowMs: () => nowMs, settings });
  for (let index = 0; index < 10; index++) {
    await store(log, batch([{ value: `${index}`, timeMs: nowMs }]));
    nowMs += 100;
  }
  assert.is((await cleanAll(log)).removed, 0);
  nowMs += 600;
  assert.ok((await cleanAll(log)).removed > 0);
  const seen = contentOf(log);
  assert.equal(
    seen,
    Array.from({ length: 10 - log.startOffset }, (_, index) => `${log.startOffset + index} ${log.startOffset + index}`),
  );
  nowMs += 10 * 24 * 3_600_000;
  await cleanAll(log);
  assert.equal([log.startOffset, log.endOffset, log.bytes], [10, 10, 0]);
  await log.close();
  const next = await openLog({ files, epoch: 2, settings });
  assert.is(next.append(batch(['next']), 'client').first, 10);
  await next.close();
});

clean('segments go by the size of the partition, and undecided transactions keep theirs', async () => {
  const log = await openLog({ settings: { segmentBytesMax: 300, retentionMs: null, retentionBytes: 1000 } });
  log.append(batch(['open'], { producerId: 1, producerEpoch: 0, baseSequence: 0, isTransactional: true }), 'client');
  for (let index = 0; index < 50; index++) await store(log, batch([`${index}`]));
  assert.is((await cleanAll(log)).removed, 0);
  log.appendMarker({ producerId: 1, producerEpoch: 0, isCommit: true, coordinatorEpoch: 0 });
  await log.sync();
  await cleanAll(log);
  assert.ok(log.bytes >= 1000 && log.bytes < 1300 && log.bytes > 400, `${log.bytes} bytes`);
  await log.close();
});

clean(
  'compaction keeps the last record of each key and all without one, in any compression, over restarts',
  async () => {
    for (const codec of ['none', 'gzip', 'snappy'] as const) {
      const files = memoryFileSystem();
      // Without a key by a runtime that knows what it does: clients may not.
      const log = await openLog({ files, settings: COMPACT });
      for (let round = 0; round < 6; round++) {
        const words = ['a', 'b', 'c'].map((key) => word(key, `${round}${'x'.repeat(50)}`));
        log.append(compressBatch(batch([...words, `free=${round}`]), codec), 'runtime');
      }
      await store(log, batch([word('a', 'last')]));
      await fill(log);
      const before = log.bytes;
      assert.ok((await cleanAll(log)).compacted > 0);
      assert.ok(log.bytes < before);
      const seen = withoutFiller(log).map((line) => line.replace(/x+$/, ''));
      const free = [3, 7, 11, 15, 19].map((offset, round) => `${offset} free=${round}`);
      assert.equal(seen, [...free, '21 b=5', '22 c=5', '23 free=5', '24 a=last'], codec);
      await log.close();
      const next = await openLog({ files, epoch: 2, settings: COMPACT });
      assert.equal(
        withoutFiller(next).map((line) => line.replace(/x+$/, '')),
        seen,
      );
      await next.close();
    }
  },
);

clean('compaction rewrites a compressed batch of 150,000 records', async () => {
  const log = await openLog({ settings: COMPACT });
  const words = Array.from({ length: 150_000 }, (_, index) => ({ key: `${index}`, value: '' }));
  await store(log, compressBatch(batch(words), 'gzip'), batch([word('0', 'last')]));
  await fill(log);
  await cleanAll(log);
  const seen = withoutFiller(log);
  assert.equal([seen.length, seen[0], seen.at(-1)], [150_000, '1 ', '150000 0=last']);
  await log.close();
});

clean('a deleted key is gone only after its tombstone was there for its time, and never comes back', async () => {
  let nowMs = TIME_MS;
  const log = await openLog({ nowMs: () => nowMs, settings: COMPACT });
  // Its producer's clock is a year late.
  const late = { ...word('a', null), timeMs: TIME_MS - 365 * 24 * 3_600_000 };
  await store(log, batch([word('a', '1')]), batch([word('b', '1')]), batch([late]));
  await fill(log);
  await cleanAll(log);
  assert.equal(withoutFiller(log), ['1 b=1', '2 null']);
  await fill(log);
  await cleanAll(log);
  assert.equal(withoutFiller(log), ['1 b=1', '2 null']);
  nowMs += 1001;
  await fill(log);
  await cleanAll(log);
  assert.equal(withoutFiller(log), ['1 b=1']);
  await log.close();
});

clean('with more keys than fit in memory, compaction still comes to the same end, pass by pass', async () => {
  const log = await openLog({ settings: { ...COMPACT, compactionKeysMax: 7, dirtyRatioMin: 0.01 } });
  for (let round = 0; round < 3; round++) {
    for (let key = 0; key < 30; key++) await store(log, batch([word(`k${key}`, `${round}`)]));
  }
  await fill(log);
  for (let pass = 0; pass < 40; pass++) await cleanAll(log);
  assert.equal(
    withoutFiller(log),
    Array.from({ length: 30 }, (_, key) => `${60 + key} k${key}=2`),
  );
  await log.close();
});

/** Ten records share a batch. */
async function storeAll(log: PartitionLog, words: readonly Word[]): Promise<void> {
  for (let at = 0; at < words.length; at += 10) await store(log, batch(words.slice(at, at + 10)));
}

const VALUE = 'v'.repeat(2000);
const LOADS: Record<string, (at: number, count: number) => Word> = {
  'each has a new key': (at) => word(`k${at}`, VALUE),
  'each key gets three': (at, count) => word(`k${(at * 7919) % (count / 3)}`, VALUE),
  'every other key is deleted later': (at, count) =>
    at < (2 * count) / 3 ? word(`k${at}`, VALUE) : word(`k${2 * at - (4 * count) / 3}`, null),
};

for (const [name, wordAt] of Object.entries(LOADS)) {
  clean(`compaction writes at most six times the bytes for five times the events, if ${name}`, async () => {
    const writtenFor = async (count: number): Promise<number> => {
      const files = memoryFileSystem();
      const settings = { cleanup: 'compact', segmentBytesMax: 1_000_000, compactionKeysMax: 200 } as const;
      const log = await openLog({ files, settings });
      const words = Array.from({ length: count }, (_, at) => wordAt(at, count));
      await storeAll(log, words);
      await store(log, batch([word('filler', 'x'.repeat(1_000_000))]));
      let bytes = 0;
      const write = files.write.bind(files);
      files.write = (fd, source, offset, length, position) => {
        bytes += length;
        return write(fd, source, offset, length, position);
      };
      for (let pass = 0; pass < 40; pass++) await cleanAll(log);
      await log.close();
      return bytes;
    };
    const [few, many] = [await writtenFor(1200), await writtenFor(6000)];
    assert.ok(few > 100_000 && many <= 6 * few, `${few} and ${many} bytes`);
  });
}

clean('rounds keep the table, also if a pass ends early, and leave one record of each key', async () => {
  for (let seed = 1; seed <= 12; seed++) {
    const prng = new Prng(seed);
    const files = memoryFileSystem();
    let nowMs = TIME_MS;
    const compactionKeysMax = prng.between(1, 12);
    const settings = { ...COMPACT, dirtyRatioMin: 0, cleanSliceBytes: 500, compactionKeysMax };
    let log = await openLog({ files, settings, nowMs: () => nowMs });
    const table = new Map<string, string>();
    for (let turn = 2; turn < 8; turn++) {
      for (let count = prng.between(1, 60); count > 0; count--) {
        const [key, isDeleted] = [`k${prng.below(90)}`, prng.chance(0.3)];
        const { first } = log.append(batch([word(key, isDeleted ? null : 'v')]), 'client');
        if (isDeleted) table.delete(key);
        else table.set(key, `${first} ${key}=v`);
      }
      await fill(log);
      nowMs += 600;
      log.spaceRules = { ...log.spaceRules, level: prng.chance(0.3) ? 'low' : 'ok' };
      for (let slices = prng.below(200); slices > 0; slices--) await Promise.resolve(log.clean());
      if (prng.chance(0.3)) log = await openLog({ files, settings, nowMs: () => nowMs, epoch: turn });
    }
    log.spaceRules = { ...log.spaceRules, level: 'ok' };
    for (let pass = 0; pass < 5; pass++) await cleanAll(log);
    const values = withoutFiller(log).filter((line) => !line.endsWith('null'));
    assert.equal(values.sort(), [...table.values()].sort(), `seed ${seed}`);
    await log.close();
  }
});

clean('a slice of cleaning is bounded, and appends, reads and restarts come between any two', async () => {
  const files = memoryFileSystem();
  const settings = { ...COMPACT, cleanSliceBytes: 300 };
  let log = await openLog({ files, settings });
  const last = new Map<string, string>();
  for (let index = 0; index < 300; index++) {
    const key = `k${(index * 7) % 11}`;
    const { first } = log.append(batch([word(key, `${index}`)]), 'client');
    await log.sync();
    last.set(key, `${first} ${key}=${index}`);
    for (let slice = 0; slice < 12; slice++) {
      log.clean();
      await null;
    }
    const seen = contentOf(log);
    for (const line of last.values()) assert.ok(seen.includes(line), `${line} after ${index} words`);
    // Killed: the old log is never heard of again.
    if (index % 37 === 36) log = await openLog({ files, epoch: index, settings });
  }
  assert.ok(contentOf(log).length < 100, `${contentOf(log).length} records are left`);
  await log.close();
});

clean(
  'of transactions, compaction drops what was aborted and the markers of commits, and readers see the same',
  async () => {
    const files = memoryFileSystem();
    const log = await openLog({ files, settings: { ...COMPACT, dirtyRatioMin: 0 } });
    const stamp = { producerId: 4, producerEpoch: 0, isTransactional: true };
    for (let index = 0; index < 20; index++) {
      log.append(batch([word(`k${index % 3}`, `${index}`)], { ...stamp, baseSequence: index }), 'client');
      log.appendMarker({ ...stamp, isCommit: index % 4 !== 3, coordinatorEpoch: 0 });
    }
    await fill(log);
    const committed = { isolation: 'committed' } as const;
    const expected = ['32 k1=16', '34 k2=17', '36 k0=18'];
    const before = contentOf(log, committed).filter((line) => !line.includes('filler'));
    for (const line of expected) assert.ok(before.includes(line));
    await cleanAll(log);
    const left = (): string[] => contentOf(log, committed).filter((line) => !line.includes('filler'));
    assert.equal(left(), expected);
    assert.equal(withoutFiller(log), expected, 'the aborted ones are gone for everybody');
    assert.is(log.append(batch(['k=next'], { ...stamp, baseSequence: 20 }), 'runtime').type, 'appended');
    await log.close();
    const next = await openLog({ files, epoch: 2, settings: COMPACT });
    assert.equal(
      contentOf(next, committed).filter((line) => !line.includes('filler')),
      expected,
    );
    await next.close();
  },
);

clean('a stop at any slice of a compaction that joins segments leaves nothing for verify to report', async () => {
  const joining = { ...COMPACT, indexIntervalBytes: 1, segmentBytesMax: 10_000 };
  for (let slices = 1, hasMore = true; hasMore; slices++) {
    const files = memoryFileSystem();
    const first = await openLog({ files, settings: { ...joining, segmentBytesMax: 250 } });
    for (const key of 'abcdecfghi') await store(first, batch([word(key, '1')]));
    await first.close();
    const log = await openLog({ files, settings: joining });
    for (let slice = 0; slice < slices; slice++) {
      ({ hasMore } = log.clean());
      await new Promise((resolve) => setImmediate(resolve));
    }
    await log.close();
    const findings = () => verifyPartition(files, { directory: '/log', topicId: 'topic', topic: 't', forceSync: true });
    assert.equal([slices, ...findings()], [slices]);
    await (await openLog({ files, settings: joining, epoch: 2 })).close();
    assert.equal([slices, ...findings()], [slices]);
  }
});

for (const isState of [true, false]) {
  clean(
    `a quiet topic ${isState ? 'of state loses deleted values in a day, and then their tombstones' : 'of a user is not compacted by time'}`,
    async () => {
      let nowMs = TIME_MS;
      const settings = { cleanup: 'compact', segmentAgeMsMax: Infinity, compactionKeysMax: 30 } as const;
      const log = await openLog({ nowMs: () => nowMs, settings });
      log.spaceRules = { ...log.spaceRules, isState };
      const nextDay = async (): Promise<number> => {
        nowMs += 25 * 3_600_000;
        for (let round = 0; round < 6; round++) await cleanAll(log);
        return contentOf(log).length;
      };
      const keys = Array.from({ length: 100 }, (_, index) => `k${index}`);
      await store(log, batch(['stays', ...keys].map((key) => word(key, 'x'.repeat(1000)))));
      assert.is(await nextDay(), 101);
      await store(log, batch(keys.map((key) => word(key, null))));
      // The last tombstones stay: a store of keys looks for one of them.
      assert.equal([await nextDay(), await nextDay(), await nextDay()], isState ? [101, 17, 17] : [201, 201, 201]);
      assert.match(contentOf(log)[0] ?? '', 'stays=');
      await log.close();
    },
  );
}

clean('on a full disk, segments stay small, and only the batches of clients are refused', async () => {
  const log = await openLog({});
  log.spaceRules = { level: 'full', segmentBytesMax: 1000, isState: false };
  assert.throws(() => log.append(batch(['new']), 'client'), /the disk is full/);
  for (let count = 0; count < 3; count++) log.append(batch(['x'.repeat(600)]), 'runtime');
  assert.is(log.segmentCount, 3);
  await log.close();
});

clean('compaction keeps each record whole in a segment of many chunks, whose memory it reuses', async () => {
  const log = await openLog({ settings: { ...COMPACT, segmentBytesMax: 3_000_000 } });
  for (let index = 0; index < 200; index++) {
    const key = index % 4 === 0 ? `kept${index}` : 'filler';
    await store(log, batch([word(key, `${index}.`.repeat(index === 40 ? 100_000 : 6000))]));
  }
  const before = withoutFiller(log);
  assert.ok((await cleanAll(log)).compacted > 1_000_000);
  assert.is(before.length, 50);
  assert.ok(withoutFiller(log).join() === before.join());
  await log.close();
});

clean.run();
