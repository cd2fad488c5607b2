/**
 * The calls of `runTask`, on the handler's own thread. They take no slots of events.
 *
 * A call's end is reported once. After an abort, that is when it has returned, or else after the handler's `timeoutMs`. What it returns
 * then is discarded, and a call that still runs continues unobserved: ending its thread would interrupt all other tasks.
 */

import { failureOf, RefusedError } from '../../../../../core/events/results/failure.ts';
import { plainErrorOf, taskValueText } from '../../../../../core/events/results/task-changes.ts';
import { type AttemptEnd, attemptFailure } from '../../../../../core/events/scheduling/task-retry.ts';
import { parseKeyRecord } from '../../../../../core/events/state/key-record.ts';
import { type StoredTask, valueIn } from '../../../../../core/events/tasks/task-record.ts';
import type { TaskContext } from '../../../../../core/hooks/tasks.ts';
import { TransientMap } from '../../../../../core/kit/transient-map.ts';
import type { StartTimer } from '../../../shared/seams.ts';
import type { EnterContexts } from './call-contexts.ts';
import { checkState, type LoadedHandler } from './call-handler.ts';
import { entriesOf, UNDECLARED_ENTRIES } from './key-reads.ts';
import type { CallMain, MainCall } from './main-calls.ts';
import { TaskActivity } from './task-activity.ts';
import { TaskBurst } from './task-burst.ts';
import { TaskWrites } from './task-writes.ts';

export interface StartTask {
  readonly type: 'start task';
  readonly callId: number;
  readonly task: Pick<StoredTask, 'id' | 'name' | 'key' | 'attempt' | 'data' | 'timeoutMs'>;
  /** Its key's record, and its checkpoint. */
  readonly record: string | null;
  readonly resumed: string;
  /** Whether an earlier attempt has written to the stream. */
  readonly hasWritten: boolean;
  /** Its values of the hook `callContext`. */
  readonly contexts?: readonly unknown[] | undefined;
}

export type TaskCommand =
  /** The thread claims the ticket in its shared table, because the main thread may have taken the task back. */
  | (StartTask & { readonly ticket: number })
  | { readonly type: 'abort task'; readonly callId: number; readonly reason: string };
export type TaskMessage = TaskCommand | { readonly type: 'tasks'; readonly commands: readonly TaskCommand[] };

export const TASK_ENDED: MainCall<{ readonly callId: number; readonly end: AttemptEnd }, void> = {
  name: 'task ended',
  isOneWay: true,
};

interface TaskCallsOptions {
  readonly loaded: LoadedHandler;
  readonly enter?: EnterContexts | null | undefined;
  readonly timeoutMs: number;
  readonly startTimer: StartTimer;
  /** The handler's, for the warning about a blocked main thread. */
  readonly name?: string | undefined;
  /** @returns whether the task is still this thread's */
  readonly claim: (ticket: number) => boolean;
}

interface TaskCall {
  readonly controller: AbortController;
  readonly writes: TaskWrites;
  stopTimer: () => void;
  /** Replaces what the call returns after an abort. */
  aborted: AttemptEnd | null;
}

/** The handlers on the main thread share it, so the host gets a turn between the tasks of different pipelines too. */
const burst = new TaskBurst();

export class TaskCalls {
  readonly #options: TaskCallsOptions;
  readonly #callMain: CallMain;
  readonly #calls = new TransientMap<number, TaskCall>();
  /** The tickets of the calls that wait in the burst, by call. */
  readonly #queued = new Map<number, number>();
  readonly #activity: TaskActivity;

  constructor(options: TaskCallsOptions, callMain: CallMain) {
    this.#options = options;
    this.#callMain = callMain;
    this.#activity = new TaskActivity(options.name ?? 'a handler');
  }

  take(message: TaskMessage): void {
    for (const command of message.type === 'tasks' ? message.commands : [message]) {
      const { callId } = command;
      if (command.type === 'start task') this.#enqueue(command);
      else if (this.#queued.delete(callId)) this.#report(callId, { type: 'interrupted' });
      else this.#abort(callId, new DOMException(command.reason, 'AbortError'), { type: 'interrupted' });
    }
  }

  #enqueue(message: StartTask & { readonly ticket: number }): void {
    const { callId, ticket } = message;
    const { claim, loaded } = this.#options;
    const start = (): void => {
      const isOurs = claim(ticket);
      // It was aborted, or was taken back and has come again with a new ticket.
      if (this.#queued.get(callId) !== ticket) return;
      this.#queued.delete(callId);
      if (isOurs) this.#start(message);
    };
    this.#queued.set(callId, ticket);
    // The order of a test's calls must not depend on real time.
    if (loaded.clock.isVirtual) start();
    else burst.add(start, this.#activity.onTimed);
  }

  close(): void {
    this.#queued.clear();
    this.#activity.close();
    for (const { controller, stopTimer } of this.#calls.values()) {
      stopTimer();
      controller.abort(new DOMException('the pipeline was closed', 'AbortError'));
    }
    this.#calls.clear();
  }

  #start(message: StartTask): void {
    const { callId, task } = message;
    const { timeoutMs = this.#options.timeoutMs } = task;
    const controller = new AbortController();
    const stopTimer = this.#options.startTimer(timeoutMs, () => {
      const why = `took longer than ${timeoutMs} ms`;
      this.#abort(callId, new DOMException(`the task ${why}`, 'TimeoutError'), attemptFailure('timeout', why));
    });
    const writes = new TaskWrites(
      callId,
      this.#callMain,
      { clock: this.#options.loaded.clock, startTimer: this.#options.startTimer },
      (error) => this.#abort(callId, error, unstored(error)),
    );
    if (message.hasWritten) writes.reset();
    this.#calls.set(callId, { controller, writes, stopTimer, aborted: null });
    this.#activity.onStart();
    void this.#call(message, controller.signal, writes)
      .then(returned, thrown)
      .then((end) => this.#end(callId, end));
  }

  async #call(
    { task, record, resumed, contexts }: StartTask,
    signal: AbortSignal,
    writes: TaskWrites,
  ): Promise<unknown> {
    const { loaded, enter } = this.#options;
    const { handler } = loaded;
    const { id, name, key, attempt } = task;
    const what = `the stored state of key ${JSON.stringify(key)}`;
    const context: TaskContext & Pick<LoadedHandler, 'get'> = {
      id,
      signal,
      attempt,
      state: await checkState(loaded.state, parseKeyRecord(record).state, what),
      entries: loaded.declares?.entries ? entriesOf(key, this.#callMain) : UNDECLARED_ENTRIES,
      resumed: valueIn(resumed),
      checkpoint: writes.checkpoint,
      write: writes.write,
      get: loaded.get,
    };
    signal.throwIfAborted();
    if (handler.runTask === undefined) throw new RefusedError('the handler has no runTask');
    const run = (): unknown => handler.runTask?.({ name, key, data: valueIn(task.data) }, context);
    return await (contexts && enter ? enter(contexts, run) : run());
  }

  #abort(callId: number, reason: Error, end: AttemptEnd): void {
    const call = this.#calls.get(callId);
    if (call === undefined || call.aborted !== null) return;
    call.aborted = end;
    call.stopTimer();
    call.stopTimer = this.#options.startTimer(this.#options.timeoutMs, () => this.#end(callId, end));
    call.controller.abort(reason);
  }

  #end(callId: number, end: AttemptEnd): void {
    const call = this.#calls.get(callId);
    if (call === undefined) return;
    this.#calls.delete(callId);
    this.#activity.onEnd();
    call.stopTimer();
    call.writes.close(() => {
      const { failure } = call.writes;
      this.#report(callId, call.aborted ?? (failure ? unstored(failure) : end));
    });
  }

  #report(callId: number, end: AttemptEnd): void {
    burst.report(() => void this.#callMain(TASK_ENDED, { callId, end }).catch(() => {})); // closed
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
    return attemptFailure('invalid-result', plainErrorOf(error).message, false);
  }
}

function thrown(error: unknown): AttemptEnd {
  return { type: 'failed', failure: failureOf(error), error: plainErrorOf(error), isUncertain: false };
}
