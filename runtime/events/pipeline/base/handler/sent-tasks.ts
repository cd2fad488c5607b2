/** The calls of `runTask` that the main thread has sent to a handler's threads. Each comes back once, also if its thread ends. */

import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import type { HandlingLimits } from '../../../../../core/events/scheduling/handling-limits.ts';
import { type AttemptEnd, attemptFailure, isSuspect } from '../../../../../core/events/scheduling/task-retry.ts';
import type { StoredTask } from '../../../../../core/events/tasks/task-record.ts';
import { messageOf } from '../../../../../core/kit/errors.ts';
import type { StartTask, TaskCommand, TaskMessage } from './task-calls.ts';

interface TaskThread {
  post(message: TaskMessage): void;
}

interface SentTasksOptions {
  /** How many keys may have calls running. */
  readonly slots: number;
  readonly limits: HandlingLimits;
  /** Whether the handler runs on the main thread, where closing the runner does not end its calls. */
  readonly isInline: boolean;
  /** The key's thread; null if that takes no work now. */
  readonly threadOf: (key: string) => TaskThread | null;
  readonly contextsOf: ((event: CloudEvent) => readonly unknown[]) | undefined;
  /** Ends a call that has not reached its thread. */
  readonly onUnsent: (callId: number, end: AttemptEnd) => void;
}

/**
 * What else may have ended a thread.
 * - `events`, `suspect`: events were running, or one that has been there before.
 * - `known`: the cause was no task.
 * - `load`: the handler did not load, which fails each task.
 */
export type OtherCause = 'none' | 'events' | 'suspect' | 'known' | 'load';

export class SentTasks {
  readonly options: SentTasksOptions;
  onEnd: (callId: number, end: AttemptEnd) => void = () => {};
  readonly #calls = new Map<number, { readonly thread: TaskThread; readonly isSuspect: boolean }>();
  readonly #unsent = new Map<TaskThread, TaskCommand[]>();

  constructor(options: SentTasksOptions) {
    this.options = options;
  }

  get size(): number {
    return this.#calls.size;
  }

  /** @param event  has the task's trace @returns false if the key's thread takes no work now */
  start(message: StartTask & { readonly task: StoredTask }, event: () => CloudEvent): boolean {
    const { threadOf, contextsOf } = this.options;
    const thread = threadOf(message.task.key);
    if (thread === null) return false;
    this.#calls.set(message.callId, { thread, isSuspect: isSuspect(message.task) });
    const { id, name, key, attempt, data, timeoutMs } = message.task;
    this.#post(thread, {
      contexts: contextsOf?.(event()),
      ...message,
      task: { id, name, key, attempt, data, timeoutMs },
    });
    return true;
  }

  abort(callId: number, reason: string): void {
    const call = this.#calls.get(callId);
    if (call !== undefined) this.#post(call.thread, { type: 'abort task', callId, reason });
  }

  /** The tasks of one commit share a message, which costs more than a short task. */
  #post(thread: TaskThread, command: TaskCommand): void {
    if (this.options.isInline) return thread.post(command);
    const unsent = this.#unsent.get(thread) ?? [];
    if (unsent.push(command) > 1) return;
    this.#unsent.set(thread, unsent);
    queueMicrotask(() => {
      this.#unsent.delete(thread);
      this.#send(thread, unsent);
    });
  }

  /** A plugin's call context may not be cloneable. Only its own task fails then. */
  #send(thread: TaskThread, commands: readonly TaskCommand[]): void {
    const only = commands.length === 1 ? commands[0] : undefined;
    try {
      thread.post(only ?? { type: 'tasks', commands });
    } catch (error) {
      if (only === undefined) for (const command of commands) this.#send(thread, [command]);
      else this.options.onUnsent(only.callId, attemptFailure('unsendable', messageOf(error)));
    }
  }

  end(callId: number, end: AttemptEnd): void {
    if (this.#calls.delete(callId)) this.onEnd(callId, end);
  }

  /** @returns whether one of its tasks may have been the cause */
  onThreadEnd(thread: TaskThread | null, message: string, other: OtherCause): boolean {
    const calls = [...this.#calls].filter(([, call]) => call.thread === thread);
    for (const [callId, call] of calls) {
      const isOnly = calls.length === 1 && (other === 'none' || (other === 'events' && call.isSuspect));
      const isCause = isOnly || other === 'load';
      this.end(callId, other === 'known' ? { type: 'interrupted' } : { type: 'crashed', message, isCause });
    }
    return calls.length > 0 && other !== 'known' && other !== 'load';
  }
}
