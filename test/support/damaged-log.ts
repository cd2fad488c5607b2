/** Damages what a partition has on the disk, as a failing disk would. The newest bytes of an open log are read from memory: close it first. */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readBatchHeader } from '../../core/events/batch-bytes/batch-header.ts';

/**
 * Changes one bit of a text in the only segment of a partition.
 * @param folder  that of the partition
 * @param text  is damaged where it stands first
 * @returns the byte at which the batch begins that holds it
 */
export function damageLog(folder: string, text: string): number {
  const [name, ...others] = readdirSync(folder).filter((file) => file.endsWith('.log'));
  if (name === undefined || others.length > 0) throw new Error(`${folder} has no segment, or more than one`);
  const path = join(folder, name);
  const bytes = readFileSync(path);
  const at = bytes.indexOf(text);
  if (at < 0) throw new Error(`${text} is not in ${path}`);
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
  writeFileSync(path, bytes);
  for (let begin = 0; ;) {
    const end = begin + readBatchHeader(bytes, begin).bytes;
    if (end > at) return begin;
    begin = end;
  }
}
