/** What a `Runtime` has for coordination: its znodes for all callers, the relay for other processes, and its own recipes. */

import type { PluginLog } from '../../../../core/hooks/steps.ts';
import type { ObservableClient } from '../../../client/observable-client.ts';
import type { ClientOptions } from '../../../client/options.ts';
import type { ConnectedEnsemble } from '../../services/ensemble/connected-ensemble.ts';
import type { Ensemble } from '../../services/ensemble/ensemble.ts';
import { RuntimeConnectionError } from '../link/http-link.ts';
import { ZnodeHost } from '../operations/znode-host.ts';
import { clientStore } from './client-store.ts';
import { DeadSessions } from './dead-sessions.ts';
import type { Recipes } from './recipes.ts';
import { Relay } from './relay.ts';

interface RuntimeParts {
  readonly ensemble: Ensemble | ConnectedEnsemble;
  /** Creates a client that closes with the runtime. */
  readonly connect: (options: ClientOptions) => ObservableClient;
  readonly ownClient: () => ObservableClient;
  /** Whether the runtime has stopped its pipelines, and takes no more sessions. */
  readonly hasEnded: () => boolean;
  readonly log: PluginLog;
}

export class RuntimeCoordination {
  readonly znodes: ZnodeHost;
  readonly relay: Relay;
  readonly #parts: RuntimeParts;
  readonly #deadSessions: DeadSessions | null;

  constructor(parts: RuntimeParts) {
    const { ensemble, connect, ownClient, log } = parts;
    const hasDirectory = 'supervisor' in ensemble && !ensemble.config.inMemory;
    this.#parts = parts;
    this.#deadSessions = hasDirectory ? new DeadSessions(ensemble.config.dataDir) : null;
    if (!parts.hasEnded()) this.#deadSessions?.end((session) => connect({ session }));
    this.znodes = new ZnodeHost(clientStore(ownClient, log), log);
    this.relay = new Relay(ensemble, this.#deadSessions);
  }

  async openRecipes(): Promise<Recipes> {
    const { SessionRecipes } = await import('./session-recipes.ts');
    return new SessionRecipes({ connect: async (options) => this.#connect(options), log: this.#parts.log });
  }

  close(): void {
    this.#deadSessions?.takeAllBack();
  }

  #connect(options: ClientOptions): ObservableClient {
    if (this.#parts.hasEnded()) throw new RuntimeConnectionError('CLOSED', 'the runtime has stopped');
    const client = this.#parts.connect({ sessionTimeoutMs: this.relay.settings.sessionTimeoutMs, ...options });
    let takeBack: (() => void) | undefined;
    client.onState((state) => {
      if (state === 'connected' && client.session !== null) takeBack = this.#deadSessions?.add(client.session);
      if (state === 'lost' || state === 'closed') takeBack?.();
    });
    return client;
  }
}
