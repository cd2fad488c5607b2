/**
 * The shapes of the JSON documents of `--json`. Scripts rely on them: fields may be added, none may be renamed. zxids and session
 * ids are hexadecimal text, because they have 64 bits; times are milliseconds since 1970.
 */

import type { Blame, BlameMark, PathChange, Stat } from '../../../../core/ensemble/index.ts';
import { type Acl, Permission } from '../../../../core/ensemble/index.ts';
import { formatSessionId } from '../../../../core/kit/ids.ts';
import { formatZxid } from '../../../../core/kit/zxid.ts';
import type { EnsembleConfig } from '../../../client/ensemble-config.ts';

/** Any JSON value. Keys whose value is undefined are left out. */
export type Json = null | boolean | number | string | readonly Json[] | JsonObject;
export interface JsonObject {
  readonly [key: string]: Json | undefined;
}

function statJson(stat: Stat): JsonObject {
  return {
    czxid: formatZxid(stat.czxid),
    mzxid: formatZxid(stat.mzxid),
    pzxid: formatZxid(stat.pzxid),
    ctime: stat.ctime,
    mtime: stat.mtime,
    version: stat.version,
    cversion: stat.cversion,
    aversion: stat.aversion,
    ephemeralOwner: formatSessionId(stat.ephemeralOwner),
    dataLength: stat.dataLength,
    numChildren: stat.numChildren,
  };
}

/** `data` is text if the bytes are valid UTF-8, otherwise base64; `encoding` says which. */
function dataJson(data: Uint8Array | null): JsonObject {
  if (data === null) return { data: null, encoding: null };
  const bytes = Buffer.from(data);
  const text = bytes.toString('utf8');
  const isText = Buffer.from(text, 'utf8').equals(bytes);
  return isText ? { data: text, encoding: 'utf8' } : { data: bytes.toString('base64'), encoding: 'base64' };
}

function aclJson(acl: readonly Acl[]): readonly JsonObject[] {
  return acl.map(({ scheme, id, perms }) => ({ scheme, id, perms: formatPermissions(perms) }));
}

/** The version is null if there is no configuration, as on a standalone server. */
function configJson({ version, members, text, stat }: EnsembleConfig): JsonObject {
  return {
    version: version === null ? null : formatZxid(version),
    members: members.map(({ id, quorumAddress, role, clientAddress }) => ({
      id,
      role,
      quorumAddress,
      clientAddress: clientAddress === null ? null : { host: clientAddress.host, port: clientAddress.port },
    })),
    text,
    stat: statJson(stat),
  };
}

function markJson({ zxid, time, session, cxid, op }: BlameMark): JsonObject {
  return {
    zxid: formatZxid(zxid),
    time,
    session: session === null ? null : formatSessionId(session),
    cxid,
    op,
  };
}

function changeJson({ path, type, dataSet, aclSet, by }: PathChange): JsonObject {
  return { path, type, dataSet, aclSet, by: markJson(by) };
}

/** Unknown parts are null. */
function blameJson({ path, exists, created, changed, acl, children, deleted }: Blame): JsonObject {
  const mark = (of: BlameMark | null): Json => (of === null ? null : markJson(of));
  const child = children === null ? null : { ...markJson(children), name: children.name, change: children.change };
  return {
    path,
    exists,
    created: mark(created),
    changed: mark(changed),
    acl: mark(acl),
    children: child,
    deleted: mark(deleted),
  };
}

/** What commands make their documents with. */
export const JSON_SHAPES = {
  stat: statJson,
  data: dataJson,
  acl: aclJson,
  config: configJson,
  change: changeJson,
  blame: blameJson,
} as const;
export type JsonShapes = typeof JSON_SHAPES;

/** In the order in which ZooKeeper prints them. */
const PERMISSION_LETTERS: readonly (readonly [letter: string, bit: number])[] = [
  ['c', Permission.create],
  ['d', Permission.delete],
  ['r', Permission.read],
  ['w', Permission.write],
  ['a', Permission.admin],
];

export function formatPermissions(perms: number): string {
  return PERMISSION_LETTERS.map(([letter, bit]) => ((perms & bit) === 0 ? '' : letter)).join('');
}

/** Null if a letter is not a permission. */
export function readPermissions(letters: string): number | null {
  let perms = 0;
  for (const letter of letters) {
    const bit = PERMISSION_LETTERS.find(([known]) => known === letter)?.[1];
    if (bit === undefined) return null;
    perms |= bit;
  }
  return perms;
}
