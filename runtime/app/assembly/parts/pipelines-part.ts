/** Starts a runtime's pipelines, with their catalog and their live configuration, and gives them what the other parts offer. */

import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import { refuseLosses } from '../../../../core/events/envelope/json-change.ts';
import type { PipelinesReport } from '../../../ensemble/replicas.ts';
import { pipelineSeams, type Seams } from '../../../events/shared/seams.ts';
import type { BrokerLags } from '../../../events/topics.ts';
import type { Config } from '../../../pipelines/base/config/pipeline-config.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import { AppTables } from '../../../tables/app-tables.ts';
import type { LiveConfig } from '../../config/live/live-config.ts';
import type { LoadedConfig } from '../../config/load.ts';
import type { ContinuousBackup } from '../../data/continuous-backup/continuous-backup.ts';
import { restoreOf, storeDirectoryOf } from '../../data/directory/data-directories.ts';
import { listSecrets } from '../../data/directory/handler-list.ts';
import type { OtherProcesses } from '../../services/catalog/app-pipelines.ts';
import type { PipelineCatalog } from '../../services/catalog/pipeline-catalog.ts';
import type { Processes } from '../../services/processes/processes.ts';
import { AttemptCounts } from '../../services/taps/attempt-counts.ts';
import { withCallersTrace } from '../../services/taps/callers-trace.ts';
import type { EnsemblePart } from './ensemble-part.ts';
import type { EventLogPart } from './event-log-part.ts';
import type { Part, PartContext, PartStart } from './part.ts';
import type { PortsPart } from './ports-part.ts';
import type { ProcessesPart } from './processes-part.ts';
import type { RolePart } from './role-part.ts';
import type { TopicsPart } from './topics-part.ts';

interface Uses {
  readonly ensemble: EnsemblePart;
  readonly role: RolePart;
  readonly eventLog: EventLogPart;
  readonly backup: ContinuousBackup | undefined;
  readonly topics: TopicsPart;
  readonly processes: ProcessesPart;
  readonly ports: PortsPart;
  readonly health: { report(pipelines: Pipelines): PipelinesReport };
}

export class PipelinesPart implements Part {
  /** Each is null until the start has come that far. */
  catalog: PipelineCatalog | null = null;
  running: Pipelines | null = null;
  liveConfig: LiveConfig | null = null;
  tables: AppTables | null = null;
  /** Present with `backup.acknowledge`. */
  readonly untilBackedUp: ((timeoutMs?: number) => Promise<void>) | undefined;
  readonly #context: PartContext;
  readonly #uses: Uses;
  #brokerLags: BrokerLags | null = null;
  /** Set by `windDown`. */
  #hasReaders: (() => boolean) | null = null;

  constructor(context: PartContext, uses: Uses) {
    const { backup } = uses;
    this.#context = context;
    this.#uses = uses;
    this.untilBackedUp = backup?.acknowledges ? (timeoutMs) => backup.untilSafe(timeoutMs) : undefined;
  }

  async start(start: PartStart): Promise<void> {
    const { ensemble, role, topics, processes } = this.#uses;
    // Before `ready`: after it, clients may use up the file descriptors.
    const live = role.runsPipelines ? await import('../../config/live/live-config.ts') : null;
    const pipelines = await this.#startPipelines(start);
    this.tables?.start();
    if (live === null) return await this.#followWritePauses(pipelines);
    tellCommands(start.loaded, pipelines);
    const { flags = {}, env, cwd } = start.options;
    this.liveConfig = await live.openLiveConfig({
      pipelines,
      znodes: ensemble.znodes,
      own: ensemble.ownZnodes,
      loaded: start.loaded,
      start: { flags, env, cwd },
      seed: (znodes) => ensemble.seed(znodes),
      log: this.#context.log,
      isShared: processes.membership !== null,
      onReload: async () => {
        tellCommands(start.loaded, pipelines);
        processes.membership?.update();
        await topics.places.follow(pipelines);
        await this.catalog?.followLimits(pipelines.config, pipelines.checked, 'reload');
      },
      signal: this.#context.signal,
    });
    if (processes.membership === null) return;
    // Only now is it known whether a file that has run before is a rollback.
    await this.catalog?.followLimits(pipelines.config, pipelines.checked, 'start');
    processes.membership.share({ pipelines, liveConfig: this.liveConfig });
  }

  /** A stand-in has its workers' topics open, but no worker can call it. */
  async #followWritePauses(pipelines: Pipelines): Promise<void> {
    const { ensemble, role } = this.#uses;
    if (ensemble.here !== null || Object.keys(role.config.topics).length === 0) return;
    const { followWritePauses } = await import('../../services/processes/outside-writes.ts');
    followWritePauses({
      watch: (path) => ensemble.watch(path),
      pause: (request) => pipelines.maintenance.pauseWrites(request),
      seams: pipelineSeams(this.#context.log),
      closing: this.#context.signal,
    });
  }

  async stop(): Promise<void> {
    await Promise.all([this.#uses.topics.endGroups(), this.catalog?.close()]);
    await this.running?.close();
  }

  abandon(): Promise<void> | undefined {
    return this.running?.close();
  }

  /** See lifecycle/wind-down.ts. It may come before the start. */
  windDown(hasReaders: () => boolean): void {
    this.#hasReaders = hasReaders;
    this.running?.windDown(hasReaders);
  }

  publish(address: string, events: readonly EventInit[]): Promise<void> {
    const topic = this.catalog?.currentTopic(address) ?? address;
    if (this.running?.hasTopic(topic) === true) return this.running.store(topic, events);
    return this.#publishWithoutPipeline(topic, withCallersTrace(events));
  }

  async #publishWithoutPipeline(topic: string, events: readonly EventInit[]): Promise<void> {
    refuseLosses(events);
    const toLog = (): Promise<void> => this.#uses.eventLog.publish(topic, events);
    await (this.catalog?.publish(topic, events, toLog) ?? toLog());
  }

  async #startPipelines({ loaded, options, apps }: PartStart): Promise<Pipelines> {
    const { ensemble, role, topics, processes, ports } = this.#uses;
    const { config } = role;
    const [{ startPipelines }, { upgradesOf }, { clientTree }] = await Promise.all([
      import('../../../pipelines/pipelines.ts'),
      import('../../services/upgrade/upgrades.ts'),
      import('../../../events/shared/tree-access/client-tree.ts'),
      // A stop needs this module; loading it then could fail for lack of file descriptors.
      import('../../../kit/bus/control.ts'),
    ]);
    const catalog = await this.#openCatalog(loaded);
    const tables = new AppTables({
      storeDirectory: storeDirectoryOf(config.ensemble),
      restoredFrom: restoreOf(config.ensemble)?.firstOffset,
      keepsOthers: role.hasWorkersData,
      isPrivate: ensemble.here === null,
    });
    this.tables = tables;
    return await startPipelines({
      tables,
      ...(role.runsPipelines && { localTopics: await this.#localTopics(config.ensemble) }),
      config,
      apps,
      catalog,
      ...upgradesOf(catalog, processes.membership, this.#context.signal),
      directory: loaded.directory,
      storeDirectory: storeDirectoryOf(config.ensemble),
      ...(loaded.file !== null && { origin: loaded.file }),
      znodes: ensemble.znodes,
      ...(ensemble.here && { eventLog: topics.eventLogAccess() }),
      brokerGroups: (seams, signal) => this.#openBrokerGroups(seams, signal),
      tree: clientTree({ connect: () => ensemble.client() }),
      watch: (path) => ensemble.watch(path),
      znodeSource: {
        read: async (path) => (await ensemble.coordination()).znodes.read(path),
        report: async (invalid) => (await ensemble.coordination()).znodes.report(invalid),
      },
      sharing: processes.membership?.names ?? null,
      askOthers: processes.all && (async (request) => (await processes.all?.gather('feederReport', request)) ?? []),
      others: processes.all ?? null,
      seams: pipelineSeams(this.#context.log),
      untilBackedUp: this.untilBackedUp,
      restoredBackup: this.#uses.backup?.restored,
      restore: restoreOf(role.config.ensemble),
      beforeReload: (wanted) => topics.places.check(wanted, 'reload'),
      beforeOpen: (checked) => catalog.followLimits(config, checked, 'start'),
      beforeStart: async (pipelines) => {
        options.checkNeeds?.(pipelines.declared);
        await processes.offerTablesToErases(() => pipelines.maintenance.eraseFromTables());
        await tables.open(pipelines);
        // Before `ready` is reported, because `status` and `/readyz` may be requested immediately after it.
        this.#show(pipelines);
        apps.connect();
        await topics.places.follow(pipelines);
        const opened = await ports.open(config.ensemble);
        await options.onRunning?.(config, opened);
      },
    });
  }

  async #localTopics(config: Config['ensemble']) {
    const { opener } = this.#uses.eventLog;
    const { EventLogTopics } = await import('../../data/directory/local-topics.ts');
    return new EventLogTopics({
      eventLog: opener,
      dataDir: opener !== null && !config.inMemory ? config.dataDir : null,
      storeDirs: [config, { ...config, storeDir: null }].flatMap((one) => storeDirectoryOf(one) ?? []),
    });
  }

  async #openCatalog({ config, sections, directory, adjust }: LoadedConfig): Promise<PipelineCatalog> {
    const { ensemble, role, eventLog, processes } = this.#uses;
    const { PipelineCatalog } = await import('../../services/catalog/pipeline-catalog.ts');
    const groups = () => eventLog.current?.report().groups ?? [];
    this.catalog = new PipelineCatalog({
      config,
      sections,
      directory,
      znodes: ensemble.znodes,
      watch: (path) => ensemble.watch(path),
      wantsPipelines: role.runsPipelines,
      others: processes.membership && othersOf(processes.membership, this.#uses.processes),
      isApp: adjust !== undefined,
      heldFor: () => this.running?.lock.heldFor ?? null,
      eventLog: eventLog.opener,
      hasMembers: (group, topic) =>
        groups().some((one) => one.group === group && one.topic === topic && one.members > 0),
      log: this.#context.log,
      signal: this.#context.signal,
    });
    return this.catalog;
  }

  async #openBrokerGroups(seams: Seams, signal: AbortSignal) {
    const { ensemble, role, processes } = this.#uses;
    const { openBrokerGroups } = await import('../../../events/topics.ts');
    const { BrokerLags } = await import('../../../events/topics.ts');
    this.#brokerLags ??= new BrokerLags();
    const groups = {
      ...openBrokerGroups(ensemble.znodes, seams, signal, processes.membership?.forGroups),
      restore: restoreOf(role.config.ensemble),
    };
    return this.#brokerLags.watch(groups, seams.clock);
  }

  #show(pipelines: Pipelines): void {
    const { ensemble, eventLog, backup } = this.#uses;
    const { adminPort, metricsPort } = this.#uses.role.config.ensemble;
    const attempts = adminPort === null && metricsPort === null ? null : new AttemptCounts();
    pipelines.loader.hooks.meter = attempts;
    this.running = pipelines;
    if (this.#hasReaders !== null) pipelines.windDown(this.#hasReaders);
    ensemble.servers.describePipelines(() => ({
      ...this.#uses.health.report(pipelines),
      attempts: attempts?.report(pipelines.statuses.attemptKinds),
      storeDisk: eventLog.storeDisk() ?? undefined,
      brokerLags: this.#brokerLags?.report() ?? [],
      ...(eventLog.current && { eventLog: eventLog.current.report() }),
      ...(backup && { backup: backup.status }),
    }));
  }
}

function othersOf(membership: Processes, processes: ProcessesPart): OtherProcesses {
  return {
    onGone: membership.names.neighbours.onGone,
    feeders: async () => (await processes.all?.feeders()) ?? { feeders: [], described: [] },
    async redrive(names, redrive) {
      const { redriveElsewhere } = await import('../../services/processes/request-redrives.ts');
      await redriveElsewhere(membership.calls, names, redrive);
    },
  };
}

/** A command cannot load the plugins that an app passes as objects. */
function tellCommands({ adjust, config: { ensemble } }: LoadedConfig, { loader: { secrets } }: Pipelines): void {
  if (adjust !== undefined && !ensemble.inMemory) listSecrets(ensemble, secrets);
}
