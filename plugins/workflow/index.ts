/** The entry point `threadkeeper/workflow`: jobs, and workflows as plain async functions. It uses only the public plugin API. */

export { defineJob, type JobContext, type JobOptions } from '../job/define.ts';
export type { JobSchedule } from '../job/schedule.ts';
export type {
  CancelOptions,
  ListOptions,
  RetryRunOptions,
  RunSelection,
  RunStreamOptions,
  SendOptions,
  StartOptions,
} from '../runs/arguments.ts';
export type { CheckReport, RunGroup } from '../runs/check.ts';
export type { StepCall, StepContext, StepRetry, Stored } from '../runs/context.ts';
export type { RunPlugin, RunSettings, StartData, StartEvent } from '../runs/definition.ts';
export type { ResultOptions, RunsRuntime } from '../runs/queue.ts';
export { retryRun } from '../runs/retry-run.ts';
export type {
  Attempts,
  EarlyEvent,
  ErrorRecord,
  RunChange,
  RunCounts,
  RunPhase,
  StepRecord,
  UndoRecord,
  WorkflowRun,
} from '../runs/run-state.ts';
export { type RunsHandle, runsOf, type TypedRuns } from '../runs/runs-of.ts';
export type { EventSchemas } from '../runs/typed-events.ts';
export {
  type CallOptions,
  type ChildOptions,
  type ProvidedContext,
  type RaceResult,
  StepError,
  type StepOptions,
  type TypedContext,
  type WaitOptions,
} from './context.ts';
export { defineWorkflow, type WorkflowOptions } from './define.ts';
