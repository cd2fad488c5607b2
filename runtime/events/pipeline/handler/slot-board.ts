/**
 * What a handler's thread and the main thread tell each other: messages, and a board in shared memory.
 *
 * Each run that a thread has been given has a cell on the board. The main thread can take a run back through its cell without
 * asking, even from a thread that is blocked. And when a thread dies, the cells say which events were running, and which had
 * finished without an effect. The cell's gate decides who has a run, by compare-and-exchange:
 *
 *     ticket ──the thread starts it──▶ -ticket ──recalled──▶ 0: the thread returns the rest
 *        └──recalled──▶ 0: the thread skips it
 */

import type { Delivery, EmittedEvent, HandlerResult } from '../../../../core/events/contracts.ts';
import type { PackedRecords } from '../../../../core/events/envelope/carried-record.ts';
import type { Failure } from '../../../../core/events/results/failure.ts';
import type { FlatDeliveries } from './flat-deliveries.ts';

/** Runs for a thread. Flat lists, because cloning an object for each run costs as much as handling its event. */
export interface RunsMessage {
  readonly type: 'runs';
  /** For each run: its cell, its ticket, how many deliveries it has, and the attempt of the first. */
  readonly runs: number[];
  readonly deliveries: Delivery[];
  /** For each run; empty for a handler without state. */
  readonly records: (string | null)[];
  /** For each delivery: its values of the hook `callContext`. Absent: no plugin taps it. */
  contexts?: (readonly unknown[])[];
  /** Between threads: the Kafka records that the events carry. */
  readonly carried?: PackedRecords;
  /** Between threads: takes the place of `deliveries`, unless it is null. */
  readonly flat?: FlatDeliveries | null;
}

export type SlotMessage =
  | RunsMessage
  | { readonly type: 'abort'; readonly cells: readonly number[]; readonly reason: string };

/** What became of the next event of a cell's run, or of its batch. A bare cell: it succeeded without an effect. */
export type SlotEntry =
  | number
  | {
      readonly type: 'done';
      readonly cell: number;
      readonly result: HandlerResult;
      readonly record?: string | null | undefined;
    }
  /** The rest of the run is returned. @param lingers  the call still runs, and keeps its cell until it is `released` */
  | { readonly type: 'failed'; readonly cell: number; readonly failure: Failure; readonly lingers: boolean }
  | { readonly type: 'returned' | 'released'; readonly cell: number };

export interface SlotReport {
  readonly entries: readonly SlotEntry[];
  readonly calls: number;
  readonly totalMs: number;
  readonly waitedMs: number;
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

const [PULSE, CALLING, HEAD] = [0, 1, 2];
const [GATE, STARTED, FINISHED, PLAIN, CELL] = [0, 1, 2, 3, 4];

export class SlotBoard {
  readonly memory: Int32Array;

  constructor(memory: Int32Array) {
    this.memory = memory;
  }

  static withCells(count: number): SlotBoard {
    return new SlotBoard(new Int32Array(new SharedArrayBuffer((HEAD + count * CELL) * Int32Array.BYTES_PER_ELEMENT)));
  }

  /** Changes while the thread's event loop turns. */
  get pulse(): number {
    return Atomics.load(this.memory, PULSE);
  }

  /** The cell whose handler is on the thread's stack; -1: none is known to be. */
  get calling(): number {
    return Atomics.load(this.memory, CALLING) - 1;
  }

  /** Called before the run is posted, so the thread finds the cell ready. */
  open(cell: number, ticket: number): void {
    const at = HEAD + cell * CELL;
    this.memory[at + STARTED] = this.memory[at + FINISHED] = this.memory[at + PLAIN] = 0;
    Atomics.store(this.memory, at + GATE, ticket);
  }

  /** @returns whether the run had not started: it is the main thread's again */
  recall(cell: number, ticket: number): boolean {
    return Atomics.compareExchange(this.memory, HEAD + cell * CELL + GATE, ticket, 0) === ticket;
  }

  /** The run's present event is its last. */
  cut(cell: number): void {
    Atomics.store(this.memory, HEAD + cell * CELL + GATE, 0);
  }

  /** How many of a run's events have started, have finished, and need no report. Exact once the thread has exited. */
  progress(cell: number): { readonly started: number; readonly finished: number; readonly plain: number } {
    const [, started = 0, finished = 0, plain = 0] = this.memory.subarray(HEAD + cell * CELL);
    return { started, finished, plain };
  }

  /** @returns whether the run is the thread's */
  claim(cell: number, ticket: number): boolean {
    return Atomics.compareExchange(this.memory, HEAD + cell * CELL + GATE, ticket, -ticket) === ticket;
  }

  isCut(cell: number): boolean {
    return Atomics.load(this.memory, HEAD + cell * CELL + GATE) === 0;
  }

  beat(): void {
    Atomics.add(this.memory, PULSE, 1);
  }

  /** Only the thread writes these numbers, and they are read when it is blocked or gone, so they need no barrier. */
  enter(cell: number, started: number): void {
    this.memory[HEAD + cell * CELL + STARTED] = started;
    this.memory[CALLING] = cell + 1;
    this.beat();
  }

  leave(): void {
    this.memory[CALLING] = 0;
  }

  finish(cell: number, finished: number, plain: number): void {
    this.memory[HEAD + cell * CELL + FINISHED] = finished;
    this.memory[HEAD + cell * CELL + PLAIN] = plain;
  }
}
