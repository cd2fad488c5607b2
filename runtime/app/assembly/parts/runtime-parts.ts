/**
 * A runtime is a list of parts. They start in its order, and stop in reverse.
 *
 * A stop first lets the work end, while all parts still run: handlers may use any of them, and callers wait at the ports for their
 * replies.
 */

import { OpenConsumers } from '../../../events/topics.ts';
import type { Log } from '../../../kit/logger.ts';
import { idleTimer, within } from '../../../kit/race-abort.ts';
import { runtimeClosedError } from '../../../kit/runtime-closed.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import type { LazyCoordinator } from '../../calls/coordination/coordinated-operations.ts';
import type { ContinuousBackup } from '../../data/continuous-backup/continuous-backup.ts';
import { CrashesPart } from './crashes-part.ts';
import { EnsemblePart, type OpenEnsemble } from './ensemble-part.ts';
import { EventLogPart } from './event-log-part.ts';
import { HealthPart } from './health-part.ts';
import type { Part, PartContext, PartStart, StartContext } from './part.ts';
import { PipelinesPart } from './pipelines-part.ts';
import { type EntryPoint, PortsPart } from './ports-part.ts';
import { ProcessesPart } from './processes-part.ts';
import { RolePart } from './role-part.ts';
import { TopicsPart } from './topics-part.ts';

/** How long a stop waits for parts that are still starting. */
const START_GRACE_MS = 5000;

/** What is open before there is a runtime. */
interface Opened extends OpenEnsemble, Pick<StartContext, 'onClaim'> {
  readonly log: Log;
  /** The web page and the control socket. */
  readonly page: EntryPoint;
  readonly backup?: ContinuousBackup | undefined;
}

/** `drain` handles the backlog, `stop` finishes only what runs, and `abandon` waits for nothing. */
export type StopMode = 'drain' | 'stop' | 'abandon';

/** The locks, elections and memberships of the program. Both methods return false if something did not end in time. */
type Sessions = Pick<LazyCoordinator, 'isUsed' | 'interrupt' | 'endSessions'>;

/** Runs in a stop, after the pipelines and before the entry points close. @returns false if something did not end in time */
export type LastCalls = () => Promise<boolean>;

export class RuntimeParts {
  readonly context: PartContext;
  readonly ensemble: EnsemblePart;
  readonly role: RolePart;
  readonly crashes: CrashesPart;
  readonly eventLog: EventLogPart;
  readonly backup: ContinuousBackup | undefined;
  readonly topics: TopicsPart;
  readonly processes: ProcessesPart;
  readonly pipelines: PipelinesPart;
  readonly ports: PortsPart;
  readonly health: HealthPart;
  /** Those of other processes too. */
  readonly consumers = new OpenConsumers();
  lastCalls: LastCalls | undefined;
  readonly #inOrder: readonly Part[];
  readonly #ending = sharedAbort();
  /** Resolves once the start has ended, also with a failure. */
  #started: Promise<true> = Promise.resolve(true);

  constructor({ log, page, backup, onClaim, ...ensemble }: Opened) {
    const context: PartContext = { log, signal: this.#ending.signal, pipelines: () => this.pipelines.running };
    this.context = context;
    this.backup = backup;
    this.ensemble = new EnsemblePart(context, ensemble);
    this.role = new RolePart(context, this.ensemble, onClaim);
    this.crashes = new CrashesPart(context, this);
    this.eventLog = new EventLogPart(context, this);
    this.topics = new TopicsPart(context, this);
    this.processes = new ProcessesPart(context, this);
    this.pipelines = new PipelinesPart(context, this);
    this.ports = new PortsPart(context, this);
    this.health = new HealthPart(context, this);
    this.ports.add(page);
    this.consumers.ownerHooks = () => (this.role.runsPipelines ? this.pipelines.running?.loader.hooks : undefined);
    this.#inOrder = [
      this.ensemble,
      this.role,
      this.crashes,
      this.eventLog,
      ...(backup === undefined ? [] : [backupPart(backup, this.eventLog)]),
      this.topics,
      // It stops after the pipelines. Otherwise other processes would take partitions whose work still runs here.
      this.processes,
      this.pipelines,
      this.health,
      this.ports,
    ];
  }

  start(start: PartStart): Promise<void> {
    const starting = this.#startInOrder(start);
    this.#started = Promise.allSettled([starting]).then(() => true);
    return starting;
  }

  /** Call it once. @returns false if work did not end in time, the backup lacks the last moment, or the data directory was deleted */
  async stop(mode: StopMode, sessions: Sessions): Promise<boolean> {
    void this.crashes.stop();
    const isInTime = await this.#endWork(mode, sessions);
    for (const part of this.#inOrder.toReversed()) await part.stop?.();
    if (this.ensemble.here?.deleted?.aborted) return false;
    const isBackedUp = (await this.backup?.confirm()) ?? true;
    return isBackedUp && isInTime;
  }

  /** It also ends the waits of a stop that has begun already. */
  abandon(): Promise<unknown> {
    return Promise.all(this.#inOrder.toReversed().map((part) => part.abandon?.()));
  }

  async #startInOrder(start: PartStart): Promise<void> {
    for (const part of this.#inOrder) await part.start?.(start);
  }

  /** Without consumers and locks, it reaches the pipelines before its first `await`, so that nothing new starts. */
  async #endWork(mode: StopMode, sessions: Sessions): Promise<boolean> {
    const { consumers, backup } = this;
    // First, because their work may call the runtime. In a drain, loops and subscribers still get what the pipelines emit.
    const consuming = consumers.finish(mode === 'stop' ? 'all' : 'work');
    const interrupting = sessions.interrupt();
    if (mode !== 'abandon' && consumers.all.size > 0) await consuming;
    if (mode !== 'abandon' && sessions.isUsed) await interrupting;
    // An earlier process may have left its last moment to this one, so the start must get that far.
    if (backup?.hasBegun === false) await Promise.race([backup.begun, this.#startsInTime()]);
    const hasHandled = await this.#endPipelines(mode);
    const hasConsumed = mode !== 'abandon' && (await consumers.finish('all')) && (await consuming);
    this.ensemble.hasWorkEnded = true;
    const unlocked = await Promise.all([interrupting, sessions.endSessions(), this.lastCalls?.() ?? true]);
    await backup?.finishCalls();
    return hasHandled && hasConsumed && unlocked.every(Boolean);
  }

  async #endPipelines(mode: StopMode): Promise<boolean> {
    this.#ending.abort(runtimeClosedError());
    const stopping = mode === 'stop' ? this.pipelines.running?.stop() : undefined;
    // Its producers could keep a drain from ever reaching the end of a topic.
    if (mode !== 'stop') this.ports.kafka?.close();
    this.eventLog.isStartStuck = !(await this.#startsInTime());
    // Other processes take over the generators while this one still handles its events.
    await this.processes.membership?.resign();
    return (await (mode === 'drain' ? this.pipelines.running?.drain() : stopping)) ?? true;
  }

  async #startsInTime(): Promise<boolean> {
    return (await within(START_GRACE_MS, this.#started, idleTimer)) === true;
  }
}

function backupPart(backup: ContinuousBackup, eventLog: EventLogPart): Part {
  return {
    async start() {
      // A stop could no longer open it for the last moment.
      await eventLog.open();
      backup.begin(() => eventLog.momentKeeper());
    },
    stop: () => backup.close(),
    abandon: () => backup.abandon(),
  };
}
