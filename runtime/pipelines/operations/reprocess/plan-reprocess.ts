/** Checks a reprocess, and finds out where it begins and what it will do. It changes nothing. */

import type { InputPosition } from '../../../../core/events/groups/merge-position.ts';
import { flowOf, inputsOf, isReader } from '../../../../core/events/plan/config-shape.ts';
import type { LaterPipelines } from '../../../../core/events/reprocess/later-pipelines.ts';
import type { ReprocessOptions, ReprocessReport } from '../../../../core/events/reprocess/report.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import { eventsBetween } from '../../../streams/feeders/merge-input.ts';
import type { CheckedPipeline } from '../../base/config/check-pipelines.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import {
  checkNoLaterState,
  countLateWarning,
  type Downstream,
  downstreamOf,
  emptiedTableWarning,
  laterWarnings,
  partsOf,
  reprocessWarnings,
  statefulOperatorsOf,
} from './consequences.ts';
import { laterPipelinesOf } from './downstream.ts';
import { earlierOutputs } from './earlier-outputs.ts';
import { growthsAfter } from './growths.ts';
import type { OtherProcesses } from './other-processes.ts';
import { untilFeedersRest } from './paused-feeders.ts';
import { accessTo } from './reset.ts';
import { unnotedEraseWarnings } from './unnoted-erases.ts';

export interface ReprocessPlan {
  readonly parts: readonly CheckedPipeline[];
  readonly from: readonly InputPosition[];
  readonly skips: readonly string[];
  /** Those of the pipeline's own topic. A merge reads in the order of time instead. */
  readonly growths: readonly InputPosition[];
  readonly report: ReprocessReport;
}

const NO_LATER: LaterPipelines = { names: [], skips: [], rereads: [] };

/** @throws RangeError with the reason for a refusal */
export async function planReprocess(
  running: RunningPipelines,
  name: string,
  options: ReprocessOptions,
  others: OtherProcesses,
): Promise<ReprocessPlan> {
  const first = partsOf(running, name);
  const pipeline = running.configOf(name).splitFrom ?? name;
  for (const part of first) checkKind(part);
  const merge = running.mergeOf(pipeline);
  const starts = merge === null ? [running.configOf(pipeline).topic] : inputsOf(merge);
  await running.services.feeders().askPools();
  const seen = await earlierOutputs(running);
  const { names, skips, rereads } = options.downstream
    ? laterPipelinesOf(running, pipeline, { starts, seen })
    : NO_LATER;
  const later = names.flatMap((one) => partsOf(running, one));
  for (const part of later) checkKind(part);
  for (const topic of skips) accessTo(running.services.topics.named(topic));
  const topics = [...new Set([...starts, ...rereads])];
  const waits = options.from === 'end' && !options.dryRun;
  const unfinished = waits ? await untilFeedersRest(running, { topics, seen }, others) : [];
  const parts = [...first, ...later];
  const tables = topics.filter((topic) => isTableOf(parts, topic));
  // A row stays valid long after it was stored.
  const keepsRows = options.from !== undefined && options.from !== 'end';
  const fromIn = (topic: string) => (keepsRows && tables.includes(topic) ? 'start' : options.from);
  const reads = await Promise.all(topics.map((topic) => readOf(running, topic, fromIn(topic))));
  const own = merge === null ? reads[0]?.position : undefined;
  const { growths = [], warnings = [] } = own === undefined ? {} : await growthsAfter(own, running.services);
  const downstream = downstreamOf(running, first, seen);
  if (options.downstream === undefined && options.from !== 'end' && !options.dryRun)
    checkNoLaterState(running, pipeline, downstream);
  const { storedName } = running.configOf(pipeline);
  const { services } = running;
  const ofErases = await Promise.all(
    reads.map(({ position }) => unnotedEraseWarnings(services, storedName, position, services.draining)),
  );
  return {
    parts,
    from: reads.map(({ position }) => position),
    skips,
    growths,
    report: {
      pipeline,
      ...(options.downstream && { downstream: names }),
      deletes: await deletesOf(running, parts),
      reads: reads.map(({ position: { topic }, offsets }) => ({ topic, offsets })),
      results: await resultsOf(running, first, downstream),
      warnings: [
        ...reads.flatMap(({ warnings }) => warnings),
        ...(options.from === 'end' ? tables.map(emptiedTableWarning) : []),
        ...unfinished,
        ...warnings,
        ...ofErases.flat(),
        ...(options.countLate ? [countLateWarning(running, parts)] : []),
        ...reprocessWarnings(running, { first, later }, downstream),
        ...(options.downstream ? laterWarnings(running, skips, downstream) : []),
      ],
    },
  };
}

function checkKind({ config, handler }: CheckedPipeline): void {
  const refusal = (why: string) => new RangeError(`pipeline ${config.name} cannot be reprocessed: ${why}`);
  if (handler?.view?.runs !== undefined)
    throw refusal(
      'it has jobs or workflows, whose finished work would run again. Retry or start the runs that you need',
    );
  if (!isReader(config) && inputsOf(config).length === 0) throw refusal('it has no handler, operators or merge');
}

/** Whether all pipelines that read the topic take only the rows of a `lookup` from it. They begin at one position. */
function isTableOf(parts: readonly CheckedPipeline[], topic: string): boolean {
  const merged = parts.flatMap(({ config }) => flowOf(config.generator).merges ?? []);
  const isOwnTopic = parts.some(({ config }) => config.topic === topic);
  return !isOwnTopic && merged.every((input) => input.topic !== topic || input.isTable === true);
}

async function readOf({ services }: RunningPipelines, topic: string, from: ReprocessOptions['from']) {
  const { topics, draining } = services;
  const access = accessTo(topics.named(topic));
  await topics.named(topic).untilPublished();
  const wanted = await access.offsetsAt(from ?? 'start', draining);
  const { topicId, ends } = await access.extent(draining);
  const starts = await Promise.all(ends.map((_, partition) => access.startOf(partition, draining)));
  if (from === undefined && starts.some((start) => start > 0))
    throw new RangeError(
      `topic ${topic} no longer has its first events, so a reprocess would lose what they have added: set from (--from) to say where it begins, such as start for all that is left`,
    );
  // It may be a mistyped time, and would delete the state for nothing.
  if (typeof from === 'object' && 'offset' in from && ends.every((end) => end < from.offset))
    throw new RangeError(`from: offset ${from.offset} is beyond the end of topic ${topic}`);
  const firsts = starts.map((start, partition) => Math.max(start, wanted[partition] ?? 0));
  const isPartial = firsts.some((first) => first > 0);
  return {
    position: { topic, topicId, offsets: firsts },
    offsets: await eventsBetween(access, firsts, ends, draining),
    warnings: isPartial ? [`the earlier events of topic ${topic} are not read again, so the new state lacks them`] : [],
  };
}

async function deletesOf(running: RunningPipelines, parts: readonly CheckedPipeline[]) {
  const operators = parts.flatMap(statefulOperatorsOf);
  const deletes = { keys: 0, timers: 0, waitingEvents: 0, operators };
  for (const { config } of parts) {
    const store = running.named(config.name).intake?.store;
    for (const counts of (await store?.query(() => store.mirror.read(countsOf))) ?? []) {
      deletes.keys += counts.keys;
      deletes.timers += counts.timers;
      deletes.waitingEvents += counts.waiting;
    }
  }
  return deletes;
}

function countsOf(records: KeyStore) {
  return Object.entries(records.counts.partitions).map(([partition, { keys, timers, delayed, backlog }]) => {
    return { keys, timers, waiting: delayed + (backlog?.events ?? 0) + records.queued(Number(partition)).length };
  });
}

async function resultsOf(running: RunningPipelines, parts: readonly CheckedPipeline[], downstream: Downstream) {
  const { topics, draining } = running.services;
  const results = [];
  for (const [topic, readers] of downstream) {
    const all = (await topics.get(topic)?.propagator.rewind?.groups(draining)) ?? [];
    const ofPipelines = [...parts.map(({ config }) => config), ...readers].map(({ storedName }) => storedName);
    const groups = all.filter((group) => !ofPipelines.includes(group));
    const isOwn = parts.some(({ config }) => config.topic === topic);
    if (isOwn && readers.length + groups.length === 0) continue;
    results.push({ topic, pipelines: readers.map(({ name }) => name), groups });
  }
  return results;
}
