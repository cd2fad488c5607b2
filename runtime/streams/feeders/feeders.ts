/**
 * Knows what feeds each topic of the running pipelines, and reports how far this process has come with them.
 *
 * Three things depend on it: `idleMs` waits for a source that is down, a merge waits for its feeders (merges.ts), and so does the time
 * of `window` and `join` (hold.ts).
 */

import { type SeenOutput, seenTopicsOf } from '../../../core/events/groups/merge-position.ts';
import { fieldOf, flowOf } from '../../../core/events/plan/config-shape.ts';
import type { TypeFlow } from '../../../core/events/plan/type-flows.ts';
import { declaredTopicsOf, feedersOf, type PoolFeeder, upstreamOf } from '../../../core/events/plan/upstream.ts';
import type { SourceReport } from '../../../core/events/time/feeder-verdict.ts';
import type { CheckedPipeline } from '../../pipelines/base/config/check-pipelines.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import { typeFlowOf } from '../../pipelines/base/config/step-facts.ts';
import type { Sink } from '../../pipelines/sink/sink.ts';
import {
  type Extents,
  type FeederReport,
  type FeederRequest,
  finishedPartitions,
  mayBringOldEvents,
  routeReportOf,
  sourceReportOf,
  watermarksOf,
} from './feeder-reports.ts';
import type { FeedersHost } from './host.ts';
import { LearnedTimes } from './learned-times.ts';
import { PoolFeeders } from './pool-feeders.ts';
import { Waits } from './waits.ts';

/** A merge waits a moment for most events. After this time, it counts as a source that is down. */
const MERGE_DOWN_MS = 500;

export type AskOthers = (request: FeederRequest) => Promise<readonly FeederReport[]>;

/** An operator that declares nothing may still have that option. */
export function idleTimesOf({ operators }: PipelineConfig): readonly number[] {
  return operators
    .flatMap((step) => {
      const { idleMs = fieldOf(step.options, 'idleMs') } = flowOf(step);
      return idleMs ?? [];
    })
    .map(Number)
    .filter(Number.isFinite);
}

export class Feeders {
  /** Null if no other process shares the pipelines. */
  readonly askOthers: AskOthers | null;
  /** Null unless the app may have other pools. */
  readonly pools: PoolFeeders | null;
  readonly waits: Waits;
  readonly host: FeedersHost;
  /** By sink, because a reload may bring other code. */
  readonly #learned = new WeakMap<Sink, LearnedTimes>();
  readonly #typeFlows = new WeakMap<CheckedPipeline, TypeFlow>();
  #version: { readonly checked: object; readonly outputs: number; readonly pools: number | undefined } | null = null;

  constructor(host: FeedersHost, askOthers: AskOthers | null) {
    this.host = host;
    this.askOthers = askOthers;
    this.waits = new Waits(host);
    const { pools } = host.catalog;
    this.pools = pools === undefined ? null : new PoolFeeders(pools, host.services.seams.clock);
  }

  /** The same object for as long as `all` gives the same feeders. */
  get version(): object {
    const { checked, services } = this.host;
    const outputs = services.topics.outputsSeen;
    const pools = this.pools?.version;
    const known = this.#version;
    this.#version =
      known?.checked === checked && known.outputs === outputs && known.pools === pools
        ? known
        : { checked, outputs, pools };
    return this.#version;
  }

  /** Call it before `all`, which includes what is known of other pools. */
  async askPools(): Promise<void> {
    const { byName, checked } = this.host;
    // During a rename, a process with the old name is no other pool.
    await this.pools?.refresh([...byName.keys(), ...checked.pipelines.flatMap(({ config }) => config.formerNames)]);
  }

  /** @param seen  what handlers have emitted to in earlier runs */
  all(seen: readonly SeenOutput[] = []): readonly PoolFeeder[] {
    const others = this.pools?.all(seen).filter(({ pipeline }) => this.configOf(pipeline) === undefined) ?? [];
    return [...this.describe(seen), ...others];
  }

  /** The feeders of this process, without those that only tick. */
  describe(seen: readonly SeenOutput[] = []): readonly PoolFeeder[] {
    const { checked, services } = this.host;
    const emitsTo = ({ name, storedName }: PipelineConfig): readonly string[] => [
      ...services.topics.emittedTo(name),
      ...seenTopicsOf(storedName, seen),
    ];
    const configs = checked.pipelines.map(({ config }) => config);
    return feedersOf(configs, emitsTo)
      .filter(({ kind, pipeline }) => kind === 'reader' || mayBringOldEvents(pipeline))
      .map(({ pipeline: { name, storedName, topic }, kind, reads, writes }) => ({
        pipeline: { name, storedName, topic },
        kind,
        reads,
        writes,
        types: kind === 'reader' ? this.typeFlowOf({ storedName }) : undefined,
      }));
  }

  /** Undefined for a pipeline of another pool. */
  typeFlowOf({ storedName }: Pick<PipelineConfig, 'storedName'>): TypeFlow | undefined {
    const checked = this.host.checked.pipelines.find(({ config }) => config.storedName === storedName);
    if (checked === undefined) return undefined;
    const flow = this.#typeFlows.get(checked) ?? typeFlowOf(checked);
    this.#typeFlows.set(checked, flow);
    return flow;
  }

  /** Undefined for a pipeline of another pool. */
  configOf({ storedName }: Pick<PoolFeeder['pipeline'], 'storedName'>): PipelineConfig | undefined {
    return this.host.checked.pipelines.find(({ config }) => config.storedName === storedName)?.config;
  }

  /** The outputs of these feeders, on the way to these topics, that no step of this process declares. */
  undeclaredOutputs(feeders: readonly PoolFeeder[], targets: readonly string[]): readonly SeenOutput[] {
    const topics = [...new Set([...targets, ...feeders.flatMap(({ reads }) => reads)])];
    return feeders.flatMap(({ kind, pipeline, writes }) => {
      const config = this.configOf(pipeline);
      const declared = config === undefined ? [] : declaredTopicsOf(config);
      const undeclared = topics.filter((one) => kind === 'reader' && writes.includes(one) && !declared.includes(one));
      return undeclared.map((topic) => [pipeline.storedName, topic] as const);
    });
  }

  /** Where the topics end, with all that this process is publishing. It leaves out those that are neither on `log` nor on `kafka`. */
  async extentsOf(topics: readonly string[], signal: AbortSignal): Promise<Extents> {
    const extentOf = async (name: string) => {
      const topic = this.host.services.topics.get(name);
      await topic?.untilPublished();
      const extent = await topic?.propagator.bounds?.extent(signal);
      return extent === undefined ? [] : { topic: name, ...extent };
    };
    return (await Promise.all(topics.map(extentOf))).flat();
  }

  async report({
    pipeline: name,
    ends,
    topics = [],
    outputs = [],
    wantsWatermarks,
  }: FeederRequest): Promise<FeederReport> {
    const { checked, byName, services } = this.host;
    const [pipeline, config] = [byName.get(name), checked.pipelines.find((one) => one.config.name === name)?.config];
    const isAsked = pipeline !== undefined && ends.length + outputs.length > 0;
    if (config !== undefined && outputs.length > 0) await this.#learnedOf(config)?.load();
    // Before the offsets, so that it covers them.
    const isPaused = pipeline?.state === 'paused' && (pipeline.stages.sink?.sink.unfinished ?? 0) === 0;
    const partitions = isAsked ? [...(await finishedPartitions(pipeline, services.seams.clock))] : [];
    const stage = pipeline?.stages.sink;
    const routesOf = ([partition, finished]: readonly [number, number]) =>
      stage && config ? outputs.map((output) => routeReportOf(stage, config, { partition, output, finished })) : [];
    const routes = partitions.flatMap(routesOf);
    // The first request for a topic adds it to those that are stored.
    stage?.sink.parts.emissions.onLearned();
    return {
      passed: partitions.flatMap(([partition, finished]) =>
        finished >= (ends[partition] ?? Infinity) ? partition : [],
      ),
      lanes: routes,
      isPaused,
      ...(wantsWatermarks && stage?.loop?.clocks && { watermarks: watermarksOf(stage.loop.clocks) }),
      source: this.#ownSource(name),
      extents: await this.extentsOf(topics, services.closing),
    };
  }

  /** One report for each process that runs the generator. */
  async sourcesOf(pipeline: string, askOthers = this.askOthers): Promise<readonly SourceReport[]> {
    const own = this.#ownSource(pipeline);
    const generator = this.host.checked.pipelines.find(({ config }) => config.name === pipeline)?.generator;
    if (own !== null && (generator?.recipe.instances ?? 'one') === 'one') return [own];
    const others = (await askOthers?.({ pipeline, ends: [] })) ?? [];
    return [own, ...others.map(({ source }) => source)].filter((report) => report !== null);
  }

  /** Whether silence in the pipeline's topic may be due to a source that is down. @param isIdling  see `HeldClocks` */
  async isSourceDown(reader: PipelineConfig, isIdling: boolean): Promise<boolean> {
    const { name, topic } = reader;
    // Each tick asks, and a test may advance by days.
    if (this.pools === null && !this.host.checked.pipelines.some(({ config }) => mayBringOldEvents(config))) {
      this.waits.note(name, 'idle', null);
      return false;
    }
    // Asking other processes takes writes, each second. An operator may also tick for other reasons.
    const hasIdleMs = isIdling || idleTimesOf(reader).length > 0;
    if (hasIdleMs) await this.askPools();
    const sources = upstreamOf(this.all(), [topic]).filter(({ kind }) => kind !== 'reader');
    const reports = await Promise.all(
      sources.map(({ pipeline }) => (hasIdleMs ? this.sourcesOf(pipeline.name) : [this.#ownSource(pipeline.name)])),
    );
    const cause = reports.flat().find((report) => report?.down)?.down ?? null;
    this.waits.note(name, 'idle', hasIdleMs ? cause : null);
    return cause !== null;
  }

  /** Null unless this process runs the pipeline, and it has a handler. */
  #learnedOf({ name, storedName }: PipelineConfig): LearnedTimes | null {
    const { byName, services } = this.host;
    const sink = byName.get(name)?.stages.sink?.sink;
    const codeDigest = sink?.parts.options.codeDigest;
    if (sink === undefined || codeDigest === undefined) return null;
    const warn = (text: string): void => byName.get(name)?.warn(text);
    const { emissions } = sink.parts;
    const learned = this.#learned.get(sink) ?? new LearnedTimes({ storedName, emissions, codeDigest, services, warn });
    this.#learned.set(sink, learned);
    return learned;
  }

  #ownSource(name: string): SourceReport | null {
    const pipeline = this.host.byName.get(name);
    if (pipeline?.stages.source == null) return null;
    const down = this.waits.causeAfter(MERGE_DOWN_MS, pipeline, 'merge');
    if (down !== null)
      return { down, silentMs: 0, reachedMs: null, mergedMs: pipeline.stages.source.source.progress.reachedMs };
    return sourceReportOf(pipeline, this.host.services.seams.clock);
  }
}
