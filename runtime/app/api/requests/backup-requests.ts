/** The request of `threadkeeper backup`: takes a moment, lists its files, and keeps them until the client disconnects. */

import { type AdminRequestGroup, streamed } from '../../../kit/admin/admin-requests.ts';
import { untilAborted } from '../../../kit/race-abort.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import type { BackupPoint, MomentFile, PartitionEnd } from '../../data/backup/moment.ts';

/** Keeps a line far below its limit, even with the longest paths. */
const FILES_PER_PIECE = 500;

/** Any number of `waiting`, any number of `files`, and then one `moment`. */
export type BackupPiece =
  | { readonly type: 'waiting'; readonly reason: string }
  | { readonly type: 'files'; readonly files: readonly MomentFile[]; readonly ends: readonly PartitionEnd[] }
  | { readonly type: 'moment'; readonly moment: Omit<BackupPoint, 'files' | 'ends'> };

export const BACKUP_REQUESTS = {
  'backup.hold': streamed('privileged', {}, async function* (_, { host, signal }): AsyncGenerator<BackupPiece> {
    const keeper = await host.parts.eventLog.momentKeeper();
    try {
      for await (const taken of keeper.take(signal)) {
        yield* typeof taken === 'string' ? [{ type: 'waiting', reason: taken } as const] : piecesOf(taken);
      }
      await untilAborted(signal);
    } finally {
      await keeper.release();
    }
  }),
} satisfies AdminRequestGroup<Runtime>;

function* piecesOf({ files, ends, ...moment }: BackupPoint): Generator<BackupPiece> {
  for (let at = 0; at < Math.max(files.length, ends.length); at += FILES_PER_PIECE) {
    yield { type: 'files', files: files.slice(at, at + FILES_PER_PIECE), ends: ends.slice(at, at + FILES_PER_PIECE) };
  }
  yield { type: 'moment', moment };
}
