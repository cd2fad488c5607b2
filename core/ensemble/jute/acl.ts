/**
 * Access control lists, and the records about who a client is (zookeeper.jute):
 *
 *     class Id            { ustring scheme; ustring id; }
 *     class ACL           { int perms; Id id; }
 *     class AuthPacket    { int type; ustring scheme; buffer auth; }
 *     class SetACLRequest { ustring path; vector<ACL> acl; int version; }
 *     class ClientInfo    { ustring authScheme; ustring user; }
 */

import type { JuteReader } from '../../kit/jute-reader.ts';
import { JuteWriter } from '../../kit/jute-writer.ts';

/** One entry of a znode's access control list: an identity and its permissions. */
export interface Acl {
  readonly perms: number;
  readonly scheme: string | null;
  readonly id: string | null;
}

/** The permission bits of an `Acl`. */
export const Permission = { read: 1, write: 2, create: 4, delete: 8, admin: 16, all: 31 } as const;

/** `world:anyone:cdrwa`, the ACL of nearly every znode. */
export const OPEN_ACL: readonly Acl[] = Object.freeze([
  Object.freeze({ perms: Permission.all, scheme: 'world', id: 'anyone' }),
]);

const OPEN_ACL_BYTES = writeEntries(new JuteWriter(), OPEN_ACL).detach();

export function readAcl(reader: JuteReader): readonly Acl[] {
  if (reader.skipIf(OPEN_ACL_BYTES)) return OPEN_ACL;
  const count = reader.readCount();
  const list: Acl[] = [];
  for (let index = 0; index < count; index++) {
    const perms = reader.readInt();
    const scheme = reader.readString();
    list.push({ perms, scheme, id: reader.readString() });
  }
  return list;
}

export function writeAcl(writer: JuteWriter, list: readonly Acl[]): void {
  if (list === OPEN_ACL) writer.writeBytes(OPEN_ACL_BYTES);
  else writeEntries(writer, list);
}

function writeEntries(writer: JuteWriter, list: readonly Acl[]): JuteWriter {
  writer.writeInt(list.length);
  for (const entry of list) {
    writer.writeInt(entry.perms);
    writer.writeString(entry.scheme);
    writer.writeString(entry.id);
  }
  return writer;
}

export interface AuthPacket {
  readonly scheme: string | null;
  readonly auth: Uint8Array | null;
}

export interface SetAclRequest {
  readonly path: string | null;
  readonly acl: readonly Acl[];
  /** Expected aversion; -1 = any. */
  readonly version: number;
}

/** An identity of a connection, as listed by whoAmI (op 107). */
export interface ClientInfo {
  readonly scheme: string;
  readonly user: string;
}

const AUTH_TYPE = 0;

export function readAuthPacket(reader: JuteReader): AuthPacket {
  reader.readInt();
  const scheme = reader.readString();
  return { scheme, auth: reader.readBuffer() };
}

export function writeAuthPacket(writer: JuteWriter, packet: AuthPacket): void {
  writer.writeInt(AUTH_TYPE);
  writer.writeString(packet.scheme);
  writer.writeBuffer(packet.auth);
}

export function readSetAclRequest(reader: JuteReader): SetAclRequest {
  const path = reader.readString();
  const acl = readAcl(reader);
  return { path, acl, version: reader.readInt() };
}

export function writeSetAclRequest(writer: JuteWriter, request: SetAclRequest): void {
  writer.writeString(request.path);
  writeAcl(writer, request.acl);
  writer.writeInt(request.version);
}

export function readClientInfos(reader: JuteReader): ClientInfo[] {
  const count = reader.readCount();
  const infos: ClientInfo[] = [];
  for (let index = 0; index < count; index++) {
    const scheme = reader.readString() ?? '';
    infos.push({ scheme, user: reader.readString() ?? '' });
  }
  return infos;
}

export function writeClientInfos(writer: JuteWriter, infos: readonly ClientInfo[]): void {
  writer.writeInt(infos.length);
  for (const { scheme, user } of infos) {
    writer.writeString(scheme);
    writer.writeString(user);
  }
}
