/**
 * Questions about the past: their types, and their bytes as an extension of the client protocol
 * (core/ensemble/jute/extensions.ts). The client gives each question an id. The reply only says whether the question
 * was accepted; the answer follows in a frame of its own, so that no other request waits for it.
 *
 * The replica passes questions on to the thread that reads its files, and gets answers with the ACLs by which it
 * decides what the client may see.
 *
 *     question  long id, byte kind, and by kind
 *       0 zxid      long time
 *       1 znode     long zxid; ustring path; byte part (0 data, 1 children, 2 Stat)
 *       2 diff      long from; long to (-1: the present); ustring path; ustring after
 *       3 blame     ustring path
 *     answer    ReplyHeader { xid -1001; … err }, long id, and
 *       err 0       zxid: long · znode: Stat, buffer data, vector<ustring> children · diff: Diff · blame: Blame
 *       COMPACTED   long oldestZxid; long oldestTime (-1: unknown)
 *       others      ustring detail
 *
 *     Diff   long to; boolean isLast; ustring after; vector { ustring path; byte type; boolean dataSet; boolean aclSet; Mark }
 *     Blame  boolean exists; 5 × { boolean isThere; [Mark] }; ustring childName; boolean isChildCreated
 *     Mark   long zxid; long time (-1: unknown); int op (-1: unknown); [long session; int cxid]
 */

import type { OutcomeCode } from '../../kit/errors.ts';
import { JuteError, type JuteReader } from '../../kit/jute-reader.ts';
import type { JuteWriter } from '../../kit/jute-writer.ts';
import { toZxid, type Zxid } from '../../kit/zxid.ts';
import type { Acl } from '../jute/acl.ts';
import { readStat, type Stat, writeStat } from '../jute/stat.ts';
import type { Blame, BlameMark, ChildrenMark } from './blame-scan.ts';
import type { PathChange } from './range-diff.ts';
import { HISTORY_OPS, type TxnMark } from './txn-changes.ts';

export type ZnodePart = 'data' | 'children' | 'stat';

export type HistoryQuestion =
  /** The last zxid at a time in milliseconds since 1970. */
  | { readonly type: 'zxid'; readonly time: number }
  | { readonly type: 'znode'; readonly zxid: Zxid; readonly path: string; readonly part: ZnodePart }
  /** One page of changes, for the paths after `after` (null for the first page). A null `to` means now. */
  | {
      readonly type: 'diff';
      readonly from: Zxid;
      readonly to: Zxid | null;
      readonly path: string;
      readonly after: string | null;
    }
  | { readonly type: 'blame'; readonly path: string };

/** A change with the ACL that decides who may see it. */
export interface DiffRow {
  readonly change: PathChange;
  /** As of the end of the range, or of the znode's deletion; null if unknown. */
  readonly acl: readonly Acl[] | null;
}

export type HistoryAnswer =
  | { readonly type: 'zxid'; readonly zxid: Zxid }
  | {
      readonly type: 'znode';
      readonly stat: Stat;
      readonly acl: readonly Acl[];
      /** Null unless requested. */
      readonly data: Uint8Array | null;
      /** In order of creation; empty unless requested. */
      readonly children: readonly string[];
    }
  /** `after` is where the next page starts, even if the client may not see that row. */
  | {
      readonly type: 'diff';
      readonly to: Zxid;
      readonly rows: readonly DiffRow[];
      readonly after: string | null;
      readonly isLast: boolean;
    }
  /** `lastAcl` is that of a deleted znode; null if the znode exists, or the log does not have it. */
  | { readonly type: 'blame'; readonly blame: Blame; readonly lastAcl: readonly Acl[] | null }
  | { readonly type: 'compacted'; readonly oldestZxid: Zxid; readonly oldestTime: number | null }
  | { readonly type: 'refused'; readonly code: OutcomeCode; readonly detail: string | null };

/** A question on its way from the replica to the thread that reads its files. */
export interface HistoryTicket {
  /** Returned with the answer. */
  readonly ticket: number;
  readonly question: HistoryQuestion;
  /** The last txn that may be shown: the last that the replica had applied. */
  readonly end: Zxid;
  /** For a blame: the znode's Stat as of `end`, or null if it did not exist. */
  readonly present: Stat | null;
}

const KINDS = ['zxid', 'znode', 'diff', 'blame'] as const satisfies readonly HistoryQuestion['type'][];
const PARTS = ['data', 'children', 'stat'] as const satisfies readonly ZnodePart[];
const TYPES = ['created', 'changed', 'recreated', 'deleted'] as const satisfies readonly PathChange['type'][];
const UNKNOWN = -1;

export interface NamedQuestion {
  readonly id: number;
  readonly question: HistoryQuestion;
}

/** What the client gets: the answer without the ACLs that were checked. */
export type PastAnswer =
  | { readonly type: 'zxid'; readonly zxid: Zxid }
  | Omit<HistoryAnswer & { readonly type: 'znode' }, 'acl'>
  | (Omit<HistoryAnswer & { readonly type: 'diff' }, 'rows'> & { readonly rows: readonly PathChange[] })
  | { readonly type: 'blame'; readonly blame: Blame };

export function writeQuestion(writer: JuteWriter, { id, question }: NamedQuestion): void {
  writer.writeLong(id);
  writer.writeByte(KINDS.indexOf(question.type));
  switch (question.type) {
    case 'zxid':
      return writer.writeLong(question.time);
    case 'znode':
      writer.writeLong(question.zxid);
      writer.writeString(question.path);
      return writer.writeByte(PARTS.indexOf(question.part));
    case 'diff':
      writer.writeLong(question.from);
      writer.writeLong(question.to ?? UNKNOWN);
      writer.writeString(question.path);
      return writer.writeString(question.after);
    case 'blame':
      return writer.writeString(question.path);
  }
}

/** @throws JuteError */
export function readQuestion(reader: JuteReader): NamedQuestion {
  const id = reader.readLong();
  const type = oneOf(KINDS, reader.readByte());
  return { id, question: readQuestionOf(type, reader) };
}

function readQuestionOf(type: HistoryQuestion['type'], reader: JuteReader): HistoryQuestion {
  switch (type) {
    case 'zxid':
      return { type, time: reader.readLong() };
    case 'znode': {
      const zxid = readZxid(reader);
      const path = readPath(reader);
      return { type, zxid, path, part: oneOf(PARTS, reader.readByte()) };
    }
    case 'diff': {
      const from = readZxid(reader);
      const to = reader.readLong();
      const path = readPath(reader);
      return { type, from, to: to === UNKNOWN ? null : zxidOf(to), path, after: reader.readString() };
    }
    case 'blame':
      return { type, path: readPath(reader) };
  }
}

export function writePastAnswer(writer: JuteWriter, answer: PastAnswer): void {
  switch (answer.type) {
    case 'zxid':
      return writer.writeLong(answer.zxid);
    case 'znode':
      writeStat(writer, answer.stat);
      writer.writeBuffer(answer.data);
      writer.writeInt(answer.children.length);
      for (const name of answer.children) writer.writeString(name);
      return;
    case 'diff':
      writer.writeLong(answer.to);
      writer.writeBoolean(answer.isLast);
      writer.writeString(answer.after);
      writer.writeInt(answer.rows.length);
      for (const row of answer.rows) writeChange(writer, row);
      return;
    case 'blame':
      return writeBlame(writer, answer.blame);
  }
}

/** The data is a copy. @throws JuteError */
export function readPastAnswer(question: HistoryQuestion, reader: JuteReader): PastAnswer {
  switch (question.type) {
    case 'zxid':
      return { type: 'zxid', zxid: readZxid(reader) };
    case 'znode': {
      const stat = readStat(reader);
      const data = reader.readBuffer();
      const children = readList(reader, () => reader.readString() ?? '');
      return { type: 'znode', stat, data: data === null ? null : Uint8Array.from(data), children };
    }
    case 'diff': {
      const to = readZxid(reader);
      const isLast = reader.readBoolean();
      const after = reader.readString();
      return { type: 'diff', to, isLast, after, rows: readList(reader, () => readChange(reader)) };
    }
    case 'blame':
      return { type: 'blame', blame: readBlame(question.path, reader) };
  }
}

export interface Compaction {
  readonly oldestZxid: Zxid;
  readonly oldestTime: number | null;
}

export function writeCompaction(writer: JuteWriter, { oldestZxid, oldestTime }: Compaction): void {
  writer.writeLong(oldestZxid);
  writer.writeLong(oldestTime ?? UNKNOWN);
}

/** @throws JuteError */
export function readCompaction(reader: JuteReader): Compaction {
  const oldestZxid = readZxid(reader);
  return { oldestZxid, oldestTime: knownLong(reader) };
}

function writeChange(writer: JuteWriter, { path, type, dataSet, aclSet, by }: PathChange): void {
  writer.writeString(path);
  writer.writeByte(TYPES.indexOf(type));
  writer.writeBoolean(dataSet);
  writer.writeBoolean(aclSet);
  writeMark(writer, by);
}

function readChange(reader: JuteReader): PathChange {
  const path = readPath(reader);
  const type = oneOf(TYPES, reader.readByte());
  const dataSet = reader.readBoolean();
  const aclSet = reader.readBoolean();
  const by = readMark(reader);
  if (!isWhole(by)) throw new JuteError(`the change of ${path} has no txn`);
  return { path, type, dataSet, aclSet, by };
}

function isWhole(mark: BlameMark): mark is TxnMark {
  return mark.time !== null && mark.op !== null;
}

function writeBlame(writer: JuteWriter, { exists, created, changed, acl, children, deleted }: Blame): void {
  writer.writeBoolean(exists);
  for (const mark of [created, changed, acl, children, deleted]) {
    writer.writeBoolean(mark !== null);
    if (mark !== null) writeMark(writer, mark);
  }
  writer.writeString(children?.name ?? null);
  writer.writeBoolean(children?.change === 'created');
}

function readBlame(path: string, reader: JuteReader): Blame {
  const exists = reader.readBoolean();
  const next = (): BlameMark | null => (reader.readBoolean() ? readMark(reader) : null);
  const created = next();
  const changed = next();
  const acl = next();
  const child = next();
  const deleted = next();
  const name = reader.readString();
  const change = reader.readBoolean() ? 'created' : 'deleted';
  const children: ChildrenMark | null =
    child === null ? null : { ...child, name, change: name === null ? null : change };
  return { path, exists, created, changed, acl, children, deleted };
}

function writeMark(writer: JuteWriter, { zxid, time, session, cxid, op }: BlameMark): void {
  writer.writeLong(zxid);
  writer.writeLong(time ?? UNKNOWN);
  if (op === null || session === null || cxid === null) return writer.writeInt(UNKNOWN);
  writer.writeInt(HISTORY_OPS.indexOf(op));
  writer.writeSessionId(session);
  writer.writeInt(cxid);
}

function readMark(reader: JuteReader): BlameMark {
  const zxid = readZxid(reader);
  const time = knownLong(reader);
  const op = reader.readInt();
  if (op === UNKNOWN) return { zxid, time, session: null, cxid: null, op: null };
  const session = reader.readSessionId();
  return { zxid, time, session, cxid: reader.readInt(), op: oneOf(HISTORY_OPS, op) };
}

function readList<Item>(reader: JuteReader, readItem: () => Item): Item[] {
  const items: Item[] = [];
  for (let left = reader.readCount(); left > 0; left--) items.push(readItem());
  return items;
}

function knownLong(reader: JuteReader): number | null {
  const value = reader.readLong();
  return value === UNKNOWN ? null : value;
}

function readZxid(reader: JuteReader): Zxid {
  return zxidOf(reader.readLong());
}

function zxidOf(value: number): Zxid {
  if (value < 0) throw new JuteError(`${value} is not a zxid`);
  return toZxid(value);
}

function readPath(reader: JuteReader): string {
  const path = reader.readString();
  if (path === null) throw new JuteError('a question about the past has no path');
  return path;
}

function oneOf<Value>(values: readonly Value[], index: number): Value {
  const value = values[index];
  if (value === undefined) throw new JuteError(`${index} is not one of ${values.length} kinds`);
  return value;
}
