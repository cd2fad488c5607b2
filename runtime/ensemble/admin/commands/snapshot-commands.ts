/**
 * The commands `snapshot`, which takes a snapshot and sends it, and `restore`, which is refused (ZooKeeper 3.9).
 *
 * The client authenticates by the header `Authorization: <scheme> <auth>`, and needs all permissions on `/`. Each
 * server takes one such snapshot per `adminSnapshotIntervalMs` at most.
 */

import { statSync } from 'node:fs';
import { digestId, equalSecrets } from '../../../../core/ensemble/auth/hash.ts';
import { Permission } from '../../../../core/ensemble/jute/acl.ts';
import type { Identity } from '../../../../core/ensemble/jute/quorum.ts';
import { isAllowed } from '../../../../core/ensemble/server/access/authorize.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { formatZxid, type Zxid } from '../../../../core/kit/zxid.ts';
import { nodeFileSystem } from '../../../kit/files/file-system.ts';
import { type AuthSettings, hash } from '../../security/auth-policy.ts';
import { listFiles } from '../../storage/file-names.ts';
import { snapshotOf } from '../../storage/memory-storage.ts';
import type { ReplicaView } from '../replica-view.ts';
import type { AdminCommand, CommandAnswer, CommandContent, CommandRequest } from './commands.ts';

const ALL_PERMISSIONS = [Permission.read, Permission.write, Permission.create, Permission.delete, Permission.admin];

/** When each server last took a snapshot for this command, by the monotonic clock. */
const lastTakenMs = new WeakMap<object, number>();

export const SNAPSHOT_COMMANDS: readonly AdminCommand[] = [
  { names: ['snapshot', 'snap'], needsService: true, run: takeSnapshot },
  {
    names: ['restore', 'rest'],
    needsService: true,
    method: 'POST',
    run: () =>
      failed(
        503,
        'Restore command is disabled: a restored server would differ from the others; ' +
          'stop the ensemble and start it on a directory that holds the snapshot',
      ),
  },
];

async function takeSnapshot(view: ReplicaView, { query, authorization }: CommandRequest): Promise<CommandAnswer> {
  const refusal = refusalOf(view, authorization) ?? limit(view);
  if (refusal !== null) return refusal;
  try {
    const { zxid, size, content } = await contentOfSnapshot(view);
    const headers = { last_zxid: formatZxid(zxid), snapshot_size: String(size) };
    return query.get('streaming') === 'false' ? { members: {}, headers } : { members: {}, headers, content };
  } catch (error) {
    lastTakenMs.delete(view.replica);
    return failed(500, `Failed to take a snapshot: ${messageOf(error)}`);
  }
}

interface SnapshotContent {
  readonly zxid: Zxid;
  readonly size: number;
  readonly content: CommandContent;
}

async function contentOfSnapshot(view: ReplicaView): Promise<SnapshotContent> {
  if (view.history === null) {
    const { zxid, bytes } = snapshotOf(view.replica.tree);
    return { zxid, size: bytes.length, content: [bytes] };
  }
  const zxid = await view.takeSnapshot();
  const files = listFiles(nodeFileSystem, view.history.snapshots, 'snapshot');
  const path = files.find((file) => file.zxid === zxid)?.path;
  if (path === undefined) throw new Error('a purge has already removed it');
  return { zxid, size: statSync(path).size, content: path };
}

/** 401 without valid authentication, 403 without permission. */
function refusalOf(view: ReplicaView, authorization: string | null): CommandAnswer | null {
  const identities = identify(authorization, view.settings.auth);
  if (identities === null) return failed(401, 'Authentication is required: Authorization: digest user:password');
  if (view.settings.skipAcl) return null;
  const { tree } = view.replica;
  const acl = tree.acl(tree.find('/'));
  if (ALL_PERMISSIONS.every((permission) => isAllowed(acl, permission, identities))) return null;
  return failed(403, 'Not authorized: all permissions on / are required');
}

function limit({ replica, clock, settings }: ReplicaView): CommandAnswer | null {
  const before = lastTakenMs.get(replica);
  if (before !== undefined && clock.nowMs - before < settings.adminSnapshotIntervalMs) {
    return failed(429, 'Rate limit exceeded: another snapshot was taken a short while ago');
  }
  lastTakenMs.set(replica, clock.nowMs);
  return null;
}

function failed(status: number, error: string): CommandAnswer {
  return { members: {}, error, status };
}

/** @returns the identities that the header `Authorization` proves; null without one, or for an unknown scheme */
function identify(authorization: string | null, settings: AuthSettings): readonly Identity[] | null {
  const [scheme, auth] = (authorization ?? '').trim().split(/\s+/);
  const { digestAlgorithm, superDigest } = settings;
  if (scheme !== 'digest' || auth === undefined || digestAlgorithm === null) return null;
  const id = digestId(Buffer.from(auth, 'utf8'), hash, digestAlgorithm);
  const isSuper = superDigest !== null && equalSecrets(id, superDigest);
  return isSuper
    ? [
        { scheme: 'super', id: '' },
        { scheme, id },
      ]
    : [{ scheme, id }];
}
