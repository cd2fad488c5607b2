/** Joins the other processes with the same configuration. A process with its own replicas runs alone. */

import { hasCode } from '../../../../core/kit/errors.ts';
import type { LiveWorkers } from '../../calls/relay/live-workers.ts';
import type { ProcessStatus } from '../../services/health/process-reports.ts';
import type { AllProcesses } from '../../services/processes/all-processes.ts';
import type { Respond } from '../../services/processes/process-calls.ts';
import type { Processes } from '../../services/processes/processes.ts';
import type { TableHolder } from '../../services/processes/table-holder.ts';
import type { CrashesPart } from './crashes-part.ts';
import type { EnsemblePart } from './ensemble-part.ts';
import type { Part, PartContext, PartStart } from './part.ts';
import type { PortsPart } from './ports-part.ts';
import type { RolePart } from './role-part.ts';
import type { TopicsPart } from './topics-part.ts';

interface Uses {
  readonly ensemble: EnsemblePart;
  readonly role: RolePart;
  readonly crashes: CrashesPart;
  readonly topics: TopicsPart;
  readonly ports: PortsPart;
}

export class ProcessesPart implements Part {
  /** Both are null if no other process can share the pipelines. */
  membership: Processes | null = null;
  all: AllProcesses | null = null;
  /** Null with replicas in this process. A web process has it too, although it is no member. */
  workers: LiveWorkers | null = null;
  #tableHolder: TableHolder | null = null;
  readonly #context: PartContext;
  readonly #uses: Uses;

  constructor(context: PartContext, uses: Uses) {
    this.#context = context;
    this.#uses = uses;
  }

  async start({ options, host }: PartStart): Promise<void> {
    const { ensemble, role, crashes, topics, ports } = this.#uses;
    const { log, signal } = this.#context;
    if (ensemble.here !== null) return;
    await this.#openWorkers();
    if (!role.runsPipelines) return;
    const { Processes } = await import('../../services/processes/processes.ts');
    const { AllProcesses } = await import('../../services/processes/all-processes.ts');
    const all = new AllProcesses(host, {
      calls: () => membership.calls,
      znodes: ensemble.znodes,
      log,
      signs: async () => ({
        stuckGroups: await topics.stuckGroups(),
        groupSigns: topics.groupSigns(),
        crashes: crashes.history?.crashes,
      }),
      topicsBeside: async (pipelines, znodes) =>
        (await import('../../services/catalog/absent-pipelines.ts')).topicsBeside(pipelines, znodes),
    });
    const membership: Processes = new Processes({
      connect: (options) => ensemble.client(options),
      name: role.config.ensemble.name,
      log,
      respond: responderOf(all, options),
    });
    this.all = all;
    this.membership = membership;
    ports.add(all);
    await membership.join(signal);
  }

  async #openWorkers(): Promise<void> {
    const { ensemble, ports } = this.#uses;
    const { LiveWorkers } = await import('../../calls/relay/live-workers.ts');
    this.workers = new LiveWorkers({
      client: ensemble.ownClient,
      znodes: () => ensemble.znodes,
      ownId: () => this.membership?.forGroups.ownId,
      pipelines: this.#context.pipelines,
      log: this.#context.log,
    });
    ports.add(this.workers);
  }

  /** Call it before the tables open. An erase calls the members anyway. */
  async offerTablesToErases(eraseRows: () => Promise<void>): Promise<void> {
    const { ensemble, role } = this.#uses;
    const { log, signal } = this.#context;
    if (ensemble.here !== null || role.runsPipelines || role.config.tables === undefined) return;
    const { TableHolder } = await import('../../services/processes/table-holder.ts');
    const unlessClosed = (error: unknown) => (hasCode(error, 'RUNTIME_CLOSED') ? false : Promise.reject(error));
    this.#tableHolder = new TableHolder({
      connect: (options) => ensemble.client(options),
      eraseRows: () => eraseRows().then(() => true, unlessClosed),
      log,
    });
    await this.#tableHolder.join(signal);
  }

  async stop(): Promise<void> {
    await Promise.all([this.membership?.leave(), this.#tableHolder?.leave()]);
  }

  /** For a process without pipelines, on an external ensemble: whether all workers are gone. */
  async lacksWorker(): Promise<boolean> {
    const { ensemble, role } = this.#uses;
    if (ensemble.here !== null || role.runsPipelines || this.#context.pipelines() === null) return false;
    const { lacksWorker } = await import('../../services/catalog/lacks-worker.ts');
    return await lacksWorker(ensemble.znodes);
  }

  /** Empty while the ensemble is unreachable. */
  async status(): Promise<readonly ProcessStatus[]> {
    return (await this.all?.status().catch(() => null)) ?? [];
  }
}

function responderOf(all: AllProcesses, { openRelay }: PartStart['options']): Respond {
  let relay: Promise<{ readonly respond: Respond }> | undefined;
  return async (name, params, signal) => {
    if (openRelay === undefined || !name.startsWith('relay')) return await all.respond(name, params, signal);
    relay ??= openRelay();
    return await (await relay).respond(name, params, signal);
  };
}
