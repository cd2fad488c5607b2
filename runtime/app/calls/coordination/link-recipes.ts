/** The recipes of a process that reaches its runtime through an `HttpLink`: an owner, a guest or a remote client. */

import { ObservableClient } from '../../../client/observable-client.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { HttpLink } from '../link/http-link.ts';
import { CARRIED_SERVER, carriedTransport, type SessionSettings } from './carrier.ts';
import { DeadSessions } from './dead-sessions.ts';
import { SessionRecipes } from './session-recipes.ts';

export function linkRecipes(link: HttpLink, seams: Seams): SessionRecipes {
  const openTransport = carriedTransport({
    connect: (onPiece, signal) => link.readOnce('runtime.connect', { onPiece, signal }),
    send: (params, signal) => link.call('runtime.send', JSON.stringify(params), { signal }),
  });
  const { dataDir } = link;
  return new SessionRecipes({
    async connect(options, signal) {
      const repeat = (): string => '{}';
      const settings = await link.call<SessionSettings>('runtime.sessions', '{}', { signal, repeat });
      const { chroot, frameBytesMax, sessionTimeoutMs } = settings;
      const carried = { openTransport, followsConfig: false };
      return new ObservableClient(CARRIED_SERVER + chroot, { frameBytesMax, sessionTimeoutMs, ...options, ...carried });
    },
    leaveBehind: dataDir === null ? undefined : (ticket) => void new DeadSessions(dataDir).add(ticket),
    log: seams.log,
  });
}
