/**
 * Gathers a runtime's status, and the findings for its metrics and its log. services/health/findings.ts judges them.
 *
 * `status` waits for current facts, also of other processes. The metrics and the log must not wait, so they use what this process
 * knows already. The log's check shares the thread's one timer, and asks no broker or plugin while all is well. So it never wakes an
 * idle app.
 */

import { messageOf } from '../../../../core/kit/errors.ts';
import type { Finding } from '../../../../core/kit/findings/finding.ts';
import { FindingLog } from '../../../../core/kit/findings/finding-log.ts';
import type { PipelinesReport } from '../../../ensemble/admin/metrics/runtime-report.ts';
import { readVersion } from '../../../ensemble/admin/server-version.ts';
import { longestOfEachGroup, type StuckGroup } from '../../../events/topics/consume/stuck-groups.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { periodicChecks } from '../../../kit/periodic-checks.ts';
import { phases } from '../../../kit/plugin-phases.ts';
import type { PipelinesStatus } from '../../../pipelines/base/pipeline-status.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import type { ContinuousBackup } from '../../data/continuous-backup/continuous-backup.ts';
import { withAllWork } from '../../services/health/combined-flows.ts';
import { findingsOf, type HealthFacts } from '../../services/health/findings.ts';
import type { RuntimeStatus } from '../../services/health/runtime-status.ts';
import type { EnsemblePart } from './ensemble-part.ts';
import type { EventLogPart } from './event-log-part.ts';
import type { Part, PartContext } from './part.ts';
import type { PipelinesPart } from './pipelines-part.ts';
import type { PortsPart } from './ports-part.ts';
import type { ProcessesPart } from './processes-part.ts';
import type { RolePart } from './role-part.ts';
import type { TopicsPart } from './topics-part.ts';

const CHECK_EVERY_MS = 10_000;

interface Uses {
  readonly ensemble: EnsemblePart;
  readonly role: RolePart;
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
  #stuckGroups: readonly StuckGroup[] = [];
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
    const leftBehind = (await this.#uses.pipelines.catalog?.findings()) ?? [];
    const reported = processes.flatMap(({ report }) => report?.stuckGroups ?? []);
    const stuckGroups = longestOfEachGroup([...(await this.#uses.topics.stuckGroups()), ...reported]);
    // Each process measures for its report.
    if (this.#uses.processes.all === null) await running?.measureWork();
    const { pipelines = [], topics = [], ...rest } = running?.status() ?? {};
    const replicas = (await ensemble.here?.inspect()) ?? [];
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
    const threadDeath = phases.lastDeath?.();
    return { ...status, findings: findingsOf({ ...status, ...this.#quorum(), lacksWorker, threadDeath }) };
  }

  /** For the metrics and `/readyz`. */
  report(pipelines: Pipelines): PipelinesReport {
    this.#isWatched = true;
    const status = pipelines.status();
    return { ...status, findings: this.#ownFindings(status) };
  }

  #ownFindings(pipelines: PipelinesStatus): readonly Finding[] {
    const { catalog, liveConfig } = this.#uses.pipelines;
    return findingsOf({
      ...this.#instantFacts(),
      ...this.#quorum(),
      ...this.#slowFacts,
      pipelines,
      stuckGroups: this.#stuckGroups,
      threadDeath: phases.lastDeath?.(),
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
      if (needsFacts) await Promise.all([this.#askSlowFacts(), this.#uses.pipelines.catalog?.checkFindings()]);
      this.#stuckGroups = await this.#uses.topics.stuckGroups();
      if (signal.aborted) return;
      this.#findingLog ??= new FindingLog();
      for (const line of this.#findingLog.update(this.#ownFindings(running.knownStatus()), monotonicMs()))
        log('warn', line);
      this.#hasFailed = false;
    } catch (error) {
      if (!this.#hasFailed && !signal.aborted) log('warn', `cannot check the health: ${messageOf(error)}`);
      this.#hasFailed = true;
    } finally {
      this.#isChecking = false;
    }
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

  #instantFacts(): Pick<HealthFacts, 'connection' | 'disk' | 'damaged' | 'awaitsWorker' | 'backup'> {
    const { ensemble, role, eventLog, backup } = this.#uses;
    const damaged = eventLog.current?.damaged() ?? [];
    const disk = eventLog.current?.upkeep.disk?.status ?? eventLog.storeDisk();
    return {
      ...('connection' in ensemble.servers && { connection: ensemble.servers.connection }),
      ...(disk && { disk }),
      ...(damaged.length > 0 && { damaged }),
      ...(role.awaitsWorker && role.hasWorkersData && { awaitsWorker: true }),
      ...(backup && { backup: backup.status }),
    };
  }

  #quorum(): Pick<HealthFacts, 'quorum'> {
    const { replicas } = this.#uses.ensemble.servers.state;
    const serving = replicas.filter(({ isAlive, role }) => isAlive && role.active).length;
    return replicas.length === 0 ? {} : { quorum: { serving, total: replicas.length } };
  }
}
