/** Apache Kafka's own classes read our batches and write some for us, in every codec. */
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { batchFault, CODECS, nextOffsetOf, readBatchHeader } from '../../../../core/events/batch-bytes/batch-header.ts';
import { EventBatchWriter } from '../../../../core/events/records/event-batch-writer.ts';
import { RecordBatchWriter } from '../../../../core/events/records/record-batch-writer.ts';
import { recordsIn } from '../../../../core/events/records/record-view.ts';
import { encodeMarker, readMarker } from '../../../../core/events/records/transaction-marker.ts';
import { compressBatch, decompress } from '../../../../runtime/events/storage/records/batch-compression.ts';
import { fetchKafkaJars } from '../../../support/apache-kafka.ts';
import { SHORT_LIVED } from '../../../support/java-flags.ts';
import { assert, suite } from '../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../support/temporary-directory.ts';

const t = suite('interop/kafka/record-batches');

const PROGRAM = fileURLToPath(new URL('../../../../../test/interop/kafka/records/RecordBatches.java', import.meta.url));
const PRODUCER = { producerId: 9, producerEpoch: 1, baseSequence: 3, isTransactional: false };
const directory = makeTemporaryDirectory('record-batches');
let said = '';

t.before(() => {
  for (const [name, batch] of ourBatches()) writeFileSync(join(directory.path, `ours-${name}`), batch);
  const flags = [...SHORT_LIVED, '-Dorg.slf4j.simpleLogger.defaultLogLevel=error'];
  const java = spawnSync('java', [...flags, '-cp', join(fetchKafkaJars(), '*'), PROGRAM, directory.path], {
    encoding: 'utf8',
    timeout: 240_000,
    maxBuffer: 64 << 20,
  });
  assert.is(java.status, 0, java.stderr);
  said = java.stdout;
});
t.after(() => directory.remove());

function ourBatches(): ReadonlyMap<string, Buffer> {
  const writer = new EventBatchWriter();
  for (let index = 0; index < 1200; index++) {
    const key = index % 2 === 0 ? { partitionkey: `Köln ${index % 9}` } : {};
    const event = { specversion: '1.0', id: `${index}`, source: '/s', type: 't', ...key } as const;
    writer.add(index % 7 === 0 ? event : { ...event, data: { index, text: 'ü'.repeat(index % 99) } }, 5000 - index);
  }
  const events = writer.finish(PRODUCER);
  const records = new RecordBatchWriter();
  records.add({ timeMs: -1, key: Buffer.alloc(0), value: null, headers: [['h', null]] });
  records.add({ timeMs: 2 ** 45, key: null, value: Buffer.alloc(9000), offsetDelta: 70 });
  const marker = { producerId: 9, producerEpoch: 1, isCommit: false, coordinatorEpoch: 4, timeMs: 17 };
  return new Map([
    ...CODECS.map((codec) => [codec, compressBatch(events, codec)] as const),
    ['records', records.finish()],
    ['marker', encodeMarker(marker)],
  ]);
}

/** In the words of the Java program. */
function describe(name: string): string {
  const batch = readFileSync(join(directory.path, name));
  assert.is(batchFault(batch, 0, batch.length), null, name);
  const header = readBatchHeader(batch, 0);
  const { codec, baseOffset, leaderEpoch, maxTimeMs, producerId, producerEpoch, baseSequence } = header;
  const { isTransactional, isControl, isLogAppendTime, recordCount } = header;
  const place = [baseOffset, nextOffsetOf(header), leaderEpoch, maxTimeMs];
  const flags = [isTransactional, isControl, isLogAppendTime];
  const lines = Array.from(recordsIn(batch, header, decompress), ({ offset, timeMs, key, value, headers }) =>
    [offset, timeMs, hex(key), hex(value), headers.map(([title, text]) => `${title}=${hex(text)}`).join()].join(' '),
  );
  const head = [codec, ...place, producerId, producerEpoch, baseSequence, ...flags, recordCount].join(' ');
  return [name, head, ...lines, ''].join('\n');
}

function hex(bytes: Buffer | null): string {
  return bytes?.toString('hex') ?? 'null';
}

t('both sides see the same in every batch of both', () => {
  const files = readdirSync(directory.path).sort();
  assert.is(files.length, 21);
  const found = said.split(/^(?=ours-|kafka-)/m);
  assert.is(found.length, files.length);
  for (const [index, name] of files.entries()) {
    const [ours, theirs] = [describe(name), found[index] ?? ''];
    const line = ours.split('\n').findIndex((text, at) => text !== theirs.split('\n')[at]);
    assert.is(ours === theirs, true, `${name}, line ${line}: ${ours.split('\n')[line]} / ${theirs.split('\n')[line]}`);
  }
});

t('the ends of transactions that Kafka writes are understood', () => {
  for (const name of ['abort', 'commit']) {
    const batch = readFileSync(join(directory.path, `kafka-${name}`));
    const marker = { producerId: 7, producerEpoch: 2, isCommit: name === 'commit', coordinatorEpoch: 6 };
    assert.equal(readMarker(batch, readBatchHeader(batch, 0)), marker);
  }
});

t.run();
