/** The running stream, as a backfill sees it: where it stands, what keeps it from a switch, and what ends the backfill. */

import { READ_ENTRY, type ReadRecord, readRecordIn } from '../../../core/events/backfill/read-record.ts';
import { type StepNotes, withGapOf } from '../../../core/events/backfill/step-notes.ts';
import { type CloudEvent, keyOf } from '../../../core/events/envelope/envelope.ts';
import { timesOf } from '../../../core/events/envelope/event-times.ts';
import { partitionOfKey } from '../../../core/events/envelope/partitioner.ts';
import type { InputPosition } from '../../../core/events/groups/merge-position.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import { STEP_LIST_ENTRY } from '../../../core/events/operators/state-log.ts';
import type { StateTable } from '../../../core/events/operators/state-table.ts';
import { placeOfKey } from '../../../core/events/state/kept-values.ts';
import type { KeyStore } from '../../../core/events/state/key-store.ts';
import { splitTableName } from '../../../core/kit/table-names.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { untilHome } from '../../pipelines/keys/kept-records.ts';
import type { PipelineServices } from '../../pipelines/lifecycle/make-pipeline.ts';
import type { Pipeline } from '../../pipelines/lifecycle/pipeline.ts';
import type { RunningPipelines } from '../../pipelines/lifecycle/running-pipelines.ts';
import { logsFor } from '../../pipelines/lifecycle/services.ts';
import { statelessRunsOf } from '../../pipelines/lifecycle/stateless-runs.ts';
import type { Sink } from '../../pipelines/sink/sink.ts';
import { InputsTopic } from '../inputs/inputs-topic.ts';
import type { StreamLoop } from '../loop/stream-loop.ts';
import type { OperatorRunner } from '../operators/operator-runner.ts';
import { type BackfillRequest, type Recipe, Refusal, recipeIn } from './request.ts';

/** The stream between two batches, with nothing uncommitted. */
export interface Cut {
  /** The first offsets that it has not handled. */
  readonly positions: readonly InputPosition[];
  /** By partition, for those that have had an event. */
  readonly watermarks: ReadonlyMap<number, number>;
  /** They may be used only while the stream stands still. */
  readonly states: readonly PartitionState[];
  readonly lists: ReadonlyMap<number, StepNotes>;
  /** By partition: what its state has come from. */
  readonly records: ReadonlyMap<number, ReadRecord>;
  /** Whether its time has passed a result that is still in its state. */
  readonly hasDueResults: boolean;
}

export class LiveStream {
  readonly name: string;
  readonly config: ReturnType<RunningPipelines['configOf']>;
  readonly recipe: Recipe;
  /** Their log names the pipeline. */
  readonly services: PipelineServices;
  readonly sink: Sink;
  readonly runner: OperatorRunner;
  /** By name: the steps whose new state has turned out to lack something, and why. */
  readonly refusedSteps = new Map<string, string>();
  readonly #loop: StreamLoop;
  readonly #running: RunningPipelines;
  readonly #pipeline: Pipeline;
  #countLetters: BackfillRequest['countLetters'];
  readonly #ownShare: boolean;
  /** Null until its partitions were first checked. */
  #assignments: string | null = null;

  /** @throws RangeError */
  constructor(running: RunningPipelines, table: string, { countLetters, ownShare = false }: BackfillRequest) {
    this.#running = running;
    this.#pipeline = running.named(splitTableName(table)[0]);
    this.#countLetters = countLetters;
    this.#ownShare = ownShare;
    this.name = this.#pipeline.name;
    this.config = running.configOf(this.name);
    this.services = logsFor(this.name, running.services);
    const recipeOf = recipeIn(running, this.name);
    if (recipeOf === undefined)
      throw this.refusal(`it keeps no table. Run: threadkeeper events reprocess ${this.name}`);
    const refusal = running.lock.refusalOf('backfill', this.name);
    if (refusal !== null) throw this.refusal(refusal.message);
    const { sink, loop } = this.#pipeline.stages.sink ?? {};
    const isReprocessed = running.services.rounds.countsLate(this.config.storedName);
    if (sink === undefined || loop == null || isReprocessed)
      throw this.refusal('it is being reprocessed or reloaded. Wait until it has caught up');
    if (sink.intake.store.kind !== 'durable')
      throw this.refusal('its events are not stored. Use the propagator log or kafka');
    this.recipe = recipeOf();
    if (this.recipe.obstacle !== undefined) throw this.refusal(this.recipe.obstacle);
    this.sink = sink;
    this.runner = loop.runner;
    this.#loop = loop;
  }

  refusal(why: string): Refusal {
    return new Refusal(`pipeline ${this.name} cannot be backfilled: ${why}`, why);
  }

  get isPaused(): boolean {
    return this.#pipeline.state === 'paused';
  }

  /** Those that the backfill covers. */
  get partitions(): readonly number[] {
    const { subscription } = this.sink.intake;
    const isShare = this.#ownShare && subscription.hasAssignments;
    return isShare ? this.#allPartitions.filter((one) => subscription.assignments().has(one)) : this.#allPartitions;
  }

  get hasAllPartitions(): boolean {
    return this.partitions.length === this.#allPartitions.length;
  }

  /** Whether the key belongs to a partition that the backfill covers. */
  hasKey(storedKey: string): boolean {
    return this.partitions.includes(partitionOfKey(placeOfKey(storedKey).key, this.#allPartitions.length));
  }

  /** In which partition the steps get an event of this input partition. An edit goes to that of its key, as it has live. */
  partitionFor(event: CloudEvent, partition: number): number {
    if (this.recipe.isMerged) return 0;
    const key = event.redriveedit === undefined ? null : keyOf(event);
    const ofKey = key === null ? partition : partitionOfKey(key, this.#allPartitions.length);
    if (ofKey === partition || this.partitions.includes(ofKey)) return ofKey;
    throw this.refusal('an edited dead letter has moved an event to another worker. Stop the other workers first');
  }

  /** Those of its steps. A merge has one. */
  get #allPartitions(): readonly number[] {
    return Array.from({ length: this.sink.intake.topic.propagator.partitionCount() ?? 1 }, (_, partition) => partition);
  }

  /** Calls the listener at a stop, a halt or a rebalance. @returns a function that ends that */
  watch(end: (cause: string) => void): () => void {
    const done = new AbortController();
    const onAbort = (signal: AbortSignal, cause: string): void => {
      if (signal.aborted) end(cause);
      signal.addEventListener('abort', () => end(cause), { signal: done.signal });
    };
    onAbort(this.services.draining, 'its process is stopping');
    onAbort(this.sink.closing, 'its pipeline has closed');
    const stop = this.sink.intake.subscription.onAssigned(() => {
      if (this.#assignments !== null && this.#assignments !== this.#assignmentsNow) end(MOVED);
    });
    return () => {
      done.abort();
      stop();
    };
  }

  get #assignmentsNow(): string {
    return JSON.stringify([this.#allPartitions.length, [...this.sink.intake.subscription.assignments()].sort()]);
  }

  /** From here on, the backfill leaves out what has a dead letter, and is not refused for it. */
  allowLetters(): void {
    this.#countLetters = async () => 0;
  }

  /** @throws Refusal while it has events that a backfill would count, and that it would get again afterwards */
  async checkNothingIsAside(signal: AbortSignal): Promise<void> {
    const { store, scheduler } = this.sink.intake;
    // With `keep`, an event is parked only while its dead letter cannot be written. No redrive works then.
    if (scheduler.counts.parked > 0)
      throw this.refusal('it has parked events, which would count twice. First fix what "threadkeeper status" names');
    const letters = await raceAbort(
      Promise.resolve(this.#countLetters?.(this.name) ?? this.#pipeline.letters.open - this.#pipeline.letters.setAside),
      signal,
    );
    if (letters > 0)
      throw this.refusal(
        `it has open dead letters, whose events would count twice. First run threadkeeper events dlq redrive ${this.name}, or discard them`,
      );
    const nowMs = this.services.seams.clock.now();
    const hasDelayed = (records: KeyStore) =>
      this.partitions.some((one) => records.countDelayedAfter(one, nowMs, 1) > 0);
    if (
      scheduler.counts.delayed > 0 ||
      (await raceAbort(
        store.query(() => store.mirror.read(hasDelayed)),
        signal,
      ))
    )
      throw this.refusal('it has delayed events, which would count twice. Wait until they are handled');
  }

  /** Call it before you wait for its offsets, which would never come for the partitions of another process. @throws Refusal */
  async checkIsAlone(signal: AbortSignal): Promise<void> {
    if (this.recipe.isMerged) return;
    await raceAbort(this.sink.intake.subscription.joined(), signal);
    this.#checkPartitions();
  }

  /** No event, tick or commit of the stream runs during the work. @throws Refusal unless this process has all partitions */
  async whileStill<Result>(work: (cut: Cut) => Result | Promise<Result>, signal: AbortSignal): Promise<Result> {
    signal.throwIfAborted();
    await raceAbort(this.sink.intake.subscription.joined(), signal);
    return await this.#loop.whileStill(async () => await work(await raceAbort(this.#cut(), signal)), signal);
  }

  async #cut(): Promise<Cut> {
    this.#checkPartitions();
    const { runner, recipe, services } = this;
    if (runner.gaps?.hasAny) await runner.gaps.update();
    const states = [...(await runner.states.all(this.partitions)).values()];
    const [watermarks, lists] = [new Map<number, number>(), new Map<number, StepNotes>()];
    const records = new Map<number, ReadRecord>();
    const statelessRuns = statelessRunsOf(this.sink.intake.store);
    let hasDueResults = this.#loop.hasWaitingResults;
    for (const { partition, tables } of states) {
      const table = tables[0] as StateTable;
      const outlook = runner.links[0]?.operator.timed?.outlook(table) ?? null;
      const list = recipe.listIn(
        {
          stored: table.peek(STEP_LIST_ENTRY),
          hasHadEvents: outlook !== null,
          latestMs: outlook?.latestMs,
          statelessRuns,
          read: table.peek(READ_ENTRY),
          missed: runner.gaps?.of(partition),
        },
        services.seams.clock.now(),
      );
      if (typeof list === 'string') throw this.refusal(list);
      lists.set(partition, list);
      records.set(partition, withGapOf(list, readRecordIn(table.peek(READ_ENTRY), outlook?.newestMs ?? -Infinity)));
      if (outlook !== null) watermarks.set(partition, outlook.finalMs);
      hasDueResults ||= outlook !== null && outlook.dueMs <= outlook.finalMs;
    }
    const positions = await this.#positions();
    this.#checkPartitions();
    return { positions, watermarks, states, lists, records, hasDueResults };
  }

  #checkPartitions(): void {
    const { subscription } = this.sink.intake;
    if (this.#loop.growth?.stoppedSinceMs != null) throw new Error('a growth has begun. Repeat it after that');
    if (this.#assignments !== null && this.#assignments !== this.#assignmentsNow) throw new Error(MOVED);
    if (subscription.hasAssignments && subscription.assignments().size < this.partitions.length)
      throw this.refusal(
        `this process does not have all its partitions. Stop the other workers that run it, or run: threadkeeper events reprocess ${this.name}`,
      );
    this.#assignments = this.#assignmentsNow;
  }

  async #positions(): Promise<readonly InputPosition[]> {
    const { topic, subscription } = this.sink.intake;
    if (topic instanceof InputsTopic) {
      const settled = topic.inputs.reader?.inputs.settled();
      // An empty position would delete every value.
      if (settled == null) throw new Error(MOVED);
      return settled;
    }
    const own = this.partitions;
    const places = await Promise.all(
      this.#allPartitions.map(async (one) => (own.includes(one) ? await subscription.offsetsOf(one) : undefined)),
    );
    // On Kafka, a subscription puts the cluster before the topic's id.
    const topicId = places.find(Boolean)?.topicId?.split('/').at(-1) ?? '';
    return [{ topic: topic.name, topicId, offsets: places.map((place) => place?.unsettled ?? 0) }];
  }

  /** Call it while the stream stands still. @returns why it cannot switch yet. Null if it can @throws Refusal */
  async obstacleAt(cut: Cut, signal: AbortSignal): Promise<string | null> {
    const { store } = this.sink.intake;
    await this.checkNothingIsAside(signal);
    this.checkDisk();
    if (cut.hasDueResults) return 'results wait';
    if (this.#running.lock.has('redrive') || store.mirror.read(hasStoredEvents))
      return 'delayed or redriven events are being handled';
    for (const position of cut.positions)
      if (await this.#mayBeOvertaken(position, signal)) return 'delayed events are being handled';
    await untilHome(store, signal);
    return null;
  }

  /** Later events pass a delayed one. The stream would never give those to the new state, and the backfill ends before them. */
  async #mayBeOvertaken({ topic, offsets }: InputPosition, signal: AbortSignal): Promise<boolean> {
    const propagator = this.services.topics.get(topic)?.isStored ? this.services.topics.named(topic).propagator : null;
    const isDelayed = async (offset: number, partition: number): Promise<boolean> => {
      for await (const { events } of propagator?.scanPartition(partition, offset, signal) ?? [])
        if (events[0] !== undefined) return timesOf(events[0].event).notBeforeMs != null;
      return false;
    };
    return (await Promise.all(offsets.map(isDelayed))).includes(true);
  }

  /** A backfill must not take the space that live events need. */
  checkDisk(): void {
    const problem = this.sink.intake.topic.propagator.diskGate?.problemAt('full');
    if (problem != null) throw new Error(`${problem}. Free some space, and repeat it`);
  }
}

const MOVED = 'its partitions were assigned again, as in a rebalance or a seek. Repeat it';

function hasStoredEvents(records: KeyStore): boolean {
  return Object.entries(records.counts.partitions).some(
    ([partition, { delayed, backlog }]) =>
      delayed + (backlog?.events ?? 0) + records.queued(Number(partition)).length > 0,
  );
}
