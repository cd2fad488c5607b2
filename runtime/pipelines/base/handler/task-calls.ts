/**
 * The calls of `runTask`, on the handler's own thread. They take no slots of events.
 *
 * Each call is an attempt (shared/attempt.ts). Its end is reported once its chunks and checkpoints are stored. An overdue call
 * continues unobserved: ending its thread would interrupt all other tasks.
 */

import { failureOf, RefusedError } from '../../../../core/events/results/failure.ts';
import { plainErrorOf, taskValueText } from '../../../../core/events/results/task-changes.ts';
import { BusyTime } from '../../../../core/events/scheduling/slot-wait.ts';
import {
  type AttemptEnd,
  adopts,
  attemptFailure,
  attemptTimeout,
  UNBEGUN,
} from '../../../../core/events/scheduling/task-retry.ts';
import { parseState } from '../../../../core/events/state/key-record.ts';
import { type AttemptSettings, type StoredTask, valueIn } from '../../../../core/events/tasks/task-record.ts';
import type { Trip } from '../../../../core/events/tasks/trip.ts';
import { LineLog, type WriteLine } from '../../../../core/hooks/context-log.ts';
import type { RunHost } from '../../../../core/hooks/run-host.ts';
import type { TaskContext } from '../../../../core/hooks/tasks.ts';
import { andThen, type Maybe } from '../../../../core/hooks/topic-definition.ts';
import { TransientMap } from '../../../../core/kit/transient-map.ts';
import { Attempt, type Caller, type Ending, type EnterContexts } from '../../../events/shared/attempt.ts';
import { consoleLog, writerOf } from '../../../events/shared/pipeline-log.ts';
import type { StartTimer } from '../../../events/shared/seams.ts';
import { checkStoredState, type LoadedHandler } from './call-handler.ts';
import { type CallNotes, CallWatch } from './call-watch.ts';
import { entriesOf, UNDECLARED_ENTRIES } from './key-reads.ts';
import type { MainCall, MainCaller } from './main-calls.ts';
import { TaskActivity } from './task-activity.ts';
import { TaskBurst } from './task-burst.ts';
import { TaskWrites } from './task-writes.ts';

export interface StartTask {
  readonly type: 'start task';
  readonly callId: number;
  readonly task: Pick<StoredTask, 'id' | 'name' | 'key' | 'attempt' | 'data'> & AttemptSettings;
  /** Its key's record, and its checkpoint. */
  readonly record: string | null;
  readonly resumed: string;
  /** Stands for the record, and for the handler's `runTask`. */
  readonly trip?: Trip | undefined;
  /** Whether an earlier attempt has written to the stream. */
  readonly hasWritten: boolean;
  /** Its values of the hook `callContext`. */
  readonly contexts?: readonly unknown[] | undefined;
  /** Its values of the hook `attemptContext`. Absent unless the attempt is watched. */
  readonly attemptContexts?: readonly unknown[];
}

export type TaskCommand =
  /** The thread claims the ticket in its shared table, because the main thread may have taken the task back. */
  | (StartTask & { readonly ticket: number })
  | { readonly type: 'abort task'; readonly callId: number; readonly reason: string };
export type TaskMessage = TaskCommand | { readonly type: 'tasks'; readonly commands: readonly TaskCommand[] };

export const TASK_ENDED: MainCall<
  { readonly callId: number; readonly end: AttemptEnd; readonly notes?: CallNotes },
  void
> = {
  name: 'task ended',
};

export const TASK_ADOPTS: MainCall<{ readonly callId: number; readonly settings: AttemptSettings }, void> = {
  name: 'task adopts',
};

interface TaskCallsOptions {
  readonly loaded: LoadedHandler;
  readonly enter?: EnterContexts | null | undefined;
  readonly isInline?: boolean;
  readonly timeoutMs: number;
  readonly startTimer: StartTimer;
  /** The handler's, for the warning about a blocked main thread. */
  readonly name?: string | undefined;
  /** Shows the main thread which task is on this thread's stack. */
  readonly table: { enterTask(ticket: number): void; leave(): void };
  /** @returns whether the task is still this thread's */
  readonly claim: (ticket: number) => boolean;
}

interface TaskCall {
  readonly message: StartTask;
  /** Its key's state, once that is checked. */
  state: unknown;
  /** Null until it writes a chunk or a checkpoint. */
  writes: TaskWrites | null;
  /** See `RunHost.setPreparing`. */
  isPreparing: boolean;
  watch?: CallWatch;
}

type TaskAttempt = Attempt<TaskCall, unknown>;

const INTERRUPTED: AttemptEnd = { type: 'interrupted' };

/** The handlers on the main thread share it, so the host gets a turn between the tasks of different pipelines too. */
const burst = new TaskBurst();

export class TaskCalls {
  readonly time = new BusyTime();
  readonly #options: TaskCallsOptions;
  readonly #main: MainCaller;
  readonly #writeLine: WriteLine;
  readonly #caller: Caller<TaskCall, unknown>;
  readonly #attempts = new TransientMap<number, TaskAttempt>();
  /** The tickets of the calls that wait in the burst, by call. */
  readonly #queued = new TransientMap<number, number>();
  readonly #activity: TaskActivity;

  constructor(options: TaskCallsOptions, main: MainCaller) {
    this.#options = options;
    this.#main = main;
    this.#writeLine = writerOf(options.loaded.log ?? consoleLog);
    this.#activity = new TaskActivity(options.name ?? 'a handler');
    this.#caller = {
      kind: 'task',
      timeoutMs: options.timeoutMs,
      startTimer: options.startTimer,
      enter: options.enter,
      prepare: (call) => this.#readState(call),
      call: (attempt) => this.#invoke(attempt),
      onEnd: ({ work }, ending) => this.#onEnd(work, ending),
    };
  }

  take(message: TaskMessage): void {
    if (message.type === 'start task') this.#enqueue(message);
    else if (message.type === 'abort task') this.#abort(message.callId, message.reason);
    else for (const command of message.commands) this.take(command);
  }

  close(): void {
    this.#queued.clear();
    this.#activity.close();
    for (const attempt of [...this.#attempts.values()])
      attempt.abandon(new DOMException('the pipeline was closed', 'AbortError'));
    this.#attempts.clear();
  }

  #enqueue(message: StartTask & { readonly ticket: number }): void {
    const { callId, ticket } = message;
    const { claim, loaded } = this.#options;
    const start = (): void => {
      const isOurs = claim(ticket);
      // It was aborted, or was taken back and has come again with a new ticket.
      if (this.#queued.get(callId) !== ticket) return;
      this.#queued.delete(callId);
      if (isOurs) this.#start(message, ticket);
    };
    this.#queued.set(callId, ticket);
    // The order of a test's calls must not depend on real time.
    if (loaded.clock.isVirtual) start();
    else burst.add(start, this.#onFirstWait);
  }

  #start(message: StartTask, ticket: number): void {
    const call = { message, state: undefined, writes: null, isPreparing: false };
    const attempt = new Attempt(this.#caller, call, message.task.timeoutMs);
    if (message.attemptContexts !== undefined) attempt.work.watch = this.#newWatch(message);
    if (message.hasWritten) this.#writesOf(attempt).reset();
    this.#attempts.set(message.callId, attempt);
    this.#activity.onStart();
    this.time.onStart(this.#options.loaded.clock.elapsedMs());
    this.#options.table.enterTask(ticket);
    attempt.run(message.contexts);
  }

  #newWatch({ contexts = [], attemptContexts = [] }: StartTask): CallWatch {
    const { enter, isInline } = this.#options;
    return new CallWatch(isInline, enter ? (call) => enter(attemptContexts, call, contexts.length) : undefined);
  }

  readonly #onFirstWait = (afterMs: number): void => {
    this.#options.table.leave();
    this.#activity.onTimed(afterMs);
  };

  #readState(call: TaskCall): unknown {
    const { record, task } = call.message;
    if (record === null) return undefined;
    const checked = checkStoredState(this.#options.loaded.state, parseState(record), task.key);
    return andThen(checked, (state) => {
      call.state = state;
    });
  }

  #invoke(attempt: TaskAttempt): unknown {
    const { handler, declares, get, clock } = this.#options.loaded;
    if (handler.runTask === undefined) throw new RefusedError('the handler has no runTask');
    const { task, resumed, trip } = attempt.work.message;
    const { id, name, key } = task;
    const context: TaskContext & RunHost & Pick<LoadedHandler, 'get' | 'log'> = {
      id,
      signal: attempt.signal,
      attempt: task.attempt,
      state: attempt.work.state,
      entries: declares?.entries ? entriesOf(key, this.#main.call, clock) : UNDECLARED_ENTRIES,
      resumed: valueIn(resumed),
      checkpoint: (value) => this.#writesOf(attempt).checkpoint(value),
      write: (chunk) => this.#writesOf(attempt).write(chunk),
      get,
      log: new LineLog(this.#writeLine, key, task.attempt),
    };
    const { watch } = attempt.work;
    if (declares?.view?.runs !== undefined) {
      context.watch = watch;
      context.offerSettings = (present) => this.#offerSettings(attempt, present);
      context.setPreparing = (isPreparing) => {
        attempt.work.isPreparing = isPreparing;
      };
    }
    if (trip !== undefined) return trip.run(context);
    const given = { name, key, data: valueIn(task.data) };
    if (watch !== undefined && declares?.view?.runs === undefined)
      return watch.enter(handler.runTask.bind(handler, given, context));
    return handler.runTask(given, context);
  }

  /** The main thread enforces the timeout of a call that blocks. So it has to know a new one before the user's code runs. */
  #offerSettings(attempt: TaskAttempt, { timeoutMs, retry }: AttemptSettings): Maybe<AttemptSettings> {
    const { callId, task } = attempt.work.message;
    const settings = { timeoutMs, retry };
    if (attempt.isAborted || !adopts(task, settings)) return task;
    attempt.limitTo(timeoutMs);
    return this.#main.call(TASK_ADOPTS, { callId, settings }).then(() => settings);
  }

  #writesOf(attempt: TaskAttempt): TaskWrites {
    const call = attempt.work;
    if (call.writes !== null) return call.writes;
    const { loaded, startTimer } = this.#options;
    const time = { clock: loaded.clock, startTimer };
    call.writes = new TaskWrites(call.message.callId, this.#main.call, time, (error) => attempt.abort(error));
    if (attempt.status !== 'running') call.writes.close(() => {});
    return call.writes;
  }

  #abort(callId: number, reason: string): void {
    if (this.#queued.delete(callId)) this.#report(callId, UNBEGUN);
    else this.#attempts.get(callId)?.abort(new DOMException(reason, 'AbortError'));
  }

  #onEnd({ message: { callId }, writes, watch, isPreparing }: TaskCall, ending: Ending<unknown>): void {
    this.#attempts.delete(callId);
    this.#activity.onEnd();
    this.time.onEnd(this.#options.loaded.clock.elapsedMs());
    const end: AttemptEnd = isPreparing ? { ...endOf(ending), isUnbegun: true } : endOf(ending);
    if (ending.type === 'threw') watch?.threw(ending.error);
    // What a call throws after its abort is not the cause.
    const notes = 'reason' in ending ? undefined : watch?.notes;
    if (writes === null) return this.#report(callId, end, notes);
    writes.close(() => {
      const { failure } = writes;
      // A timeout or an abort that came before the refusal stays the cause.
      const hasOtherCause = 'reason' in ending && ending.reason !== failure;
      this.#report(callId, failure === null || hasOtherCause ? end : unstored(failure), notes);
    });
  }

  #report(callId: number, end: AttemptEnd, notes?: CallNotes): void {
    const ended = notes === undefined ? { callId, end } : { callId, end, notes };
    burst.report(() => this.#main.tell(TASK_ENDED, ended));
  }
}

/** The ending as plain data, for the main thread. */
function endOf(ending: Ending<unknown>): AttemptEnd {
  switch (ending.type) {
    case 'returned':
      return returned(ending.value);
    case 'threw':
      return thrown(ending.error);
    case 'timed out':
      return attemptTimeout(ending.afterMs);
    case 'aborted':
      return INTERRUPTED;
  }
}

function unstored({ message }: Error): AttemptEnd {
  return attemptFailure('write-refused', message);
}

function returned(value: unknown): AttemptEnd {
  try {
    return { type: 'returned', result: taskValueText(value, 'its result') };
  } catch (error) {
    // The work is done, and a retry would repeat it.
    return attemptFailure('invalid-result', `its work has run, but ${plainErrorOf(error).message}`, false);
  }
}

function thrown(error: unknown): AttemptEnd {
  return { type: 'failed', failure: failureOf(error), error: plainErrorOf(error), isUncertain: false };
}
