/** Decodes the bodies of replies, by operation. Data is copied, because a reply's bytes are valid only during the call. */

import { type Acl, type ClientInfo, readAcl, readClientInfos } from '../../../core/ensemble/jute/acl.ts';
import {
  type MultiReadResult,
  type MultiResult,
  readMultiReadResults,
  readMultiResults,
} from '../../../core/ensemble/jute/multi.ts';
import { readStat, type Stat } from '../../../core/ensemble/jute/stat.ts';
import type { EnsembleError } from '../../../core/kit/errors.ts';
import type { JuteReader } from '../../../core/kit/jute-reader.ts';
import type { ReplyShape } from '../session/pending-request.ts';
import type { Chroot } from './path.ts';

/** A znode's data and its `Stat`. */
export interface ZnodeData {
  /** A copy that you can modify. Null if the znode has no data, which differs from empty data. */
  readonly data: Buffer | null;
  readonly stat: Stat;
}

/** The names of a znode's children, and its `Stat`. */
export interface ZnodeChildren {
  /** The children's names, unordered and without the parent path. */
  readonly children: readonly string[];
  readonly stat: Stat;
}

/** A znode's access control list and its `Stat`. */
export interface ZnodeAcl {
  readonly acl: readonly Acl[];
  readonly stat: Stat;
}

/** The path and the `Stat` of a new znode. */
export interface CreatedZnode {
  readonly path: string;
  readonly stat: Stat;
}

/** The result of one read of a multiRead. */
export type ReadResult =
  | ({ readonly type: 'getData' } & ZnodeData)
  | { readonly type: 'getChildren'; readonly children: readonly string[] }
  | { readonly type: 'error'; readonly error: EnsembleError };

/** The same, as it came in. */
type ReadResultRecord =
  Exclude<ReadResult, { readonly type: 'error' }> | Extract<MultiReadResult, { readonly type: 'error' }>;

export const NO_REPLY: ReplyShape<void> = { decode: () => undefined };
export const STAT_REPLY: ReplyShape<Stat> = { decode: readStat };
export const EXISTS_REPLY: ReplyShape<Stat | null> = { decode: readStat, whenNoNode: { value: null } };
export const DATA_REPLY: ReplyShape<ZnodeData> = { decode: readData };
export const CHILDREN_REPLY: ReplyShape<ZnodeChildren> = { decode: readChildren };
export const ACL_REPLY: ReplyShape<ZnodeAcl> = { decode: readZnodeAcl };
export const MULTI_REPLY: ReplyShape<readonly MultiResult[]> = { decode: readMultiResults };
export const MULTI_READ_REPLY: ReplyShape<readonly ReadResultRecord[]> = { decode: readMany };
export const NAMES_REPLY: ReplyShape<readonly string[]> = { decode: readNames };
export const COUNT_REPLY: ReplyShape<number> = { decode: (reader) => reader.readInt() };
export const IDENTITIES_REPLY: ReplyShape<readonly ClientInfo[]> = { decode: readClientInfos };

/** The path of a new znode, seen from below the chroot. */
export function pathReply(chroot: Chroot): ReplyShape<string> {
  return { decode: (reader) => chroot.toClient(reader.readString() ?? '') };
}

/** The same, with its Stat. */
export function createdReply(chroot: Chroot): ReplyShape<CreatedZnode> {
  return { decode: (reader) => ({ path: chroot.toClient(reader.readString() ?? ''), stat: readStat(reader) }) };
}

function readData(reader: JuteReader): ZnodeData {
  const data = reader.readBuffer();
  return { data: data === null ? null : Buffer.from(data), stat: readStat(reader) };
}

function readMany(reader: JuteReader): readonly ReadResultRecord[] {
  return readMultiReadResults(reader).map((result) =>
    result.type === 'getData' ? { ...result, data: result.data === null ? null : Buffer.from(result.data) } : result,
  );
}

function readChildren(reader: JuteReader): ZnodeChildren {
  const children = readNames(reader);
  return { children, stat: readStat(reader) };
}

function readZnodeAcl(reader: JuteReader): ZnodeAcl {
  // A copy, because the open ACL is shared and frozen, and programs change what they have read.
  const acl = readAcl(reader).map((entry) => ({ ...entry }));
  return { acl, stat: readStat(reader) };
}

function readNames(reader: JuteReader): readonly string[] {
  const count = reader.readCount();
  const names: string[] = [];
  for (let index = 0; index < count; index++) names.push(reader.readString() ?? '');
  return names;
}
