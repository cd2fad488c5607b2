/**
 * The commands `snapshot`, which takes a snapshot and sends it, and `restore`, which is refused (ZooKeeper 3.9).
 *
 * The client authenticates by the header `Authorization: <scheme> <auth>`, and must be the super user. ZooKeeper asks only for all
 * permissions on `/`, which any made-up login has by default, although a snapshot also has the znodes that ACLs hide. Each
 * server takes one such snapshot per `adminSnapshotIntervalMs` at most.
 */

import { statSync } from 'node:fs';
import { digestId, equalSecrets } from '../../../../core/ensemble/auth/hash.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { formatZxid, type Zxid } from '../../../../core/kit/zxid.ts';
import { nodeFileSystem } from '../../../kit/files/file-system.ts';
import { hash } from '../../security/auth-policy.ts';
import { listFiles } from '../../storage/file-names.ts';
import { snapshotOf } from '../../storage/memory-storage.ts';
import type { ReplicaView } from '../replica-view.ts';
import type { AdminCommand, CommandAnswer, CommandContent, CommandRequest } from './commands.ts';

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
function refusalOf({ settings }: ReplicaView, authorization: string | null): CommandAnswer | null {
  const [scheme, auth] = (authorization ?? '').trim().split(/\s+/);
  const { digestAlgorithm, superDigest } = settings.auth;
  if (scheme !== 'digest' || auth === undefined || digestAlgorithm === null)
    return failed(401, 'Authentication is required: Authorization: digest user:password');
  const id = digestId(Buffer.from(auth, 'utf8'), hash, digestAlgorithm);
  if (superDigest !== null && equalSecrets(id, superDigest)) return null;
  return failed(403, 'Not authorized: only the super user may take a snapshot. Set superDigest, and log in with it');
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
