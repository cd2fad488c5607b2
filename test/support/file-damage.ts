/** What disks and people do to files, chosen by a seed. */

import { type FileSystem, readSmallFile, writeFully } from '../../runtime/kit/files/file-system.ts';
import type { Chance } from './crash-disk.ts';

export const HARMS = ['flip', 'zero', 'cut', 'remove'] as const;
export type Harm = (typeof HARMS)[number];

const SECTOR = 512;

/** The bytes that were hit. */
export interface Hit {
  readonly from: number;
  readonly to: number;
}

/** Flips a bit, zeroes a sector, cuts the file, or removes it. Zeros at the end of a segment or a journal are left out of the choice. */
export function harmFile(files: FileSystem, path: string, { harm, prng }: { harm: Harm; prng: Chance }): Hit {
  const bytes = readSmallFile(files, path) ?? Buffer.alloc(0);
  const used = /\.(log|journal)$/.test(path) ? bytes.findLastIndex((byte) => byte !== 0) + 1 : bytes.length;
  const at = prng.below(Math.max(used, 1));
  const sector = at - (at % SECTOR);
  if (harm === 'flip') bytes[at] = (bytes[at] ?? 0) ^ (1 << prng.below(8));
  if (harm === 'zero') bytes.fill(0, sector, Math.min(sector + SECTOR, bytes.length));
  if (harm === 'remove') files.remove(path);
  else replaceBytes(files, path, harm === 'cut' ? bytes.subarray(0, at) : bytes);
  const hits = { flip: [at, at + 1], zero: [sector, sector + SECTOR], cut: [at, Infinity], remove: [0, Infinity] };
  const [from = 0, to = 0] = hits[harm];
  return { from, to };
}

export function replaceBytes(files: FileSystem, path: string, bytes: Buffer): void {
  files.remove(path);
  const fd = files.open(path, 'create');
  writeFully(files, fd, bytes, 0);
  files.close(fd);
}

/** `log` for a segment, `synced-end` for the file of that name. */
export function kindOf(name: string): string {
  return name.slice(name.lastIndexOf('.') + 1);
}
