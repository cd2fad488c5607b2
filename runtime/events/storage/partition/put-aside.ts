/** Keeps what recovery cuts off a segment, in a file next to it that the log never reads or removes. */

import { lengthWithoutZeros } from '../../../../core/ensemble/jute/txn-log.ts';
import { type FileSystem, readFully, replaceFile } from '../../../kit/files/file-system.ts';

const CHUNK_BYTES = 1 << 20;

export interface Tail {
  readonly path: string;
  readonly position: number;
}

/** The size of a tail without the zeros at its end, which were only reserved. @throws a system error */
export function usedBytesOf(files: FileSystem, tail: Tail): number {
  let [size, used] = [0, 0];
  for (const chunk of chunksOf(files, tail, Number.POSITIVE_INFINITY)) {
    const length = chunk.equals(Buffer.alloc(chunk.length)) ? 0 : lengthWithoutZeros(chunk);
    if (length > 0) used = size + length;
    size += chunk.length;
  }
  return used;
}

/** Copies the first bytes of a tail durably. @returns the path of the copy @throws a system error */
export function putAside(files: FileSystem, tail: Tail, bytes: number): string {
  const stem = `${tail.path}.cut-${tail.position}`;
  let target = stem;
  for (let count = 2; files.exists(target); count++) target = `${stem}-${count}`;
  try {
    replaceFile(files, target, chunksOf(files, tail, bytes));
  } finally {
    // On a full disk, half a copy would take the last space.
    files.remove(`${target}.tmp`);
  }
  return target;
}

function* chunksOf(files: FileSystem, { path, position }: Tail, bytesMax: number): Generator<Buffer, void> {
  const fd = files.open(path, 'read');
  try {
    const end = Math.min(files.size(fd), position + bytesMax);
    for (let at = position; at < end; at += CHUNK_BYTES)
      yield readFully(files, fd, at, Math.min(CHUNK_BYTES, end - at));
  } finally {
    files.close(fd);
  }
}
