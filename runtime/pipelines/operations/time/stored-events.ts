/** Waits until a pipeline has handled all that is stored, including the events that are still on their way to it. */

import { notFedBy, upstreamOf } from '../../../../core/events/plan/upstream.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import { catchUp } from '../keys/catch-up.ts';
import { earlierOutputs } from '../reprocess/earlier-outputs.ts';
import type { OtherProcesses } from '../reprocess/other-processes.ts';

interface Feeding {
  /** Each comes after those that feed it. */
  readonly awaited: readonly string[];
  /** One for each of the others. */
  readonly warnings: readonly string[];
}

/** A pause may last for ever, so a paused feeder is not awaited. */
export async function feedersOf(running: RunningPipelines, pipeline: string): Promise<Feeding> {
  const { topic } = running.configOf(pipeline);
  const feeders = running.services.feeders();
  await feeders.askPools();
  const upstream = upstreamOf(notFedBy(feeders.all(await earlierOutputs(running)), topic), [topic]);
  const names = new Set(upstream.flatMap((one) => (one.kind === 'source' ? [] : one.pipeline.name)));
  names.delete(pipeline);
  const obstacleOf = (name: string): string | null => {
    const { state, intake } = running.byName.get(name) ?? {};
    if (state === undefined) return 'runs in another pool';
    if (state === 'paused' || state === 'drained') return `is ${state}`;
    return intake?.subscription.hasOffsets === false ? 'reads a topic without offsets' : null;
  };
  const warningOf = (name: string) =>
    `pipeline ${name} ${obstacleOf(name)}, so the events that it has yet to pass on may be late`;
  return {
    awaited: [...names].filter((name) => obstacleOf(name) === null),
    warnings: [...names].filter((name) => obstacleOf(name) !== null).map(warningOf),
  };
}

/** @throws RangeError if the pipeline is paused before it gets there, or a feeder is paused meanwhile */
export async function untilAllIsHandled(
  running: RunningPipelines,
  pipeline: string,
  { others, signal }: { readonly others: OtherProcesses; readonly signal: AbortSignal | undefined },
): Promise<void> {
  const { awaited, warnings } = await feedersOf(running, pipeline);
  for (const text of warnings) running.named(pipeline).warn(text);
  for (const name of [...awaited, pipeline])
    await catchUp(running, name, { awaitsCalls: true, others: others.reachedByOthers.bind(others), signal });
}
