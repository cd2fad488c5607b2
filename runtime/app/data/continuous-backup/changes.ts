/**
 * Finds what is new in the files of a moment, and checks it. The work grows with the changes:
 *
 *     same stamp and size                              not read
 *     was growing, same inode, same bytes at its end   read and checked from that end on
 *     anything else                                    compared with the backup by hashes, and checked like `threadkeeper backup` does
 *
 * A name says nothing: compaction replaces files, and a recovery cuts them and lets them grow again.
 */

import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { LogScanner } from '../../../../core/ensemble/index.ts';
import { formatZxid } from '../../../../core/kit/zxid.ts';
import { BatchScan, NOWHERE } from '../../../events/files.ts';
import { nodeFileSystem, readFully } from '../../../kit/files/file-system.ts';
import { type CheckedFile, checkMoment } from '../backup/check.ts';
import { endOfTxn } from '../backup/copy.ts';
import type { BackupPoint, MomentFile } from '../backup/moment.ts';
import { BackupError, CHUNK_BYTES } from '../directory/folder.ts';
import { type Contents, isContentOf, NO_BYTES, type StoredFile, sizeOfFile } from './moments.ts';

const EDGE_BYTES = 4096;
const NOTHING: StoredFile = { copies: [], stamp: '', blocks: [], tail: NO_BYTES };

export interface ExaminedFile extends Omit<CheckedFile, 'isNew'> {
  readonly copies: readonly string[];
  /** Its inode, with the time of its creation because inodes are reused. */
  readonly identity: string;
  readonly stamp: string;
  /** The last bytes of a file that is still growing; otherwise null. */
  readonly edge: Buffer | null;
  /** Its beginning, as far as the backup has it. */
  readonly kept: StoredFile;
  /** `grown`: its new end has passed the check. */
  readonly change: 'none' | 'grown' | 'other';
}

export interface Earlier {
  readonly contents: Contents | null;
  /** The files that `contents` was made from, by path. Empty if another process made it. */
  readonly examined: ReadonlyMap<string, ExaminedFile>;
}

/** @throws BackupError if the moment has damage */
export async function examineMoment(moment: BackupPoint, earlier: Earlier): Promise<readonly ExaminedFile[]> {
  const byLink = new Map<string, MomentFile[]>();
  for (const file of moment.files) byLink.getOrInsert(file.link, []).push(file);
  const files: ExaminedFile[] = [];
  for (const [file, ...others] of byLink.values()) {
    if (file === undefined) continue;
    const source = file.source ?? join(moment.dataDir, file.path);
    const examined = await examineFile({ ...file, source }, moment, earlier);
    files.push({ ...examined, copies: others.map(({ path }) => path) });
  }
  await checkChanges(moment, files, earlier.contents);
  return files;
}

/** @throws BackupError if the file is too short */
export function readRange(link: string, start: number, end: number): Buffer {
  if (start === end) return NO_BYTES;
  const fd = fs.openSync(link, 'r');
  try {
    const bytes = readFully(nodeFileSystem, fd, start, end - start);
    if (bytes.length < end - start) throw new BackupError('a file was shortened while it was copied');
    return bytes;
  } finally {
    fs.closeSync(fd);
  }
}

async function examineFile(
  file: Required<MomentFile>,
  moment: BackupPoint,
  { contents, examined }: Earlier,
): Promise<Omit<ExaminedFile, 'copies'>> {
  const { path, source, link, end } = file;
  const { ino, birthtimeNs, mtimeNs, size } = fs.statSync(link, { bigint: true });
  const identity = `${ino}.${birthtimeNs}`;
  const stamp = `${identity}.${mtimeNs}`;
  const [stored = NOTHING, seen] = [contents?.files.get(path), examined.get(path)];
  const storedBytes = sizeOfFile(stored);
  const hasEnd = end === 'zxid' ? false : (end ?? Number(size)) === storedBytes;
  const facts = { path, source, link, identity, stamp };
  if (hasEnd && (seen ?? stored).stamp === stamp) {
    const edge = end === null ? null : (seen?.edge ?? edgeOf(link, storedBytes));
    return { ...facts, bytes: storedBytes, edge, kept: stored, change: 'none' };
  }
  const continues =
    seen?.identity === identity && size >= seen.bytes && seen.edge?.equals(edgeOf(link, seen.bytes)) === true;
  const grownTo = continues ? soundEnd(file, { start: storedBytes, size: Number(size), moment, contents }) : null;
  const bytes = grownTo ?? (end === 'zxid' ? endOfTxn(file, moment) : (end ?? Number(size)));
  const edge = end === null ? null : edgeOf(link, bytes);
  if (grownTo !== null) return { ...facts, bytes, edge, kept: stored, change: 'grown' };
  const kept = await sharedStart(link, bytes, stored);
  const isUnchanged = stored !== NOTHING && kept === stored && bytes === storedBytes;
  return { ...facts, bytes, edge, kept, change: isUnchanged ? 'none' : 'other' };
}

function edgeOf(link: string, end: number): Buffer {
  return readRange(link, Math.max(0, end - EDGE_BYTES), end);
}

/** `stored` itself if the file begins with all of it. */
async function sharedStart(link: string, bytes: number, stored: StoredFile): Promise<StoredFile> {
  let at = 0;
  for (const [index, block] of stored.blocks.entries()) {
    const end = at + block.bytes;
    if (end > bytes || !isContentOf(block.name, readRange(link, at, end))) {
      return { ...NOTHING, blocks: stored.blocks.slice(0, index) };
    }
    at = end;
    // The lease needs turns.
    await nextTurn();
  }
  const end = at + stored.tail.length;
  return end <= bytes && stored.tail.equals(readRange(link, at, end)) ? stored : { ...stored, tail: NO_BYTES };
}

interface Growth {
  readonly start: number;
  readonly size: number;
  readonly moment: BackupPoint;
  readonly contents: Contents | null;
}

/** Checks the records that were appended. @returns where the file ends in this moment; null if only a full check can tell */
function soundEnd(file: Required<MomentFile>, growth: Growth): number | null {
  if (file.end === null) return null;
  return file.end === 'zxid' ? endOfTxns(file.link, growth) : endOfBatches(file, file.end, growth);
}

function endOfTxns(link: string, { start, size, moment, contents }: Growth): number | null {
  if (contents?.zxid === formatZxid(moment.zxid)) return start;
  const scanner = new LogScanner(size);
  scanner.offset = start;
  for (let at = start; scanner.stop === null && scanner.lastZxid < moment.zxid;) {
    if (scanner.next() !== null || scanner.stop !== null) continue;
    const chunk = readRange(link, at, Math.min(size, at + Math.max(CHUNK_BYTES >> 4, scanner.needed)));
    if (chunk.length === 0) return null;
    scanner.push(chunk);
    at += chunk.length;
  }
  return scanner.lastZxid === moment.zxid ? scanner.offset : null;
}

function endOfBatches({ path, link }: MomentFile, end: number, { start, moment, contents }: Growth): number | null {
  const folder = dirname(path);
  const baseOffset = contents?.ends.get(folder)?.endOffset;
  if (baseOffset === undefined || end < start) return null;
  const range = { position: start, end, baseOffset, endOffset: NOWHERE, gapsTo: baseOffset };
  const scan = new BatchScan({ files: nodeFileSystem, path: link, ...range, chunkBytes: CHUNK_BYTES });
  try {
    for (let found = scan.next(); found !== null; found = scan.next()) if (found.type === 'damage') return null;
    return scan.nextOffset === moment.ends.find((one) => one.folder === folder)?.endOffset ? end : null;
  } finally {
    scan.close();
  }
}

/** Checks each folder in which more has happened than sound growth. */
async function checkChanges(
  moment: BackupPoint,
  files: readonly ExaminedFile[],
  before: Contents | null,
): Promise<void> {
  const paths = new Set(files.map(({ path }) => path));
  const removed = [...(before?.files.keys() ?? [])].filter((path) => !paths.has(path));
  const changed = files.filter(({ change }) => change === 'other').map(({ path }) => path);
  const folders = new Set([...removed, ...changed].map((path) => dirname(path)));
  for (const partition of moment.damaged) folders.add(`events/${partition}`);
  if (before === null) for (const { folder } of moment.ends) folders.add(folder);
  const checked = files.filter(({ path }) => folders.has(dirname(path)));
  await checkMoment(
    { ...moment, ends: moment.ends.filter(({ folder }) => folders.has(folder)) },
    checked.map((file) => ({ ...file, isNew: file.change === 'other' })),
    () => undefined,
  );
}
