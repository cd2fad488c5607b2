/** Finds out how far a reader or a merge has come, in whichever process or pool it runs. core/events/time judges what it finds. */

import { unlessBehind } from '../../../core/compat/merged-copies.ts';
import { mergedOffsets, mergePositionIn } from '../../../core/events/groups/merge-position.ts';
import { flowOf } from '../../../core/events/plan/config-shape.ts';
import type { PoolFeeder } from '../../../core/events/plan/upstream.ts';
import type { Condition, FeederFacts } from '../../../core/events/time/feeder-verdict.ts';
import type { Route } from '../../../core/events/time/survey.ts';
import { DEFAULT_AHEAD_MS } from '../../../core/hooks/keyed-operators.ts';
import { checkpointPath, readCheckpoint } from '../../pipelines/event-path/source/checkpoint.ts';
import { ENDLESS, type Extents, type FeederReport, type FeederRequest, type RouteReport } from './feeder-reports.ts';
import type { Feeders } from './feeders.ts';
import type { FeedersHost } from './host.ts';

/** A feeder's progress at one moment. Give it the later ends of its inputs, and it returns the routes. */
export type Progress = (extents: Extents) => readonly Route[];

export interface ProgressRequest {
  /** Its outputs that lead to the reader. */
  readonly outputs: readonly string[];
  /** For a process that can only say whether it has come to an offset. */
  readonly ends: readonly number[];
}

export class Probe {
  /** How often it has asked other processes, which takes writes. */
  asked = 0;
  readonly #host: FeedersHost;
  readonly #feeders: Feeders;
  readonly #signal: AbortSignal;

  constructor(host: FeedersHost, feeders: Feeders, signal: AbortSignal) {
    this.#host = host;
    this.#feeders = feeders;
    this.#signal = signal;
  }

  /** Where its inputs end now. Null if its pool does not respond, and empty if a user's propagator cannot tell. */
  async extentsOf({ pipeline, reads }: PoolFeeder): Promise<Extents | null> {
    const topics = reads.map((topic) => this.#host.services.topics.get(topic));
    const isOwn = this.#feeders.configOf(pipeline) !== undefined;
    if (!isOwn && !topics.every((topic) => topic?.propagator.bounds)) return await this.#askForExtents(pipeline, reads);
    const isReadElsewhere = topics[0]?.isStored === false && topics[0].inputPosition === null;
    const theirs = isReadElsewhere ? await this.#askForExtents(pipeline, reads) : null;
    const extents = theirs ?? (await this.#feeders.extentsOf(reads, this.#signal));
    return extents.length > 0 ? extents : await this.#groupExtents(pipeline);
  }

  /** It takes the latest, because only the process that reads a stream's inputs knows where those end. */
  async #askForExtents({ name }: PoolFeeder['pipeline'], topics: readonly string[]): Promise<Extents | null> {
    const reports = await this.#askOthers({ pipeline: name, ends: [], topics });
    const endOf = ({ extents }: FeederReport): number => extents[0]?.ends[0] ?? 0;
    return reports.toSorted((a, b) => endOf(b) - endOf(a))[0]?.extents ?? null;
  }

  /** Whether it has finished what its inputs had at these extents. */
  async factsOf(feeder: PoolFeeder, extents: Extents | null): Promise<FeederFacts> {
    const { kind, pipeline } = feeder;
    const facts = { pipeline: pipeline.name, condition: this.#conditionOf(feeder) };
    const absent = async () =>
      ({ ...facts, condition: 'no process', hasLeft: await this.#hasUnsettled(feeder) }) as const;
    if (extents === null) return await absent();
    if (kind === 'merge') return { ...facts, hasLeft: (await this.unmerged(pipeline, extents)) > 0 };
    const ends = extents[0]?.ends;
    if (ends === undefined)
      return { ...facts, hasLeft: facts.condition !== 'other pool' && !(await this.#isIdle(pipeline)) };
    const unused = ends.flatMap((end, partition) => (end === 0 ? partition : []));
    const coveredBy = ({ passed }: FeederReport) => [...passed, ...unused];
    const reports = await this.#reportsOf(feeder, { pipeline: pipeline.name, ends }, coveredBy);
    if (reports.length === 0) return await absent();
    const covered = new Set(reports.flatMap(coveredBy));
    return { ...facts, hasLeft: ends.some((_, partition) => !covered.has(partition)) };
  }

  async unmerged(pipeline: PoolFeeder['pipeline'], extents: Extents): Promise<number> {
    const position = await this.#positionOf(pipeline);
    let left = 0;
    for (const { topic, topicId, ends } of extents) {
      const offsets = mergedOffsets(position, topic, topicId);
      for (const [partition, end] of ends.entries()) left += Math.max(0, end - (offsets[partition] ?? 0));
    }
    return left;
  }

  async progressOf(feeder: PoolFeeder, request: ProgressRequest): Promise<Progress> {
    return await (feeder.kind === 'merge' ? this.#mergeProgress(feeder) : this.#readerProgress(feeder, request));
  }

  /** The routes of these feeders on the way to a topic, for what they say of times. */
  async routesOf(feeders: readonly PoolFeeder[], topic: string): Promise<readonly Route[]> {
    const topics = new Set([topic, ...feeders.flatMap(({ reads }) => reads)]);
    const routesOf = async (feeder: PoolFeeder): Promise<readonly Route[]> => {
      const outputs = [...new Set(feeder.writes)].filter((one) => topics.has(one));
      const progress = await this.progressOf(feeder, { outputs, ends: [] });
      return progress((await this.extentsOf(feeder)) ?? (await this.guessedExtents(feeder)));
    };
    return (await Promise.all(feeders.map(routesOf))).flat();
  }

  /** The extents of a feeder whose pool does not respond: one event is left, or none. */
  async guessedExtents(feeder: PoolFeeder): Promise<Extents> {
    const ends = [(await this.#hasUnsettled(feeder)) ? ENDLESS : 0];
    return feeder.reads.map((topic) => ({ topic, topicId: '', ends }));
  }

  async #readerProgress(feeder: PoolFeeder, { outputs, ends }: ProgressRequest): Promise<Progress> {
    const { name } = feeder.pipeline;
    const partitionsIn = ({ lanes: routes = [] }: FeederReport) => routes.map(({ partition }) => partition);
    const reports = await this.#reportsOf(feeder, { pipeline: name, ends, outputs }, partitionsIn);
    const all = reports.flatMap(({ lanes: routes = [] }) => routes);
    const isAbsent = reports.length === 0 && (await this.#hasUnsettled(feeder));
    const isPaused = reports.length > 0 && reports.every((report) => report.isPaused === true);
    const running = this.#feeders.configOf(feeder.pipeline) === undefined ? 'other pool' : 'running';
    const condition = isAbsent ? 'no process' : isPaused ? 'paused' : running;
    const answers = [{ ends, reports }];
    if (reports.some(({ lanes }) => lanes === undefined)) answers.unshift(await this.#askForPresentEnds(feeder));
    const finishedOf = (partition: number): number => {
      if (reports.length === 0) return isAbsent ? 0 : ENDLESS;
      const found = answers.find((one) => one.reports.some(({ passed }) => passed.includes(partition)));
      return found?.ends[partition] ?? 0;
    };
    return (extents) =>
      outputs.flatMap((output) => {
        const own = all.filter((route) => route.output === output);
        const timings = new Set(own.flatMap(({ timing }) => timing ?? []));
        const timing = timings.size === 1 ? ([...timings][0] ?? 'changed') : 'changed';
        const isUnproven = own.every((route) => route.isUnproven);
        const readsClock = own.every(({ calls }) => calls !== undefined) && own.some(({ calls }) => calls?.isProven);
        const emissions = own.reduce((sum, route) => sum + route.emissions, 0);
        return placesIn(feeder, extents, output).map((place) => {
          const report = own.find(({ partition }) => partition === place.partition);
          const times = timesIn(report);
          const finished = times.finished ?? finishedOf(place.partition);
          const progress = finished + (report?.isInLine ? report.emissions : 0);
          const calls = readsClock ? report?.calls : undefined;
          return { ...place, ...times, finished, progress, condition, timing, isUnproven, emissions, calls };
        });
      });
  }

  /** For a process that reports no routes. */
  async #askForPresentEnds(feeder: PoolFeeder) {
    const ends = (await this.extentsOf(feeder))?.[0]?.ends ?? [];
    return { ends, reports: await this.#askOthers({ pipeline: feeder.pipeline.name, ends }) };
  }

  /** A merge takes the earliest event that it has, so none that it has left is older than its last one. */
  async #mergeProgress(feeder: PoolFeeder): Promise<Progress> {
    const { pipeline } = feeder;
    const [report] = await this.#feeders.sourcesOf(pipeline.name, (request) => this.#askOthers(request));
    const position = await this.#positionOf(pipeline);
    const reachedMs = report?.reachedMs ?? report?.mergedMs ?? -Infinity;
    const horizonMs = reachedMs <= this.#host.services.seams.clock.now() + DEFAULT_AHEAD_MS ? reachedMs : -Infinity;
    const emissions = position.merged.flatMap(({ offsets }) => offsets).reduce((sum, offset) => sum + offset, 0);
    const config = this.#feeders.configOf(pipeline);
    const inputs = config === undefined ? null : (flowOf(config.generator).merges ?? []);
    const times = {
      horizonMs,
      lastMs: report?.reachedMs ?? Infinity,
      // Its offsets also move without events, which would make its last one look new.
      emitted: report?.reachedMs ?? -1,
      emissions,
      progress: emissions,
    };
    const condition = this.#conditionOf(feeder);
    return (extents) =>
      placesIn(feeder, extents, pipeline.topic).map((place) => {
        const { topicId = '' } = extents.find(({ topic }) => topic === place.input) ?? {};
        const finished = mergedOffsets(position, place.input, topicId)[place.partition] ?? 0;
        const isKept = inputs?.some(({ topic, time }) => topic === place.input && time == null) ?? false;
        return { ...place, ...times, finished, condition, timing: isKept ? 'kept' : 'changed', pending: null };
      });
  }

  /** It asks other processes only if this one cannot speak for all partitions. Empty if no process runs the reader. */
  async #reportsOf(
    { pipeline }: PoolFeeder,
    request: FeederRequest,
    coveredBy: (report: FeederReport) => readonly number[],
  ): Promise<readonly FeederReport[]> {
    if (this.#feeders.configOf(pipeline) === undefined) return await this.#askOthers(request);
    const own = await this.#feeders.report(request);
    const covered = new Set(coveredBy(own));
    const count = this.#host.services.topics.partitionCountOf(pipeline.topic) ?? request.ends.length;
    return covered.size >= count ? [own] : [own, ...(await this.#askOthers(request))];
  }

  async #askOthers(request: FeederRequest): Promise<readonly FeederReport[]> {
    const { askOthers } = this.#feeders;
    if (askOthers === null) return [];
    this.asked += 1;
    return await askOthers(request);
  }

  /** For a topic that is neither on `log` nor on `kafka`. */
  async #groupExtents({ name, topic }: PoolFeeder['pipeline']): Promise<Extents> {
    const intake = this.#host.byName.get(name)?.intake;
    const length = intake?.topic.propagator.partitionCount();
    if (!intake || !length) return [];
    const asking = Array.from({ length }, async (_, partition) => (await intake.subscription.offsetsOf(partition)).end);
    return await Promise.all(asking).then(
      (ends) => [{ topic, topicId: '', ends }],
      () => [],
    );
  }

  async #isIdle({ name }: PoolFeeder['pipeline']): Promise<boolean> {
    const sink = this.#host.byName.get(name)?.stages.sink?.sink;
    return sink?.inFlight === 0 && ((await sink.lag()) ?? 0) <= sink.setAside;
  }

  async #hasUnsettled({ kind, pipeline }: PoolFeeder): Promise<boolean> {
    return kind !== 'reader' || (await this.#feeders.pools?.access.hasUnsettled(pipeline)) !== false;
  }

  async #positionOf({ storedName, topic }: PoolFeeder['pipeline']) {
    const { znodes, seams, topics } = this.#host.services;
    const place = { znodes, path: checkpointPath(storedName), seams, signal: this.#signal };
    return unlessBehind(topics.get(topic)?.inputPosition ?? mergePositionIn(await readCheckpoint(place)));
  }

  #conditionOf({ pipeline }: PoolFeeder): Condition {
    if (this.#feeders.configOf(pipeline) === undefined) return 'other pool';
    const state = this.#host.byName.get(pipeline.name)?.state;
    return state === 'paused' || state === 'drained' ? state : 'running';
  }
}

export function routeIdOf({ kind, pipeline }: PoolFeeder, input: string, partition: number, output: string): string {
  return `${kind} ${pipeline.storedName} ${input} ${partition} ${output}`;
}

function placesIn(feeder: PoolFeeder, extents: Extents, output: string) {
  return extents.flatMap(({ topic: input, ends }) =>
    ends.map((_, partition) => {
      const id = routeIdOf(feeder, input, partition, output);
      return { id, pipeline: feeder.pipeline.name, input, partition, output };
    }),
  );
}

function timesIn(report: RouteReport | undefined) {
  if (report === undefined)
    return { finished: null, horizonMs: -Infinity, lastMs: Infinity, emitted: -1, pending: null };
  const { finished, emitted, pending } = report;
  return {
    finished,
    emitted,
    horizonMs: unbounded(report.horizonMs),
    lastMs: unbounded(report.lastMs),
    pending: pending && { timeMs: unbounded(pending[0]), fromMs: unbounded(pending[1]) },
  };
}

function unbounded(ms: number): number {
  return Math.abs(ms) === ENDLESS ? ms * Infinity : ms;
}
