/**
 * The stored form of a moment. A file is a row of blocks, which are objects of their own, and a short tail, which is part of the moment.
 * So one object carries the new ends of all files.
 *
 *     length of the header (4 bytes) │ header (JSON, gzip) │ the new bytes of each changed file's tail
 *
 * A moment lists its changes against a base, or everything if it has none. Bases skip like the digits of a counter: the 16th moment
 * after a full one is based on that one, the 17th on the 16th, and the 256th on the full one again. A restore therefore reads a few
 * dozen moments, however many there are. Every name ends with the hash of its object.
 */

import { hash } from 'node:crypto';
import { gunzipSync, gzipSync } from 'node:zlib';
import type { PartitionEnd } from '../backup/moment.ts';
import { BackupError, isInside } from '../directory/folder.ts';
import { currentOrder } from '../directory/old-files.ts';
import type { Location } from './location.ts';

export const FORMAT_VERSION = 6;
export const NO_BYTES = Buffer.alloc(0);
const FAN_OUT = 16;
const LENGTH_BYTES = 4;
const MOMENT_NAME = /^moments\/\d{12}-(\d+)-[\da-f]{32}$/;
const BLOCK_NAME = /^blocks\/\d{12}-[\da-f]{32}$/;

export interface Block {
  readonly name: string;
  readonly bytes: number;
}

export interface StoredFile {
  /** Other paths with the same content: all replicas start with one history. */
  readonly copies: readonly string[];
  /** Identifies the version of its source, so that a restart need not read it. Empty if it has no blocks. */
  readonly stamp: string;
  readonly blocks: readonly Block[];
  readonly tail: Buffer;
}

export interface Contents {
  readonly origin: string;
  readonly zxid: string;
  /** By path. */
  readonly files: ReadonlyMap<string, StoredFile>;
  /** By folder. */
  readonly ends: ReadonlyMap<string, PartitionEnd>;
}

export interface StoredMoment extends Contents {
  readonly name: string;
  /** How many moments it comes after the last full one. */
  readonly step: number;
}

interface FileChange extends Omit<StoredFile, 'tail'> {
  readonly path: string;
  /** How many blocks of the base come before `blocks`. */
  readonly keptBlocks: number;
  /** How many bytes of the base's tail come before the `addedBytes`. */
  readonly keptBytes: number;
  readonly addedBytes: number;
}

/** Where a moment is in the history. */
interface MomentOrder {
  readonly previous?: string | null;
  /** When it was taken, on the backup's clock. */
  readonly elapsedMs?: number;
}

interface StoredChanges {
  readonly name: string;
  readonly header: Header;
  readonly added: Buffer;
}

interface Header extends MomentOrder, Omit<StoredMoment, 'name' | 'files' | 'ends'> {
  readonly version: number;
  readonly base: string | null;
  readonly files: readonly FileChange[];
  readonly ends: readonly PartitionEnd[];
  /** Paths of files, and folders of partitions. */
  readonly removed: readonly string[];
}

export function sizeOfFile({ blocks, tail }: StoredFile): number {
  return blocks.reduce((sum, { bytes }) => sum + bytes, tail.length);
}

export function blockName(number: number, body: Buffer): string {
  return `blocks/${padded(number)}-${hashOf(body)}`;
}

export function isMomentName(name: unknown): name is string {
  return typeof name === 'string' && MOMENT_NAME.test(name);
}

/** Of a moment or a block; 0 for none, and NaN for a foreign name. */
export function numberOf(name: string | null): number {
  return name === null ? 0 : Number(/^\w+\/(\d{12})-/.exec(name)?.[1]);
}

export function timeOf(moment: string): number {
  return Number(MOMENT_NAME.exec(moment)?.[1]);
}

export function isContentOf(name: string, body: Buffer): boolean {
  return name.endsWith(hashOf(body));
}

/** The moments that the one at `step` or a later one can be based on. The last is its base. */
export function basesFor(step: number, earlier: readonly StoredMoment[]): readonly StoredMoment[] {
  const steps = new Set<number>();
  for (let span = 1; step > 0 && span <= step * FAN_OUT; span *= FAN_OUT) {
    if (step % (span * FAN_OUT) !== 0) steps.add(Math.floor((step - 1) / span) * span);
  }
  return earlier.filter((moment) => steps.has(moment.step));
}

export function isSame(one: Contents, other: Contents): boolean {
  const hasFile = ([path, file]: readonly [string, StoredFile]): boolean => isSameFile(file, other.files.get(path));
  const hasSameSizes = one.files.size === other.files.size && one.ends.size === other.ends.size;
  return one.zxid === other.zxid && hasSameSizes && [...one.files].every(hasFile);
}

export interface MomentPlace extends MomentOrder {
  readonly number: number;
  readonly timeMs: number;
  readonly step: number;
  readonly base: StoredMoment | undefined;
}

export function encodeMoment(
  { origin, zxid, files, ends }: Contents,
  { number, timeMs, step, base, ...order }: MomentPlace,
): { readonly name: string; readonly body: Buffer } {
  const changes = [...files].flatMap(([path, file]) => {
    const before = base?.files.get(path);
    return isSameFile(file, before) && file.stamp === before?.stamp ? [] : changeOf(path, file, before);
  });
  const header: Header = {
    ...{ version: FORMAT_VERSION, origin, zxid, step, base: base?.name ?? null, ...order },
    files: changes.map(({ change }) => change),
    ends: [...ends.values()].filter(({ folder, topicId, endOffset }) => {
      const before = base?.ends.get(folder);
      return before?.topicId !== topicId || before.endOffset !== endOffset;
    }),
    removed: [...(base?.files.keys() ?? []), ...(base?.ends.keys() ?? [])].filter(
      (key) => !files.has(key) && !ends.has(key),
    ),
  };
  const packed = gzipSync(JSON.stringify(header));
  const length = Buffer.alloc(LENGTH_BYTES);
  length.writeUInt32BE(packed.length);
  const body = Buffer.concat([length, packed, ...changes.map(({ added }) => added)]);
  return { name: `moments/${padded(number)}-${timeMs}-${hashOf(body)}`, body };
}

/** @returns the moment, last, and before it those that later ones can be based on @throws BackupError */
export async function readMoments(location: Location, newest: string): Promise<readonly StoredMoment[]> {
  const chain = await readChain(location, newest);
  const last = chain.at(-1)?.header.step ?? 0;
  let kept: readonly StoredMoment[] = [];
  let moment: StoredMoment | undefined;
  for (const { name, header, added } of chain) {
    kept = basesFor(last + 1, moment === undefined ? [] : [...kept, moment]);
    moment = { name, ...applyChanges(moment, header, added) };
  }
  return moment === undefined ? [] : [...kept, moment];
}

/** The names of all objects that a restore of a moment reads. @throws BackupError */
export async function objectsOf(location: Location, moment: string): Promise<ReadonlySet<string>> {
  const chain = await readChain(location, moment);
  let contents: Contents | undefined;
  for (const { header, added } of chain) contents = applyChanges(contents, header, added);
  const blocks = [...(contents?.files.values() ?? [])].flatMap((file) => file.blocks);
  return new Set([...chain, ...blocks].map(({ name }) => name));
}

/** Empty for a damaged moment, which must not hide the others. */
export async function readOrder(location: Location, moment: string): Promise<MomentOrder> {
  try {
    return currentOrder((await readChanges(location, moment)).header);
  } catch (error) {
    if (error instanceof DamagedObjectError) return {};
    throw error;
  }
}

/** A moment after its bases, from the full one on. */
async function readChain(location: Location, moment: string): Promise<readonly StoredChanges[]> {
  const chain: StoredChanges[] = [];
  for (let name: string | null = moment; name !== null; name = chain[0]?.header.base ?? null) {
    chain.unshift(await readChanges(location, name));
  }
  return chain;
}

async function readChanges(location: Location, name: string): Promise<StoredChanges> {
  const body = await readObject(location, name);
  const end = LENGTH_BYTES + body.readUInt32BE(0);
  const header = parseHeader(gunzipSync(body.subarray(LENGTH_BYTES, end)).toString());
  if (header !== null) return { name, header, added: body.subarray(end) };
  throw new BackupError(`${name} in ${location.name} is invalid, or was written by a newer release`);
}

/** An object is missing, or differs from what was written. */
export class DamagedObjectError extends BackupError {
  readonly object: string;

  constructor(location: Location, object: string, problem: 'missing' | 'damaged') {
    super(`${object} in ${location.name} is ${problem}`);
    this.object = object;
  }
}

/** @throws DamagedObjectError */
export async function readObject(location: Location, name: string): Promise<Buffer> {
  const body = await location.get(name);
  if (body !== null && isContentOf(name, body)) return body;
  throw new DamagedObjectError(location, name, body === null ? 'missing' : 'damaged');
}

function changeOf(path: string, { copies, stamp, blocks, tail }: StoredFile, before: StoredFile | undefined) {
  const keptBlocks = sharedBlocks(blocks, before?.blocks ?? []);
  const keptBytes = before?.tail.equals(tail.subarray(0, before.tail.length)) === true ? before.tail.length : 0;
  const added = tail.subarray(keptBytes);
  const sizes = { keptBlocks, keptBytes, addedBytes: added.length };
  return { change: { path, copies, stamp, blocks: blocks.slice(keptBlocks), ...sizes }, added };
}

function applyChanges(base: Contents | undefined, header: Header, added: Buffer): Omit<StoredMoment, 'name'> {
  const [files, ends] = [new Map(base?.files), new Map(base?.ends)];
  for (const key of header.removed) if (!files.delete(key)) ends.delete(key);
  for (const end of header.ends) ends.set(end.folder, end);
  let at = 0;
  for (const { path, copies, stamp, blocks, keptBlocks, keptBytes, addedBytes } of header.files) {
    const before = files.get(path);
    const tail = Buffer.concat([before?.tail.subarray(0, keptBytes) ?? NO_BYTES, added.subarray(at, at + addedBytes)]);
    files.set(path, { copies, stamp, blocks: [...(before?.blocks.slice(0, keptBlocks) ?? []), ...blocks], tail });
    at += addedBytes;
  }
  return { origin: header.origin, zxid: header.zxid, step: header.step, files, ends };
}

/** A restore writes its paths, so none may lead out of the folder. */
function parseHeader(text: string): Header | null {
  const header: Header = JSON.parse(text);
  const isSafe = ({ path, copies, blocks }: FileChange): boolean =>
    [path, ...copies].every(isInside) && blocks.every(({ name }) => BLOCK_NAME.test(name));
  const isValid = header.version === FORMAT_VERSION && (header.base === null || isMomentName(header.base));
  return isValid && header.files.every(isSafe) ? header : null;
}

function isSameFile(one: StoredFile, other: StoredFile | undefined): boolean {
  if (other === undefined || one.blocks.length !== other.blocks.length) return false;
  const hasSameBlocks = one.blocks === other.blocks || sharedBlocks(one.blocks, other.blocks) === one.blocks.length;
  return hasSameBlocks && one.tail.equals(other.tail) && one.copies.join() === other.copies.join();
}

function sharedBlocks(blocks: readonly Block[], others: readonly Block[]): number {
  const index = blocks.findIndex(({ name }, at) => name !== others[at]?.name);
  return index < 0 ? blocks.length : index;
}

function hashOf(body: Buffer): string {
  return hash('sha256', body).slice(0, 32);
}

function padded(number: number): string {
  return String(number).padStart(12, '0');
}
