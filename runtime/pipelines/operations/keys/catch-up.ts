/**
 * Waits until a pipeline has finished the events that its topic has now. Each process reports the partitions in which it has come so far.
 *
 * It waits through retries. It leaves out only what was meant to wait: an event that its sender has delayed, or whose handler has
 * postponed it with `usesAttempt: false`, and those behind it. It rejects if only a person can help.
 */

import { queueOf } from '../../../../core/events/scheduling/key-queue.ts';
import type { Progress, ProgressRequest, Reach } from '../../../../core/events/scheduling/progress.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import { takeTurn } from '../../../kit/take-turn.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import { hasBacklog, parkedKeysOf } from '../../keys/unhandled/stored-backlog.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import type { Sink } from '../../sink/sink.ts';

const LOOKS = { delayMs: 5, maxDelayMs: 250 };
/** Another process waits a little longer for a reply, and then asks again. */
const RELEASE_MS = 2000;
/** Most merges are done sooner, and are not worth asking other processes what holds them up. */
const ASK_AFTER_MS = 100;
/** For a stream that merges: whatever the merge has handed to its steps. */
const ALL_MERGED = { 0: Number.MAX_SAFE_INTEGER };
const OWN_PROGRESS = { settled: settledProgress, finished: finishedProgress } satisfies Record<Reach, unknown>;

/** An offset for each partition. */
export type Offsets = Readonly<Record<string, number>>;

const NO_PROGRESS: Progress = { reached: [], blocked: [] };

export interface CatchUpOptions {
  /** Default `finished`. */
  readonly reach?: Reach;
  /** Also waits for the postponed calls of a stream, or of a handler after operators. Set it before you move a stream's time, or their events would be late. */
  readonly awaitsCalls?: boolean;
  /** What `progressOf` returns in the other processes. */
  readonly others?: ((request: ProgressRequest) => Promise<readonly Progress[]>) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** @returns where the partitions ended @throws RangeError if the pipeline is paused or blocked before it gets there */
export async function catchUp(running: RunningPipelines, pipeline: string, options: CatchUpOptions): Promise<Offsets> {
  const { signal } = options;
  if (running.conversionOf(pipeline) !== undefined) await running.untilConverted(pipeline, signal);
  // Until then, its offsets and the checkpoint of its merge may be those of the old round.
  while (running.named(pipeline).reprocess !== null) {
    signal?.throwIfAborted();
    await running.services.seams.clock.wait(LOOKS.maxDelayMs, running.ended.signal);
  }
  if (running.mergeOf(pipeline) !== null) {
    await untilMerged(running, pipeline, options);
    const { intake, topic } = running.named(pipeline);
    if (intake === null) return Object.fromEntries(await topic.propagator.writtenEnds());
  }
  const { propagator } = intakeOf(running, pipeline).topic;
  const ends = propagator.hasWrittenEnds
    ? Object.fromEntries(await propagator.writtenEnds())
    : await ownOffsets(running, pipeline, 'end');
  await untilHandled(running, pipeline, ends, options);
  await raceAbort(untilReleased(running, pipeline, options), signal);
  return ends;
}

/** @throws RangeError if the pipeline is paused or blocked before it gets there */
export async function untilHandled(
  running: RunningPipelines,
  pipeline: string,
  ends: Offsets,
  options: CatchUpOptions,
): Promise<void> {
  const { clock } = running.services.seams;
  const look = () => hasHandled(running, pipeline, ends, options);
  for (let looks = 1; !(await look()); looks += 1) {
    const sink = running.named(pipeline).stages.sink?.sink;
    // On a virtual clock, a pause costs nothing.
    if (looks > 1 || sink === undefined || clock.isVirtual)
      await clock.wait(backoffMs(LOOKS, looks), running.ended.signal);
    else if (await holdsInFirstPause(running, sink, look)) return;
  }
}

/** An event that was just published often needs a fraction of the first pause. So this looks again after each commit. */
function holdsInFirstPause(running: RunningPipelines, sink: Sink, look: () => Promise<boolean>): Promise<boolean> {
  return withAnySignal([running.ended.signal], async (signal, end) => {
    const stop = (): void => end(null);
    const pause = running.services.seams.clock.wait(LOOKS.delayMs, signal).then(stop, stop);
    try {
      while (!signal.aborted) {
        const rest = sink.nextRest(signal);
        if (await look()) return true;
        await Promise.race([pause, rest]);
      }
      return false;
    } finally {
      stop();
    }
  });
}

/** Whether the lists together name each partition that has had events. */
export function coversAll(ends: Offsets, lists: readonly (readonly number[])[]): boolean {
  const named = new Set(lists.flat());
  return Object.entries(ends).every(([partition, end]) => end <= 0 || named.has(Number(partition)));
}

/** @throws RangeError if it is paused or blocked, and has events left */
async function hasHandled(
  running: RunningPipelines,
  pipeline: string,
  ends: Offsets,
  { reach = 'finished', awaitsCalls = false, others, signal }: CatchUpOptions,
): Promise<boolean> {
  const { halted, store } = intakeOf(running, pipeline);
  if (halted !== null) throw halted;
  await store.reveal(null);
  const own = await raceAbort(OWN_PROGRESS[reach](running, pipeline, ends), signal);
  const all = [own, ...((await others?.({ pipeline, reach, ends })) ?? [])];
  if (all.some(({ blocked }) => blocked.length > 0))
    throw new RangeError(
      `pipeline ${pipeline} is blocked by a parked event: fix its cause, and run threadkeeper events release ${pipeline}`,
    );
  const passed = all.flatMap(({ reached, postponed = [] }) => (awaitsCalls ? [reached] : [reached, postponed]));
  if (coversAll(ends, passed)) return true;
  checkNotHeld(running, pipeline);
  if (running.named(pipeline).status().state === 'paused')
    throw new RangeError(`pipeline ${pipeline} is paused, and has events left: resume it first`);
  signal?.throwIfAborted();
  return false;
}

function checkNotHeld(running: RunningPipelines, pipeline: string): void {
  const held = running.named(pipeline).stages.sink?.sink.heldBecause;
  if (held != null) throw new RangeError(`pipeline ${pipeline} is blocked: ${held}`);
}

/** For the `catchUp` of another process. A partition counts only once the windows have closed that nothing holds. */
export async function progressOf(running: RunningPipelines, request: ProgressRequest): Promise<Progress> {
  const { pipeline, reach, ends } = request;
  const own = await OWN_PROGRESS[reach](running, pipeline, ends);
  const progress = (await awaitsPostponed(running, pipeline, {})) ? { ...own, holdsMerges: true } : own;
  if (running.named(pipeline).stages.sink?.loop?.clocks == null || progress.blocked.length > 0) return progress;
  return await withAnySignal([running.ended.signal], async (signal, end) => {
    const late = running.services.seams.clock.wait(RELEASE_MS, signal).then(() => NO_PROGRESS);
    const released = untilReleased(running, pipeline, { signal }).then(() => progress);
    return await Promise.race([released, late]).finally(() => end(null));
  });
}

async function settledProgress(running: RunningPipelines, pipeline: string, ends: Offsets): Promise<Progress> {
  const settled = partitionsAt(await ownOffsets(running, pipeline, 'unsettled'), ends);
  const isWaiting = await hasBacklog(intakeOf(running, pipeline), endsOf(settled, ends));
  return { reached: isWaiting ? [] : settled, blocked: [] };
}

/** An event goes from its topic to the scheduler, and from there to the index. Looking in that order misses none. */
async function finishedProgress(running: RunningPipelines, pipeline: string, ends: Offsets): Promise<Progress> {
  const intake = intakeOf(running, pipeline);
  const { scheduler, subscription, store } = intake;
  // The scheduler gets the stored queues of a partition when that is loaded.
  if (store.kind === 'durable') await intake.loaded();
  const settled = partitionsAt(await ownOffsets(running, pipeline, 'unsettled'), ends);
  const pulled = partitionsAt(await ownOffsets(running, pipeline, 'next'), ends);
  // What was just pulled is not in the scheduler yet.
  if (!subscription.isTransactional || pulled.length > settled.length) await takeTurn(running.services.seams.clock);

  const { awaited, blocked, postponed } = scheduler.unfinished.before(ends);
  // A topic in memory calls an event settled once it is pulled, and an event with a short wait keeps its offset.
  const passed = new Set(subscription.isTransactional ? settled : []);
  const isAskedFor = (one: number): boolean =>
    !subscription.isTransactional || postponed.some(({ partition, hasCredit }) => hasCredit && partition === one);
  if (intake.arriving === 0) for (const one of pulled.filter(isAskedFor)) passed.add(one);
  const isLoaded = (one: number): boolean =>
    store.kind !== 'durable' || !intake.isStarted || intake.partitionOf(one) !== null;
  const reached = [...passed].filter((one) => isLoaded(one) && !awaited.has(one) && !blocked.has(one));

  const excused = new Set(postponed.map((event) => queueOf(event).key));
  const ownEnds = endsOf(reached, ends);
  if (!(await hasBacklog(intake, ownEnds, excused))) {
    const behind = running.named(pipeline).stages.sink?.loop?.postponedPartitions ?? [];
    const holdsMerges =
      behind.some((one) => !settled.includes(one)) ||
      postponed.some(({ hasCredit, partition, delivery }) => hasCredit && delivery.offset < (ends[partition] ?? 0));
    return { reached, blocked: [...blocked], postponed: behind, holdsMerges };
  }
  // Behind a parked timer, a key's events may all be in the index.
  const freeEnds = endsOf(
    reached.filter((one) => !scheduler.parked.stopped.has(one)),
    ends,
  );
  const parked = parkedKeysOf(intake);
  const isBlocked = parked.size > 0 && !(await hasBacklog(intake, freeEnds, excused.union(parked)));
  return { reached: [], blocked: isBlocked ? scheduler.parked.keys().map(({ partition }) => partition) : [...blocked] };
}

function partitionsAt(offsets: Offsets, ends: Offsets): readonly number[] {
  return Object.entries(offsets).flatMap(([one, offset]) => (offset >= (ends[one] ?? Infinity) ? Number(one) : []));
}

function endsOf(partitions: readonly number[], ends: Offsets): Offsets {
  return Object.fromEntries(partitions.map((one) => [one, ends[one] ?? 0]));
}

/** It also waits for the due results that wait for their target, unless a pause keeps them from it. */
async function untilReleased(
  running: RunningPipelines,
  pipeline: string,
  { awaitsCalls, signal }: CatchUpOptions,
): Promise<void> {
  for (let looks = 1; ; looks += 1) {
    const loop = running.named(pipeline).stages.sink?.loop;
    await loop?.clocks?.untilReleased(awaitsCalls ? undefined : 'postponed');
    if (!loop?.hasWaitingResults || !loop.clocks?.isOverdue || running.named(pipeline).state === 'paused') return;
    signal?.throwIfAborted();
    await running.services.seams.clock.wait(backoffMs(LOOKS, looks), running.ended.signal);
  }
}

async function untilMerged(running: RunningPipelines, pipeline: string, options: CatchUpOptions): Promise<void> {
  const { signal, awaitsCalls = false } = options;
  const { clock } = running.services.seams;
  const askFromMs = awaitsCalls ? Infinity : clock.elapsedMs() + ASK_AFTER_MS;
  const isExcused = async () => clock.elapsedMs() >= askFromMs && (await isMergePostponed(running, pipeline, options));
  const merge = running.mergeOf(pipeline);
  if (merge === null) return;
  const onWait = (): void => {
    const { state, topic, intake } = running.named(pipeline);
    signal?.throwIfAborted();
    // A merge that stores nothing waits for the steps.
    if (!topic.isStored && intake?.halted) throw intake.halted;
    if (!topic.isStored) checkNotHeld(running, pipeline);
    if (state === 'paused' || state === 'drained')
      throw new RangeError(`pipeline ${pipeline} is ${state}, and has events left: resume it first`);
  };
  await running.services.merges().untilMerged(merge, { onWait, signal: running.ended.signal }, isExcused);
  // A reload ends that wait.
  if (running.mergeOf(pipeline) !== merge) await untilMerged(running, pipeline, options);
}

/** Whether the events that a merge has left wait behind a postponed one: in its own steps, or in the pipelines that feed it. */
async function isMergePostponed(
  running: RunningPipelines,
  pipeline: string,
  options: CatchUpOptions,
): Promise<boolean> {
  const feedsSteps = !running.named(pipeline).topic.isStored;
  if (feedsSteps && (await holdsMerges(running, { pipeline, ends: ALL_MERGED }, options))) return true;
  return await awaitsPostponed(running, pipeline, options);
}

/** Whether the pipeline's merge runs in this process, and waits only for feeders that have postponed an event. */
async function awaitsPostponed(running: RunningPipelines, pipeline: string, options: CatchUpOptions): Promise<boolean> {
  const awaited =
    running.mergeOf(pipeline) === null ? [] : running.services.merges().awaitedBy(running.named(pipeline));
  for (const { feeder, extents } of awaited) {
    const { name } = feeder.pipeline;
    const ends = Object.fromEntries(extents[0]?.ends.entries() ?? []);
    // Another pool may run it.
    if (!running.byName.has(name)) return false;
    const isHeld =
      feeder.kind === 'merge'
        ? isMergePostponed(running, name, options)
        : holdsMerges(running, { pipeline: name, ends }, options);
    if (!(await isHeld)) return false;
  }
  return awaited.length > 0;
}

async function holdsMerges(
  running: RunningPipelines,
  { pipeline, ends }: Omit<ProgressRequest, 'reach'>,
  { others }: CatchUpOptions,
): Promise<boolean> {
  if (running.named(pipeline).intake === null) return false;
  if ((await finishedProgress(running, pipeline, ends)).holdsMerges) return true;
  return ((await others?.({ pipeline, reach: 'finished', ends })) ?? []).some((one) => one.holdsMerges);
}

/** The offsets of the partitions that this process owns. */
export async function ownOffsets(
  running: RunningPipelines,
  pipeline: string,
  which: 'end' | 'next' | 'unsettled',
): Promise<Offsets> {
  const intake = intakeOf(running, pipeline);
  const { subscription, topic } = intake;
  if (!subscription.hasOffsets) throw new RangeError(`the propagator of topic ${topic.name} has no offsetsOf`);
  // A partition may move meanwhile.
  const found = await Promise.allSettled(
    ownPartitionsOf(intake).map(async (one) => [one, (await subscription.offsetsOf(one))[which]]),
  );
  return Object.fromEntries(found.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : [])));
}

export function ownPartitionsOf({ subscription, topic }: Intake): readonly number[] {
  const all = subscription.hasAssignments ? subscription.assignments() : Array(topic.propagator.partitionCount() ?? 0);
  return [...all.keys()];
}

function intakeOf(running: RunningPipelines, pipeline: string): Intake {
  const { intake } = running.named(pipeline);
  if (intake === null) throw new RangeError(`pipeline ${pipeline} does not read its topic`);
  return intake;
}
