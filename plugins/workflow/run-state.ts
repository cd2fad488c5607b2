/** A run as it is stored: one key's state. `stateOf` and the web page show it as it is, so its fields are public. */

import type { CloudEvent } from '../../core/hooks/index.ts';

/** The attempts of a step or of its undo. */
export interface Attempts {
  /** How many attempts have ended. Calls during an outage don't count. */
  attempts?: number | undefined;
  /** The last failure. */
  error?: string | undefined;
  /** When the next attempt is due, the sleep ends, or the wait times out. */
  dueAtMs?: number | undefined;
  /** Set while the step throws `UnavailableError`. */
  unavailableSinceMs?: number | undefined;
  /** When it ended, in milliseconds since 1970. */
  endedAtMs?: number | undefined;
}

/** The undo of a step. */
export interface UndoRecord extends Attempts {
  /** `failed`: it becomes a dead letter next. `stuck`: it is a dead letter, and waits for a redrive. */
  status: 'pending' | 'done' | 'failed' | 'stuck';
}

/** One call of `step`, `sleep`, `waitFor` or `emit`. */
export interface StepRecord extends Attempts {
  /** Absent for `step`. */
  readonly kind?: 'sleep' | 'waitFor' | 'emit' | undefined;
  /** For `waitFor`, the event's type. */
  readonly name: string;
  /** Counts a name that repeats. Absent for the first. */
  readonly nth?: number | undefined;
  /** `abandoned`: the run ended without it, as after a lost race or a cancel. */
  status: 'pending' | 'done' | 'failed' | 'abandoned';
  /** When `run` first asked for it, in milliseconds since 1970. */
  readonly startedAtMs: number;
  /** For `waitFor`, the event; absent after a timeout. */
  result?: unknown;
  /** The `code` of the error that the step failed with. */
  code?: string | undefined;
  /** An attempt may have taken effect without leaving a result. */
  isUncertain?: true;
  /** The step was given an `undo`. */
  hasUndo?: true;
  /** Set once its undo is scheduled. */
  undo?: UndoRecord;
}

/** An event that no `waitFor` has taken yet. */
export interface EarlyEvent {
  /** When it was handled, in milliseconds since 1970. */
  readonly atMs: number;
  readonly event: CloudEvent;
}

/** The state of a workflow's key, as `stateOf` returns it. */
export interface WorkflowRun<Result = unknown> {
  /** The workflow's name. */
  readonly workflow: string;
  /** A run that is being undone is still `running`. `not-started`: the key only has early events. */
  status: 'not-started' | 'running' | 'done' | 'failed' | 'cancelled';
  /** Unique for each run. It is part of each step's `id`. */
  id?: string;
  /** The event that started the run. */
  event?: CloudEvent;
  /** In milliseconds since 1970. */
  startedAtMs?: number;
  /** Set once the run has ended, with all its undos. */
  endedAtMs?: number;
  /** The steps. Finished steps are in the order in which they ended. */
  readonly steps: StepRecord[];
  /** Oldest first. */
  early: EarlyEvent[];
  /** The requests that wait for the result. */
  callers: string[];
  /** Set while steps are undone: the status that follows. */
  undoing?: 'failed' | 'cancelled' | undefined;
  /** What `run` returned. */
  result?: Result;
  /** Why the run failed or was cancelled. */
  error?: string;
}

/** The runtime's limit for one key's state and timers, in characters. */
const STATE_MAX = 256 * 1024;
/** Kept free for timers, the run's error, and the error of one undo. */
const RESERVE = 4096;
/** What a record can still grow by, apart from its result and its error. */
export const GROWTH = { pending: 100, undo: 72 } as const;
const ERROR_MAX = 500;

export const TOO_LARGE = `a run holds at most ${STATE_MAX} characters of JSON`;

/** Counts what a run may still store, so that it always has room to be undone. */
export class Room {
  #left = STATE_MAX - RESERVE;

  constructor(run: WorkflowRun) {
    this.#left -= JSON.stringify(run).length;
    for (const { status, hasUndo } of run.steps)
      this.#left -= (status === 'pending' ? GROWTH.pending : 0) + (hasUndo ? GROWTH.undo : 0);
  }

  get isExceeded(): boolean {
    return this.#left < 0;
  }

  /** @returns false, and takes nothing, if the value does not fit */
  take(value: unknown, more = 0): boolean {
    const size = (JSON.stringify(value)?.length ?? 0) + more;
    if (size > Math.max(0, this.#left)) return false;
    this.#left -= size;
    return true;
  }
}

/** Ends a step. Its place in the list decides the order in which a replay resolves it. */
export function endStep({ steps }: WorkflowRun, step: StepRecord, status: StepRecord['status'], nowMs: number): void {
  steps.push(...steps.splice(steps.lastIndexOf(step), 1));
  Object.assign(step, { status, endedAtMs: nowMs, dueAtMs: undefined, unavailableSinceMs: undefined });
}

/** The steps that remain to be undone, the next one last. */
export function stepsToUndo({ steps }: WorkflowRun): StepRecord[] {
  return steps.filter(
    ({ hasUndo, status, isUncertain, undo }) =>
      hasUndo && (status !== 'failed' || isUncertain) && undo?.status !== 'done',
  );
}

/** How messages name a step. */
export function labelOf({ kind, name, nth }: Pick<StepRecord, 'kind' | 'name' | 'nth'>): string {
  return `${kind ?? 'step'} ${JSON.stringify(name)}${nth === undefined ? '' : ` (number ${nth})`}`;
}

/** For a caught error or a stored value, which can be anything. */
export function propertiesOf(value: unknown): Readonly<Record<string, unknown>> {
  return (value ?? {}) as Record<string, unknown>;
}

/** A message that is short enough to store. */
export function messageOf(error: unknown): string {
  const { name, message } = propertiesOf(error);
  const isPlain = typeof name !== 'string' || ['Error', 'NonRetryableError', 'StepError'].includes(name);
  let text = typeof message !== 'string' ? contentOf(error) : isPlain ? message : `${name}: ${message}`;
  for (let length = ERROR_MAX; JSON.stringify(text).length > ERROR_MAX + 50; length >>= 1)
    text = `${text.slice(0, length)}…`;
  return text;
}

function contentOf(thrown: unknown): string {
  try {
    return typeof thrown === 'object' ? JSON.stringify(thrown) : String(thrown);
  } catch {
    return 'an object that cannot be shown';
  }
}

/**
 * The value as a replay will find it.
 * @throws TypeError that names what JSON would lose
 */
export function asStored(whole: unknown): unknown {
  const text = JSON.stringify(whole, function (this: Readonly<Record<string, unknown>>, name: string, value: unknown) {
    // `toJSON` has run by now, and has turned an invalid Date into null.
    const lost = value === null && this[name] instanceof Date ? 'an invalid Date' : lostIn(value);
    if (lost === null) return value;
    throw new TypeError(`${name === '' ? 'it' : JSON.stringify(name)} is ${lost}`);
  });
  return text === undefined ? undefined : JSON.parse(text);
}

function lostIn(value: unknown): string | null {
  if (typeof value === 'number') return Number.isFinite(value) ? null : String(value);
  if (['function', 'symbol', 'bigint'].includes(typeof value)) return `a ${typeof value}`;
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return null;
  const type = Object.prototype.toString.call(value).slice('[object '.length, -1);
  return type === 'Object' ? null : `of type ${type}`;
}
