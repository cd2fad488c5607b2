/**
 * Every reader of bytes that come from outside, with right bytes to begin from. Whatever the bytes are, the outcome is a
 * value or the one error that its callers look for; anything else would end a replica's thread, or a client's process.
 */

import { DerError, readDerValues } from '../../core/ensemble/auth/der.ts';
import { parseDirectives, SaslError } from '../../core/ensemble/auth/digest-md5.ts';
import {
  type HistoryQuestion,
  readPastAnswer,
  readQuestion,
  writeQuestion,
} from '../../core/ensemble/history/past-records.ts';
import { OPEN_ACL, readAuthPacket, readClientInfos, writeClientInfos } from '../../core/ensemble/jute/acl.ts';
import {
  readConnectRequest,
  readConnectResponse,
  refusal,
  writeConnectResponse,
} from '../../core/ensemble/jute/connect.ts';
import { FrameDecoder } from '../../core/ensemble/jute/frame.ts';
import { readMultiReadOps, readMultiReadResults, readMultiResults } from '../../core/ensemble/jute/multi.ts';
import { OpCode } from '../../core/ensemble/jute/op-code.ts';
import { type PeerMessage, readPeerMessage, writePeerMessage } from '../../core/ensemble/jute/quorum.ts';
import { readReplyHeader, readWatchableRequest, readWatchedEvent } from '../../core/ensemble/jute/request.ts';
import { readStat } from '../../core/ensemble/jute/stat.ts';
import { readTxnBody, readTxnHeader, type Txn, writeTxnBody, writeTxnHeader } from '../../core/ensemble/jute/txn.ts';
import { batchOf } from '../../core/ensemble/jute/txn-batch.ts';
import { appendRecord, LogScanner } from '../../core/ensemble/jute/txn-log.ts';
import {
  readAddWatchRequest,
  readCheckWatchesRequest,
  readSetWatches2Request,
  readSetWatchesRequest,
} from '../../core/ensemble/jute/watch.ts';
import { isWrite, readWriteRequest } from '../../core/ensemble/server/writes/write-request.ts';
import { DataTree } from '../../core/ensemble/tree/data-tree.ts';
import { SnapshotError } from '../../core/ensemble/tree/snapshot-format.ts';
import { SnapshotReader } from '../../core/ensemble/tree/snapshot-reader.ts';
import { SnapshotWriter } from '../../core/ensemble/tree/snapshot-writer.ts';
import {
  BATCH_HEADER_SIZE,
  batchFault,
  CODECS,
  CorruptBatchError,
  clearAppendTime,
  readBatchHeader,
} from '../../core/events/batch-bytes/batch-header.ts';
import type { Api } from '../../core/events/kafka/api.ts';
import { apiNameOf, apis } from '../../core/events/kafka/apis.ts';
import { KafkaFormatError } from '../../core/events/kafka/frame-reader.ts';
import { decodeRequest, decodeRequestHeader, encodeRequest } from '../../core/events/kafka/frames.ts';
import { EventBatchWriter } from '../../core/events/records/event-batch-writer.ts';
import { eventIn } from '../../core/events/records/event-reader.ts';
import { recordsIn } from '../../core/events/records/record-view.ts';
import { encodeMarker, readMarker } from '../../core/events/records/transaction-marker.ts';
import { JuteError, JuteReader } from '../../core/kit/jute-reader.ts';
import { JuteWriter } from '../../core/kit/jute-writer.ts';
import { toZxid } from '../../core/kit/zxid.ts';
import { compressBatch, decompress } from '../../runtime/events/storage/records/batch-compression.ts';
import { ZSTD_SAMPLES } from '../support/zstd-samples.ts';
import { handshake } from './handshake.ts';
import { REQUEST_SAMPLES } from './requests.ts';

export interface Decoder {
  readonly name: string;
  readonly samples: readonly Uint8Array[];
  readonly decode: (bytes: Uint8Array) => void;
  /** Builds something large each time: gets one case of ten. */
  readonly isDear?: boolean;
  /** The only thing that it may throw. */
  readonly refusal: new (
    ...parameters: never[]
  ) => Error;
}

const ZXID = toZxid(2 ** 32 + 5);
const SESSION = { hi: 0x0100003f, lo: -7 };
const STAT_SIZE = 68;

const TXNS: readonly Txn[] = [
  { type: OpCode.create, path: '/a', data: Buffer.from('x'), acl: OPEN_ACL, ephemeral: true, parentCVersion: 3 },
  { type: OpCode.createTTL, path: '/t', data: null, acl: OPEN_ACL, parentCVersion: 1, ttl: 1000 },
  { type: OpCode.setData, path: '/a', data: null, version: 2 },
  { type: OpCode.setACL, path: '/a', acl: OPEN_ACL, version: 1 },
  { type: OpCode.delete, path: '/a' },
  { type: OpCode.createSession, timeoutMs: 5000 },
  { type: OpCode.closeSession, pathsToDelete: ['/a', '/b'] },
  {
    type: OpCode.multi,
    txns: [
      { type: OpCode.check, path: '/a', version: 1 },
      { type: OpCode.error, error: -101 },
    ],
  },
];

const MESSAGES: readonly PeerMessage[] = [
  { type: 'packet', stream: 1, packet: { type: 'proposal', batch: batchOf(ZXID, entryOf(TXNS[0])) } },
  { type: 'packet', stream: 2, packet: { type: 'ping', zxid: ZXID, sessions: [{ session: SESSION, timeoutMs: 9 }] } },
  { type: 'packet', stream: 3, packet: { type: 'revalidate', session: SESSION, timeoutMs: 5 } },
  {
    type: 'packet',
    stream: 4,
    packet: {
      type: 'request',
      session: SESSION,
      cxid: 4,
      opCode: OpCode.delete,
      body: Buffer.from('abc'),
      identities: [{ scheme: 'ip', id: '127.0.0.1' }],
    },
  },
  {
    type: 'packet',
    stream: 5,
    packet: { type: 'snapshotChunk', bytes: Buffer.from('chunk'), last: true, consistentFrom: ZXID },
  },
];

/** With `read` at the beginning of the bytes. */
function juteDecoder(name: string, samples: readonly Uint8Array[], read: (reader: JuteReader) => unknown): Decoder {
  return { name, samples, decode: (bytes) => void read(new JuteReader(bytes)), refusal: JuteError };
}

const REQUEST_BODIES = REQUEST_SAMPLES.map((payload) => payload.subarray(8));

const EVENT = { specversion: '1.0', id: '1', source: '/s', type: 't', ext: 'x', flag: true, n: -5 } as const;
const BATCHES = [
  encodeMarker({ producerId: 5, producerEpoch: 0, isCommit: true, coordinatorEpoch: 1, timeMs: 5 }),
  ...CODECS.map((codec) => compressBatch(eventBatch(), codec)),
];
const PAST_QUESTIONS: readonly HistoryQuestion[] = [
  { type: 'zxid', time: 1 },
  { type: 'znode', zxid: toZxid(5), path: '/a', part: 'children' },
  { type: 'diff', from: toZxid(1), to: null, path: '/', after: '/a' },
  { type: 'blame', path: '/a' },
];

function questionBytes(question: HistoryQuestion): Uint8Array {
  const writer = new JuteWriter();
  writeQuestion(writer, { id: 7, question });
  return writer.copy();
}

/** Of every API in its newest version, most of them with nothing in it. */
const KAFKA_REQUESTS: readonly Uint8Array[] = [
  ...Object.values<Api>(apis).map((api) => encodeRequest(api, kafkaHeader(api), {})),
  encodeRequest(apis.produce, kafkaHeader(apis.produce), {
    acks: -1,
    timeoutMs: 1000,
    topicData: [{ partitionData: [{ index: 1, records: Buffer.from('not looked into') }] }],
  }),
  encodeRequest(apis.fetch, kafkaHeader(apis.fetch), {
    clusterId: 'c',
    maxWaitMs: 1,
    minBytes: 1,
    topics: [{ partitions: [{ partition: 1, fetchOffset: 5, partitionMaxBytes: 9, highWatermark: 7 }] }],
  }),
  encodeRequest(apis.createTopics, kafkaHeader(apis.createTopics), {
    topics: [
      { name: 'a', assignments: [{ partitionIndex: 0, brokerIds: [1, 2, 3] }], configs: [{ name: 'b', value: 'c' }] },
    ],
  }),
];

function kafkaHeader({ request }: Api) {
  return { version: request.versions[1], correlationId: 1, clientId: 'fuzz' };
}

export const DECODERS: readonly Decoder[] = [
  juteDecoder('ConnectRequest', [handshake()], readConnectRequest),
  juteDecoder(
    'ConnectResponse',
    [written((writer) => writeConnectResponse(writer, refusal(true)))],
    readConnectResponse,
  ),
  juteDecoder('question about the past', PAST_QUESTIONS.map(questionBytes), readQuestion),
  ...PAST_QUESTIONS.map((question) =>
    juteDecoder(`answer about the past, ${question.type}`, [Buffer.alloc(200)], (reader) =>
      readPastAnswer(question, reader),
    ),
  ),
  juteDecoder('write', REQUEST_SAMPLES, readWrite),
  juteDecoder('read', REQUEST_BODIES, readWatchableRequest),
  juteDecoder('multiRead', REQUEST_BODIES, readMultiReadOps),
  juteDecoder('setWatches', REQUEST_BODIES, readSetWatchesRequest),
  juteDecoder('setWatches2', REQUEST_BODIES, readSetWatches2Request),
  juteDecoder('addWatch', REQUEST_BODIES, readAddWatchRequest),
  juteDecoder('checkWatches', REQUEST_BODIES, readCheckWatchesRequest),
  juteDecoder('AuthPacket', REQUEST_BODIES, readAuthPacket),
  juteDecoder('ReplyHeader and event', [Buffer.alloc(40)], (reader) => [
    readReplyHeader(reader),
    readWatchedEvent(reader),
  ]),
  juteDecoder('Stat', [Buffer.alloc(STAT_SIZE)], readStat),
  juteDecoder('multi results', REQUEST_BODIES, readMultiResults),
  juteDecoder('multiRead results', REQUEST_BODIES, readMultiReadResults),
  juteDecoder(
    'whoAmI',
    [written((writer) => writeClientInfos(writer, [{ scheme: 'ip', user: 'x' }]))],
    readClientInfos,
  ),
  juteDecoder('txn', TXNS.map(entryOf), (reader) => readTxnBody(reader, readTxnHeader(reader).type)),
  juteDecoder(
    'quorum message',
    MESSAGES.map((message) => written((writer) => writePeerMessage(writer, message))),
    readPeerMessage,
  ),
  {
    name: 'frames',
    samples: [Buffer.concat(REQUEST_SAMPLES.map(framed))],
    decode: (bytes) => new FrameDecoder().push(bytes, () => undefined),
    refusal: JuteError,
  },
  { name: 'txn log', samples: [logOf(TXNS)], decode: scanLog, refusal: JuteError },
  {
    name: 'snapshot',
    samples: [snapshot('file')],
    decode: (bytes) => loadSnapshot(bytes, 'file'),
    refusal: SnapshotError,
    isDear: true,
  },
  {
    name: 'snapshot stream',
    samples: [snapshot('stream')],
    decode: (bytes) => loadSnapshot(bytes, 'stream'),
    refusal: SnapshotError,
    isDear: true,
  },
  {
    name: 'record batch',
    samples: BATCHES,
    decode: (bytes) => readBatch(Buffer.from(bytes)),
    refusal: CorruptBatchError,
  },
  {
    name: 'resealed record batch',
    samples: BATCHES,
    decode: (bytes) => readBatch(resealed(Buffer.from(bytes))),
    refusal: CorruptBatchError,
  },
  {
    name: 'zstd frame',
    samples: ZSTD_SAMPLES.map(({ frame }) => frame),
    decode: (bytes) => decompress('zstd', Buffer.from(bytes), 1 << 20),
    refusal: CorruptBatchError,
  },
  { name: 'Kafka request', samples: KAFKA_REQUESTS, decode: readKafkaRequest, refusal: KafkaFormatError },
  {
    name: 'SASL directives',
    samples: [Buffer.from('realm="zk-sasl-md5",nonce="abc",qop="auth",charset=utf-8,algorithm=md5-sess')],
    decode: parseDirectives,
    refusal: SaslError,
  },
  {
    name: 'DER',
    samples: [Buffer.from('30143012310b300906035504061302444531033001', 'hex')],
    decode: readDerValues,
    refusal: DerError,
  },
];

function readKafkaRequest(bytes: Uint8Array): void {
  const frame = Buffer.from(bytes);
  const { key, version, bodyAt } = decodeRequestHeader(frame, 0, frame.length);
  const name = apiNameOf(key);
  if (name !== null) decodeRequest(apis[name] as Api, version, frame, bodyAt, frame.length);
}

function readWrite(reader: JuteReader): void {
  reader.readInt();
  const opCode = reader.readInt();
  if (isWrite(opCode)) readWriteRequest(reader, opCode);
}

function scanLog(bytes: Uint8Array): void {
  const scanner = new LogScanner(bytes.length + 16);
  const half = bytes.length >> 1;
  for (const part of [bytes.subarray(0, half), bytes.subarray(half)]) {
    scanner.push(Buffer.from(part));
    for (let entry = scanner.next(); entry !== null; entry = scanner.next()) {
      const reader = new JuteReader(entry);
      readTxnBody(reader, readTxnHeader(reader).type);
    }
  }
}

function eventBatch(): Buffer {
  const writer = new EventBatchWriter();
  for (let index = 0; index < 9; index++) writer.add({ ...EVENT, id: `${index}`, data: { text: 'again' } }, 5 * index);
  writer.add({ ...EVENT, data_base64: 'AAEC', partitionkey: 'k', datacontenttype: 'text/plain' }, 7);
  return writer.finish(null);
}

/** With a right length and checksum over whatever the bytes have become. */
function resealed(batch: Buffer): Buffer {
  if (batch.length < BATCH_HEADER_SIZE) return batch;
  batch.writeInt32BE(batch.length - 12, 8);
  batch[16] = 2;
  clearAppendTime(batch, 0);
  return batch;
}

function readBatch(batch: Buffer): void {
  const fault = batchFault(batch, 0, batch.length);
  if (fault !== null) throw new CorruptBatchError(fault);
  const header = readBatchHeader(batch, 0);
  if (header.isControl) readMarker(batch, header);
  for (const record of recordsIn(batch, header, decompress)) eventIn(record, { topic: 't', partition: 0 });
}

function loadSnapshot(bytes: Uint8Array, form: 'file' | 'stream'): void {
  const reader = new SnapshotReader(form);
  reader.push(bytes);
  reader.finish(ZXID);
}

function snapshot(form: 'file' | 'stream'): Uint8Array {
  const tree = new DataTree();
  for (const [index, txn] of TXNS.slice(0, 2).entries()) {
    tree.apply({ clientId: SESSION, cxid: 1, zxid: toZxid(index + 1), time: 5, type: txn.type }, txn, false);
  }
  const writer = new SnapshotWriter(tree, form);
  const chunks: Uint8Array[] = [];
  for (let chunk = writer.next(1 << 16); chunk !== null; chunk = writer.next(1 << 16)) chunks.push(Buffer.from(chunk));
  return Buffer.concat(chunks);
}

function logOf(txns: readonly Txn[]): Uint8Array {
  return written((writer) => {
    for (const [index, txn] of txns.entries()) appendRecord(writer, entryOf(txn, index));
  });
}

function entryOf(txn: Txn | undefined, index = 0): Uint8Array {
  return written((writer) => {
    if (txn === undefined) return;
    writeTxnHeader(writer, { clientId: SESSION, cxid: 1, zxid: toZxid(ZXID + index), time: 5, type: txn.type });
    writeTxnBody(writer, txn);
  });
}

function framed(payload: Uint8Array): Uint8Array {
  const length = Buffer.alloc(4);
  length.writeInt32BE(payload.length);
  return Buffer.concat([length, payload]);
}

function written(write: (writer: JuteWriter) => void): Uint8Array {
  const writer = new JuteWriter();
  write(writer);
  return writer.copy();
}
