/**
 * Opens a runtime to guests. An app or `start --join` does so at once. One from `start` does so when the first guest asks
 * over the control socket, so a data directory without guests has no sockets, which some tools refuse to copy.
 */

import { text } from '../../../../core/kit/fields.ts';
import { type AdminRequestGroup, answered } from '../../../kit/admin/admin-requests.ts';
import { removeSocket } from '../../../kit/admin/admin-sockets.ts';
import type { Log } from '../../../kit/logger.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { JoinFolder } from '../../data/directory/join-folder.ts';
import { withData } from '../requests/config-requests.ts';

const opened = new WeakMap<Runtime, Promise<void>>();

/** The runtime must own the folder's data directory. The socket closes with it. Idempotent. */
export function acceptGuests(runtime: Runtime, folder: JoinFolder, log: Log): Promise<void> {
  const known = opened.get(runtime);
  if (known !== undefined || runtime.isStopping) return known ?? Promise.resolve();
  const opening = import('./guest-api.ts').then(({ openGuestApi }) => {
    if (process.platform !== 'win32') removeSocket(folder.ownerSocket);
    return openGuestApi(folder.ownerSocket, runtime, log);
  });
  runtime.parts.ports.add({
    async close() {
      await (await opening.catch(() => null))?.close();
      runtime.parts.backup?.handOver(async () => (await folder.countGuests().catch(() => 0)) > 0);
    },
  });
  const accepting = opening.then(() => undefined);
  opened.set(runtime, accepting);
  accepting.catch(() => opened.delete(runtime));
  return accepting;
}

export function joinRequests(log: Log): AdminRequestGroup<Runtime> {
  return {
    'join.open': answered('privileged', { dataDir: text() }, async ({ dataDir }, { host }) => {
      const { inMemory, connect } = withData(host, dataDir).pipelines.config.ensemble;
      if (!inMemory && connect === null) await acceptGuests(host, new JoinFolder(dataDir), log);
    }),
  };
}
