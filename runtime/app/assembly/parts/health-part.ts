/**
 * Gathers a runtime's status, and the findings for its metrics and its log. services/health/findings.ts judges them.
 *
 * `status` waits for current facts, also of other processes. The metrics and the log must not wait, so they use what this process
 * knows already. The log's check shares the thread's one timer, and asks no broker or plugin while all is well. So it never wakes an
 * idle app.
 */

import { quorumSize } from '../../../../core/ensemble/index.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import type { JudgedFinding } from '../../../../core/kit/findings/finding.ts';
import { FindingLog } from '../../../../core/kit/findings/finding-log.ts';
import { noticesMember } from '../../../../core/kit/findings/notice.ts';
import type { PipelinesReport } from '../../../ensemble/replicas.ts';
import { longestOfEachGroup } from '../../../events/topics.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { readVersion } from '../../../kit/package-version.ts';
import { periodicChecks } from '../../../kit/periodic-checks.ts';
import { phases } from '../../../kit/plugin-phases.ts';
import { settlesWithin } from '../../../kit/race-abort.ts';
import type { PipelinesStatus } from '../../../pipelines/base/pipeline-status.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import type { ContinuousBackup } from '../../data/continuous-backup/continuous-backup.ts';
import { withAllWork } from '../../services/health/combined-flows.ts';
import { findingsOf, type HealthFacts, judge } from '../../services/health/findings.ts';
import { inspectReplicas } from '../../services/health/inspect-replicas.ts';
import type { GroupFacts } from '../../services/health/progress-findings.ts';
import type { RuntimeStatus } from '../../services/health/runtime-status.ts';
import type { CrashesPart } from './crashes-part.ts';
import type { EnsemblePart } from './ensemble-part.ts';
import type { EventLogPart } from './event-log-part.ts';
import type { Part, PartContext } from './part.ts';
import type { PipelinesPart } from './pipelines-part.ts';
import type { PortsPart } from './ports-part.ts';
import type { ProcessesPart } from './processes-part.ts';
import type { RolePart } from './role-part.ts';
import type { TopicsPart } from './topics-part.ts';

const CHECK_EVERY_MS = 10_000;
/** Replicas that hang must not hold up `status`, or its caller would blame the main thread. */
const ENSEMBLE_WITHIN_MS = 8000;

/** The size of a large table comes with a later status. */
const TABLES_WITHIN_MS = 1000;

interface Uses {
  readonly ensemble: EnsemblePart;
  readonly role: RolePart;
  readonly crashes: CrashesPart;
  readonly eventLog: EventLogPart;
  readonly backup: ContinuousBackup | undefined;
  readonly topics: TopicsPart;
  readonly processes: ProcessesPart;
  readonly pipelines: PipelinesPart;
  readonly ports: PortsPart;
}

/** The facts that need a request, or a call of a plugin. */
type SlowFacts = Required<Pick<HealthFacts, 'plugins' | 'invalidZnodes' | 'lacksWorker'>>;

export class HealthPart implements Part {
  readonly #context: PartContext;
  readonly #uses: Uses;
  /** Read at the start, because an install may replace the package under a running process. */
  readonly #version = readVersion();
  #findingLog: FindingLog | null = null;
  #slowFacts: SlowFacts = { plugins: [], invalidZnodes: [], lacksWorker: false };
  #groups: GroupFacts = {};
  #endedGenerators: readonly string[] = [];
  /** Whether a scrape or a probe has come since the last check. */
  #isWatched = false;
  #isChecking = false;
  #hasFailed = false;

  constructor(context: PartContext, uses: Uses) {
    this.#context = context;
    this.#uses = uses;
  }

  async start(): Promise<void> {
    periodicChecks.add(CHECK_EVERY_MS, () => void this.#check(), this.#context.signal);
  }

  async status(): Promise<RuntimeStatus> {
    const { ensemble, ports } = this.#uses;
    const { running } = this.#uses.pipelines;
    const processes = await this.#uses.processes.status();
    if (processes.length > 0) await this.#uses.pipelines.catalog?.dropForgotten();
    const [leftBehind, { replicas, silent }, own] = await Promise.all([
      this.#leftBehind(),
      inspectReplicas(ensemble.here?.supervisor, ENSEMBLE_WITHIN_MS),
      this.#askGroups('all'),
    ]);
    const reported = processes.flatMap(({ report }) => report?.stuckGroups ?? []);
    const stuckGroups = longestOfEachGroup([...own.stuckGroups, ...reported]);
    const groupSigns =
      processes.length === 0 ? own.groupSigns : processes.flatMap(({ report }) => report?.groupSigns ?? []);
    // Each process measures for its report.
    if (this.#uses.processes.all === null) await running?.statuses.measureWork();
    const { tables } = this.#uses.pipelines;
    if (tables?.status().tables !== undefined) await settlesWithin(tables.measure(), TABLES_WITHIN_MS);
    const { pipelines = [], topics = [], notices = [], ...rest } = running?.status() ?? {};
    const { plugins, invalidZnodes, lacksWorker } = await this.#askSlowFacts();
    const status = {
      version: this.#version,
      ...this.#instantFacts(),
      replicas: replicas.map((one) => ({ ...one, ...ports.ofReplica(one.id) })),
      pipelines: { ...rest, pipelines: pipelines.map((one) => withAllWork(one, processes)), topics },
      ...(ensemble.here === null && { processes }),
      ...(leftBehind.length > 0 && { leftBehind }),
      ...(invalidZnodes.length > 0 && { invalidZnodes }),
      ...(stuckGroups.length > 0 && { stuckGroups }),
      plugins,
    };
    const facts = { ...own, ...status, ...this.#quorum(silent), ...this.#crashes(), groupSigns, lacksWorker };
    const ofTopics = this.#uses.eventLog.current?.notices.current() ?? [];
    const ofOthers = processes.flatMap(({ report }) => report?.notices ?? []);
    return { ...status, findings: findingsOf(facts), ...noticesMember([...notices, ...ofOthers, ...ofTopics]) };
  }

  async #leftBehind() {
    const { catalog } = this.#uses.pipelines;
    if (catalog === null) return [];
    const asking = catalog.findings();
    return (await settlesWithin(asking, ENSEMBLE_WITHIN_MS)) ? await asking : catalog.lastFindings();
  }

  async #askGroups(absent: 'new' | 'all'): Promise<Required<GroupFacts>> {
    const { topics } = this.#uses;
    const absentGroups = await topics.absentGroups(absent);
    const stuckGroups = await topics.stuckGroups();
    const logTopics = [...absentGroups, ...stuckGroups].flatMap(({ topic }) =>
      topics.isInEventLog(topic) ? topic : [],
    );
    return { absentGroups, stuckGroups, groupSigns: topics.groupSigns(), logTopics };
  }

  #crashes(): Pick<HealthFacts, 'crashes' | 'threadDeath'> {
    return { crashes: this.#uses.crashes.history?.crashes, threadDeath: phases.lastDeath?.() };
  }

  /** For the metrics and `/readyz`. */
  report(pipelines: Pipelines): PipelinesReport {
    this.#isWatched = true;
    const status = pipelines.status();
    const { tables } = this.#uses.pipelines;
    void tables?.measure();
    return { ...status, ...tables?.status(), findings: this.#ownFindings(status) };
  }

  #ownFindings(pipelines: PipelinesStatus): readonly JudgedFinding[] {
    const { catalog, liveConfig } = this.#uses.pipelines;
    return judge({
      ...this.#instantFacts(),
      ...this.#quorum(),
      ...this.#slowFacts,
      pipelines,
      ...this.#groups,
      ...this.#crashes(),
      leftBehind: catalog?.lastFindings() ?? [],
      configProblem: this.#uses.processes.all && (liveConfig?.condition.problem ?? null),
    });
  }

  /** Never rejects. */
  async #check(): Promise<void> {
    const { log, signal } = this.#context;
    const running = this.#context.pipelines();
    if (running === null || this.#isChecking) return;
    this.#isChecking = true;
    try {
      const { plugins, lacksWorker } = this.#slowFacts;
      const needsFacts = this.#isWatched || lacksWorker || plugins.some(({ state }) => state === 'failing');
      this.#isWatched = false;
      if (needsFacts) await Promise.all([this.#askSlowFacts(), this.#checkCatalog()]);
      this.#groups = await this.#askGroups(needsFacts ? 'all' : 'new');
      if (signal.aborted) return;
      void running.services.notices.measure();
      const status = running.statuses.known();
      this.#noteRunning(status);
      this.#logEndedGenerators(status);
      this.#findingLog ??= new FindingLog();
      for (const line of this.#findingLog.update(this.#ownFindings(status), monotonicMs())) log('warn', line);
      this.#hasFailed = false;
    } catch (error) {
      if (!this.#hasFailed && !signal.aborted) log('warn', `cannot check the health: ${messageOf(error)}`);
      this.#hasFailed = true;
    } finally {
      this.#isChecking = false;
    }
  }

  async #checkCatalog(): Promise<void> {
    const checking = this.#uses.pipelines.catalog?.checkFindings();
    if (checking !== undefined && (await settlesWithin(checking, ENSEMBLE_WITHIN_MS))) await checking;
  }

  #noteRunning({ pipelines }: PipelinesStatus): void {
    const busy = pipelines.filter(({ work }) => work.running > 0).map(({ name }) => name);
    const consuming = this.#uses.topics.busyGroups().map((group) => `consumer ${group}`);
    this.#uses.crashes.history?.keepRunning([...busy, ...consuming]);
  }

  /** Here, and not at the end itself, so that a script which reads a file and stops gets no such line. */
  #logEndedGenerators({ pipelines }: PipelinesStatus): void {
    const ended = pipelines.filter(({ generator }) => generator === 'ended').map(({ name }) => name);
    for (const name of ended.filter((one) => !this.#endedGenerators.includes(one)))
      this.#context.log('info', `${name}: its generator has ended, and gives no more events`);
    this.#endedGenerators = ended;
  }

  async #askSlowFacts(): Promise<SlowFacts> {
    const { ensemble, pipelines, processes } = this.#uses;
    const [plugins = [], invalidZnodes, lacksWorker] = await Promise.all([
      pipelines.running?.health(),
      ensemble.invalidZnodes(),
      processes.lacksWorker(),
    ]);
    this.#slowFacts = { plugins, invalidZnodes, lacksWorker };
    return this.#slowFacts;
  }

  #instantFacts(): Pick<
    HealthFacts,
    'connection' | 'disk' | 'damaged' | 'awaitsWorker' | 'backup' | 'tables' | 'statements'
  > {
    const { ensemble, role, eventLog, backup } = this.#uses;
    const damaged = eventLog.current?.damaged() ?? [];
    const disk = eventLog.current?.upkeep.disk?.status ?? eventLog.storeDisk();
    return {
      ...('connection' in ensemble.servers && { connection: ensemble.servers.connection }),
      ...(disk && { disk }),
      ...(damaged.length > 0 && { damaged }),
      ...(role.awaitsWorker && role.hasWorkersData && { awaitsWorker: true }),
      ...(backup && { backup: backup.status }),
      ...this.#uses.pipelines.tables?.status(),
    };
  }

  /** @param silent  replicas that have not responded just now */
  #quorum(silent: readonly number[] = []): Pick<HealthFacts, 'quorum'> {
    const { here } = this.#uses.ensemble;
    if (here === null) return {};
    const { replicas } = here.state;
    const hanging = [...new Set([...here.supervisor.hanging, ...silent])];
    const serving = replicas.filter(({ id, isAlive, role }) => isAlive && role.active && !hanging.includes(id));
    const voters = here.config.servers.filter(({ role }) => role === 'participant');
    const lacksMajority = voters.filter(({ id }) => !hanging.includes(id)).length < quorumSize(voters.length);
    return { quorum: { serving: serving.length, total: replicas.length, hanging, lacksMajority } };
  }
}
