/** One input's effect on a job's key: the record after it, and what else its commit has to do. */

import type { RunTaskSetting } from '../../core/events/entries/run-kind.ts';
import type { LaterReply, TaskSetting, TaskStage } from '../../core/hooks/index.ts';
import type { StepRetry } from '../runs/context.ts';
import type { TaskData } from './inputs.ts';
import type { IfOpen } from './phases.ts';
import type { Job, JobRecord, KeepTimes } from './record.ts';

/** The part of a definition that decides what happens. */
export interface Rules {
  readonly name: string;
  readonly keepMs: KeepTimes;
  readonly startOn: string;
  readonly ifOpen: IfOpen;
  readonly retry: StepRetry;
  /** Limits each attempt of `run`. Undefined if the handler's timeout does that. */
  readonly timeoutMs: number | undefined;
  readonly hasOnFailure: boolean;
}

export interface Circumstances {
  readonly nowMs: number;
  /** How far the job's task has come. Only starts and cancels need it. Default `waiting`. */
  readonly stage?: TaskStage | undefined;
  /** See `RunHost.isTaskUncertain`. Only the cancel of a child needs it. */
  readonly isTaskUncertain?: boolean | null | undefined;
  /** A crash may have interrupted this start after its job had begun. */
  readonly isUncertain?: boolean | undefined;
}

export interface Turn extends Circumstances {
  readonly rules: Rules;
  /** A copy, with copies of its `job` and `next`. Actions change those three, and replace all else. */
  readonly record: JobRecord;
  readonly tasks: Record<string, (TaskSetting<TaskData> & RunTaskSetting) | null>;
  /** Errors for callers that no job will answer. */
  readonly replies: LaterReply[];
  /** Ended jobs whose callers get their outcomes. */
  readonly answers: Job[];
  /** The ended job that has made way for another. */
  replaced?: Job;
  /** The key's stream starts over. */
  clearsStream?: true;
  /** The start is dropped, as `ifOpen: 'ignore'` asks. */
  hasIgnored?: true;
  /** Why the start becomes a dead letter. */
  letter?: string;
  /** A cancel or a retry has had an effect. */
  hasActed?: true;
  readonly warnings: (readonly [kind: string, text: string, error?: unknown])[];
}

export function beginTurn(before: JobRecord | undefined, rules: Rules, circumstances: Circumstances): Turn {
  const record = before === undefined ? { queue: rules.name, order: 0 } : copyToChange(before);
  const { nowMs, stage, isTaskUncertain, isUncertain } = circumstances;
  return {
    nowMs,
    stage,
    isTaskUncertain,
    isUncertain,
    rules,
    record,
    tasks: {},
    replies: [],
    answers: [],
    warnings: [],
  };
}

/** The key's next record, whose `job` and `next` you may change. */
export function copyToChange(before: JobRecord): JobRecord {
  const { order, job, next } = before;
  return { ...before, order: order + 1, job: job && { ...job }, next: next && { ...next } };
}
