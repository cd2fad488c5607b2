/** What a handle reads of a job's key. It applies the unhandled events by the same table as the worker will. */

import type { OpenRun, Standing } from '../../core/events/entries/run-kind.ts';
import type { CurrentKey, Delivery, TaskStage } from '../../core/hooks/index.ts';
import type { RunOutcome } from '../runs/commands.ts';
import { findStart, isComplete } from '../runs/known-starts.ts';
import { lostOutcome } from '../runs/outcomes.ts';
import type { RunReader, WantedRun } from '../runs/reader.ts';
import type { RunPhase, WorkflowRun } from '../runs/run-state.ts';
import { apply } from './apply.ts';
import { commandOf, startOf } from './inputs.ts';
import { loadViewed } from './load.ts';
import { takes } from './phases.ts';
import { type JobRecord, labelsOf, TASKS, taskNameOf, WAITS_FOR_ON_FAILURE } from './record.ts';
import { latestRun, startsOf } from './repeats.ts';
import { outcomeOf, outcomeOfJob } from './replies.ts';
import { isStoredRecord, recordOf } from './stored.ts';
import type { Rules } from './turn.ts';
import { show } from './view.ts';

export function readerOf(rules: Rules): RunReader {
  return {
    startOn: rules.startOn,
    current(key, events) {
      const { record, stage, isCommittedTask } = preview(rules, key, events);
      // If an unhandled start has replaced the job, don't show the old job's attempts as those of the new job.
      const run = record && show(record, isCommittedTask ? key : { ...key, task: () => undefined });
      if (run === undefined || run.status === 'not-started') return undefined;
      return { ...run, phase: phaseOf(run, stage, key.nowMs) };
    },
    nextOf(key, atMs) {
      const { job, next } = previewed(rules, key) ?? {};
      if (job === undefined || next === undefined) return undefined;
      const { event, data } = next.start;
      const phase = (next.dueAtMs ?? 0) > atMs ? 'delayed' : 'waiting';
      return { phase, start: { ...event, data: data.value }, behind: job.number };
    },
    standingOf,
    outcomeOf: (key, wanted) => committedOutcome(loadViewed(key).record, wanted),
    resultIn,
    startsOf: (key) => startsOf(loadViewed(key).record ?? {}),
    startPlaceOf: (key) => loadViewed(key).record?.job?.start,
    retriedBy: (key) => loadViewed(key).record?.retriedBy,
    postponedAtMsOf: (key) => loadViewed(key).record?.job?.postponedAtMs,
    reopenedAtMsOf: (key) => loadViewed(key).record?.job?.reopenedAtMs,
    idleStageOf(key) {
      const stage = key.stageOf(TASKS.run);
      const hasFailed = stage === 'begun' && key.task(TASKS.run)?.lastFailure !== undefined;
      return stage === 'running' || hasFailed ? undefined : stage;
    },
    outlivesCancel: { name: 'waitsFor', value: WAITS_FOR_ON_FAILURE },
    listed(key) {
      const record = previewed(rules, key);
      if (record === undefined) return undefined;
      const can = (command: 'retry' | 'cancel') => record.job !== undefined && takes(record.job.phase, command);
      return {
        labels: labelsOf(record),
        actions: { canRetry: can('retry'), canCancel: can('cancel'), canSkipUndo: false },
      };
    },
  };
}

/** A shortcut for the usual end: the job is done, and its result is not in an entry. */
function resultIn(state: unknown, key: string, { run, start }: WantedRun): RunOutcome | undefined {
  const job = isStoredRecord(state) ? recordOf(state, key).job : undefined;
  if (job?.phase !== 'done' || job.result?.entry !== undefined) return undefined;
  const { source, id } = job.start.event;
  const isAwaited = run === undefined ? source === start?.source && id === start.id : run === job.number;
  if (!isAwaited) return undefined;
  const { entry: _, ...outcome } = outcomeOfJob(job);
  return outcome;
}

function committedOutcome(record: JobRecord | undefined, { run, start }: WantedRun): RunOutcome | number {
  if (record === undefined) return { status: 'missing', run: run ?? 0 };
  let wanted = run;
  if (wanted === undefined && start !== undefined) {
    wanted = findStart(startsOf(record), start)?.run;
    const wasDropped = wanted === undefined && record.refusal === undefined && isComplete(record.starts);
    if (wasDropped) return lostOutcome(0);
  }
  return outcomeOf(record, wanted) ?? wanted ?? latestRun(record);
}

function previewed(rules: Rules, key: CurrentKey): JobRecord | undefined {
  return (key.unhandled.length === 0 ? loadViewed(key) : preview(rules, key, key.unhandled)).record;
}

function preview(rules: Rules, key: CurrentKey, events: readonly Delivery[]) {
  const { pipeline, nowMs } = key;
  const committed = loadViewed(key).record;
  const known = key.stageOf(taskNameOf(committed?.job));
  let record = committed;
  let knownTask = committed?.job?.task;
  const stageNow = (): TaskStage => (knownTask !== undefined && record?.job?.task === knownTask ? known : 'waiting');
  for (const one of events) {
    const input = one.event.type === rules.startOn ? startOf(one, { ...rules, pipeline, nowMs }) : commandOf(one);
    if (input !== null) record = apply(record, input, rules, { nowMs, stage: stageNow() }).record;
    // An eager task runs before its start is committed.
    if (known === 'running') knownTask ??= record?.job?.task;
  }
  return { record, stage: stageNow(), isCommittedTask: record?.job?.task === committed?.job?.task };
}

function phaseOf({ status, dueAtMs, steps }: WorkflowRun, stage: TaskStage, nowMs: number): RunPhase {
  if (status !== 'running' && status !== 'not-started') return status;
  if (stage === 'running') return 'running';
  const nextAttemptMs = dueAtMs ?? steps.at(-1)?.dueAtMs ?? 0;
  return nextAttemptMs > nowMs ? 'delayed' : 'waiting';
}

function standingOf({ labels, taskDueMs, readRecord }: OpenRun): Standing {
  if (labels.delayed === undefined) return taskDueMs ?? 'unsure';
  return readRecord().timers.find(({ name }) => name === 'continue')?.atMs ?? 'unsure';
}
