/**
 * What a partition's log does on one core, without threads and transactions: events encoded and appended to the page cache,
 * batches appended and synced one by one, events read, events read and decoded. For two sizes of events and of batches, and
 * each compression. Events differ in id, key and data; sizes are those of the records, as the log keeps them.
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Codec, readBatchHeader } from '../../core/events/batch-bytes/batch-header.ts';
import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { EventBatchWriter } from '../../core/events/records/event-batch-writer.ts';
import { eventIn } from '../../core/events/records/event-reader.ts';
import { recordsIn } from '../../core/events/records/record-view.ts';
import { PartitionLog } from '../../runtime/events/storage/partition/partition-log.ts';
import { SEGMENT_DEFAULTS } from '../../runtime/events/storage/partition/segment-settings.ts';
import { decompress } from '../../runtime/events/storage/records/batch-compression.ts';
import { nodeFileSystem } from '../../runtime/kit/files/file-system.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection, writeSamples } from './record.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

interface Row {
  readonly eventBytes: number;
  readonly batchEvents: number;
  readonly compression: Codec;
}

/** One start of one row: events per second, unless it says otherwise. */
interface Sample {
  readonly append: number;
  readonly appendAndSync: number;
  readonly syncMs: number;
  readonly read: number;
  readonly decode: number;
  readonly diskBytes: number;
}

const CODECS: readonly Codec[] = ['none', 'gzip', 'snappy', 'lz4'];
const ROWS: readonly Row[] = [100, 1024].flatMap((eventBytes) =>
  [100, 1000].flatMap((batchEvents) => CODECS.map((compression) => ({ eventBytes, batchEvents, compression }))),
);
const TIME_MS = 1_700_000_000_000;
const READ_BYTES = 1 << 20;
/** The most that one row leaves on the disk. */
const LOG_BYTES_MAX = 2 << 30;

export async function segmentsBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const results: { readonly row: Row; readonly samples: Sample[] }[] = [];
  for (const row of ROWS) {
    if (!nameOf(row).includes(options.only)) continue;
    const samples: Sample[] = [];
    for (let run = 0; run < options.repeats; run++) samples.push(await measure(row, options));
    results.push({ row, samples });
  }
  const text = [
    '## The log of a partition',
    showConditions(taken),
    `- one thread, ${options.seconds} s a measurement after ${options.warmup} s, ${options.repeats} times each on an empty directory`,
    markdownTable([HEADINGS, ...results.map(({ row, samples }) => cellsOf(row, samples))]),
  ].join('\n\n');
  process.stdout.write(`${text}\n`);
  writeSamples('segments', { conditions: taken, results });
  if (options.record) recordSection('segments', text);
}

const HEADINGS = [
  'events',
  'encode + append, k/s',
  'append + sync one by one, k/s',
  'a batch with its sync, ms',
  'read, k/s',
  'read + decode, k/s',
  'bytes an event on disk',
];

function nameOf({ eventBytes, batchEvents, compression }: Row): string {
  return `${eventBytes} B × ${batchEvents}, ${compression}`;
}

function cellsOf(row: Row, samples: readonly Sample[]): string[] {
  const show = (pick: (sample: Sample) => number, divisor = 1): string =>
    showSpread(spreadOf(samples.map(pick)), divisor);
  return [
    nameOf(row),
    show(({ append }) => append, 1000),
    show(({ appendAndSync }) => appendAndSync, 1000),
    show(({ syncMs }) => syncMs),
    show(({ read }) => read, 1000),
    show(({ decode }) => decode, 1000),
    show(({ diskBytes }) => diskBytes),
  ];
}

async function measure(row: Row, { directory, seconds, warmup }: BenchOptions): Promise<Sample> {
  const folder = mkdtempSync(join(directory, 'threadkeeper-segments-'));
  try {
    const log = await openLog(folder, row.compression);
    const writer = new EventBatchWriter();
    const events = eventsOf(row);
    const append = (): void => {
      for (const [index, event] of events.entries()) writer.add(event, TIME_MS + index);
      log.append(writer.finish(null), 'runtime');
    };
    const hasRoom = (): boolean => log.bytes < LOG_BYTES_MAX;
    await timed(warmup, async () => append(), hasRoom);
    const appended = await timed(seconds, async () => append(), hasRoom);
    await log.sync();
    const synced = await timed(seconds, async () => {
      append();
      await log.sync();
    });
    const read = readThrough(log, seconds, () => undefined);
    const decode = readThrough(log, seconds, decodeAll);
    const sample = {
      append: (appended.count * row.batchEvents) / appended.seconds,
      appendAndSync: (synced.count * row.batchEvents) / synced.seconds,
      syncMs: (synced.seconds * 1000) / synced.count,
      read,
      decode,
      diskBytes: log.bytes / log.endOffset,
    };
    await log.close();
    return sample;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

function openLog(folder: string, compression: Codec): Promise<PartitionLog> {
  return PartitionLog.open({
    directory: join(folder, 'partition'),
    epoch: 1,
    topicId: 'bench',
    version1: null,
    settings: { ...SEGMENT_DEFAULTS, compression },
    files: nodeFileSystem,
    nowMs: () => Date.now(),
    warn: (text) => process.stderr.write(`${text}\n`),
  });
}

/** Records of about the size asked for, with keys that come again and data of words. */
function eventsOf({ eventBytes, batchEvents }: Row): CloudEvent[] {
  const words = 'temperature pressure humidity wind rain snow station sensor north south east west '.repeat(20);
  return Array.from({ length: batchEvents }, (_, index) => {
    const key = `key-${index % 97}`;
    const data = { value: index / 7, text: words.slice(index % 60, (index % 60) + Math.max(0, eventBytes - 80)) };
    return { specversion: '1.0', id: `id-${index}`, source: '/bench', type: 'reading', partitionkey: key, data };
  });
}

/** Acts for so many seconds, and at least once; less while there is no room. */
async function timed(
  seconds: number,
  act: () => Promise<void>,
  goesOn: () => boolean = () => true,
): Promise<{ readonly count: number; readonly seconds: number }> {
  const beganMs = performance.now();
  let count = 0;
  do {
    await act();
    count += 1;
  } while (performance.now() - beganMs < seconds * 1000 && goesOn());
  return { count, seconds: (performance.now() - beganMs) / 1000 };
}

function decodeAll(batches: Buffer): void {
  for (let at = 0; at < batches.length;) {
    const header = readBatchHeader(batches, at);
    const bytes = batches.subarray(at, at + header.bytes);
    for (const record of recordsIn(bytes, header, decompress)) eventIn(record, { topic: 'bench', partition: 0 });
    at += header.bytes;
  }
}

/** Reads from the beginning, again and again, for so many seconds. @returns events per second */
function readThrough(log: PartitionLog, seconds: number, use: (batch: Buffer) => void): number {
  const beganMs = performance.now();
  let count = 0;
  let from = 0;
  do {
    const { batches, next } = log.read(from, { bytesMax: READ_BYTES, isolation: 'committed' });
    for (const bytes of batches) use(bytes);
    count += next - from;
    from = next >= log.durableOffset ? 0 : next;
  } while (performance.now() - beganMs < seconds * 1000);
  return (count * 1000) / (performance.now() - beganMs);
}
