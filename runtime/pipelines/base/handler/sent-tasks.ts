/** The calls of `runTask` that the main thread has sent to a handler's threads. Each comes back once, also if its thread ends. */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { HandlingLimits } from '../../../../core/events/scheduling/handling-limits.ts';
import type { BusyTime } from '../../../../core/events/scheduling/slot-wait.ts';
import { type AttemptEnd, attemptFailure, isSuspect, UNBEGUN } from '../../../../core/events/scheduling/task-retry.ts';
import type { AttemptSettings, StoredTask } from '../../../../core/events/tasks/task-record.ts';
import type { AttemptInfo } from '../../../../core/hooks/attempts.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { TransientMap } from '../../../../core/kit/transient-map.ts';
import type { CallNotes } from './call-watch.ts';
import { isAfter, type SharedTable } from './shared-table.ts';
import type { StartTask, TaskCommand, TaskMessage } from './task-calls.ts';

interface TaskThread {
  post(message: TaskMessage): void;
}

/** Stands for one thread, from its start to its end. */
interface SharesTable {
  readonly table: SharedTable;
}

export interface TaskPlace {
  readonly thread: TaskThread;
  readonly sent: SharesTable;
}

interface SentTasksOptions {
  /** How many keys may have calls running. */
  readonly slots: number;
  readonly limits: HandlingLimits;
  /** Whether the handler runs on the main thread, where closing the runner does not end its calls. */
  readonly isInline: boolean;
  /** See `HandlerHost`. */
  readonly taskTime?: () => BusyTime | undefined;
  /** The thread for a task of the key; null if none takes it now. */
  readonly placeOf: (key: string, record: string | null) => TaskPlace | null;
  /** Why no thread can take any task; null if one can. */
  readonly threadProblem: () => string | null;
  readonly contextsOf: ((event: CloudEvent) => readonly unknown[]) | undefined;
  readonly attemptContextsOf?: ((attempt: AttemptInfo) => readonly unknown[]) | undefined;
  /** Ends a call that has not reached its thread. */
  readonly onUnsent: (callId: number, end: AttemptEnd) => void;
}

/**
 * What else may have ended a thread.
 * - `events`, `suspect`: events were running, or one that has been there before.
 * - `known`: the cause was no task.
 * - `report`: a report of the thread cannot be read, which fails each task.
 */
export type OtherCause = 'none' | 'events' | 'suspect' | 'known' | 'report';

type Start = StartTask & { readonly task: StoredTask };

interface SentCall {
  readonly message: StartTask;
  readonly isSuspect: boolean;
  /** Null: it was taken back, and waits for another thread. */
  place: TaskPlace | null;
  ticket: number;
  isAborted: boolean;
  adopted?: AttemptSettings;
}

/** What one thread has been sent. */
interface ThreadCalls {
  /** The number of calls, by key. */
  readonly keys: Map<string, number>;
  lastTicket: number;
}

export class SentTasks {
  readonly options: SentTasksOptions;
  onEnd: (callId: number, end: AttemptEnd, notes?: CallNotes) => void = () => {};
  /** A thread takes the call. @returns null unless its attempt is watched */
  onStart: (callId: number, task: StoredTask) => AttemptInfo | null = () => null;
  /** Whether no later result has changed the key's record, committed or not. */
  isLatest: (key: string, record: string | null) => boolean = () => false;
  readonly #calls = new TransientMap<number, SentCall>();
  readonly #recalled = new Set<SentCall>();
  readonly #threads = new WeakMap<SharesTable, ThreadCalls>();
  readonly #unsent = new Map<TaskThread, TaskCommand[]>();

  constructor(options: SentTasksOptions) {
    this.options = options;
  }

  get size(): number {
    return this.#calls.size;
  }

  /** @param event  has the task's trace @returns false if no thread takes it now */
  start(given: Start, event: () => CloudEvent): boolean {
    const { placeOf, contextsOf } = this.options;
    this.sendRecalled();
    const place = placeOf(given.task.key, given.record);
    if (place === null) return false;
    const { id, name, key, attempt, data, timeoutMs, retry } = given.task;
    const { type, callId, record, resumed, trip, hasWritten } = given;
    const task = { id, name, key, attempt, data, timeoutMs, retry };
    // `#place` copies it with its ticket. A copy that adds no field keeps its shape, which is cheaper.
    const message = {
      type,
      callId,
      task,
      record,
      resumed,
      trip,
      hasWritten,
      contexts: contextsOf?.(event()),
      ticket: 0,
    };
    const watched = this.onStart(callId, given.task);
    if (watched !== null) Object.assign(message, { attemptContexts: this.options.attemptContextsOf?.(watched) ?? [] });
    const call = { message, isSuspect: isSuspect(given.task), place: null, ticket: 0, isAborted: false };
    this.#calls.set(callId, call);
    this.#place(call, place);
    return true;
  }

  abort(callId: number, reason: string): void {
    const call = this.#calls.get(callId);
    if (call === undefined) return;
    call.isAborted = true;
    if (call.place !== null) this.#post(call.place.thread, { type: 'abort task', callId, reason });
    else queueMicrotask(() => this.sendRecalled());
  }

  /** The call runs with other settings than those of its stored task. */
  onAdopted(callId: number, settings: AttemptSettings): void {
    const call = this.#calls.get(callId);
    if (call !== undefined) call.adopted = settings;
  }

  keysOn(sent: SharesTable): ReadonlyMap<string, number> {
    return this.#callsOn(sent).keys;
  }

  hasUnstarted(sent: SharesTable): boolean {
    const { keys, lastTicket } = this.#callsOn(sent);
    return keys.size > 0 && isAfter(lastTicket, sent.table.taskGate);
  }

  /** Takes back the calls that the thread has not started. `sendRecalled` sends them again. */
  recall(sent: SharesTable): void {
    const gate = sent.table.recallTasks(this.#callsOn(sent).lastTicket);
    for (const call of this.#calls.values()) {
      if (call.place?.sent !== sent || !isAfter(call.ticket, gate)) continue;
      this.#unplace(call);
      this.#recalled.add(call);
    }
  }

  /** Takes back these keys' calls that no thread has started, for good. Aborted ones end as usual. @returns the ids of the others */
  withdraw(matches: (key: string) => boolean): readonly number[] {
    for (const { place, ticket, message } of this.#calls.values())
      if (place && matches(message.task.key) && isAfter(ticket, place.sent.table.taskGate)) this.recall(place.sent);
    const calls = [...this.#recalled].filter(({ isAborted, message }) => !isAborted && matches(message.task.key));
    for (const call of calls) {
      this.#recalled.delete(call);
      this.#calls.delete(call.message.callId);
    }
    this.sendRecalled();
    return calls.map(({ message }) => message.callId);
  }

  /** They go before new calls. */
  sendRecalled(): void {
    for (const call of this.#recalled) {
      const { callId, task, record } = call.message;
      const place = call.isAborted ? null : this.options.placeOf(task.key, record);
      if (place === null && !call.isAborted) continue;
      this.#recalled.delete(call);
      if (place !== null) this.#place(call, place);
      else queueMicrotask(() => this.options.onUnsent(callId, UNBEGUN));
    }
  }

  #callsOn(sent: SharesTable): ThreadCalls {
    const calls = this.#threads.get(sent) ?? { keys: new Map(), lastTicket: 0 };
    this.#threads.set(sent, calls);
    return calls;
  }

  #place(call: SentCall, place: TaskPlace): void {
    const calls = this.#callsOn(place.sent);
    const { key } = call.message.task;
    calls.keys.set(key, (calls.keys.get(key) ?? 0) + 1);
    calls.lastTicket = (calls.lastTicket + 1) | 0;
    call.place = place;
    call.ticket = calls.lastTicket;
    this.#post(place.thread, { ...call.message, ticket: call.ticket });
  }

  #unplace(call: SentCall): void {
    if (call.place === null) return;
    const { keys } = this.#callsOn(call.place.sent);
    const { key } = call.message.task;
    const left = (keys.get(key) ?? 1) - 1;
    if (left === 0) keys.delete(key);
    else keys.set(key, left);
    call.place = null;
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

  end(callId: number, end: AttemptEnd, notes?: CallNotes): void {
    const call = this.#calls.get(callId);
    if (call === undefined) return;
    this.#calls.delete(callId);
    this.#recalled.delete(call);
    this.#unplace(call);
    this.onEnd(callId, call.adopted ? { ...end, adopted: call.adopted } : end, notes);
  }

  /** The longest timeout among the tasks that may be blocking the thread. Infinity: the handler's applies. */
  blockerTimeoutMs(sent: SharesTable): number {
    const timeouts = this.#sentTo(sent)
      .filter((call) => mayBlock(call, sent.table))
      .map(({ message, adopted }) => (adopted ?? message.task).timeoutMs ?? Infinity);
    return timeouts.length === 0 ? Infinity : timeouts.reduce((a, b) => Math.max(a, b));
  }

  /** A blocked thread has ended. The tasks that cannot have blocked it run again, without blame. */
  excuseBystanders(sent: SharesTable): void {
    // If no task has begun, something else blocks the thread, and may do so each time. Its tasks must not be sent again forever.
    if (!this.#sentTo(sent).some((call) => mayBlock(call, sent.table))) return;
    this.recall(sent);
    for (const call of this.#sentTo(sent))
      if (!mayBlock(call, sent.table)) this.end(call.message.callId, { type: 'interrupted' });
  }

  #sentTo(sent: SharesTable): SentCall[] {
    return [...this.#calls.values()].filter(({ place }) => place?.sent === sent);
  }

  /** @returns whether one of its tasks may have been the cause */
  onThreadEnd(thread: TaskThread | null, message: string, other: OtherCause): boolean {
    const calls = [...this.#calls.entries()].filter(([, call]) => call.place?.thread === thread);
    for (const [callId, call] of calls) {
      const isOnly = calls.length === 1 && (other === 'none' || (other === 'events' && call.isSuspect));
      const isCause = isOnly || other === 'report';
      this.end(callId, other === 'known' ? { type: 'interrupted' } : { type: 'crashed', message, isCause });
    }
    return calls.length > 0 && other !== 'known' && other !== 'report';
  }
}

/** Once a task has waited, we cannot see when it continues. So any task that has begun may block, unless one is known to. */
function mayBlock({ ticket }: SentCall, { callingTicket, taskGate }: SharedTable): boolean {
  return callingTicket === null ? !isAfter(ticket, taskGate) : ticket === callingTicket;
}
