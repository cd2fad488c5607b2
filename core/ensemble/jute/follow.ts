/**
 * Records of the extension `follow`: a client gets every commit that concerns a path, without a gap (extensions.ts says
 * how it is negotiated).
 *
 *     class FollowRequest   { int id; int mode; ustring path; long since; }   // since -1: from now on
 *     class FollowResponse  { int outcome; long zxid; }
 *     class UnfollowRequest { int id; }
 *     class FollowedCommit  { int id; long time; boolean more; vector<Change> changes; }
 *     class Change          { int type; ustring path; int version; buffer data; }
 *
 * The client chooses `id`, unique on its connection. A FollowedCommit comes in a frame that answers no request (xid
 * -1000); its header has the commit's zxid. A long commit is split over several frames, all but the last with `more`.
 * Commits up to the response's zxid are sent before the response.
 */

import { JuteError, type JuteReader } from '../../kit/jute-reader.ts';
import type { JuteWriter } from '../../kit/jute-writer.ts';
import { toZxid, type Zxid } from '../../kit/zxid.ts';
import { ExtensionXid } from './extensions.ts';
import { EventType, writeReplyHeader } from './request.ts';

/** What to follow: a znode's creation, data and deletion; the names of its children; or the whole subtree. */
export const FollowMode = { data: 0, children: 1, tree: 2 } as const;
export type FollowMode = (typeof FollowMode)[keyof typeof FollowMode];

/** For `since`: from now on. */
export const SINCE_NOW = -1;

export interface FollowRequest {
  readonly id: number;
  readonly mode: FollowMode;
  readonly path: string;
  /** The last zxid that the client knows, or `SINCE_NOW`. */
  readonly since: number;
}

/** `compacted`: the server's history does not reach that far back; `zxid` is the oldest `since` that it could serve. */
export const FollowOutcome = { following: 0, compacted: 1 } as const;

export interface FollowResponse {
  readonly outcome: number;
  readonly zxid: number;
}

export interface FollowedChange {
  /** One of nodeCreated, nodeDeleted or nodeDataChanged. */
  readonly type: number;
  readonly path: string;
  /** The data's version after this change; 0 if no data is sent. */
  readonly version: number;
  /** A view of the frame. */
  readonly data: Uint8Array | null;
}

export interface FollowedCommit {
  readonly id: number;
  /** The leader's clock, milliseconds since 1970. */
  readonly timeMs: number;
  /** The next frame for this id continues this commit. */
  readonly more: boolean;
  readonly changes: readonly FollowedChange[];
}

export function readFollowRequest(reader: JuteReader): FollowRequest {
  const id = reader.readInt();
  const mode = toMode(reader.readInt());
  const path = reader.readString();
  if (path === null) throw new JuteError('a follow request has no path');
  return { id, mode, path, since: reader.readLong() };
}

export function writeFollowRequest(writer: JuteWriter, { id, mode, path, since }: FollowRequest): void {
  writer.writeInt(id);
  writer.writeInt(mode);
  writer.writeString(path);
  writer.writeLong(since);
}

export function readFollowResponse(reader: JuteReader): FollowResponse {
  const outcome = reader.readInt();
  return { outcome, zxid: reader.readLong() };
}

export function writeFollowResponse(writer: JuteWriter, { outcome, zxid }: FollowResponse): void {
  writer.writeInt(outcome);
  writer.writeLong(zxid);
}

export function readUnfollowRequest(reader: JuteReader): number {
  return reader.readInt();
}

export function writeUnfollowRequest(writer: JuteWriter, id: number): void {
  writer.writeInt(id);
}

/** Begins the payload of a FollowedCommit. @returns where to patch in the number of changes that follow */
export function beginFollowedCommit(
  writer: JuteWriter,
  { id, zxid, timeMs, more }: { id: number; zxid: Zxid; timeMs: number; more: boolean },
): number {
  writeReplyHeader(writer, ExtensionXid.followedCommit, zxid, 0);
  writer.writeInt(id);
  writer.writeLong(timeMs);
  writer.writeBoolean(more);
  return writer.reserve(4);
}

export function writeFollowedChange(writer: JuteWriter, { type, path, version, data }: FollowedChange): void {
  writer.writeInt(type);
  writer.writeString(path);
  writer.writeInt(version);
  writer.writeBuffer(data);
}

/** Call after reading the reply header. */
export function readFollowedCommit(reader: JuteReader): FollowedCommit {
  const id = reader.readInt();
  const timeMs = reader.readLong();
  const more = reader.readBoolean();
  const changes: FollowedChange[] = [];
  for (let left = reader.readCount(); left > 0; left--) changes.push(readFollowedChange(reader));
  return { id, timeMs, more, changes };
}

export function readFollowedChange(reader: JuteReader): FollowedChange {
  const type = reader.readInt();
  if (type !== EventType.nodeCreated && type !== EventType.nodeDeleted && type !== EventType.nodeDataChanged) {
    throw new JuteError(`a followed change has the unknown type ${type}`);
  }
  const path = reader.readString();
  if (path === null) throw new JuteError('a followed change has no path');
  return { type, path, version: reader.readInt(), data: reader.readBuffer() };
}

/** @throws JuteError if it is negative */
export function checkedZxid(zxid: number): Zxid {
  if (zxid < 0) throw new JuteError(`${zxid} is not the zxid of a commit`);
  return toZxid(zxid);
}

function toMode(mode: number): FollowMode {
  if (mode === FollowMode.data || mode === FollowMode.children || mode === FollowMode.tree) return mode;
  throw new JuteError(`${mode} is not a mode of follow`);
}
