/**
 * The file `synced-end`: how far a partition's last segment was synced, with a copy of its transaction markers. It is written after each
 * sync and never synced itself, so it may say too little but never too much. Recovery uses it to tell damage from an unfinished write,
 * and to end transactions whose markers are damaged.
 *
 *     file   = header { marker }
 *     header = checksum 4  version=0 2  baseOffset 8  markersFrom 8  endOffset 8  count 4  markersChecksum 4
 *     marker = offset 8  producerId 8  producerEpoch 2  coordinatorEpoch 4  isCommit 1
 *
 * Checksums are CRC-32: of the rest of the header, and of the first `count` markers.
 */

import { crc32 } from '../../../kit/crc32.ts';
import type { TransactionMarker } from '../../records/transaction-marker.ts';

export interface PlacedMarker extends TransactionMarker {
  readonly offset: number;
}

export interface SyncedEndHeader {
  /** The segment's base offset. */
  readonly baseOffset: number;
  /** The file has every marker from this offset to `endOffset`. */
  readonly markersFrom: number;
  /** Everything below was synced. */
  readonly endOffset: number;
  readonly count: number;
  readonly markersChecksum: number;
}

export interface SyncedEnd extends SyncedEndHeader {
  /** Ascending. Null: they are damaged, or did not reach the disk. */
  readonly markers: readonly PlacedMarker[] | null;
}

const HEADER = 38;
const MARKER = 23;

/** Where the marker after `count` others begins. */
export function markerPosition(count: number): number {
  return HEADER + count * MARKER;
}

export function encodeSyncedEnd(header: SyncedEndHeader): Buffer {
  const bytes = Buffer.allocUnsafe(HEADER);
  bytes.writeInt16BE(0, 4);
  bytes.writeBigInt64BE(BigInt(header.baseOffset), 6);
  bytes.writeBigInt64BE(BigInt(header.markersFrom), 14);
  bytes.writeBigInt64BE(BigInt(header.endOffset), 22);
  bytes.writeInt32BE(header.count, 30);
  bytes.writeInt32BE(header.markersChecksum, 34);
  bytes.writeInt32BE(crc32(bytes, 4, HEADER, 0), 0);
  return bytes;
}

export function encodeMarkers(markers: readonly PlacedMarker[]): Buffer {
  const bytes = Buffer.allocUnsafe(markers.length * MARKER);
  for (const [index, marker] of markers.entries()) {
    const at = index * MARKER;
    bytes.writeBigInt64BE(BigInt(marker.offset), at);
    bytes.writeBigInt64BE(BigInt(marker.producerId), at + 8);
    bytes.writeInt16BE(marker.producerEpoch, at + 16);
    bytes.writeInt32BE(marker.coordinatorEpoch, at + 18);
    bytes[at + 22] = marker.isCommit ? 1 : 0;
  }
  return bytes;
}

/** Null if the header is damaged. */
export function decodeSyncedEnd(bytes: Buffer): SyncedEnd | null {
  if (bytes.length < HEADER || bytes.readInt32BE(0) !== crc32(bytes, 4, HEADER, 0)) return null;
  if (bytes.readInt16BE(4) !== 0) return null;
  const long = (at: number): number => Number(bytes.readBigInt64BE(at));
  const [count, markersChecksum] = [bytes.readInt32BE(30), bytes.readInt32BE(34)];
  const header = { baseOffset: long(6), markersFrom: long(14), endOffset: long(22), count, markersChecksum };
  const end = markerPosition(count);
  if (end > bytes.length || crc32(bytes, HEADER, end, 0) !== markersChecksum) return { ...header, markers: null };
  const markers = Array.from({ length: count }, (_, index) => {
    const at = markerPosition(index);
    return {
      offset: long(at),
      producerId: long(at + 8),
      producerEpoch: bytes.readInt16BE(at + 16),
      coordinatorEpoch: bytes.readInt32BE(at + 18),
      isCommit: bytes[at + 22] === 1,
    };
  });
  return { ...header, markers };
}

/** The markers in a range of offsets; null if the file may lack some of them. */
export function markersIn(synced: SyncedEnd | null, from: number, to: number): readonly PlacedMarker[] | null {
  if (synced === null || from < synced.markersFrom || to > synced.endOffset) return null;
  return synced.markers?.filter(({ offset }) => offset >= from && offset < to) ?? null;
}
