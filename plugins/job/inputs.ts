/** The inputs of the table in phases.ts: everything that can happen to a job's key. This file also turns an event into its input. */

import { dataTextOf, peekData, withoutText } from '../../core/events/envelope/text-data.ts';
import type { CloudEvent, Delivery, TaskOutcome } from '../../core/hooks/index.ts';
import { type Cancel, type Command, commandOfEvent, dueAtMsOf, isCommand } from '../runs/commands.ts';
import { digestOfJson, runIdOf } from '../runs/ids.ts';
import { isOwned } from '../runs/owner.ts';
import { plainSizeOf } from '../runs/plain-json.ts';
import { copyOf, type SchemaOutput } from '../runs/values.ts';
import { IF_OPEN, type IfOpen } from './phases.ts';
import type { Start } from './record.ts';

export type Input =
  | StartInput
  | CancelInput
  | Command
  | OutcomeInput
  | { readonly type: 'timer' }
  /** A start has become a dead letter. */
  | { readonly type: 'refusal'; readonly error: string }
  /** Nothing has happened, but a repaired or converted job may lack its task. */
  | { readonly type: 'look' };

export interface StartInput {
  readonly type: 'start';
  readonly start: Start;
  readonly dueAtMs: number | undefined;
  readonly ifOpen: IfOpen;
  /** Set if it is a request. */
  readonly caller: string | null;
}

export interface CancelInput extends Cancel {
  /** For the `cancelWith` of a workflow's call: it covers only the start of that call. */
  readonly withdraws?: unknown;
  /** The event, if it comes from the job's parent. */
  readonly ofParent?: CloudEvent | undefined;
}

export interface OutcomeInput {
  readonly type: 'outcome';
  readonly outcome: TaskOutcome<TaskResult | undefined, TaskData | undefined>;
  /** Why the result does not match the topic's `reply` schema. */
  readonly fault?: string | undefined;
}

export interface TaskData {
  readonly ref: string;
  /** For the hooks: the attempts of earlier tasks, and whether this one only checks a held result again. */
  readonly earlier?: number | undefined;
  readonly isCheck?: boolean;
}

/** What the task `run` returns. */
export interface TaskResult {
  /** The `id` of the start that it has run with. */
  readonly runId: string;
  readonly value?: unknown;
  /** Set instead of `value` if it has asked to wait. */
  readonly wait?: { readonly untilMs: number; readonly why: string; readonly checkpoint?: unknown };
}

interface Reading {
  readonly pipeline: string;
  readonly nowMs: number;
  readonly ifOpen: IfOpen;
}

/** @param output  what the `input` schema has made of its data */
export function startOf(
  delivery: Delivery,
  { pipeline, nowMs, ifOpen }: Reading,
  { caller = null, output }: { readonly caller?: string | null; readonly output?: SchemaOutput | undefined } = {},
): StartInput {
  const { data: _, filledtime: __, ...event } = withoutText(delivery.event);
  const { partition, offset } = delivery;
  const json = dataTextOf(delivery.event);
  const data =
    json === undefined ? { value: dataOf(delivery.event), output } : { json, output, digest: digestOfJson(json) };
  return {
    type: 'start',
    start: { id: runIdOf(pipeline, delivery), partition, offset, event, data },
    dueAtMs: dueAtMsOf(delivery, nowMs),
    ifOpen: ifOpenIn(event) ?? ifOpen,
    caller,
  };
}

/** The event's data as the job will find it in its record. Only a topic in memory, a schema or an operator gives us more than JSON. */
export function dataOf(event: CloudEvent): unknown {
  if (dataTextOf(event) !== undefined) return peekData(event);
  const { data } = event;
  return Number.isNaN(plainSizeOf(data)) ? copyOf(data) : data;
}

export function ifOpenIn({ workflowifopen }: CloudEvent): IfOpen | undefined {
  return IF_OPEN.includes(workflowifopen) ? (workflowifopen as IfOpen) : undefined;
}

/** Null unless the event is a cancel or a retry. */
export function commandOf(delivery: Delivery): Input | null {
  const { event } = delivery;
  const { type, withdraws } = event;
  // A job has no `cancelOn`, so it takes any `cancelWith` of the call that has started it.
  const command = commandOfEvent(delivery, withdraws === undefined ? undefined : type);
  if (command?.type !== 'cancel') return command;
  return isCommand(event) ? { ...command, ofParent: isOwned(event) ? event : undefined } : { ...command, withdraws };
}
