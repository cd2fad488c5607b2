/** Waits until a pipeline has handled the events that its topic has now, except those that are delayed, parked or in a stored backoff. */

import { backoffMs } from '../../../../core/kit/retry.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import { hasBacklog } from '../../keys/unhandled/stored-backlog.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import type { Sink } from '../../sink/sink.ts';

const LOOKS = { delayMs: 5, maxDelayMs: 250 };
/** Another process waits a little longer for a reply, and then asks again. */
const RELEASE_MS = 2000;
const OWN_OFFSETS = { settled: settledOffsets, finished: finishedOffsets } satisfies Record<Reach, unknown>;

/** An offset for each partition. */
export type Offsets = Readonly<Record<string, number>>;

/**
 * How far an event must have come.
 *
 * `settled`   it is handled, or it waits in its key's queue. That is enough for a command, which joins the same queue
 * `finished`  it is handled, even if its key is so busy that the queue has moved to the index of waiting events
 */
export type Reach = 'settled' | 'finished';

export interface CatchUpOptions {
  /** Default `finished`. */
  readonly reach?: Reach;
  /** What `reachedOffsets` returns in the other processes. */
  readonly others?: ((pipeline: string, reach: Reach) => Promise<readonly Offsets[]>) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** @returns where the partitions ended @throws RangeError if the pipeline is paused before it gets there */
export async function catchUp(running: RunningPipelines, pipeline: string, options: CatchUpOptions): Promise<Offsets> {
  const { signal } = options;
  if (running.conversionOf(pipeline) !== undefined) await running.untilConverted(pipeline, signal);
  // Until then, its offsets and the checkpoint of its merge may be those of the old round.
  while (running.named(pipeline).reprocess !== null) {
    signal?.throwIfAborted();
    await running.services.seams.clock.wait(LOOKS.maxDelayMs, running.ended.signal);
  }
  if (running.mergeOf(pipeline) !== null) {
    await untilMerged(running, pipeline, signal);
    const { intake, topic } = running.named(pipeline);
    if (intake === null) return Object.fromEntries(await topic.propagator.writtenEnds());
  }
  const { propagator } = intakeOf(running, pipeline).topic;
  const ends = propagator.hasWrittenEnds
    ? Object.fromEntries(await propagator.writtenEnds())
    : await ownOffsets(running, pipeline, 'end');
  await untilHandled(running, pipeline, ends, options);
  await raceAbort(untilReleased(running, pipeline, signal), signal);
  return ends;
}

/** @throws RangeError if the pipeline is paused before it gets there */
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

/** @throws RangeError if it is paused or held, and has events left */
async function hasHandled(
  running: RunningPipelines,
  pipeline: string,
  ends: Offsets,
  { reach = 'finished', others, signal }: CatchUpOptions,
): Promise<boolean> {
  const { halted, store } = intakeOf(running, pipeline);
  if (halted !== null) throw halted;
  await store.reveal(null);
  const own = await raceAbort(OWN_OFFSETS[reach](running, pipeline), signal);
  const reached = [own, ...((await others?.(pipeline, reach)) ?? [])];
  const isRead = Object.entries(ends).every(([partition, end]) => reached.some((one) => (one[partition] ?? 0) >= end));
  if (isRead && !(await hasBacklog(intakeOf(running, pipeline), ends))) return true;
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

/** For the `catchUp` of another process. They count only once the windows have closed that nothing holds. */
export async function reachedOffsets(running: RunningPipelines, pipeline: string, reach: Reach): Promise<Offsets> {
  const offsets = await OWN_OFFSETS[reach](running, pipeline);
  if (running.named(pipeline).stages.sink?.sink.clocks == null) return offsets;
  return await withAnySignal([running.ended.signal], async (signal, end) => {
    const late = running.services.seams.clock.wait(RELEASE_MS, signal).then(() => ({}));
    const released = untilReleased(running, pipeline, signal).then(() => offsets);
    return await Promise.race([released, late]).finally(() => end(null));
  });
}

/** A redriven event has no offset, so its partition has reached none until it is handled. */
async function finishedOffsets(running: RunningPipelines, pipeline: string): Promise<Offsets> {
  const offsets = Object.entries(await offsetsBeforeIndex(running, pipeline));
  if (running.named(pipeline).state === 'paused') return Object.fromEntries(offsets);
  const redriven = intakeOf(running, pipeline).scheduler.unfinished.redrivenPartitions();
  return Object.fromEntries(offsets.filter(([partition]) => !redriven.has(Number(partition))));
}

async function offsetsBeforeIndex(running: RunningPipelines, pipeline: string): Promise<Offsets> {
  const intake = intakeOf(running, pipeline);
  if (intake.store.kind !== 'durable') return await settledOffsets(running, pipeline);
  // The scheduler gets the stored queues of a partition when that is loaded.
  await intake.loaded();
  const settled = Object.entries(await settledOffsets(running, pipeline));
  const stored = intake.scheduler.unfinished.firstStoredOffsets();
  const known = settled.filter(([partition]) => !intake.isStarted || intake.partitionOf(Number(partition)) !== null);
  return Object.fromEntries(known.map(([one, offset]) => [one, Math.min(offset, stored.get(Number(one)) ?? offset)]));
}

function settledOffsets(running: RunningPipelines, pipeline: string): Promise<Offsets> {
  return ownOffsets(running, pipeline, 'unsettled');
}

/** It also waits for the due results that wait for their target, unless a pause keeps them from it. */
async function untilReleased(running: RunningPipelines, pipeline: string, signal?: AbortSignal): Promise<void> {
  for (let looks = 1; ; looks += 1) {
    const sink = running.named(pipeline).stages.sink?.sink;
    await sink?.clocks?.untilReleased();
    if (!sink?.hasWaitingResults || !sink.clocks?.isOverdue || running.named(pipeline).state === 'paused') return;
    signal?.throwIfAborted();
    await running.services.seams.clock.wait(backoffMs(LOOKS, looks), running.ended.signal);
  }
}

async function untilMerged(running: RunningPipelines, pipeline: string, signal?: AbortSignal): Promise<void> {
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
  await running.services.merges().untilMerged(merge, { onWait, signal: running.ended.signal });
  // A reload ends that wait.
  if (running.mergeOf(pipeline) !== merge) await untilMerged(running, pipeline, signal);
}

/** The offsets of the partitions that this process owns. */
export async function ownOffsets(
  running: RunningPipelines,
  pipeline: string,
  which: 'end' | 'next' | 'unsettled',
): Promise<Offsets> {
  const { subscription, topic } = intakeOf(running, pipeline);
  if (!subscription.hasOffsets) throw new RangeError(`the propagator of topic ${topic.name} has no offsetsOf`);
  const all = subscription.hasAssignments
    ? subscription.assignments().keys()
    : Array(topic.propagator.partitionCount() ?? 0).keys();
  // A partition may move meanwhile.
  const found = await Promise.allSettled(
    Array.from(all, async (one) => [one, (await subscription.offsetsOf(one))[which]]),
  );
  return Object.fromEntries(found.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : [])));
}

function intakeOf(running: RunningPipelines, pipeline: string): Intake {
  const { intake } = running.named(pipeline);
  if (intake === null) throw new RangeError(`pipeline ${pipeline} does not read its topic`);
  return intake;
}
