/**
 * The client's recipes in one session, which all locks, elections and groups of a runtime share. A lost session is replaced by the
 * next call, and then closed on the server, which may still have it: its znodes would hold up every line until it expires.
 */

import type { BehaviorSubject } from 'rxjs';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import { formatSessionId } from '../../../../core/kit/ids.ts';
import type { ObservableClient } from '../../../client/observable-client.ts';
import type { ClientOptions } from '../../../client/options.ts';
import { followMembers } from '../../../client/recipes/group-member.ts';
import { PendingWork } from '../../../client/recipes/pending-work.ts';
import { PersistentNode } from '../../../client/recipes/persistent-node.ts';
import { tryTurn, waitForTurn } from '../../../client/recipes/place-in-line.ts';
import { childOf } from '../../../client/requests/path.ts';
import type { SessionTicket } from '../../../client/session/session-link.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { sharedAbort, withAnySignal } from '../../../kit/shared-abort.ts';
import { RuntimeConnectionError } from '../link/http-link.ts';
import { endSession } from './dead-sessions.ts';
import type { Group, Line, Recipes, Turn } from './recipes.ts';

/** How long `close` waits for a client to reconnect. A client tries at least every two seconds. */
const RECONNECT_MS = 3000;
/** A takeover is shorter, and is not logged. */
const WARN_AFTER_MS = 10_000;

interface SessionRecipesOptions {
  /** Creates a client with a new session, or with the one in `options`. */
  connect(options: ClientOptions, signal: AbortSignal): Promise<ObservableClient>;
  /** Has the next owner end a session that this process may not be able to close. Absent if there is no data directory. */
  readonly leaveBehind?: ((ticket: SessionTicket) => void) | undefined;
  readonly log: PluginLog;
}

export class SessionRecipes implements Recipes {
  readonly #options: SessionRecipesOptions;
  readonly #closing = sharedAbort();
  readonly #pending = new PendingWork();
  readonly #clients = new Set<ObservableClient>();
  #shared: Promise<ObservableClient> | null = null;
  readonly #lost: SessionTicket[] = [];

  constructor(options: SessionRecipesOptions) {
    this.#options = options;
  }

  async waitForTurn({ path, name }: Line, signal: AbortSignal): Promise<Turn> {
    return await waitForTurn(await this.#session(signal), { parent: path, name, pending: this.#pending }, { signal });
  }

  async tryTurn({ path, name }: Line, signal: AbortSignal): Promise<Turn | null> {
    return await tryTurn(await this.#session(signal), { parent: path, name, pending: this.#pending }, { signal });
  }

  async followGroup({ path, own, onMembers }: Group, signal: AbortSignal): Promise<void> {
    const client = await this.#session(signal);
    const node = own === null ? null : new PersistentNode(client, childOf(path, own.id), { data: own.data$.value });
    await withAnySignal([signal], async (until, abort) => {
      node?.created$.subscribe({ error: abort });
      node?.start();
      const updates = node === null ? undefined : own?.data$.subscribe(latestWriter(node, own.data$, abort));
      try {
        await followMembers(client, path, onMembers, until);
      } finally {
        updates?.unsubscribe();
        void node?.close();
      }
    });
  }

  async client(options: ClientOptions): Promise<ObservableClient> {
    const { signal } = this.#closing;
    signal.throwIfAborted();
    const client = await this.#options.connect(options, signal);
    if (signal.aborted) await client.close();
    signal.throwIfAborted();
    this.#clients.add(client);
    client.onState((state) => {
      if (state === 'lost' || state === 'closed') this.#clients.delete(client);
    });
    return client;
  }

  async close(): Promise<void> {
    this.#closing.abort(new RuntimeConnectionError('CLOSED', 'the app has stopped'));
    for (const ticket of this.#lost) this.#options.leaveBehind?.(ticket);
    await Promise.all(Array.from(this.#clients, (client) => this.#close(client)));
  }

  #session(signal: AbortSignal): Promise<ObservableClient> {
    this.#shared ??= this.#openShared().catch((error: unknown) => {
      this.#shared = null;
      throw error;
    });
    return raceAbort(this.#shared, signal);
  }

  async #openShared(): Promise<ObservableClient> {
    const client = await this.client({});
    warnOfOutages(client, this.#options.log);
    client.onState((state) => {
      if (state === 'connected') this.#endLost();
      if (state === 'lost' || state === 'closed') this.#shared = null;
      if (state === 'lost' && client.session !== null) this.#lost.push(client.session);
    });
    return client;
  }

  #endLost(): void {
    // If that fails, the session expires.
    for (const session of this.#lost.splice(0)) this.client({ session }).then(endSession, () => {});
  }

  /** Only a connected client can end its session. */
  async #close(client: ObservableClient): Promise<void> {
    const { leaveBehind, log } = this.#options;
    const { state, session, sessionTimeoutMs } = client;
    if (state === 'suspended' && session !== null) {
      leaveBehind?.(session);
      await client.connected({ signal: AbortSignal.timeout(RECONNECT_MS) }).catch(() => {});
      if (client.state === 'suspended' && leaveBehind === undefined) {
        const fate = `its locks, leadership and membership last until it expires, up to ${sessionTimeoutMs} ms`;
        log.warn(`session ${formatSessionId(session.id)} has no connection at this stop, so ${fate}`);
      }
    }
    await client.close();
  }
}

function warnOfOutages(client: ObservableClient, log: PluginLog): void {
  let timer: NodeJS.Timeout | undefined;
  const warn = (): void => {
    const cause = [...client.failures.values()].join('; ') || 'no response';
    log.warn(`locks, elections and groups have had no connection for ${WARN_AFTER_MS / 1000} s: ${cause}`);
  };
  client.state$.subscribe((state) => {
    clearTimeout(timer);
    if (state === 'connecting' || state === 'suspended') timer = setTimeout(warn, WARN_AFTER_MS);
  });
}

/** Returns a function to call after each change. One write is under way at a time, so of rapid changes only the last is sure to be seen. */
function latestWriter(
  node: PersistentNode,
  data$: BehaviorSubject<string>,
  onError: (error: unknown) => void,
): () => void {
  let written = data$.value;
  let isWriting = false;
  const write = async (): Promise<void> => {
    isWriting = true;
    while (written !== data$.value) {
      written = data$.value;
      await node.setData(written);
    }
    isWriting = false;
  };
  return () => void (isWriting || write().catch(onError));
}
