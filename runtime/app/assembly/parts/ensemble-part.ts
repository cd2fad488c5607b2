/** A runtime's ensemble, with the clients that it has handed out. Its start creates the configured znodes. */

import { existsSync } from 'node:fs';
import { type PeerId, toPeerId } from '../../../../core/kit/ids.ts';
import { busAddressOf } from '../../../client/bus-client.ts';
import type { ClientOptions, ObservableClient, ZnodeState } from '../../../client/index.ts';
import { lastingClient } from '../../../client/lasting-client.ts';
import type { LocalClient } from '../../../client/local/local-client.ts';
import { clientZnodes, seedZnodes } from '../../../events/shared/client-znodes.ts';
import { EventZnodes, type ZnodesWithChildren } from '../../../events/shared/event-znodes.ts';
import { namedLog } from '../../../events/shared/pipeline-log.ts';
import { pipelineSeams } from '../../../events/shared/seams.ts';
import { BehaviorSubject, Observable } from '../../../kit/rxjs.ts';
import type { RuntimeCoordination } from '../../calls/coordination/runtime-coordination.ts';
import type { TrustedClients } from '../../config/access/exposure.ts';
import { OwnZnodes } from '../../config/access/own-znodes.ts';
import { sessionsFolderOf } from '../../data/directory/join-folder.ts';
import type { ConnectedEnsemble } from '../../services/ensemble/connected-ensemble.ts';
import type { Ensemble, EnsembleState } from '../../services/ensemble/ensemble.ts';
import type { Part, PartContext, PartStart } from './part.ts';

export type Connect = (options: ClientOptions) => ObservableClient;

export interface OpenEnsemble {
  readonly ensemble: Ensemble | ConnectedEnsemble;
  /** Creates clients that connect over the bus or TCP. */
  readonly connect: Connect;
  /** The identities that may use the runtime's own znodes. Null allows every client. */
  readonly trusted: TrustedClients | null;
}

export class EnsemblePart implements Part {
  readonly servers: Ensemble | ConnectedEnsemble;
  /** The same, if they run in this process. */
  readonly here: Ensemble | null;
  readonly state$: Observable<EnsembleState>;
  readonly ownZnodes: OwnZnodes;
  /** The client for the runtime's own requests. */
  readonly ownClient: () => ObservableClient;
  /** Set once a stop has ended the pipelines. */
  hasWorkEnded = false;
  readonly #context: PartContext;
  readonly #connect: Connect;
  readonly #clients = new Set<ObservableClient>();
  readonly #states: BehaviorSubject<EnsembleState>;
  readonly #stopObserving: () => void;
  #znodes: ZnodesWithChildren | null = null;
  #coordination: Promise<RuntimeCoordination> | null = null;

  constructor(context: PartContext, { ensemble, connect, trusted }: OpenEnsemble) {
    const { log, signal } = context;
    this.#context = context;
    this.#connect = connect;
    this.servers = ensemble;
    this.here = 'supervisor' in ensemble ? ensemble : null;
    this.ownZnodes = new OwnZnodes({ trusted, client: () => this.ownClient(), signal, log });
    this.ownClient = lastingClient(() => this.client());
    this.#states = new BehaviorSubject(ensemble.state);
    this.#stopObserving = ensemble.onChange((state) => this.#states.next(state));
    this.state$ = this.#states.asObservable();
  }

  async start({ loaded: { config }, options }: PartStart): Promise<void> {
    await options.whenReached?.(this.#context.signal);
    // That ends the sessions of a process that has died here.
    if (this.here !== null && existsSync(sessionsFolderOf(config.ensemble.dataDir))) await this.coordination();
    const isPlain = this.here !== null && config.pipelines.length + config.plugins.length === 0;
    const servesOthers = options.onClaim === undefined && (isPlain || options.pipelines === false);
    await (servesOthers ? this.ownZnodes.serveOthers() : this.ownZnodes.claim());
    await this.seed(config.znodes);
    if (!servesOthers) this.ownZnodes.forgetDeletedValues();
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#clients].map((client) => client.close()));
    (await this.#coordination)?.close();
    await this.servers.close();
    this.#stopObserving();
    this.#states.complete();
  }

  abandon(): void {
    for (const client of this.#clients) client.detach();
  }

  /** For the pipelines, and for what manages them. Its client connects on first use. */
  get znodes(): ZnodesWithChildren {
    this.#znodes ??= clientZnodes(() => this.clientForCommits(), this.#context.log);
    return this.#znodes;
  }

  /** The same, with calls that wait through outages until the runtime stops. */
  get patientZnodes(): EventZnodes {
    return new EventZnodes(this.znodes, pipelineSeams(this.#context.log), this.#context.signal);
  }

  /** @throws RangeError with an external ensemble */
  get replicas(): Ensemble {
    if (this.here !== null) return this.here;
    throw new RangeError(
      `this needs replicas in this process, and its ensemble is at ${this.servers.connectString} (ensemble.connect)`,
    );
  }

  replicaOf(which: number | 'leader'): PeerId {
    if (which !== 'leader') return toPeerId(which);
    const { leader } = this.replicas.state;
    if (leader === null) throw new Error('there is no leader at the moment');
    return leader;
  }

  seed(znodes: Readonly<Record<string, string>>): Promise<void> {
    return seedZnodes(this.ownClient, znodes, this.#context.signal);
  }

  watch(path: string): Observable<ZnodeState> {
    return new Observable((subscriber) => this.ownClient().watch$(path).subscribe(subscriber));
  }

  client(options: ClientOptions = {}): ObservableClient {
    return this.#closedAtEnd(this.#connect(this.#withOwnAcls(options)));
  }

  async localClient(given: ClientOptions): Promise<LocalClient> {
    const { connectLocally } = await import('../../../client/local/connect-local.ts');
    return this.#closedAtEnd(await connectLocally({ ensemble: this.replicas, options: this.#withOwnAcls(given) }));
  }

  /** A follower would forward each commit to the leader, which costs short workflows almost a tenth of their speed. */
  clientForCommits(): ObservableClient {
    const { leader } = this.servers.state;
    return this.client({ firstServer: leader === null ? undefined : busAddressOf(leader) });
  }

  /** What the runtime serves to the coordinators of all processes. It loads on first use. */
  coordination(): Promise<RuntimeCoordination> {
    this.#coordination ??= import('../../calls/coordination/runtime-coordination.ts').then(
      ({ RuntimeCoordination }) =>
        new RuntimeCoordination({
          ensemble: this.servers,
          connect: (options) => this.#closedAtEnd(this.#connect(options)),
          ownClient: this.ownClient,
          hasEnded: () => this.hasWorkEnded,
          log: namedLog(pipelineSeams(this.#context.log).log, 'coordination'),
        }),
    );
    return this.#coordination;
  }

  async invalidZnodes() {
    return (await (await this.#coordination)?.znodes.invalid()) ?? [];
  }

  #withOwnAcls(options: ClientOptions): ClientOptions {
    return { ...options, aclProvider: (path) => this.ownZnodes.aclOf(path) ?? options.aclProvider?.(path) };
  }

  #closedAtEnd<Made extends ObservableClient>(client: Made): Made {
    this.#clients.add(client);
    client.onState((state) => {
      if (state === 'lost' || state === 'closed') this.#clients.delete(client);
    });
    return client;
  }
}
