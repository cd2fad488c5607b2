/** Opens the socket through which commands reach a runtime, whether `threadkeeper start` or a program has started it. */

import { openAdminServer } from '../../../ensemble/replicas.ts';
import type { ProcessAddress } from '../../../kit/admin/admin-sockets.ts';
import { describeError, type Log } from '../../../kit/logger.ts';
import type { Runtime } from '../../assembly/runtime.ts';

/** How long `status` waits for the pipelines to start, so that it can include them. */
const STARTING_MS = 3000;

interface OpenedRuntime {
  readonly runtime: Runtime;
  readonly begun: Promise<void>;
}

export interface ControlSocket {
  /** Lets this runtime answer the requests. Earlier requests wait for it. */
  serve(opened: OpenedRuntime): void;
  close(): Promise<void>;
}

/** If the socket cannot be opened, the log says why, and the runtime runs without it. */
export async function openControlSocket(address: ProcessAddress, log: Log): Promise<ControlSocket> {
  const { promise: opened, resolve: serve } = Promise.withResolvers<OpenedRuntime>();
  try {
    const { close } = await openAdminServer(address, async (request) => {
      const { adminRequests, REPLICA_REQUESTS } = await import('../requests/all-requests.ts');
      const { joinRequests } = await import('./owner-socket.ts');
      const { idleTimer, within } = await import('../../../kit/race-abort.ts');
      const { runtime, begun } = await opened;
      // `status` also answers while the pipelines wait for space on a full disk.
      await (request in REPLICA_REQUESTS ? within(STARTING_MS, begun, idleTimer) : begun);
      return { requests: adminRequests(joinRequests(log)), host: runtime };
    });
    return { serve, close };
  } catch (error) {
    log('warn', `status, debug, events and config apply will not work: ${describeError(error)}`);
    return { serve, close: async () => undefined };
  }
}
