/**
 * Connects the `merge` generators with the other pipelines: what they wait for, and what waits for them.
 *
 * | feeder | has come far enough once |
 * |---|---|
 * | a reader | it has handled what its topic had when the feeders before it were done |
 * | a merge | it has merged what its inputs had then |
 * | a source | it has stored a current event or a later one than the one that waits, or has been silent for `idleMs` |
 */

import {
  mergedOffsets,
  mergePositionIn,
  movedInputsIn,
  movedInputsPath,
  type SeenOutput,
  seenTopicsOf,
} from '../../../../core/events/groups/merge-position.ts';
import { inputsOf } from '../../../../core/events/plan/config-shape.ts';
import { declaredTopicsOf, notFedBy, type PoolFeeder, upstreamOf } from '../../../../core/events/plan/upstream.ts';
import type { MergeRequest } from '../../../../core/hooks/merge-access.ts';
import type { Generator } from '../../../../core/hooks/steps.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import type { PipelineConfig } from '../../base/config/pipeline-config.ts';
import { checkpointPath, readCheckpoint } from '../../event-path/source/checkpoint.ts';
import type { Extents } from './feeder-reports.ts';
import { type Feeders, idleTimesOf } from './feeders.ts';
import type { FeedersHost } from './host.ts';
import { type FeederWait, MergeRun } from './merge-run.ts';
import { Wakeups } from './wakeups.ts';

/** Sources and other processes don't announce their progress. */
const LOOKS = { delayMs: 5, maxDelayMs: 500 };
const DEFAULT_IDLE_MS = 5000;

type Names = PoolFeeder['pipeline'];

interface Wait extends FeederWait {
  readonly idleMs: number;
  /** A reload ends a wait, because it may have changed the feeders. */
  readonly checked: FeedersHost['checked'];
}

export class Merges {
  readonly #host: FeedersHost;
  readonly #feeders: Feeders;
  /** Each with the name of its pipeline. */
  readonly #runs = new Map<MergeRun, string>();
  readonly #progress: Wakeups;
  #isSuspended = false;

  constructor(host: FeedersHost, feeders: Feeders) {
    this.#host = host;
    this.#feeders = feeders;
    this.#progress = new Wakeups(host.services.seams.clock);
  }

  async *run(
    config: PipelineConfig,
    request: MergeRequest,
    { seams, batchSize }: { readonly seams: Seams; readonly batchSize: number },
  ): Generator {
    const { name } = config;
    const { znodes } = this.#host.services;
    const moved = { znodes, path: movedInputsPath(config.storedName), seams, signal: request.signal };
    // Its first checkpoint would otherwise forget the feeders of other pools.
    await raceAbort(this.#feeders.askPools(), request.signal);
    let { seen } = mergePositionIn(request.checkpoint);
    const run: MergeRun = new MergeRun(request, {
      topics: this.#host.services.topics,
      seams,
      batchSize,
      untilFed: (topic, wait) =>
        this.#untilFed(config, seen, topic, { ...wait, idleMs: request.idleMs ?? this.#idleMsOf(config) }),
      readMoved: async () => movedInputsIn(await readCheckpoint(moved)),
      seenOutputs: () => (seen = this.#seenOutputs(config, seen)),
      isSuspended: () => this.#isSuspended || this.#host.byName.get(name)?.state !== 'running',
      onWait: (cause) => this.#feeders.noteWait(name, 'merge', cause),
      onStored: this.#progress.wake,
    });
    const pipeline = this.#host.byName.get(name);
    pipeline?.onResume.add(run.wakeups.wake);
    this.#runs.set(run, name);
    try {
      yield* run.batches();
    } finally {
      pipeline?.onResume.delete(run.wakeups.wake);
      this.#runs.delete(run);
      this.#feeders.noteWait(name, 'merge', null);
    }
  }

  /** For an erase: no merge may copy an event from a topic that still has it into one that has lost it. Resolves once they rest. */
  async suspend(): Promise<void> {
    this.#isSuspended = true;
    await this.#until(
      async () => ![...this.#runs.keys()].some(({ isStoring }) => isStoring),
      this.#host.services.closing,
    );
  }

  resume(): void {
    this.#isSuspended = false;
    for (const run of this.#runs.keys()) run.readAgain();
  }

  /** How many offsets of its inputs the pipeline has not merged. */
  async lag(config: PipelineConfig, signal: AbortSignal): Promise<number> {
    return await this.#leftOf(config, await this.#feeders.extentsOf(inputsOf(config), signal), signal);
  }

  /** Resolves once the pipeline has merged what its inputs have now. Rejects with what `onWait` throws. */
  async untilMerged(config: PipelineConfig, { onWait, signal }: Omit<FeederWait, 'timeMs'>): Promise<void> {
    const extents = await this.#feeders.extentsOf(inputsOf(config), signal);
    for (const [run, name] of this.#runs) if (name === config.name) run.wakeups.wake();
    await this.#until(async () => {
      if (!this.#isCurrent(config) || (await this.#leftOf(config, extents, signal)) === 0) return true;
      onWait(this.#causeOf(config));
      return false;
    }, signal);
  }

  #upstreamOf(merge: PipelineConfig, seen: readonly SeenOutput[], topics: readonly string[]) {
    return upstreamOf(notFedBy(this.#feeders.all(seen), merge.topic), topics);
  }

  async #untilFed(
    merge: PipelineConfig,
    seen: readonly SeenOutput[],
    topic: string,
    wait: Omit<Wait, 'checked'>,
  ): Promise<number> {
    const { checked, services } = this.#host;
    await this.#untilPoolsAreKnown(wait);
    const current = { ...wait, checked };
    let beforeMs = Infinity;
    for (const feeder of this.#upstreamOf(merge, seen, [topic])) {
      const { kind, pipeline } = feeder;
      const config = this.#feeders.configOf(pipeline);
      if (kind === 'source') beforeMs = Math.min(beforeMs, await this.#untilGenerated(pipeline, current));
      else if (config === undefined) await this.#untilPoolHasPassed(feeder, current);
      else if (kind === 'reader') await this.#untilHandled(config, wait);
      else await this.untilMerged(config, wait);
    }
    await services.topics.get(topic)?.untilPublished();
    return checked === this.#host.checked ? beforeMs : await this.#untilFed(merge, seen, topic, wait);
  }

  async #untilPoolsAreKnown({ onWait, signal }: FeederWait): Promise<void> {
    await this.#until(async () => {
      await this.#feeders.askPools();
      const name = this.#feeders.pools?.unknown[0];
      if (name !== undefined) onWait(`pipeline ${name} of another pool may feed it, and does not respond`);
      return name === undefined;
    }, signal);
  }

  /** A silence that is too short to close a window must not let the merge run ahead either. */
  #idleMsOf({ topic }: PipelineConfig): number {
    const times = this.#host.checked.pipelines.flatMap(({ config }) =>
      config.topic === topic ? idleTimesOf(config) : [],
    );
    return times.length === 0 ? DEFAULT_IDLE_MS : Math.max(...times);
  }

  async #untilPoolHasPassed({ kind, pipeline, reads }: PoolFeeder, wait: Wait): Promise<void> {
    const { name } = pipeline;
    let extents: Extents | undefined;
    await this.#until(async () => {
      if (await this.#isGone(pipeline, kind, wait)) return true;
      const [report] = (await this.#feeders.askOthers?.({ pipeline: name, ends: [], topics: reads })) ?? [];
      if (report === undefined) {
        wait.onWait(`pipeline ${name} has events left, and no process: start its pool, or run events forget ${name}`);
        return kind === 'reader' && (await this.#feeders.pools?.access.hasUnsettled(pipeline)) === false;
      }
      extents ??= report.extents;
      wait.onWait(`pipeline ${name} of another pool has events left`);
      if (kind === 'merge') return (await this.#leftOf(pipeline, extents, wait.signal)) === 0;
      return await this.#hasHandled(name, extents[0]?.ends ?? []);
    }, wait.signal);
  }

  async #isGone({ name }: Names, kind: PoolFeeder['kind'], { checked }: Wait): Promise<boolean> {
    if (checked !== this.#host.checked) return true;
    await this.#feeders.askPools();
    return !this.#feeders.all().some((one) => one.kind === kind && one.pipeline.name === name);
  }

  async #untilHandled(config: PipelineConfig, { onWait, signal }: FeederWait): Promise<void> {
    onWait(this.#causeOf(config));
    const [extent] = await this.#feeders.extentsOf([config.topic], signal);
    const ends = extent?.ends ?? (await this.#ownEnds(config));
    await this.#until(async () => {
      if (!this.#isCurrent(config)) return true;
      const sink = this.#host.byName.get(config.name)?.stages.sink?.sink;
      sink?.watchOnce(this.#progress.wake);
      onWait(this.#causeOf(config));
      if (ends !== null) return await this.#hasHandled(config.name, ends);
      return sink?.inFlight === 0 && ((await sink.lag()) ?? 0) <= sink.setAside;
    }, signal);
  }

  /** For a topic that is neither on `log` nor on `kafka`. Null if its propagator cannot tell. */
  async #ownEnds({ name }: PipelineConfig): Promise<readonly number[] | null> {
    const intake = this.#host.byName.get(name)?.intake;
    const length = intake?.topic.propagator.partitionCount();
    if (!intake || !length) return null;
    const asking = Array.from({ length }, async (_, partition) => (await intake.subscription.offsetsOf(partition)).end);
    return await Promise.all(asking).catch(() => null);
  }

  async #hasHandled(pipeline: string, ends: readonly number[]): Promise<boolean> {
    const reports = [await this.#feeders.report({ pipeline, ends })];
    const isDone = (): boolean =>
      ends.every((end, partition) => end === 0 || reports.some(({ passed }) => passed.includes(partition)));
    if (!isDone()) reports.push(...((await this.#feeders.askOthers?.({ pipeline, ends })) ?? []));
    return isDone();
  }

  /** @returns the time up to which the source has stored its events */
  async #untilGenerated(pipeline: Names, wait: Wait): Promise<number> {
    const { timeMs, idleMs, onWait, signal } = wait;
    let reachedMs = -Infinity;
    await this.#until(async () => {
      if (await this.#isGone(pipeline, 'source', wait)) return true;
      const reports = await this.#feeders.sourcesOf(pipeline.name);
      const behind = reports.filter(({ silentMs }) => silentMs !== null && silentMs < idleMs);
      const state =
        reports.length === 0 ? 'runs in no process that responds' : `may still be catching up (idleMs is ${idleMs})`;
      onWait(behind[0]?.down ?? `the generator of ${pipeline.name} ${state}`);
      reachedMs = Math.min(...behind.map((report) => report.reachedMs ?? -Infinity));
      return reports.length > 0 && reachedMs > timeMs;
    }, signal);
    return reachedMs;
  }

  async #until(holds: () => Promise<boolean>, signal: AbortSignal): Promise<void> {
    for (let looks = 1; ; looks += 1) {
      const { count } = this.#progress;
      if (await holds()) return;
      await this.#progress.after(count, backoffMs(LOOKS, looks), signal);
    }
  }

  /** It goes by the stored checkpoint, because another process may run the merge. */
  async #leftOf({ storedName }: Names, extents: Extents, signal: AbortSignal): Promise<number> {
    const { znodes, seams } = this.#host.services;
    const position = mergePositionIn(await readCheckpoint({ znodes, path: checkpointPath(storedName), seams, signal }));
    let left = 0;
    for (const { topic, topicId, ends } of extents) {
      const offsets = mergedOffsets(position, topic, topicId);
      for (const [partition, end] of ends.entries()) left += Math.max(0, end - (offsets[partition] ?? 0));
    }
    return left;
  }

  /** The outputs on the way to the merge that no step of this process declares. It warns of its own new ones. */
  #seenOutputs(merge: PipelineConfig, known: readonly SeenOutput[]): readonly SeenOutput[] {
    const upstream = this.#upstreamOf(merge, known, inputsOf(merge));
    const topics = new Set([...inputsOf(merge), ...upstream.flatMap(({ reads }) => reads)]);
    const seen: SeenOutput[] = [];
    for (const { pipeline, writes } of upstream.filter(({ kind }) => kind === 'reader')) {
      const config = this.#feeders.configOf(pipeline);
      const declared = config === undefined ? [] : declaredTopicsOf(config);
      for (const topic of [...topics].filter((one) => writes.includes(one) && !declared.includes(one))) {
        seen.push([pipeline.storedName, topic]);
        if (config === undefined || seenTopicsOf(pipeline.storedName, known).includes(topic)) continue;
        this.#host.byName
          .get(merge.name)
          ?.warn(
            `merge waits for ${pipeline.name} only from now on, because its flow does not declare that it emits to ${topic}`,
          );
      }
    }
    return seen;
  }

  #isCurrent(config: PipelineConfig): boolean {
    return this.#host.checked.pipelines.some((one) => one.config === config);
  }

  #causeOf({ name }: PipelineConfig): string {
    const state = this.#host.byName.get(name)?.state;
    return `pipeline ${name} ${state === 'paused' || state === 'drained' ? `is ${state}, and ` : ''}has events left`;
  }
}
