/**
 * Knows what feeds each topic of the running pipelines, and which pipelines wait for that.
 *
 * Two things depend on it. A topic is not idle while a source before it is down, and a merge waits for its feeders (merges.ts).
 */

import { type SeenOutput, seenTopicsOf } from '../../../../core/events/groups/merge-position.ts';
import { fieldOf } from '../../../../core/events/plan/config-shape.ts';
import { feedersOf, type PoolFeeder, upstreamOf } from '../../../../core/events/plan/upstream.ts';
import { spanText } from '../../../../core/kit/findings/finding.ts';
import type { PipelineConfig } from '../../base/config/pipeline-config.ts';
import {
  type Extents,
  type FeederReport,
  type FeederRequest,
  mayBringOldEvents,
  passedPartitions,
  type SourceReport,
  sourceReportOf,
} from './feeder-reports.ts';
import type { FeedersHost, HostedPipeline } from './host.ts';
import { PoolFeeders } from './pool-feeders.ts';

/** A longer wait is logged, and is a finding. */
const LONG_WAIT_MS = 60_000;
/** A merge waits a moment for most events. After this time, it counts as a source that is down. */
const MERGE_DOWN_MS = 500;
const WHAT_WAITS = { merge: 'its merge', idle: 'idleMs' } as const;

export type AskOthers = (request: FeederRequest) => Promise<readonly FeederReport[]>;

interface Wait {
  readonly cause: string;
  readonly sinceMs: number;
  readonly isLong: boolean;
}

export function idleTimesOf({ operators }: PipelineConfig): readonly number[] {
  return operators
    .flatMap(({ options }) => fieldOf(options, 'idleMs') ?? [])
    .map(Number)
    .filter(Number.isFinite);
}

export class Feeders {
  /** Null if no other process shares the pipelines. */
  readonly askOthers: AskOthers | null;
  /** Null unless the app may have other pools. */
  readonly pools: PoolFeeders | null;
  readonly #host: FeedersHost;
  /** By stage, so that a wait ends with the stage that a reload replaces. */
  readonly #waits = new WeakMap<object, Wait>();

  constructor(host: FeedersHost, askOthers: AskOthers | null) {
    this.#host = host;
    this.askOthers = askOthers;
    const { pools } = host.catalog;
    this.pools = pools === undefined ? null : new PoolFeeders(pools, host.services.seams.clock);
  }

  /** Call it before `all`, which includes what is known of other pools. */
  async askPools(): Promise<void> {
    await this.pools?.refresh([...this.#host.byName.keys()]);
  }

  /** @param seen  what handlers have emitted to in earlier runs */
  all(seen: readonly SeenOutput[] = []): readonly PoolFeeder[] {
    const others = this.pools?.all(seen).filter(({ pipeline }) => this.configOf(pipeline) === undefined) ?? [];
    return [...this.describe(seen), ...others];
  }

  /** The feeders of this process, without those that only tick. */
  describe(seen: readonly SeenOutput[] = []): readonly PoolFeeder[] {
    const { checked, services } = this.#host;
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
      }));
  }

  /** Undefined for a pipeline of another pool. */
  configOf({ storedName }: PoolFeeder['pipeline']): PipelineConfig | undefined {
    return this.#host.checked.pipelines.find(({ config }) => config.storedName === storedName)?.config;
  }

  /** Where the topics end, with all that this process is publishing. It leaves out those that are neither on `log` nor on `kafka`. */
  async extentsOf(topics: readonly string[], signal: AbortSignal): Promise<Extents> {
    const extentOf = async (name: string) => {
      const topic = this.#host.services.topics.get(name);
      await topic?.untilPublished();
      const extent = await topic?.propagator.bounds?.extent(signal);
      return extent === undefined ? [] : { topic: name, ...extent };
    };
    return (await Promise.all(topics.map(extentOf))).flat();
  }

  async report({ pipeline: name, ends, topics = [] }: FeederRequest): Promise<FeederReport> {
    const pipeline = this.#host.byName.get(name);
    const passed =
      pipeline === undefined ? [] : await passedPartitions(pipeline, ends, this.#host.services.seams.clock);
    return {
      passed,
      source: this.#ownSource(name),
      extents: await this.extentsOf(topics, this.#host.services.closing),
    };
  }

  /** One report for each process that runs the generator. */
  async sourcesOf(pipeline: string): Promise<readonly SourceReport[]> {
    const own = this.#ownSource(pipeline);
    const generator = this.#host.checked.pipelines.find(({ config }) => config.name === pipeline)?.generator;
    if (own !== null && (generator?.recipe.instances ?? 'one') === 'one') return [own];
    const others = (await this.askOthers?.({ pipeline, ends: [] })) ?? [];
    return [own, ...others.map(({ source }) => source)].filter((report) => report !== null);
  }

  /** Whether silence in the pipeline's topic may be due to a source that is down. */
  async isSourceDown(reader: PipelineConfig): Promise<boolean> {
    const { name, topic } = reader;
    // Each tick asks, and a test may advance by days.
    if (this.pools === null && !this.#host.checked.pipelines.some(({ config }) => mayBringOldEvents(config))) {
      this.noteWait(name, 'idle', null);
      return false;
    }
    // Asking other processes takes writes, each second. An operator may also tick for other reasons.
    const hasIdleMs = idleTimesOf(reader).length > 0;
    if (hasIdleMs) await this.askPools();
    const sources = upstreamOf(this.all(), [topic]).filter(({ kind }) => kind !== 'reader');
    const reports = await Promise.all(
      sources.map(({ pipeline }) => (hasIdleMs ? this.sourcesOf(pipeline.name) : [this.#ownSource(pipeline.name)])),
    );
    const cause = reports.flat().find((report) => report?.down)?.down ?? null;
    if (hasIdleMs) this.noteWait(name, 'idle', cause);
    return cause !== null;
  }

  /** @param cause  null ends the wait */
  noteWait(name: string, what: keyof typeof WHAT_WAITS, cause: string | null): void {
    const pipeline = this.#host.byName.get(name);
    const stage = what === 'merge' ? pipeline?.stages.source : pipeline?.stages.sink;
    if (stage == null) return;
    if (cause === null) return void this.#waits.delete(stage);
    const { sinceMs = this.#nowMs, isLong: wasLong = false } = this.#waits.get(stage) ?? {};
    const wait = { cause, sinceMs, isLong: this.#nowMs - sinceMs >= LONG_WAIT_MS };
    this.#waits.set(stage, wait);
    if (wait.isLong && !wasLong) pipeline?.warn(this.#textOf(what, wait));
  }

  /** For `status`. Null unless the pipeline has waited for long. */
  longWaitOf({ stages: { source, sink }, state }: HostedPipeline): string | null {
    if (state === 'paused') return null;
    const [merge, idle] = [source && this.#waits.get(source), sink && this.#waits.get(sink)];
    if (merge?.isLong) return this.#textOf('merge', merge);
    return idle?.isLong ? this.#textOf('idle', idle) : null;
  }

  #ownSource(name: string): SourceReport | null {
    const pipeline = this.#host.byName.get(name);
    if (pipeline?.stages.source == null) return null;
    const wait = this.#waits.get(pipeline.stages.source);
    if (wait !== undefined && this.#nowMs - wait.sinceMs >= MERGE_DOWN_MS)
      return { down: wait.cause, silentMs: 0, reachedMs: null };
    return sourceReportOf(pipeline, this.#host.services.seams.clock);
  }

  #textOf(what: keyof typeof WHAT_WAITS, { cause, sinceMs }: Wait): string {
    return `${WHAT_WAITS[what]} has waited for ${spanText(this.#nowMs - sinceMs)}, because ${cause}`;
  }

  get #nowMs(): number {
    return this.#host.services.seams.clock.elapsedMs();
  }
}
