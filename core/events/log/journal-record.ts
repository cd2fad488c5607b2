/**
 * The records of an owner's journal. One record has what a round of syncs added to the segments of several partitions.
 *
 *     file    { record } · zeros, or an unfinished record
 *     record  int length · int CRC-32 · { piece }          both cover only the pieces
 *     piece   string topic · int partition · long baseOffset of the segment · long position in it · int size · bytes
 */

import { crc32 } from '../../kit/crc32.ts';
import { JuteReader } from '../../kit/jute-reader.ts';
import type { JuteWriter } from '../../kit/jute-writer.ts';
import { checkName } from '../topics/names.ts';

/** Where bytes belong. */
export interface SegmentLocation {
  readonly topic: string;
  readonly partition: number;
  readonly baseOffset: number;
  readonly position: number;
}

export interface JournalPiece extends SegmentLocation {
  readonly bytes: Buffer;
}

export interface JournalContent {
  readonly pieces: readonly JournalPiece[];
  /** Where records begin that are damaged or unfinished. */
  readonly unreadAt: readonly number[];
  /** Where the last whole record ends. */
  readonly readTo: number;
}

/** In the folder of the topics, none of which can have this name. */
export const JOURNAL_FOLDER = '@journal';
/** In the folder of the journals: `<topic>/<partition>`, with journals that could not be replayed into that partition. */
export const HELD_FOLDER = 'held';
export const JOURNAL_EXTENSION = '.journal';
const HEADER_BYTES = 8;

/**
 * @param fill  puts the bytes of a piece into the record
 * @returns a view of the writer's memory
 */
export function encodeRecord<Piece extends SegmentLocation & { readonly size: number }>(
  writer: JuteWriter,
  pieces: readonly Piece[],
  fill: (piece: Piece, target: Buffer) => void,
): Buffer {
  writer.reset().reserve(HEADER_BYTES);
  for (const piece of pieces) {
    writer.writeString(piece.topic);
    writer.writeInt(piece.partition);
    writer.writeLong(piece.baseOffset);
    writer.writeLong(piece.position);
    writer.writeInt(piece.size);
    fill(piece, writer.view(writer.reserve(piece.size)));
  }
  const record = writer.view();
  writer.patchInt(0, record.length - HEADER_BYTES);
  writer.patchInt(4, crc32(record, HEADER_BYTES, record.length, 0));
  return record;
}

export function decodeJournal(file: Buffer): JournalContent {
  const pieces: JournalPiece[] = [];
  const unreadAt: number[] = [];
  let readTo = 0;
  for (let at = 0; at + HEADER_BYTES < file.length;) {
    const start = at + HEADER_BYTES;
    const end = start + file.readInt32BE(at);
    if (end <= start || end > file.length) {
      if (file.subarray(at).some((byte) => byte !== 0)) unreadAt.push(at);
      break;
    }
    if (crc32(file, start, end, 0) !== file.readInt32BE(at + 4)) unreadAt.push(at);
    else {
      for (const piece of piecesIn(file, start, end)) pieces.push(piece);
      readTo = end;
    }
    at = end;
  }
  return { pieces, unreadAt, readTo };
}

function* piecesIn(file: Buffer, start: number, end: number): Iterable<JournalPiece> {
  const reader = new JuteReader().reset(file, start, end);
  while (reader.remaining > 0) {
    // It becomes part of a path.
    const topic = checkName('topic', reader.readString() ?? '');
    const place = { topic, partition: reader.readInt(), baseOffset: reader.readLong(), position: reader.readLong() };
    yield { ...place, bytes: Buffer.from(reader.readBuffer() ?? []) };
  }
}
