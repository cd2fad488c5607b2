/**
 * Shows a reprocess, from its decision until the pipeline has handled again what its topics had then.
 *
 * Nothing of this is stored. A process that starts later finds those ends by the time of the round, and counts from the topics' starts.
 */

import { mergedOffsets, mergePositionIn } from '../../../../core/events/groups/merge-position.ts';
import type { NoticeSource, Remark } from '../../../../core/events/notices/remarks.ts';
import { inputsOf } from '../../../../core/events/plan/config-shape.ts';
import { timeOfRound } from '../../../../core/events/reprocess/round.ts';
import { finishedPartitions } from '../../../streams/feeders/feeder-reports.ts';
import type { PipelineConfig } from '../../base/config/pipeline-config.ts';
import { checkpointPath, readCheckpoint } from '../../event-path/source/checkpoint.ts';
import type { Pipeline } from '../../lifecycle/pipeline.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';

/** What is read again of one topic, by partition. */
interface Span {
  readonly topic: string;
  readonly topicId: string;
  readonly firsts: readonly number[];
  readonly ends: readonly number[];
}

/** Offsets that are still to be read, in all partitions and in those of this process. */
interface Left {
  readonly all: number;
  readonly own: number;
}

interface Replay {
  readonly round: string;
  readonly spans: readonly Span[];
  left: Left | null;
  /** Where the topic of a merge ended when that had passed the spans. */
  merged: Span | null;
}

export class ReprocessProgress implements NoticeSource {
  readonly #running: RunningPipelines;
  /** By stored name. */
  readonly #replays = new Map<string, Replay>();

  constructor(running: RunningPipelines) {
    this.#running = running;
  }

  async measure(): Promise<void> {
    await Promise.allSettled(this.#running.checked.pipelines.map(({ config }) => this.#measure(config)));
  }

  *list(): Iterable<Remark> {
    const { config, byName, services } = this.#running;
    for (const { name: pipeline, storedName } of config.pipelines) {
      const step = byName.get(pipeline)?.reprocess?.step;
      const { round, spans = [], left = null } = this.#replays.get(storedName) ?? {};
      if (step !== undefined) yield { code: 'reprocessing', pipeline, detail: `it is being reprocessed: ${step}` };
      if (step !== undefined || round !== services.rounds.of(storedName) || left === null || left.own === 0) continue;
      const total = spans.reduce((sum, span) => sum + leftIn(span, []), 0);
      const done = Math.max(0, total - left.all);
      const detail = `it is being reprocessed, and has handled ${Math.floor((100 * done) / total)}% of its events again`;
      yield { code: 'reprocessing', pipeline, detail, progress: { done, total } };
    }
  }

  async #measure(config: PipelineConfig): Promise<void> {
    const round = this.#running.services.rounds.of(config.storedName);
    const pipeline = this.#running.byName.get(config.name);
    if (round === undefined || pipeline === undefined || pipeline.reprocess !== null) return;
    let replay = this.#replays.get(config.storedName);
    if (replay?.round !== round) {
      // The stored offsets may stop before the end of a transaction, so only the loaded pipeline knows whether anything is left.
      if (pipeline.rereads?.round !== round && isLoading(pipeline)) return;
      replay = { round, spans: await this.#spansOf(config, pipeline, round), left: null, merged: null };
      this.#replays.set(config.storedName, replay);
    }
    const [first] = replay.spans;
    if (first === undefined || replay.left?.all === 0) return;
    const isMerge = inputsOf(config).length > 0;
    replay.left = await (isMerge ? this.#leftOfMerge(config, pipeline, replay) : this.#leftOfReader(config, first));
  }

  async #spansOf(config: PipelineConfig, { rereads }: Pipeline, round: string): Promise<readonly Span[]> {
    const { topics, closing } = this.#running.services;
    const from = rereads?.round === round ? rereads.from : null;
    const spanOf = async (topic: string): Promise<Span> => {
      const whole = await this.#wholeOf(topic);
      const offsetsAt = topics.named(topic).propagator.rewind?.offsetsAt;
      if (from !== null) return { ...whole, firsts: from.find((one) => one.topic === topic)?.offsets ?? whole.ends };
      const firsts = (await offsetsAt?.('start', closing)) ?? [];
      return { ...whole, firsts, ends: (await offsetsAt?.({ timeMs: timeOfRound(round) }, closing)) ?? [] };
    };
    const inputs = inputsOf(config);
    const spans = await Promise.all((inputs.length > 0 ? inputs : [config.topic]).map(spanOf));
    return spans.filter((span) => leftIn(span, []) > 0);
  }

  async #wholeOf(topic: string): Promise<Span> {
    const { topics, closing } = this.#running.services;
    const { topicId = '', ends = [] } = (await topics.named(topic).propagator.bounds?.extent(closing)) ?? {};
    return { topic, topicId, firsts: [], ends };
  }

  async #leftOfMerge(config: PipelineConfig, pipeline: Pipeline, replay: Replay): Promise<Left> {
    const { znodes, seams, closing: signal } = this.#running.services;
    const path = checkpointPath(config.storedName);
    const position = mergePositionIn(await readCheckpoint({ znodes, path, seams, signal }));
    const lefts = replay.spans.map((span) => leftIn(span, mergedOffsets(position, span.topic, span.topicId)));
    const unmerged = lefts.reduce((sum, left) => sum + left, 0);
    if (pipeline.intake === null) return { all: unmerged, own: unmerged };
    const merged = replay.merged ?? (await this.#wholeOf(config.topic));
    if (unmerged === 0) replay.merged = merged;
    const { all, own } = await this.#leftOfReader(config, merged);
    return { all: unmerged + all, own: unmerged + own };
  }

  async #leftOfReader({ name, storedName }: PipelineConfig, span: Span): Promise<Left> {
    const { seams, topics, closing } = this.#running.services;
    const pipeline = this.#running.named(name);
    const wasLoading = isLoading(pipeline);
    const own = await finishedPartitions(pipeline, seams.clock);
    const stored = (await topics.named(span.topic).propagator.rewind?.offsetsOf?.(storedName, closing)) ?? [];
    const positions = span.ends.map((_, partition) => own.get(partition) ?? stored[partition] ?? 0);
    const ownPositions = span.ends.map((end, partition) => own.get(partition) ?? end);
    const all = leftIn(span, positions);
    return { all, own: wasLoading ? all : leftIn(span, ownPositions) };
  }
}

function isLoading({ intake }: Pipeline): boolean {
  return intake !== null && (intake.loadingSinceMs !== null || intake.loads === 0);
}

function leftIn({ firsts, ends }: Span, positions: readonly number[]): number {
  return ends.reduce((sum, end, at) => sum + Math.max(0, end - Math.max(firsts[at] ?? 0, positions[at] ?? 0)), 0);
}
