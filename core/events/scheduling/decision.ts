/**
 * A decision gives one command to many runs (E470). However many it covers, it is one note:
 *
 *     decision/"<prefix>"/<id>             the decision, until all its runs have handled the command
 *     decided/<id>/count/<partition>       how many runs have acted. It is committed with their results
 *     decided/<id>/bars/<partition>/<of>   where processes share the pipeline: the cancel of jobs is in force in this partition
 *     decided/<id>/done/<partition>/<of>   likewise: this partition is finished
 *     decided/<id>/over                    all are finished, so a repeat of the call only gets the count
 */

import { isoTime } from '../../kit/iso-time.ts';
import type { Delivery } from '../contracts.ts';
import type { DecidedSelection, DecisionRequest } from '../entries/run-kind.ts';
import type { StoreRecord } from '../state/record-format.ts';

const REPLY_ID = 'decision:';
/** How long a caller can still get the count. */
const KEEP_MS = 86_400_000;

export const DECISION_NOTES = { from: 'decision/', before: 'decision0', limit: Infinity } as const;

export interface Decision extends DecidedSelection {
  readonly topic: string;
  readonly topicId?: string | undefined;
  /** By partition: the offset of the first event that comes after the decision. */
  readonly ends: Readonly<Record<string, number>>;
  /** The ids of the tasks that the deciding process was running. They count as running, also after a crash or a failed attempt. */
  readonly running: readonly string[];
  /** Above that of each decision that was open then. A stored note may lack it. */
  readonly order?: number;
}

/** A prefix may name a person. In this form, an erase of that key or prefix finds the note in the topic. */
export function decisionNoteName({ prefix, id }: DecisionRequest): string {
  return `${DECISION_NOTES.from}${JSON.stringify(prefix)}/${id}`;
}

export function progressNoteName(id: string, what: string): string {
  return `decided/${id}/${what}`;
}

export function progressNote(name: string, partition: number, nowMs: number, text = '') {
  return { type: 'note', partition, name, text, expiresMs: Math.ceil(nowMs + KEEP_MS) } as const;
}

export function progressNotesOf(id: string, what: 'count' | 'bars' | 'done') {
  return { from: progressNoteName(id, `${what}/`), before: progressNoteName(id, `${what}0`), limit: Infinity };
}

/** The oldest first. */
export function inOrder(decisions: readonly Decision[]): Decision[] {
  return decisions.toSorted((a, b) => (a.order ?? 0) - (b.order ?? 0) || a.atMs - b.atMs);
}

/** Puts a decision's command among a key's unhandled events. @param commandAfter  returns null unless the run is selected */
export function withCommand(
  decision: Decision,
  events: readonly Delivery[],
  commandAfter: (earlier: readonly Delivery[]) => Delivery | null,
): readonly Delivery[] {
  const earlier = events.filter((one) => !isAfter(decision, one));
  const command = commandAfter(earlier);
  return command === null ? events : [...earlier, command, ...events.filter((one) => isAfter(decision, one))];
}

/**
 * During a decision, a topic can neither grow nor move: its offsets would no longer tell earlier runs from later ones. Nor can the
 * decision's prefix be erased.
 */
export function unfinishedText(pipeline: string): string {
  return `pipeline ${pipeline} has not finished the cancel or retry of a selection. Resume it if it is paused, release any parked keys, and try again once it has finished`;
}

/** Keeps the notes of the open decisions by name, while you read a state topic. */
export function trackDecision(open: Map<string, string>, record: StoreRecord | null): void {
  if (record?.type !== 'note' || !record.name.startsWith(DECISION_NOTES.from)) return;
  if (record.text === null) open.delete(record.name);
  else open.set(record.name, record.text);
}

/** Whether the key's tasks wait until the decision has reached the key. */
export function barsTasksOf({ command, prefix, where }: DecisionRequest, key: string): boolean {
  return command === 'cancel' && key.startsWith(prefix) && where.some(({ status }) => status === 'running');
}

export function isAfter({ ends }: Decision, { partition, offset }: Pick<Delivery, 'partition' | 'offset'>): boolean {
  return offset >= (ends[partition] ?? 0);
}

/** The command is a request, and the run replies whether it has acted. */
export function commandOf(
  { id, command, atMs }: Decision,
  { topic, partition, key }: Pick<Delivery, 'topic' | 'partition'> & { readonly key: string },
  data: object,
): Delivery {
  const event = {
    specversion: '1.0',
    id: `${id}/${key}`,
    source: '/api',
    type: `threadkeeper.run.${command}`,
    time: isoTime(atMs),
    partitionkey: key,
    data,
  } as const;
  return { topic, partition, offset: -1, key, event, replyId: REPLY_ID + id };
}

/** The id of the decision that counts this reply. No caller waits for it. */
export function decisionIdIn(replyId: string | undefined): string | undefined {
  return replyId?.startsWith(REPLY_ID) ? replyId.slice(REPLY_ID.length) : undefined;
}
