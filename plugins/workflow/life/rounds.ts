/**
 * Takes a run from one round to the next (E341). A round ends like a run that returns: it sends its emits, and waits for its running
 * steps and its children. Meanwhile it is `continuing`, so it still keeps events and takes a cancel.
 */

import { type CloudEvent, traceOf } from '../../../core/hooks/index.ts';
import { UsageError } from '../../runs/errors.ts';
import { digestOf } from '../../runs/ids.ts';
import { asStored, check, writeOutput } from '../../runs/values.ts';
import type { Replay } from '../replay/replay.ts';
import type { NextRound } from '../stored/records.ts';
import { beginRound } from '../stored/transitions.ts';
import { findRepeatedTransform } from './repeated-transform.ts';
import type { Turn } from './turn.ts';

/** @throws UsageError if the data is not JSON, or `input` refuses it or would transform it again */
export async function checkedRound({ workflow }: Turn, replay: Replay): Promise<NextRound> {
  const what = 'the data of continueAsNew';
  const data = asStored(replay.nextRound?.data, what);
  const checked = await check(workflow.input, data, what);
  if ('error' in checked) throw checked.error;
  const output = writeOutput(data, checked.value);
  if (output !== 'same') await refuseRepeatedTransform(replay, { passed: data, once: checked.value });
  return { data, output };
}

async function refuseRepeatedTransform(replay: Replay, next: Record<'passed' | 'once', unknown>): Promise<void> {
  const { data: received } = await replay.startingEvent();
  const field = await findRepeatedTransform(replay.services.workflow.input, { received, ...next });
  if (field === undefined) return;
  const fix = 'pass it in the form that start takes, or move the transform into run';
  throw new UsageError(`continueAsNew passes ${field} on unchanged, and input would transform it again: ${fix}`);
}

export function beginNextRound(turn: Turn, { data, output }: NextRound): void {
  const { run, workflow } = turn;
  const { head, start, nowMs } = run;
  if (start === undefined) return turn.hold('the run has no starting event: delete its state, or repair it');
  if (run.extras.first === undefined) run.setExtra('first', { data: start.event.data });
  // After a rollback, the round waits for the code that has made its data.
  const version = Math.max(head.version ?? 0, workflow.version);
  beginRound(head, { id: digestOf(head.id, 'next round'), nowMs, version });
  // The event keeps its id, its parent and its priority.
  run.clearRound({ ...start, event: { ...start.event, ...nextTraceOf(start.event, head.id), data }, output });
  turn.cached.startOver();
  turn.hasReplaced = true;
  // `run` is called in a turn of its own. So rounds that never wait cannot block the thread, or keep a cancel out.
  turn.wakeBy(nowMs);
}

/** The `tracestate` names the new parent, then the old trace and its parent. The OpenTelemetry plugin makes a link of that. */
function nextTraceOf(event: CloudEvent, roundId: string | undefined): ReturnType<typeof traceOf> {
  const old = traceOf(event);
  if (old === null) return null;
  const [, oldTraceId, oldSpanId, flags] = old.traceparent.split('-');
  const digits = digestOf(oldTraceId, roundId) + digestOf(oldSpanId, roundId);
  const traceId = digits.slice(0, 32);
  const spanId = digits.slice(32);
  return {
    ...old,
    traceparent: `00-${traceId}-${spanId}-${flags}`,
    tracestate: `threadkeeper=${spanId}-${oldTraceId}-${oldSpanId}`,
  };
}
