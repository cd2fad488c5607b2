/** Connects the `merge` generators with the other pipelines: what they wait for, and what waits for them. */

import { keyOf } from '../../../core/events/envelope/envelope.ts';
import type { KeyMatcher } from '../../../core/events/envelope/key-selection.ts';
import {
  mergePositionIn,
  movedInputsIn,
  movedInputsPath,
  type SeenOutput,
} from '../../../core/events/groups/merge-position.ts';
import { flowOf, inputsOf } from '../../../core/events/plan/config-shape.ts';
import { isMergedStream } from '../../../core/events/plan/outline.ts';
import type { PoolFeeder } from '../../../core/events/plan/upstream.ts';
import { judgeFeeder, judgeSource, PASSED, type Verdict } from '../../../core/events/time/feeder-verdict.ts';
import type { InputLag } from '../../../core/events/time/input-lags.ts';
import { MergePace } from '../../../core/events/time/merge-pace.ts';
import { hasTimeLeft } from '../../../core/events/time/overdue.ts';
import { restampedFrom } from '../../../core/events/time/survey.ts';
import type { MergeRequest } from '../../../core/hooks/merge-access.ts';
import type { Generator } from '../../../core/hooks/steps.ts';
import { backoffMs } from '../../../core/kit/retry.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import type { Topic } from '../../pipelines/base/topics/topic.ts';
import { readCheckpoint } from '../../pipelines/event-path/source/checkpoint.ts';
import type { Extents } from './feeder-reports.ts';
import { type Feeders, idleTimesOf } from './feeders.ts';
import type { FeedersHost, HostedPipeline } from './host.ts';
import type { MergeInput } from './merge-input.ts';
import { type FeederWait, type MergedBatch, type MergeHost, MergeRun } from './merge-run.ts';
import { OverdueNotice } from './overdue-notice.ts';
import { Probe } from './probe.ts';
import type { MergedEvent } from './taken-batch.ts';
import { UpstreamFeeders } from './upstream-feeders.ts';
import { Wakeups } from './wakeups.ts';

/** Sources and other processes don't announce their progress. */
const LOOKS = { delayMs: 5, maxDelayMs: 500 };
/** Most waits are shorter, and are not worth asking the feeders which times they emit. */
const ASK_TIMES_AFTER_MS = 100;
const DEFAULT_IDLE_MS = 5000;
/** Larger batches would cost less, but encoding one would hold up the host's requests. */
const USUAL_EVENTS = 2048;

interface Wait extends FeederWait {
  readonly idleMs: () => number;
  /** The earliest time that a pipeline's events can get on their way to the input. Absent: any. */
  readonly restampedMs?: (pipeline: string) => Promise<number>;
  /** Gets the feeder that it has been waiting for, and null once that has passed. */
  readonly onAwaited?: (awaited: AwaitedFeeder | null) => void;
}

/** A reader or a merge that has not finished what its inputs had at these extents. */
export interface AwaitedFeeder {
  readonly feeder: PoolFeeder;
  readonly extents: Extents;
}

interface MergeWaits {
  isWaiting: boolean;
  /** For each input that is being cleared. Null: it waits for something else, or only briefly so far. */
  readonly byInput: Map<string, AwaitedFeeder | null>;
}

interface RunOptions {
  readonly seams: Seams;
  readonly topic: Topic;
  readonly eventsMax: number;
  /** For a stream. Its merge rests while this is full. */
  readonly taker?: { readonly isFull: boolean; onRoom: () => void };
}

/** The events that an erase is removing from local topics. */
interface ErasedEvents {
  readonly keys: KeyMatcher;
  /** By topic and partition. */
  readonly ends: ReadonlyMap<string, readonly number[]>;
}

export class Merges {
  readonly #host: FeedersHost;
  readonly #feeders: Feeders;
  /** By stored name: what handlers had emitted to in earlier runs. */
  readonly #seenAtStart = new Map<string, readonly SeenOutput[]>();
  readonly #waits = new WeakMap<MergeRun, MergeWaits>();
  /** Each with the name of its pipeline. */
  readonly #runs = new Map<MergeRun, string>();
  /** By the source that runs it. A run that has failed stays until the next one, because its inputs still wait. */
  readonly #latest = new WeakMap<object, MergeRun>();
  /** Those that continue although their pipeline is draining. */
  readonly #finishing = new Set<MergeRun>();
  readonly #progress: Wakeups;
  #isSuspended = false;
  #erased: ErasedEvents | null = null;

  constructor(host: FeedersHost, feeders: Feeders) {
    this.#host = host;
    this.#feeders = feeders;
    this.#progress = new Wakeups(host.services.seams.clock);
  }

  /** For a generator, which stores the events. */
  async *run(config: PipelineConfig, request: MergeRequest, options: RunOptions): Generator {
    for await (const { events, checkpoint, inputs } of this.batches(config, request, options)) {
      const byTopic = new Map(inputs.map((input) => [input.name, input]));
      const outputOf = ({ topic, stored }: MergedEvent) => (byTopic.get(topic) as MergeInput).outputOf(stored);
      yield { events: events.list().map(outputOf), checkpoint };
    }
  }

  async *batches(
    config: PipelineConfig,
    request: MergeRequest,
    { seams, topic, eventsMax, taker }: RunOptions,
  ): AsyncGenerator<MergedBatch> {
    const { name } = config;
    const { znodes, topics } = this.#host.services;
    const moved = { znodes, path: movedInputsPath(config.storedName), seams, signal: request.signal };
    // Its first checkpoint would otherwise forget the feeders of other pools.
    await raceAbort(this.#feeders.askPools(), request.signal);
    const { seen } = mergePositionIn(request.checkpoint);
    this.#seenAtStart.set(config.storedName, seen);
    const upstream = new UpstreamFeeders(config, seen, this.#feeders);
    const ended = new AbortController();
    const waits: MergeWaits = { isWaiting: false, byInput: new Map() };
    const run: MergeRun = new MergeRun(request, {
      group: isMergedStream(config) ? config.storedName : null,
      topics,
      seams,
      pace: new MergePace(Math.min(USUAL_EVENTS, topic.batchMax, eventsMax), eventsMax),
      untilFed: (input, wait) => {
        const onAwaited = (awaited: AwaitedFeeder | null): void => void waits.byInput.set(input, awaited);
        const idleMs = () => request.idleMs ?? this.#idleMsOf(config);
        onAwaited(null);
        return this.#untilFed(upstream, input, { ...wait, idleMs, onAwaited }).finally(() =>
          waits.byInput.delete(input),
        );
      },
      isFed: (input) =>
        this.#feeders.pools === null && upstream.of(input).length === 0 && !topics.get(input)?.isPublishing,
      readMoved: async () => movedInputsIn(await readCheckpoint(moved)),
      seenOutputs: () => upstream.seenOutputs(),
      erased: () => this.#erased && isAmong.bind(null, this.#erased),
      isSuspended: () => this.#isSuspended || taker?.isFull === true || !this.#mayRun(run, name),
      onWait: (cause) => {
        if (cause === null && !waits.isWaiting) return;
        waits.isWaiting = cause !== null;
        this.#feeders.waits.note(name, 'merge', cause);
      },
      onOverdue: this.#overdueListener(config, ended.signal),
      onStored: this.#progress.wake,
      onLag: (lag) => this.#tellReaders(config, lag),
    });
    const pipeline = this.#host.byName.get(name);
    pipeline?.onResume.add(run.wakeups.wake);
    if (taker !== undefined) taker.onRoom = run.wakeups.wake;
    this.#runs.set(run, name);
    this.#waits.set(run, waits);
    if (pipeline?.stages.source) this.#latest.set(pipeline.stages.source, run);
    pipeline?.stages.source?.source.progress.follow(run);
    try {
      yield* run.batches();
    } finally {
      pipeline?.onResume.delete(run.wakeups.wake);
      this.#runs.delete(run);
      ended.abort();
      this.#feeders.waits.note(name, 'merge', null);
    }
  }

  #mayRun(run: MergeRun, pipeline: string): boolean {
    const state = this.#host.byName.get(pipeline)?.state;
    return state === 'running' || (state === 'draining' && this.#finishing.has(run));
  }

  /**
   * For a drain of a stream, which also covers the events that only its busy steps have kept in the inputs. Call it before the drain
   * changes the pipeline's state.
   * @returns null if there are none. It never rejects
   */
  finish(config: PipelineConfig, signal: AbortSignal): Promise<void> | null {
    const pipeline = this.#host.byName.get(config.name);
    const run = pipeline?.state === 'running' && !pipeline.topic.isStored ? this.runOf(pipeline) : null;
    if (run === null || !run.isCutShort) return null;
    this.#finishing.add(run);
    const handOver = async (): Promise<void> => {
      const extents = await this.#feeders.extentsOf(inputsOf(config), signal);
      const probe = new Probe(this.#host, this.#feeders, signal);
      const continues = (): boolean => this.#runs.has(run) && this.#mayRun(run, config.name) && !run.isHeldUp;
      const judge = async (): Promise<Verdict> =>
        continues() && (await probe.unmerged(config, extents)) > 0 ? { type: 'waits', cause: '' } : PASSED;
      await this.#until(judge, { onWait() {}, signal });
    };
    return raceAbort(handOver(), signal)
      .catch(() => {}) // the drain is late, or an input cannot be reached
      .finally(() => this.#finishing.delete(run));
  }

  /** Null unless the pipeline's merge runs in this process. */
  runOf({ stages: { source } }: HostedPipeline): MergeRun | null {
    return source === null || source.supervisor.isStopped ? null : (this.#latest.get(source) ?? null);
  }

  /** The feeders that the pipeline's merge waits for in this process. Empty if it moves on, or also waits for something else. */
  awaitedBy(pipeline: HostedPipeline): readonly AwaitedFeeder[] {
    const run = this.runOf(pipeline);
    const waits = run === null ? undefined : this.#waits.get(run);
    const awaited = waits?.isWaiting ? [...waits.byInput.values()] : [];
    return awaited.every((one) => one !== null) ? awaited : [];
  }

  /** While an erase deletes state: `keyBy` may give any event an erased key, and no gate would stop it. Resolves once they rest. */
  async suspend(): Promise<void> {
    this.#isSuspended = true;
    const { closing: signal } = this.#host.services;
    const isStoring = (): boolean => [...this.#runs.keys()].some((run) => run.isStoring);
    await this.#until(async () => (isStoring() ? { type: 'waits', cause: '' } : PASSED), { onWait() {}, signal });
  }

  /** @param erased  what they skip until the next call, so that no merge brings back an event that its topic still has */
  resume(erased: ErasedEvents | null = null): void {
    this.#isSuspended = false;
    this.#erased = erased;
    for (const run of this.#runs.keys()) run.readAgain();
  }

  /** How many offsets of its inputs the pipeline has not merged. */
  async lag(config: PipelineConfig, signal: AbortSignal): Promise<number> {
    const extents = await this.#feeders.extentsOf(inputsOf(config), signal);
    return await new Probe(this.#host, this.#feeders, signal).unmerged(config, extents);
  }

  /** Resolves once the pipeline has merged what its inputs have now. Rejects with what `onWait` throws. */
  async untilMerged(
    config: PipelineConfig,
    wait: Omit<FeederWait, 'timeMs'>,
    isExcused?: () => Promise<boolean>,
  ): Promise<void> {
    const merge: PoolFeeder = { pipeline: config, kind: 'merge', reads: inputsOf(config), writes: [config.topic] };
    const isGone = async () =>
      !this.#host.checked.pipelines.some((one) => one.config === config) || (await isExcused?.()) === true;
    await this.#untilPassed(merge, isGone, { ...wait, timeMs: Infinity, idleMs: () => Infinity });
  }

  /** It raises a notice if the merge keeps live events from a window for long. */
  #overdueListener(config: PipelineConfig, signal: AbortSignal): MergeHost['onOverdue'] {
    let lastCause: string | null = null;
    const notice = new OverdueNotice('merge', config.name, this.#host.services.notices.until(signal), () =>
      lastCause !== null && this.#hasStarvedClock(config) ? lastCause : null,
    );
    return (cause) => {
      lastCause = cause;
      if (cause !== null) notice.update();
    };
  }

  /** Whether a window or a join reads the merged topic, and may have a result that is overdue. */
  #hasStarvedClock({ topic }: PipelineConfig): boolean {
    const { checked, byName, services } = this.#host;
    return checked.pipelines.some(({ config }) => {
      const clocks = config.topic === topic ? byName.get(config.name)?.stages.sink?.loop?.clocks : null;
      return clocks != null && !hasTimeLeft([...clocks.outlooks.values()].flat(), services.seams.clock.now());
    });
  }

  /** If its events are late there, the finding can then name the input. */
  #tellReaders({ topic }: PipelineConfig, lag: InputLag): void {
    const { checked, services } = this.#host;
    for (const { config } of checked.pipelines)
      if (config.topic === topic) services.discards.get(config.name)?.onInputLag(lag, services.seams.clock.elapsedMs());
  }

  /** Whether a pipeline of the app is known to write to this input of a merge. */
  isWritten(topic: string): boolean {
    const hasGenerator = this.#host.checked.pipelines.some(({ config }) => config.topic === topic && config.generator);
    const feeders = this.#feeders.all([...this.#seenAtStart.values()].flat());
    return hasGenerator || feeders.some(({ writes }) => writes.includes(topic));
  }

  /** Step 2 of a clearance. @returns its `beforeMs` */
  async #untilFed(upstream: UpstreamFeeders, topic: string, wait: Wait): Promise<number> {
    const { checked, services } = this.#host;
    if (this.#feeders.pools !== null) await this.#until(() => this.#judgePools(), wait);
    let beforeMs = Infinity;
    const feeders = upstream.of(topic);
    const restampedMs = this.#restampsOn(feeders, { merge: upstream.merge, topic, signal: wait.signal });
    for (const feeder of feeders) {
      // A reload may have changed the feeders.
      const isGone = async () => checked !== this.#host.checked || !(await this.#exists(feeder));
      beforeMs = Math.min(beforeMs, await this.#untilPassed(feeder, isGone, { ...wait, restampedMs }));
      wait.onAwaited?.(null);
    }
    await services.topics.get(topic)?.untilPublished();
    return checked === this.#host.checked ? beforeMs : await this.#untilFed(upstream, topic, wait);
  }

  /** A backlog holds nothing if a handler on its way takes the time from the clock. */
  #restampsOn(
    all: readonly PoolFeeder[],
    { merge, topic, signal }: { readonly merge: PipelineConfig; readonly topic: string; readonly signal: AbortSignal },
  ): (pipeline: string) => Promise<number> {
    const { clock } = this.#host.services.seams;
    const askFromMs = clock.elapsedMs() + ASK_TIMES_AFTER_MS;
    return async (pipeline) => {
      if (clock.elapsedMs() < askFromMs) return -Infinity;
      const feeders = all.filter(({ kind }) => kind !== 'source');
      if (feeders.every((one) => this.#feeders.configOf(one.pipeline)?.handler === null)) return -Infinity;
      const keepsTime = flowOf(merge.generator).merges?.find((input) => input.topic === topic)?.time == null;
      const routes = await new Probe(this.#host, this.#feeders, signal).routesOf(feeders, topic);
      return restampedFrom(routes, { topic, keepsTime })(pipeline);
    };
  }

  async #judgePools(): Promise<Verdict> {
    await this.#feeders.askPools();
    const name = this.#feeders.pools?.unknown[0];
    return name === undefined ? PASSED : judgeFeeder({ pipeline: name, condition: 'silent', hasLeft: true });
  }

  async #exists({ kind, pipeline }: PoolFeeder): Promise<boolean> {
    if (this.#feeders.configOf(pipeline) !== undefined) return true;
    await this.#feeders.askPools();
    return this.#feeders.all().some((one) => one.kind === kind && one.pipeline.name === pipeline.name);
  }

  /** Waits until the feeder has passed what it has now. @returns the time before which a source has stored its events */
  async #untilPassed(feeder: PoolFeeder, isGone: () => Promise<boolean>, wait: Wait): Promise<number> {
    const { kind, pipeline } = feeder;
    const probe = new Probe(this.#host, this.#feeders, wait.signal);
    const { clock } = this.#host.services.seams;
    const longFromMs = clock.elapsedMs() + ASK_TIMES_AFTER_MS;
    let extents: Extents | null = null;
    return await this.#until(async () => {
      if (await isGone()) return PASSED;
      if (kind === 'source') {
        const sources = await this.#feeders.sourcesOf(pipeline.name);
        return judgeSource(pipeline.name, sources, { timeMs: wait.timeMs, idleMs: wait.idleMs() });
      }
      if (extents === null) {
        extents = await probe.extentsOf(feeder);
        for (const [run, name] of this.#runs) if (kind === 'merge' && name === pipeline.name) run.wakeups.wake();
      }
      if (kind === 'reader') this.#host.byName.get(pipeline.name)?.stages.sink?.sink.watchOnce(this.#progress.wake);
      const verdict = judgeFeeder(await probe.factsOf(feeder, extents));
      if (verdict.type !== 'waits') return verdict;
      const isLong = clock.elapsedMs() >= longFromMs;
      const beforeMs = (await wait.restampedMs?.(pipeline.name)) ?? -Infinity;
      if (beforeMs > wait.timeMs) return { type: 'passed', beforeMs };
      if (isLong && extents !== null) wait.onAwaited?.({ feeder, extents });
      return verdict;
    }, wait);
  }

  async #until(judge: () => Promise<Verdict>, { onWait, signal }: Omit<FeederWait, 'timeMs'>): Promise<number> {
    for (let looks = 1; ; looks += 1) {
      const { count } = this.#progress;
      const verdict = await judge();
      if (verdict.type !== 'waits') return verdict.type === 'passed' ? verdict.beforeMs : Infinity;
      onWait(verdict.cause);
      await this.#progress.after(count, backoffMs(LOOKS, looks), signal);
    }
  }

  /** A silence that is too short to close a window must not let the merge run ahead either. */
  #idleMsOf({ topic }: PipelineConfig): number {
    const times = this.#host.checked.pipelines.flatMap(({ config }) =>
      config.topic === topic ? idleTimesOf(config) : [],
    );
    return times.length === 0 ? DEFAULT_IDLE_MS : Math.max(...times);
  }
}

function isAmong({ keys, ends }: ErasedEvents, { topic, partition, stored }: MergedEvent): boolean {
  return stored.offset < (ends.get(topic)?.[partition] ?? 0) && keys.has(keyOf(stored.event));
}
