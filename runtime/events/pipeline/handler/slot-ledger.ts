/**
 * The main thread's account of one handler thread: the runs that it has, and the outcomes that its reports, or its end, mean.
 */

import type { Attempt } from '../../../../core/events/scheduling/attempt.ts';
import type { Run } from './handler-runner.ts';
import type { Outcome } from './outcome.ts';
import { type RunsMessage, SlotBoard, type SlotEntry } from './slot-board.ts';

/** Why a thread has ended. */
export interface ThreadEnd {
  readonly message: string;
  /** Which events fail: those that were running, all that it had, or none. The others run again as the same attempt. */
  readonly blames: 'running' | 'all' | 'nobody';
}

interface OpenRun extends Run {
  readonly ticket: number;
  /** How many of its attempts have come back. */
  back: number;
  /** Ends the wait for a call that timed out. */
  release: (() => void) | null;
}

const TICKET_MAX = 2 ** 30;

export class SlotLedger {
  readonly board: SlotBoard;
  readonly #runs: (OpenRun | null)[] = [];
  readonly #freeCells: number[] = [];
  readonly #cellsMax: number;
  #unsent: number[] = [];
  #ticket = 0;
  /** Runs that have a cell, and their events that have not come back. */
  runs = 0;
  events = 0;
  /** Its one run must have the thread to itself. */
  isExclusive = false;

  constructor(cellsMax: number) {
    this.#cellsMax = cellsMax;
    this.board = SlotBoard.withCells(cellsMax);
  }

  get isFull(): boolean {
    return this.runs === this.#cellsMax || this.isExclusive;
  }

  add({ attempts, record }: Run): void {
    const cell = this.#freeCells.pop() ?? this.#runs.length;
    this.#ticket = (this.#ticket % TICKET_MAX) + 1;
    this.#runs[cell] = { attempts, record, ticket: this.#ticket, back: 0, release: null };
    this.board.open(cell, this.#ticket);
    this.#unsent.push(cell);
    this.runs += 1;
    this.events += attempts.length;
  }

  /** The cells of the runs that were added since the last call. */
  takeUnsent(): readonly number[] {
    const cells = this.#unsent;
    if (cells.length > 0) this.#unsent = [];
    return cells;
  }

  messageOf(cells: readonly number[], has: { readonly state: boolean }): RunsMessage {
    const message: RunsMessage = { type: 'runs', runs: [], deliveries: [], records: [] };
    for (const cell of cells) {
      const run = this.#runs[cell];
      if (run === null || run === undefined) continue;
      message.runs.push(cell, run.ticket, run.attempts.length, run.attempts[0]?.number ?? 1);
      for (const { delivery } of run.attempts) message.deliveries.push(delivery);
      if (has.state) message.records.push(run.record);
    }
    return message;
  }

  /** Takes back a run that never reached the thread. */
  withdraw(cell: number): readonly Attempt[] {
    const run = this.#runs[cell];
    return run === null || run === undefined ? [] : this.#take(cell, run, run.attempts.length);
  }

  read(entries: readonly SlotEntry[], unit: 'event' | 'batch'): Outcome[] {
    const outcomes: Outcome[] = [];
    let plain: Attempt[] | null = null;
    for (const entry of entries) {
      const cell = typeof entry === 'number' ? entry : entry.cell;
      const run = this.#runs[cell];
      if (run === null || run === undefined) continue;
      const count = unit === 'batch' ? run.attempts.length : 1;
      if (typeof entry !== 'number') {
        plain = null;
        this.#readEntry(entry, { run, count }, outcomes);
        continue;
      }
      if (plain === null) {
        plain = [];
        outcomes.push({ status: 'plain', attempts: plain });
      }
      this.#take(cell, run, count, plain);
    }
    return outcomes;
  }

  /** @param how  `cut`: runs that have started end with their present event, too */
  recall(how: 'unstarted' | 'cut'): Outcome[] {
    const attempts: Attempt[] = [];
    for (const [cell, run] of this.#open()) {
      if (this.board.recall(cell, run.ticket)) this.#take(cell, run, run.attempts.length, attempts);
      else if (how === 'cut') this.board.cut(cell);
    }
    return attempts.length === 0 ? [] : [{ status: 'returned', attempts }];
  }

  cellsOf(matches: (attempt: Attempt) => boolean): readonly number[] {
    return this.#open().flatMap(([cell, { attempts }]) => (attempts.some(matches) ? cell : []));
  }

  /** The outcomes of everything that the thread had when it ended. Its last reports have been read. */
  end({ message, blames }: ThreadEnd, unit: 'event' | 'batch'): Outcome[] {
    const [plain, failed, returned]: [Attempt[], Attempt[], Attempt[]] = [[], [], []];
    const { calling } = this.board;
    for (const [cell, run] of this.#open()) {
      run.release?.();
      const count = unit === 'batch' ? run.attempts.length : 1;
      const progress = this.board.progress(cell);
      this.#take(cell, run, Math.max(0, progress.plain * count - run.back), plain);
      const isRunning = progress.started > progress.finished && (calling < 0 || calling === cell);
      const suspect = blames === 'all' ? run.back : blames === 'running' && isRunning ? progress.finished : -1;
      const attempt = run.attempts[suspect];
      // Running alone, it cannot fail other events. If earlier results were lost, it cannot fail yet either.
      if (attempt !== undefined && blames === 'running') attempt.isAlone = true;
      if (suspect === run.back) this.#take(cell, run, count, failed);
      this.#take(cell, run, run.attempts.length, returned);
    }
    const outcomes: Outcome[] = [
      { status: 'plain', attempts: plain },
      { status: 'failed', attempts: failed, failure: { message, retryable: true } },
      { status: 'returned', attempts: returned },
    ];
    return outcomes.filter(({ attempts }) => attempts.length > 0);
  }

  #readEntry(
    entry: Exclude<SlotEntry, number>,
    { run, count }: { readonly run: OpenRun; readonly count: number },
    outcomes: Outcome[],
  ): void {
    const { cell } = entry;
    if (entry.type === 'done') {
      const attempts = this.#take(cell, run, count);
      return void outcomes.push({ status: 'done', attempts, result: entry.result, record: entry.record });
    }
    if (entry.type === 'released') {
      run.release?.();
      run.release = null;
    } else if (entry.type === 'failed') {
      const lingering = entry.lingers ? { lingering: new Promise<void>((resolve) => (run.release = resolve)) } : {};
      outcomes.push({ status: 'failed', attempts: this.#take(cell, run, count), failure: entry.failure, ...lingering });
    }
    const attempts = this.#take(cell, run, run.attempts.length);
    if (attempts.length > 0) outcomes.push({ status: 'returned', attempts });
  }

  /** Moves the run's next attempts to `taken`, and frees its cell after the last. */
  #take(cell: number, run: OpenRun, count: number, taken: Attempt[] = []): Attempt[] {
    for (let left = count; left > 0; left -= 1) {
      const attempt = run.attempts[run.back];
      if (attempt === undefined) break;
      taken.push(attempt);
      run.back += 1;
      this.events -= 1;
    }
    if (run.back === run.attempts.length && run.release === null && this.#runs[cell] === run) {
      this.#runs[cell] = null;
      this.#freeCells.push(cell);
      this.runs -= 1;
      this.isExclusive = false;
    }
    return taken;
  }

  #open(): readonly (readonly [cell: number, run: OpenRun])[] {
    return this.#runs.flatMap((run, cell) => (run === null ? [] : [[cell, run] as const]));
  }
}
