/**
 * What a handler's thread and the main thread tell each other: messages, and a table in shared memory.
 *
 * Each run that a thread has been given has a row in the table. The main thread can take a run back through its row without
 * asking, even from a thread that is blocked. And when a thread dies, the rows say which events were running, and which had
 * finished without an effect. The row's gate decides which thread owns a run, using compare-and-exchange:
 *
 *     runId ───the thread starts it──▶ -runId ──recalled──▶ 0: the thread returns the rest
 *        └──recalled──▶ 0: the thread skips it
 *
 * Tasks start in the order of their tickets, so they share one gate: the last ticket that was started or recalled.
 */

import type { Delivery, EmittedEvent, HandlerResult } from '../../../../core/events/contracts.ts';
import type { PackedRecords } from '../../../../core/events/envelope/carried-record.ts';
import type { Failure } from '../../../../core/events/results/failure.ts';
import type { WatchedCalls } from './call-watch.ts';
import type { DataTexts, FlatDeliveries } from './flat-deliveries.ts';
import type { MainRequest, MainResponse } from './main-calls.ts';
import type { TaskMessage } from './task-calls.ts';

/** Runs for a thread. Flat lists, because cloning an object for each run costs as much as handling its event. */
export interface RunsMessage {
  readonly type: 'runs';
  /** For each run: its row, its runId, how many deliveries it has, and the attempt of the first. */
  readonly runs: number[];
  readonly deliveries: Delivery[];
  /** For each run; empty for a handler without state. */
  readonly records: (string | null)[];
  /** For each delivery: its values of the hook `callContext`. Absent: no plugin taps it. */
  contexts?: (readonly unknown[])[];
  /** The thread should report its calls as `watched`. */
  isWatched?: true;
  /** Between threads: the Kafka records that the events carry. */
  readonly carried?: PackedRecords;
  /** Between threads: takes the place of `deliveries`, unless it is null. */
  readonly flat?: FlatDeliveries | null;
  readonly texts?: DataTexts;
}

export type SlotMessage =
  | RunsMessage
  | MainResponse
  | TaskMessage
  /** Only changes the thread's pulse, as every message does. */
  | { readonly type: 'ping' }
  | { readonly type: 'concurrency'; readonly concurrency: number }
  /** Each call is a row, and the index of an event in its run. */
  | { readonly type: 'abort'; readonly calls: readonly (readonly [number, number])[]; readonly reason: string };

/** What became of the next event of a row's run, or of its batch. A bare row: it succeeded without an effect. */
export type SlotEntry =
  | number
  | {
      readonly type: 'done';
      readonly row: number;
      readonly result: HandlerResult;
      readonly record?: string | null | undefined;
      readonly isHandled?: boolean;
    }
  /** The rest of the run is returned. @param lingers  the call still runs, and keeps its row until it is `released` */
  | { readonly type: 'failed'; readonly row: number; readonly failure: Failure; readonly lingers: boolean }
  /** `aborted`: the call has ended after its signal was aborted, so its result is left out. */
  | { readonly type: 'returned' | 'aborted' | 'released'; readonly row: number };

export interface SlotReport {
  readonly entries: readonly SlotEntry[];
  readonly requests?: readonly MainRequest[] | undefined;
  watched?: WatchedCalls;
  readonly calls: number;
  readonly totalMs: number;
  readonly waitedMs: number;
  /** About results that are partly ignored, by kind. */
  readonly warnings?: Readonly<Record<string, string>> | undefined;
}

/** The events that the results of a report emit, in order. */
export function emittedIn({ entries }: SlotReport): readonly EmittedEvent[] {
  const emitted: EmittedEvent[] = [];
  for (const entry of entries) {
    if (typeof entry !== 'number' && entry.type === 'done')
      for (const one of entry.result.events ?? []) emitted.push(one);
  }
  return emitted;
}

const [PULSE, CALLING, CALLING_TICKET, TASK_GATE, HEAD] = [0, 1, 2, 3, 4];
/** `CALLING` holds this, a row plus one, or 0. */
const A_TASK = -1;
const [GATE, STARTED, FINISHED, PLAIN, ROW] = [0, 1, 2, 3, 4];

/** Compares tickets, which wrap around in 32 bits. */
export function isAfter(ticket: number, other: number): boolean {
  return ((ticket - other) | 0) > 0;
}

export class SharedTable {
  readonly memory: Int32Array;

  constructor(memory: Int32Array) {
    this.memory = memory;
  }

  static withRows(count: number): SharedTable {
    return new SharedTable(new Int32Array(new SharedArrayBuffer((HEAD + count * ROW) * Int32Array.BYTES_PER_ELEMENT)));
  }

  /** Changes when the thread reads a message or begins a call. */
  get pulse(): number {
    return Atomics.load(this.memory, PULSE);
  }

  /** The row whose handler is on the thread's stack; -1: none is known to be. */
  get calling(): number {
    return Math.max(0, Atomics.load(this.memory, CALLING)) - 1;
  }

  /** The ticket of the task that has begun, and has not yet let the event loop turn. Null without such a task. */
  get callingTicket(): number | null {
    return Atomics.load(this.memory, CALLING) === A_TASK ? Atomics.load(this.memory, CALLING_TICKET) : null;
  }

  /** Called before the run is posted, so the thread finds the row ready. */
  open(row: number, runId: number): void {
    const at = HEAD + row * ROW;
    this.memory[at + STARTED] = this.memory[at + FINISHED] = this.memory[at + PLAIN] = 0;
    Atomics.store(this.memory, at + GATE, runId);
  }

  /** @returns whether the run had not started: it is the main thread's again */
  recall(row: number, runId: number): boolean {
    return Atomics.compareExchange(this.memory, HEAD + row * ROW + GATE, runId, 0) === runId;
  }

  isWaiting(row: number, runId: number): boolean {
    return Atomics.load(this.memory, HEAD + row * ROW + GATE) === runId;
  }

  get taskGate(): number {
    return Atomics.load(this.memory, TASK_GATE);
  }

  /** @param ticket  the last one that the thread was sent @returns the gate before: later tasks are the main thread's again */
  recallTasks(ticket: number): number {
    return Atomics.exchange(this.memory, TASK_GATE, ticket);
  }

  /** @returns whether the task is the thread's */
  claimTask(ticket: number): boolean {
    const gate = this.taskGate;
    return isAfter(ticket, gate) && Atomics.compareExchange(this.memory, TASK_GATE, gate, ticket) === gate;
  }

  /** The run's current event is its last. */
  cut(row: number): void {
    Atomics.store(this.memory, HEAD + row * ROW + GATE, 0);
  }

  /** How many of a run's events have started, have finished, and need no report. Exact once the thread has exited. */
  progress(row: number): { readonly started: number; readonly finished: number; readonly plain: number } {
    const [, started = 0, finished = 0, plain = 0] = this.memory.subarray(HEAD + row * ROW);
    return { started, finished, plain };
  }

  /** @returns whether the run is the thread's */
  claim(row: number, runId: number): boolean {
    return Atomics.compareExchange(this.memory, HEAD + row * ROW + GATE, runId, -runId) === runId;
  }

  isCut(row: number): boolean {
    return Atomics.load(this.memory, HEAD + row * ROW + GATE) === 0;
  }

  beat(): void {
    Atomics.add(this.memory, PULSE, 1);
  }

  /** Only the thread writes these numbers, and they are read when it is blocked or gone, so they need no barrier. */
  enter(row: number, started: number): void {
    this.memory[HEAD + row * ROW + STARTED] = started;
    this.memory[CALLING] = row + 1;
    this.beat();
  }

  enterTask(ticket: number): void {
    this.memory[CALLING_TICKET] = ticket;
    this.memory[CALLING] = A_TASK;
  }

  leave(): void {
    this.memory[CALLING] = 0;
  }

  finish(row: number, finished: number, plain: number): void {
    this.memory[HEAD + row * ROW + FINISHED] = finished;
    this.memory[HEAD + row * ROW + PLAIN] = plain;
  }
}
