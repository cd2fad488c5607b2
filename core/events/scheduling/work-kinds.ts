/**
 * The kinds of work that wait in a key's queue, and how they differ. The scheduler, the executor and the committer read the
 * columns of this table, so a new kind needs no change there.
 */

import type { Delivery } from '../contracts.ts';
import type { CloudEvent } from '../envelope/envelope.ts';
import { type KeyTimer, timerIn } from '../state/key-record.ts';
import { deliveryIn } from '../state/record-format.ts';
import { isSet, noteOfChange, SET_EVENT } from '../state/set-state.ts';
import { isOutcome, TASK_EVENT, taskOfEvent } from '../tasks/task-record.ts';

export interface WorkKind {
  /** How to recognize it in the index: the type of its event, and a check that a published event fails. */
  readonly inIndex: { readonly type: string; readonly matches: (delivery: Delivery) => boolean } | null;
  /** It can have an offset and a credit, and start together with others. The timeline shows if it expires or is cancelled. */
  readonly isPublished: boolean;
  /** It counts against the handler's named limiter and as handled, and the hooks `handling` and `handled` see it. */
  readonly callsHandler: boolean;
  /** Otherwise its caller gets the first error, and decides what to do. */
  readonly isRetried: boolean;
  readonly isCancellable: boolean;
  /** It passes events that are stuck, because it may be their repair. It waits for no tenant, and never leaves memory. */
  readonly overtakes: boolean;
  /** It goes first in its lane. */
  readonly hasHeadStart: boolean;
  /** Its delivery and its priority come from its key's record, so its text in the index may be outdated. */
  readonly followsRecord: boolean;
  /** What the timeline calls its success. */
  readonly doneAs: 'handled' | 'set';
  /** The timer that it fires. */
  readonly timerOf: ((event: CloudEvent) => KeyTimer | null) | null;
  /** The task whose end it reports. */
  readonly taskOf: typeof taskOfEvent | null;
  /** The note that has its data. Its commit removes that note. */
  readonly noteOf: ((delivery: Delivery) => string | undefined) | null;
}

/** All rows get their fields in one order, which keeps reading them fast. */
function kind(differences: Partial<WorkKind>): WorkKind {
  return {
    inIndex: null,
    isPublished: false,
    callsHandler: true,
    isRetried: true,
    isCancellable: true,
    overtakes: false,
    hasHeadStart: false,
    followsRecord: false,
    doneAs: 'handled',
    timerOf: null,
    taskOf: null,
    noteOf: null,
    ...differences,
  };
}

export const WORK_KINDS = {
  event: kind({ isPublished: true }),
  /** Fires the earliest timer of its key. It is a `PendingTimer`. */
  timer: kind({ isCancellable: false, followsRecord: true, timerOf: timerIn }),
  /** What a decision tells one run. It has no offset, and the index gives it back as an event. */
  command: kind({ isCancellable: false }),
  /** A `setState`. */
  set: kind({
    inIndex: { type: SET_EVENT, matches: isSet },
    callsHandler: false,
    isRetried: false,
    overtakes: true,
    doneAs: 'set',
    noteOf: noteOfChange,
  }),
  /** A task has ended. It is a `PendingTimer` too, unless it is redriven. */
  outcome: kind({ inIndex: { type: TASK_EVENT, matches: isOutcome }, hasHeadStart: true, taskOf: taskOfEvent }),
} as const;

const ALL = Object.values(WORK_KINDS);

/** @param work  a delivery from the index, or its text. Most texts are events, and are not parsed here */
export function kindOfStored(work: Delivery | string): WorkKind {
  const isText = typeof work === 'string';
  for (const one of ALL) {
    if (one.inIndex === null || (isText && !work.includes(one.inIndex.type))) continue;
    if (one.inIndex.matches(isText ? deliveryIn(work) : work)) return one;
  }
  return WORK_KINDS.event;
}
