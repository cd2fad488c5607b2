/** A runtime's event log, which opens on first use. While it is not open, this part watches the disk of the stores in its place. */

import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import { hasCode, unknownTopic } from '../../../../core/kit/errors.ts';
import type { DiskStatus } from '../../../ensemble/replicas.ts';
import { clientZnodes } from '../../../events/shared/client-znodes.ts';
import type { EventLog } from '../../../events/topics.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import type { MomentKeeper } from '../../data/backup/moment.ts';
import { restoreOf, storeDirectoryOf } from '../../data/directory/data-directories.ts';
import type { Ensemble } from '../../services/ensemble/ensemble.ts';
import type { EnsemblePart } from './ensemble-part.ts';
import type { Part, PartContext, PartStart } from './part.ts';
import type { RolePart } from './role-part.ts';

interface Uses {
  readonly ensemble: EnsemblePart;
  readonly role: RolePart;
}

export class EventLogPart implements Part {
  /** Null until it is open. */
  current: EventLog | null = null;
  /** Calls `open`. Null with an external ensemble, where there is no event log. */
  readonly opener: (() => Promise<EventLog>) | null;
  storeDisk: () => DiskStatus | null = () => null;
  /** Set by a stop that has given up on the start. The log may never open then. */
  isStartStuck = false;
  readonly #context: PartContext;
  readonly #uses: Uses;
  #opening: Promise<EventLog> | null = null;

  constructor(context: PartContext, uses: Uses) {
    this.#context = context;
    this.#uses = uses;
    this.opener = uses.ensemble.here === null ? null : () => this.open();
  }

  async start({ loaded }: PartStart): Promise<void> {
    const { ensemble, role } = this.#uses;
    const { log, signal } = this.#context;
    const storeDir = storeDirectoryOf(loaded.config.ensemble);
    if (storeDir === null || !role.runsPipelines) return;
    const { watchStoreDisk } = await import('../../data/directory/store-disk.ts');
    const directories = ensemble.here?.config ?? { dataDir: storeDir, storeDir, servers: [] };
    const isNeeded = (): boolean => this.#opening === null && hasExternalTopics(this.#context.pipelines());
    this.storeDisk = watchStoreDisk(directories, { isNeeded, log, signal });
  }

  async stop(): Promise<void> {
    await (await this.ifOpened())?.close();
  }

  abandon(): Promise<void> | undefined {
    return this.current?.close();
  }

  /** @throws RangeError with an external ensemble */
  async open(): Promise<EventLog> {
    this.#opening ??= this.#open(this.#uses.ensemble.replicas);
    return await this.#opening;
  }

  /** For a stop: waits for a log that is opening, but opens none. */
  async ifOpened(): Promise<EventLog | null> {
    if (!this.isStartStuck) await this.#opening?.catch(() => {}); // its callers have the error
    return this.current;
  }

  /** For a topic that no pipeline has. */
  async publish(name: string, events: readonly EventInit[]): Promise<void> {
    if (this.opener === null) throw unknownTopic(`there is no topic ${name}: declare it in "topics"`);
    const eventLog = await this.open();
    try {
      await eventLog.store(name, events);
    } catch (error) {
      const mayBeWorkers = hasCode(error, 'UNKNOWN_TOPIC') && this.#uses.role.awaitsWorker;
      if (!mayBeWorkers || (await eventLog.findTopic(name)) !== null) throw error;
      throw unknownTopic(`there is no topic ${name}, and no worker runs: start it, or declare the topic in "topics"`);
    }
  }

  /** For backups. @throws RangeError with an external ensemble; BackupError with an in-memory one */
  async momentKeeper(): Promise<MomentKeeper> {
    const { ensemble } = this.#uses;
    const { config, supervisor } = ensemble.replicas;
    const [{ MomentKeeper }, eventLog] = await Promise.all([import('../../data/backup/moment.ts'), this.open()]);
    return new MomentKeeper({ config, supervisor, eventLog, connect: () => ensemble.client() });
  }

  async #open(replicas: Ensemble): Promise<EventLog> {
    const { ensemble, role } = this.#uses;
    const { log, signal } = this.#context;
    const [{ openEventLog }, { openingMoves }] = await Promise.all([
      import('../../../events/topics.ts'),
      import('../../../events/moves.ts'),
      ensemble.ownZnodes.prepare(),
    ]);
    const znodes = clientZnodes(() => ensemble.clientForCommits());
    const moves = await openingMoves(znodes, log, signal);
    const eventLog = await openEventLog({
      ensemble: replicas,
      inMemory: replicas.config.inMemory,
      directories: replicas.config,
      firstOffset: restoreOf(replicas.config)?.firstOffset,
      isOnlyWriter: replicas.config.kafkaPort === null,
      log,
      znodes,
    });
    eventLog.withMovers = (topic, partitions, grow) =>
      this.#context.pipelines()?.maintenance.withStateMoves({ topic, partitions }, grow) ?? grow(null);
    await eventLog.followMoves(moves);
    eventLog.upkeep.start(
      (topic) => role.readersOf(topic),
      (topic) => role.definitionsOf(topic),
    );
    this.current = eventLog;
    return eventLog;
  }
}

function hasExternalTopics(pipelines: Pipelines | null): boolean {
  return pipelines?.config.pipelines.some(({ topic }) => pipelines.externalTopic(topic)) === true;
}
