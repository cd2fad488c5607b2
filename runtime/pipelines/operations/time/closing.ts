/** Closes what is due in a pipeline's operators, in all processes. time-orders.ts does it in each partition. */

import { FIRST_ROUND } from '../../../../core/events/reprocess/round.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import type { Closing } from '../../../streams/operators/time-orders.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import type { ClosingRequest, OtherProcesses } from '../reprocess/other-processes.ts';

const LOOKS = { delayMs: 5, maxDelayMs: 500 };
const NOTHING: Closing = { closed: [], open: [], problem: null };

/** Starts or continues it in this process, without waiting. */
export function closeOwn({ config, byName, services }: RunningPipelines, request: ClosingRequest): Closing {
  const { pipeline, round, toMs } = request;
  const storedName = config.pipelines.find(({ name }) => name === pipeline)?.storedName ?? '';
  const running = byName.get(pipeline);
  const stage = running?.stages.sink;
  if (!stage?.orders || running?.reprocess || (services.rounds.of(storedName) ?? FIRST_ROUND) !== round) return NOTHING;
  const closing = stage.orders.closeUpTo(toMs ?? Number.NEGATIVE_INFINITY);
  if (closing.open.length > 0 || closing.closed.length === 0) stage.loop?.ticks.tickSoon();
  return closing;
}

/** @throws RangeError if the pipeline is paused or reprocessed before that; Error if an operator fails */
export async function untilClosed(
  running: RunningPipelines,
  request: ClosingRequest,
  { others, signal }: { readonly others: OtherProcesses; readonly signal: AbortSignal },
): Promise<void> {
  const { pipeline: name, round } = request;
  for (let looks = 1; ; looks += 1) {
    const { stages, intake, topic, state } = running.named(name);
    if ((running.services.rounds.of(running.configOf(name).storedName) ?? FIRST_ROUND) !== round)
      throw new RangeError(`pipeline ${name} was reprocessed meanwhile`);
    if (intake === null || stages.sink?.orders === null) return;
    if (intake.halted !== null) throw intake.halted;
    const held = stages.sink?.sink.heldBecause;
    if (held != null) throw new RangeError(`pipeline ${name} is blocked: ${held}`);
    const own = closeOwn(running, request);
    const all = [own, ...(await others.closeInOthers(request))];
    const problem = all.find((one) => one.problem !== null)?.problem;
    if (problem) throw new Error(`an operator of pipeline ${name} has failed: ${problem}`);
    const closed = new Set(all.flatMap((one) => one.closed));
    // Without assignments, a partition has no state before its first event.
    const isDone = intake.subscription.hasAssignments
      ? closed.size >= (topic.propagator.partitionCount() ?? 1)
      : own !== NOTHING && own.open.length === 0;
    if (isDone) return;
    if (state === 'paused') throw pausedError(name);
    const wait = running.services.seams.clock.wait(backoffMs(LOOKS, looks), signal);
    // Other processes don't announce their progress, and ticks make none while results wait for their target.
    await (own.open.length > 0 && !stages.sink?.loop?.hasWaitingResults
      ? Promise.race([stages.sink?.loop?.untilTicked(), wait])
      : wait);
  }
}

export function pausedError(pipeline: string): RangeError {
  return new RangeError(`pipeline ${pipeline} is paused, so its windows cannot close: resume it first`);
}
