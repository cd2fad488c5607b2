/** What a run stores beside its head: its start, steps and early events, and the data of its tasks. */

import type { CloudEvent, EmittedEvent } from '../../../core/hooks/index.ts';
import type { StartPlace } from '../../runs/commands.ts';
import type { StoredFailure } from '../../runs/errors.ts';
import type { EarlyEvent, ErrorRecord, StepRecord, UndoRecord } from '../../runs/run-state.ts';
import type { SchemaOutput } from '../../runs/values.ts';
import type { RunHead } from './head.ts';

/** Whatever runs as a task. */
interface TaskOwner {
  /** The `ref` of its task, until that has an outcome. */
  task?: string;
}

export interface StoredStep extends StepRecord, TaskOwner, StoredFailure {
  /** Names its entry. */
  readonly number: number;
  /** A replay settles steps in this order. A step gets a new one when it ends. */
  order: number;
  /** `events`: the undo has succeeded, and these are not committed yet. */
  undo?: UndoRecord &
    TaskOwner & {
      events?: readonly EmittedEvent[];
      thenEveryMs?: number | undefined;
      failure?: ErrorRecord | undefined;
    };
  /** It has ended, and `run` has not yet continued from it without throwing. */
  isNew?: true;
  output?: SchemaOutput | undefined;
  /** For a wait: the number and the time of its event. */
  arrival?: Pick<StoredEvent, 'number' | 'storedAtMs'>;
  /** For a call: the event that cancels the child. */
  cancel?: EmittedEvent;
  /** The event that cancels the child has been sent. */
  isCancelled?: true;
  abortOnCancel?: true;
  /** Set once the run is ending: the attempt that may still finish, or 0 if the task is aborted. */
  lastAttempt?: number;
  /** The run's `retries` when this step used up its attempts. Raising `retries` thus releases all held steps in one write. */
  heldIn?: number | undefined;
  /**
   * The step's position among the run's outcomes when it was first held. In a `map`, each replay frees the step's slot at that same
   * point.
   */
  heldAt?: number;
  /** While it is held, it is tried again at this interval. */
  thenEveryMs?: number | undefined;
  /** For a child that the run no longer waits for. */
  stop?: ChildStop;
  /** For a child: `run` has chosen its key. */
  hasChosenKey?: true | undefined;
  /** For a child: its key has another run, so it has not begun. */
  isKeyTaken?: true | undefined;
  /** For a held child: its start or its cancel is a dead letter. */
  hasLetter?: true | undefined;
  /** All its tasks have ended before its action was called. */
  isUnbegun?: true | undefined;
  /** It is abandoned, and was never started or has thrown in every attempt. */
  hasNoEffect?: true;
  /** The checkpoint of the step's last task. */
  checkpoint?: unknown;
  /** For a call: how often it was sent before with the same idempotency key. */
  repeat?: number | undefined;
  /** For an open call: a digest of what it has sent. */
  sent?: string | undefined;
  /** Likewise, of that event's own id and key, if it has either. */
  sentAs?: string | undefined;
  /** For a call: a retry has sent another event than the first. */
  isCorrected?: true;
  /** For a call of a rewound run: it has had a reply, which was undone. */
  wasUndone?: true | undefined;
  /** Its `onExhausted` is `throw`. */
  throwsIfExhausted?: true;
  /** It has failed by using up its attempts. */
  isExhausted?: true;
  /** Gives it new ids: for `onFailure`, and for a step that a rewind has reset (see compat/workflow/rewinds.ts). */
  round?: number | undefined;
  /** A rewind has reset it, and `run` has not asked for it since. */
  isReset?: true;
  /** It is repeated after its undo, and keeps its `order`, so each race has the same winner as before. */
  keepsOrder?: true | undefined;
}

export interface ChildStop {
  /** How many cancels were sent, and whether the last one was without undo. */
  sent: number;
  skipsUndo?: true | undefined;
  /** What `run` gets once the child has ended. */
  readonly timeout?: Pick<StepRecord, 'error' | 'code' | 'cause' | 'stack'>;
  /** The cancel has come too late, and the record has the child's result. */
  hasFinished?: true;
}

/** It has a partition and an offset only if it carries a start. */
export interface StoredEvent extends EarlyEvent, StartPlace {
  readonly number: number;
  /** When its topic stored it. */
  readonly storedAtMs: number;
}

export interface StoredStart extends StartPlace {
  readonly event: CloudEvent;
  output?: SchemaOutput | undefined;
}

/** What `run` has passed to `continueAsNew`. */
export interface NextRound {
  readonly data?: unknown;
  readonly output: SchemaOutput;
}

/** A start that has passed its schema. */
export interface NewStart extends Pick<RunHead, 'id' | 'cause' | 'dueAtMs' | 'callers'> {
  readonly number?: number | undefined;
  readonly start: StoredStart;
}

/** The `data` of each task. */
export interface TaskData {
  /** See `idOf`. */
  readonly step: string;
  /** Identifies the task, so that we cannot mistake it for a task of a run that was deleted or repaired. */
  readonly ref: string;
  /** For the hooks: the attempts of the step's earlier tasks. */
  readonly earlier?: number;
  /** For the request to a child: what a cancel needs once the run is gone. */
  readonly child?: ChildAddress | undefined;
}

export interface ChildAddress {
  readonly topic: string;
  readonly key: string;
  /** The attribute `workflowstep` of its start. */
  readonly callId: string;
  /** Tells apart the children that have had one chosen key. A generated key is unique by itself. */
  readonly id?: string | undefined;
}

/** The name of a step's task. Readers of the run's stream see that name, so an ordinary step's task has just the step's name. */
export function taskNameOf({ kind, name, nth, undo }: StepRecord): string {
  if (undo !== undefined) return `${name}#undo${kind ?? ''}${nth ?? 1}`;
  const isPlain = kind === undefined && nth === undefined && !name.includes('#');
  return isPlain ? name : `${name}#${kind ?? 'step'}${nth ?? 1}`;
}

export function isHeld({ retries = 0 }: RunHead, { status, heldIn }: StoredStep): boolean {
  return status === 'pending' && heldIn === retries;
}

export function isLeftover({ replacedUpTo, earlyReplacedUpTo = replacedUpTo }: RunHead, entry: string): boolean {
  const upTo = entry.startsWith('early/') ? earlyReplacedUpTo : replacedUpTo;
  return upTo !== undefined && Number(/^(?:step|early)\/(\d+)$/.exec(entry)?.[1]) <= upTo;
}

export function byOrder(a: Pick<StoredStep, 'order'>, b: Pick<StoredStep, 'order'>): number {
  return a.order - b.order;
}

export function entryName(list: 'step' | 'early', { number }: { readonly number: number }): string {
  return `${list}/${String(number).padStart(8, '0')}`;
}
