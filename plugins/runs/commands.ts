/** The commands that cancel a run or retry it. Each form of a cancel or a retry becomes one `Command` here. */

import type { CloudEvent, Delivery } from '../../core/hooks/index.ts';
import { isObsoleteRequest } from '../compat/runs/old-records.ts';
import { propertiesOf } from './errors.ts';
import { isOwned } from './owner.ts';
import type { ErrorRecord } from './run-state.ts';

/** The types of the events that `runsOf` sends. */
export const COMMANDS = {
  cancel: 'threadkeeper.run.cancel',
  retry: 'threadkeeper.run.retry',
} as const;

/** The data of a cancel or a retry. */
export interface Conditions {
  readonly status?: string | undefined;
  readonly keepRunning?: boolean | undefined;
  /** A cancel acts only on a run with a pending step that has this label, without its number. */
  readonly step?: string | undefined;
  /** False: a cancel ends the run without further undos. */
  readonly undo?: boolean | undefined;
  /** A retry first gives the run this version, if its steps fit. */
  readonly version?: number | undefined;
  /** The partitions' end offsets when a selection began. Runs that were started after them are not cancelled. */
  readonly ends?: Readonly<Record<string, number>> | undefined;
  /** The command of a decision has no offset. This takes its place: no start that the run has handled is beyond it. */
  readonly readTo?: number | undefined;
  /** From a decision: the stage of a job's task that is not running, and has had no failure. The cancel bars it, so that stays true. */
  readonly idleStage?: 'waiting' | 'begun' | undefined;
  /** From a decision: the job was running when that was made, and has been interrupted since. */
  readonly wasRunning?: true | undefined;
  /** A cancel spares the key's job with this number, and is meant for the start that waits behind it. */
  readonly spares?: number | undefined;
  /** The id of the decision that has sent a retry. */
  readonly decision?: string | undefined;
  /** A retry also ends the backoff after a failed attempt. */
  readonly endsBackoff?: boolean | undefined;
}

export type Command = Cancel | { readonly type: 'retry'; readonly conditions: Conditions };

export interface Cancel {
  readonly type: 'cancel';
  /** Becomes the run's error. */
  readonly why: string;
  readonly conditions: Conditions;
  /** Where its event is. */
  readonly at?: Pick<Delivery, 'partition' | 'offset'> | undefined;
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
  /** For a cancelled job that is a child: an attempt may have had its effect. */
  readonly isInterrupted?: true | undefined;
  readonly value?: unknown;
  /** A large result is in this entry. */
  readonly entry?: string | undefined;
}

export function isCommand(event: CloudEvent): boolean {
  return event.type === COMMANDS.cancel || event.type === COMMANDS.retry || isObsoleteRequest(event);
}

/**
 * Whether a command is meant for this pipeline. Several workflows may read one topic, and each of them gets every command.
 *
 *     a published command   is for the pipeline in its `to`, which may also give that pipeline's former name
 *     a request             is for the pipeline that replies
 *     a parent's cancel     is for all of them, as the parent's start was
 */
export function isCommandFor({ event, replyId }: Delivery, pipelineNames: readonly unknown[]): boolean {
  if (isOwned(event)) return true;
  if (replyId !== undefined) return !isObsoleteRequest(event);
  const { pipeline, formerly = pipeline } = propertiesOf(propertiesOf(event.data).to);
  return pipelineNames.includes(pipeline) || pipelineNames.includes(formerly);
}

/** @param cancelOn  the type of another event that cancels the run */
export function commandOfEvent(at: Delivery, cancelOn: string | undefined): Command | null {
  const { type } = at.event;
  if (type === COMMANDS.retry) return { type: 'retry', conditions: propertiesOf(at.event.data) };
  if (type === COMMANDS.cancel)
    return { type: 'cancel', why: cancelText(), conditions: propertiesOf(at.event.data), at };
  return type === cancelOn ? { type: 'cancel', why: cancelText(type), conditions: {} } : null;
}

/** Where the event that has started a run was. Data formats before 13 have no partition. */
export interface StartPlace {
  readonly partition?: number | undefined;
  readonly offset?: number | undefined;
}

/**
 * Whether the run was started after a bulk cancel began, which must then spare it. A start in another partition dates from before a
 * growth of the topic, and one beyond the cancel's own offset from before a move. Both are older.
 */
export function isLater(start: StartPlace | undefined, { at, conditions }: Cancel): boolean {
  if (start === undefined || at === undefined) return false;
  const { partition = at.partition, offset = -1 } = start;
  if (partition !== at.partition) return false;
  return offset >= (conditions.ends?.[partition] ?? Infinity) && offset < (conditions.readTo ?? at.offset);
}

/**
 * The ids of the last decisions that have retried a key. A decision that is interrupted starts over, and has to skip the runs that it
 * has retried and that have failed again (E470). Several can be unfinished at once.
 */
export type RetriedBy = readonly string[] | undefined;

const DECISIONS_MAX = 10;

export function withDecision(retriedBy: RetriedBy, { decision }: Conditions): RetriedBy {
  return decision === undefined ? retriedBy : [...(retriedBy ?? []), decision].slice(-DECISIONS_MAX);
}

export function cancelText(type?: string): string {
  return `the run was cancelled${type === undefined ? '' : ` by event ${JSON.stringify(type)}`}`;
}

/** When the run of this start begins. Undefined without a `delayMs`. */
export function dueAtMsOf(start: Delivery, nowMs: number): number | undefined {
  const delayMs = Number(start.event.workflowdelayms);
  return delayMs > 0 ? Math.ceil(storedAtMsOf(start, nowMs) + delayMs) : undefined;
}

/** A topic in memory has no records, and so no timestamps. */
export function storedAtMsOf({ timeMs, event }: Delivery, nowMs: number): number {
  return Math.min(nowMs, timeMs ?? (Date.parse(event.time ?? '') || nowMs));
}
