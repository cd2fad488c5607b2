/** The caller's side of a decision about many runs (E470): stores it, and waits for its count. */

import type { Decided, DecisionRequest } from '../../../../core/events/entries/run-kind.ts';
import { RequestError } from '../../../../core/events/results/reply.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import type { Sink } from '../../sink/sink.ts';

/** It continues with the next sink after a reload, which may also rename the pipeline. */
export async function commandRuns(
  running: RunningPipelines,
  storedName: string,
  request: DecisionRequest,
): Promise<Decided> {
  const { signal } = running.ended;
  for (let isStored = false; ;) {
    const name = running.checked.pipelines.find(({ config }) => config.storedName === storedName)?.config.name;
    if (name === undefined || signal.aborted) throw closedError(request, isStored);
    const pipeline = running.byName.get(name);
    const sink = pipeline?.stages.sink?.sink;
    if (sink?.intake.halted) throw sink.intake.halted;
    const caller = running.services.requests.addWaiter(name);
    // A stop lets the pipeline work on for such a caller.
    caller.waitsForEvents(true);
    try {
      if (sink?.isRunning) {
        if (sink.runs === null) throw new RangeError(`pipeline ${name} has no runs`);
        const isPaused = !isStored && sink.isPaused && pipeline?.status().state === 'paused';
        if (!isStored) await store(sink, request);
        isStored = true;
        const { decisions } = sink.runs;
        const count = isPaused && request.command === 'cancel' ? await decisions.countSelected(request.id) : undefined;
        return count === undefined ? { count: await decisions.count(request.id) } : { count, isStored };
      }
    } catch (error) {
      if (sink?.isRunning) throw error;
    } finally {
      caller.end();
    }
    await running.waitForSink(signal).catch(() => {}); // ended
  }
}

async function store(sink: Sink, request: DecisionRequest): Promise<void> {
  const { topic, store } = sink.intake;
  const disk = topic.propagator.diskGate;
  // A cancel is a way to free space, so it may use the disk's reserve.
  const hasReserve = request.command === 'cancel' && disk?.fits(0, store.mirror.unsavedBytes);
  const problem = hasReserve ? null : disk?.problemAt('full');
  if (problem) throw new Error(`the ${request.command} was not stored: ${problem}`);
  await sink.runs?.decisions.decide(request);
}

function closedError({ command }: DecisionRequest, isStored: boolean): RequestError {
  const fate = isStored ? 'is stored, and continues at its next start' : 'may not be stored';
  return new RequestError('closed', `the pipeline was closed: the ${command} ${fate}`);
}
