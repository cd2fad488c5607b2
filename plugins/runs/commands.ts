/** The events by which a handle cancels a run, retries it, and asks for its result. */

import type { CloudEvent, Delivery } from '../../core/hooks/index.ts';
import { propertiesOf } from './errors.ts';
import { isOwned } from './owner.ts';
import type { ErrorRecord, WorkflowRun } from './run-state.ts';

/** The types of the events that `runsOf` sends. */
export const COMMANDS = {
  cancel: 'threadkeeper.run.cancel',
  retry: 'threadkeeper.run.retry',
  result: 'threadkeeper.run.result',
} as const;

/** The data of a cancel or a retry. */
export interface Conditions {
  readonly status?: WorkflowRun['status'] | undefined;
  readonly keepRunning?: boolean | undefined;
  /** A cancel acts only on a run with a pending step that has this label, without its number. */
  readonly step?: string | undefined;
  /** False: a cancel ends the run without further undos. */
  readonly undo?: boolean | undefined;
  /** A retry gives a held run this version first. */
  readonly version?: number | undefined;
  /** The partitions' end offsets when a bulk cancel began. Runs that were started after them are not cancelled. */
  readonly ends?: Readonly<Record<string, number>> | undefined;
}

/** How a run has ended, or that it has not. */
export interface RunOutcome {
  /** `open`: ask again. `missing`: the key has no run. */
  readonly status: 'open' | 'missing' | 'done' | 'failed' | 'cancelled';
  readonly run: number;
  readonly error?: string | undefined;
  /** For a failed run: what was thrown. `step` is set for a `StepError`. */
  readonly failure?: (ErrorRecord & { readonly step?: string | undefined }) | undefined;
  readonly stack?: string | undefined;
  /** For a job: the number of its last attempt. */
  readonly attempt?: number | undefined;
  readonly value?: unknown;
  /** The outcome is too large for a reply, and is in this entry. */
  readonly entry?: string | undefined;
}

export function isCommand({ type }: CloudEvent): boolean {
  return Object.values<string>(COMMANDS).includes(type);
}

/**
 * Every workflow of a topic gets each command. A request is for the one that replies. A published cancel names its pipeline in `to`.
 * A process that knows the pipeline's former name adds that. With a worker of an earlier release, and from a handle of one, a request
 * follows the cancel. It has the name in `unless`, so it acts only if the worker does not know the name, as during a rename.
 * A parent's cancel is for all of them, as its start was.
 */
export function isCommandFor({ event, replyId }: Delivery, pipelineNames: readonly unknown[]): boolean {
  if (isOwned(event)) return true;
  const { to, unless } = propertiesOf(event.data);
  const isOurs = (address: unknown): boolean => {
    const { pipeline, formerly = pipeline } = propertiesOf(address);
    return pipelineNames.includes(pipeline) || pipelineNames.includes(formerly);
  };
  return replyId === undefined ? isOurs(to) : !isOurs(unless);
}

export function cancelText(type: string | undefined): string {
  return `the run was cancelled${type === undefined ? '' : ` by event ${JSON.stringify(type)}`}`;
}

/** A topic in memory has no records, and so no timestamps. */
export function storedAtMsOf({ timeMs, event }: Delivery, nowMs: number): number {
  return Math.min(nowMs, timeMs ?? (Date.parse(event.time ?? '') || nowMs));
}
