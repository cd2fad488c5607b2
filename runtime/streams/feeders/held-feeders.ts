/** Knows which feeders can hold the time of a pipeline, and gathers the facts of a look at them. */

import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { type SeenOutput, seenTopicsOf } from '../../../core/events/groups/merge-position.ts';
import { flowOf, inputsOf } from '../../../core/events/plan/config-shape.ts';
import { holdersOf, isOrdered, type PoolFeeder, upstreamOf } from '../../../core/events/plan/upstream.ts';
import type { Look, Route, Survey } from '../../../core/events/time/survey.ts';
import { type Reach, reachOf } from '../../../core/events/time/type-reach.ts';
import { condition } from '../../../core/hooks/condition.ts';
import type { CheckedPipeline } from '../../pipelines/base/config/check-pipelines.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import type { Feeding, HeldClocks } from '../operators/held-clocks.ts';
import type { Feeders } from './feeders.ts';
import type { FeedersHost } from './host.ts';
import { Probe, routeIdOf } from './probe.ts';

/** How long a batch waits for news of other pools, once it knows some. */
const POOLS_WAIT_MS = 250;
/** Stands for a program that publishes. No pipeline has this name. */
const PUBLISHER = '';

export interface HeldFeedersOptions {
  readonly host: FeedersHost;
  readonly feeders: Feeders;
  readonly config: PipelineConfig;
  readonly clocks: Pick<HeldClocks, 'seen' | 'remember'>;
  readonly signal: AbortSignal;
}

export class HeldFeeders {
  readonly probe: Probe;
  readonly #options: HeldFeedersOptions;
  #list: readonly PoolFeeder[] = [];
  /** What the list was made from. Every batch asks for it. */
  #madeFrom: { readonly version: object; readonly seen: readonly SeenOutput[] } | null = null;
  /** By list, because each look needs them. */
  readonly #reaches = new WeakMap<object, ReadonlyMap<PoolFeeder, ReadonlyMap<string, Reach>>>();
  #ends: Look['ends'] = new Map();
  #startEnds: Look['startEnds'] | null = null;

  constructor(options: HeldFeedersOptions) {
    this.#options = options;
    this.probe = new Probe(options.host, options.feeders, options.signal);
  }

  /** Asking other pools takes writes, so a tick does that only the first time. */
  async feeding(before: 'batch' | 'tick'): Promise<Feeding> {
    const { host, feeders, signal } = this.#options;
    const { pools } = feeders;
    // Without an answer, what is known stays.
    const ask = () => feeders.askPools().catch(() => {});
    if (pools?.version === 0) await ask();
    else if (before === 'batch' && pools?.isOutdated && !pools.isAsking)
      await Promise.race([ask(), host.services.seams.clock.wait(POOLS_WAIT_MS, signal).catch(() => {})]); // closed
    this.#startEnds ??= await this.#readStartEnds();
    const known = this.#current();
    if (this.#unknown.length > 0) return 'in any order';
    if (known.length === 0) return 'none';
    return this.#isOrdered() ? 'in order' : 'in any order';
  }

  /** Of the feeders that it knows. */
  get names(): readonly string[] {
    return [...new Set(this.#list.map(({ pipeline }) => pipeline.name))];
  }

  /** Live pipelines of pools that have not described themselves. They may feed any durable topic. */
  get #unknown(): readonly string[] {
    const { host, feeders, config } = this.#options;
    return host.services.topics.get(config.topic)?.propagator.bounds ? (feeders.pools?.unknown ?? []) : [];
  }

  #isOrdered(): boolean {
    const { host, feeders, config, clocks } = this.#options;
    const { topics } = host.services;
    const keepsOrder = ({ kind, pipeline }: PoolFeeder): boolean => {
      const own = feeders.configOf(pipeline);
      if (kind === 'merge' || own === undefined) return kind === 'merge';
      const hasClock = own.operators.some((step) => flowOf(step).isHeld !== undefined);
      return own.handler === null && !hasClock && topics.partitionCountOf(own.topic) === 1;
    };
    const hasOthers = (topic: string): boolean => {
      if (topics.get(topic)?.hasPublishers) clocks.remember([[PUBLISHER, topic]]);
      const generates = ({ config: one }: CheckedPipeline) =>
        one.topic === topic && one.generator !== null && inputsOf(one).length === 0;
      return seenTopicsOf(PUBLISHER, clocks.seen).includes(topic) || host.checked.pipelines.some(generates);
    };
    return isOrdered(this.#list, config.topic, { keepsOrder, hasOthers });
  }

  /** The first look may come after the first event of another writer, and would take that for the paused feeder's own. */
  async #readStartEnds(): Promise<Look['startEnds']> {
    const { host, feeders, config, signal } = this.#options;
    const paused = [...host.byName.values()].filter(({ state }) => state === 'paused');
    const [extent] = paused.length === 0 ? [] : await feeders.extentsOf([config.topic], signal).catch(() => []);
    return new Map(extent === undefined ? [] : paused.map(({ name }) => [name, extent.ends]));
  }

  /** All progress is taken before any end. Otherwise an event could enter after an end, and be older than a horizon (E601). */
  async look(survey: Survey): Promise<Pick<Look, 'routes' | 'ends' | 'startEnds'>> {
    const { config, signal } = this.#options;
    const { probe } = this;
    if (this.#unknown.length > 0) await this.#options.feeders.askPools();
    const unknown = this.#unknown.map((pipeline) => silentRoute(pipeline, config.topic));
    const feeders = this.#current();
    const topics = new Set([config.topic, ...feeders.flatMap(({ reads }) => reads)]);
    const progress = await Promise.all(
      feeders.map((feeder) => {
        const { topic } = feeder.pipeline;
        const outputs = [...new Set(feeder.writes)].filter((one) => topics.has(one));
        const wanted = (end: number, partition: number): number =>
          survey.wantedOf(routeIdOf(feeder, topic, partition, outputs[0] ?? '')) ?? end;
        return probe.progressOf(feeder, { outputs, ends: this.#ends.get(topic)?.map(wanted) ?? [] });
      }),
    );
    const [own, ...inputs] = await Promise.all([
      this.#options.feeders.extentsOf([config.topic], signal),
      ...feeders.map(async (feeder) => (await probe.extentsOf(feeder)) ?? (await probe.guessedExtents(feeder))),
    ]);
    this.#ends = new Map([...inputs.flat(), ...own, SILENT_INPUT].map(({ topic, ends }) => [topic, ends]));
    const byFeeder = new Map(feeders.map((feeder, at) => [feeder, progress[at]?.(inputs[at] ?? []) ?? []]));
    const routes = [...byFeeder].flatMap(([feeder, own]) => {
      const { kind, reads } = feeder;
      const reaches = this.#reachesOf(feeder, feeders);
      // A merge is not stuck while it waits for feeders that move.
      const before = kind === 'merge' ? upstreamOf(feeders, reads).flatMap((one) => byFeeder.get(one) ?? []) : [];
      const moved = before.reduce((sum, route) => sum + route.progress, 0);
      return own.map((route) => ({ ...route, progress: route.progress + moved, reach: reaches.get(route.output) }));
    });
    return { routes: [...routes, ...unknown], ends: this.#ends, startEnds: this.#startEnds ?? new Map() };
  }

  /** By output. */
  #reachesOf(feeder: PoolFeeder, all: readonly PoolFeeder[]): ReadonlyMap<string, Reach> {
    const { feeders, config } = this.#options;
    const reader = feeders.typeFlowOf(config) ?? { steps: [null], to: null };
    const facts = { feeders: all, topics: [config.topic], reader, holds: holdsForType };
    const reachesOf = (one: PoolFeeder) => new Map(one.writes.map((output) => [output, reachOf(one, output, facts)]));
    const reaches = this.#reaches.get(all) ?? new Map(all.map((one) => [one, reachesOf(one)]));
    this.#reaches.set(all, reaches);
    return reaches.get(feeder) ?? new Map();
  }

  /** Each comes after those that feed it. */
  #current(): readonly PoolFeeder[] {
    const { host, feeders, config, clocks } = this.#options;
    const { topics } = host.services;
    const { version } = feeders;
    if (version === this.#madeFrom?.version && clocks.seen === this.#madeFrom.seen) return this.#list;
    // Other pools have only durable topics in common with this one.
    const isDurable = (topic: string): boolean =>
      topics.get(topic)?.propagator.bounds !== undefined || !topics.get(topic);
    this.#madeFrom = { version, seen: clocks.seen };
    this.#list = holdersOf(feeders.all(clocks.seen), config.topic, isDurable);
    this.#remember(feeders.undeclaredOutputs(this.#list, [config.topic]));
    return this.#list;
  }

  #remember(outputs: readonly SeenOutput[]): void {
    const { host, feeders, config, clocks } = this.#options;
    for (const [storedName, topic] of clocks.remember(outputs)) {
      const feeder = feeders.configOf({ storedName });
      // In one process, we see the first event before the operators get it.
      if (feeder === undefined || feeders.askOthers === null) continue;
      host.byName
        .get(config.name)
        ?.warn(
          `its time waits for ${feeder.name} only from now on, because its flow does not declare that it emits to ${topic}`,
        );
    }
  }
}

function holdsForType(where: unknown, type: string): boolean {
  const event: CloudEvent = { specversion: '1.0', id: '', source: '', type };
  return condition().read(where, [], [])?.(event) ?? true;
}

/** No topic has this name. */
const SILENT_INPUT = { topic: '', ends: [1] };

/** It counts as a feeder with one event left, so the hold gives way to it as to any other. */
function silentRoute(pipeline: string, output: string): Route {
  const place = { id: `silent ${pipeline}`, pipeline, input: SILENT_INPUT.topic, partition: 0, output };
  const times = { horizonMs: -Infinity, lastMs: Infinity, emitted: -1, emissions: 0, pending: null };
  return { ...place, ...times, condition: 'silent', finished: 0, progress: 0, timing: 'changed' };
}
