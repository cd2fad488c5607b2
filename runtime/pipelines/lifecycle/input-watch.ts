/**
 * Adds to a pipeline's status what it has not read: the inputs that its merge has left, and what retention has removed meanwhile.
 *
 * It only reports. A reader that keeps up knows all this by itself, so the topics are asked only while it stands still.
 */

import { RemovedOffsets, type RemovedRange } from '../../../core/events/progress/removed-offsets.ts';
import { type PartitionProgress, UnmergedMarks } from '../../../core/events/progress/unmerged.ts';
import { sumWork } from '../../../core/events/scheduling/work.ts';
import type { MergeRun } from '../../streams/feeders/merge-run.ts';
import { InputsTopic } from '../../streams/inputs/inputs-topic.ts';
import type { PipelineStatus } from '../base/pipeline-status.ts';
import type { Pipeline } from './pipeline.ts';
import type { BaseServices } from './services.ts';

/** Without `measure`, a topic is asked no more often than this. */
const ASK_MS = 5000;
/** A pipeline that moves meets each gap by itself. */
const STUCK_MS = 30_000;

interface InputWatchOptions {
  readonly pipeline: Pipeline;
  readonly services: Pick<BaseServices, 'topics' | 'seams' | 'closing'>;
  /** Null unless the pipeline's merge runs in this process. */
  readonly merge: () => MergeRun | null;
}

interface Bounds {
  readonly topicId: string;
  readonly starts: readonly number[];
  readonly ends: readonly number[];
}

export class InputWatch {
  readonly #options: InputWatchOptions;
  readonly #marks = new UnmergedMarks();
  readonly #removed = new RemovedOffsets();
  /** Of the merge's inputs, as of the last request. A merge that waits for its own topic no longer looks. */
  readonly #bounds = new Map<string, Bounds>();
  #isStuck = false;
  #asking: Promise<void> | null = null;
  #askedMs = -Infinity;

  constructor(options: InputWatchOptions) {
    this.#options = options;
  }

  /** @param group  the pipeline's stored name */
  applyTo(status: PipelineStatus, group: string): PipelineStatus {
    const { pipeline, merge } = this.#options;
    const [run, nowMs] = [merge(), this.#nowMs];
    const skipped = [...(pipeline.intake?.subscription.takeRemoved() ?? []), ...(run?.takeRemoved() ?? [])];
    for (const range of skipped) this.#addRemoved(range);
    const removed = this.#removed.lossAt(nowMs);
    const isTimed = pipeline.stages.sink?.orders != null;
    const signs = { ...status.signs, ...(removed && { retentionLoss: { ...removed, isTimed } }) };
    const unmerged = run && this.#marks.read(this.#progressOf(run), nowMs);
    const work = unmerged === null ? status.work : sumWork([status.work, unmerged]);
    this.#isStuck = (work.oldestWaitingMs ?? 0) >= STUCK_MS || status.stall !== null;
    if (unmerged === null) return { ...status, signs };
    // A drain leaves the inputs alone, and a script may wait until it has left no work.
    const isLeft = status.state === 'draining' || status.state === 'drained';
    const mergeSign = { ...unmerged, group, otherWork: status.work };
    const ofSteps = pipeline.topic instanceof InputsTopic && { withSteps: pipeline.topic.inputs.unsettled() };
    return { ...status, work: isLeft ? status.work : work, signs: { ...signs, merge: mergeSign, ...ofSteps } };
  }

  /** A stream with a table marks its values for each offset (E970), so it reports each one too. */
  #addRemoved(range: RemovedRange): void {
    this.#removed.add(range, this.#nowMs, this.#options.pipeline.stages.sink?.loop?.runner.gaps != null);
  }

  /** Makes the next status current. Never rejects. */
  async measure(): Promise<void> {
    // The response to an earlier request may lack the caller's events.
    await this.#asking;
    await this.#ask(true);
  }

  /** Asks for a later status, unless it has asked a moment ago. */
  refresh(): void {
    if (this.#mayLose && this.#nowMs - this.#askedMs >= ASK_MS) void this.#ask(false);
  }

  /** What is removed no longer counts as waiting, so a pause may hide a loss without any work. A reprocess is about to read elsewhere. */
  get #mayLose(): boolean {
    const { state, reprocess } = this.#options.pipeline;
    return reprocess === null && (this.#isStuck || state === 'paused' || state === 'drained');
  }

  /** While a topic does not respond, its last values stay, and another finding has the cause. */
  #ask(isExact: boolean): Promise<void> {
    const [run, mayLose] = [this.#options.merge(), this.#mayLose];
    const asksInputs = run !== null && (isExact || mayLose);
    if (!mayLose && !asksInputs) return Promise.resolve();
    this.#askedMs = this.#nowMs;
    this.#asking ??= Promise.allSettled([mayLose && this.#askOwnTopic(), asksInputs && this.#askInputs(run)]).then(
      () => {
        this.#asking = null;
      },
    );
    return this.#asking;
  }

  async #askOwnTopic(): Promise<void> {
    const { intake } = this.#options.pipeline;
    if (intake === null) return;
    const { topic, subscription } = intake;
    for (const [partition, end] of (await this.#startsOf(topic.name)).entries())
      this.#addRemoved({ topic: topic.name, partition, from: subscription.readTo(partition) ?? end, end });
  }

  async #askInputs(run: MergeRun): Promise<void> {
    const { topics, closing } = this.#options.services;
    const ask = async (topic: string): Promise<void> => {
      const asking = [topics.named(topic).propagator.bounds?.extent(closing), this.#startsOf(topic)] as const;
      const [extent, starts] = await Promise.all(asking);
      if (extent !== undefined) this.#bounds.set(topic, { ...extent, starts });
    };
    await Promise.all([...new Set(run.progress.map(({ topic }) => topic))].map(ask));
    for (const one of run.progress) {
      const { topic, partition, readTo } = one;
      this.#addRemoved({ topic, partition, from: readTo, end: this.#boundsOf(one).start });
    }
  }

  async #startsOf(topic: string): Promise<readonly number[]> {
    const { topics, closing } = this.#options.services;
    return (await topics.named(topic).propagator.rewind?.offsetsAt('start', closing)) ?? [];
  }

  /** What is removed no longer waits, unless the merge has it in memory. */
  #progressOf(run: MergeRun): readonly PartitionProgress[] {
    return run.progress.map((one) => {
      const { start, end } = this.#boundsOf(one);
      return { ...one, next: one.next + Math.max(0, start - one.readTo), end: Math.max(one.end, end) };
    });
  }

  /** Offsets mean nothing in a topic with another id. */
  #boundsOf({ topic, topicId, partition }: PartitionProgress): { readonly start: number; readonly end: number } {
    const bounds = this.#bounds.get(topic);
    if (bounds?.topicId !== topicId) return { start: 0, end: 0 };
    return { start: bounds.starts[partition] ?? 0, end: bounds.ends[partition] ?? 0 };
  }

  get #nowMs(): number {
    return this.#options.services.seams.clock.elapsedMs();
  }
}
