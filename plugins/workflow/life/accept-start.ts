/** Checks a start, and lets its key remember it. starts.ts decides what follows. */

import type { CloudEvent, Delivery } from '../../../core/hooks/index.ts';
import { dueAtMsOf } from '../../runs/commands.ts';
import { causeOfRun, dataDigestOf, runIdOf } from '../../runs/ids.ts';
import { type KnownStart, type KnownStarts, withStart } from '../../runs/known-starts.ts';
import { check, copyOf, writeOutput } from '../../runs/values.ts';
import type { NewStart } from '../stored/records.ts';
import type { Run } from '../stored/run.ts';
import { takeNumber } from '../stored/transitions.ts';
import type { Turn } from './turn.ts';

/** Accepts the start of a key's later run. @throws UsageError if the event does not match `input` */
export async function takeStart(turn: Turn, delivery: Delivery): Promise<NewStart> {
  const start = { ...(await checkedStart(turn, delivery)), number: takeNumber(turn.run.head) };
  remember(turn.run, delivery.event, { run: start.number });
  return start;
}

/** @throws UsageError if the event does not match `input` */
export async function checkedStart({ run, cached: { services } }: Turn, call: Delivery): Promise<NewStart> {
  const stored = copyOf(call.event);
  const outcome = await check(services.workflow.input, stored.data, 'the event that starts the run');
  if ('error' in outcome) throw outcome.error;
  const dueAtMs = dueAtMsOf(call, run.nowMs);
  const { partition, offset } = call;
  const start = { event: stored, partition, offset, output: writeOutput(stored.data, outcome.value) };
  return { start, id: runIdOf(services.pipeline, call), cause: causeOfRun(call), dueAtMs, callers: [] };
}

export function remember(run: Run, event: CloudEvent, fate: KnownStart): void {
  const earlier = run.extras.starts ?? firstStartOf(run);
  run.setExtra('starts', withStart(earlier, event, { atMs: run.nowMs, ...fate, digest: dataDigestOf(event.data) }));
}

function firstStartOf({ start, extras, nowMs }: Run): KnownStarts {
  if (start === undefined) return [];
  const { data } = extras.first ?? start.event;
  return withStart([], start.event, { atMs: nowMs, run: 0, digest: dataDigestOf(data) });
}
