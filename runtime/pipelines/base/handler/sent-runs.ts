/**
 * The runs that the main thread has sent to one handler thread, and the outcomes that its reports, or its end, mean.
 */

import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import { failedDelivery } from './call-handler.ts';
import type { Run } from './handler-runner.ts';
import type { Outcome } from './outcome.ts';
import type { OtherCause } from './sent-tasks.ts';
import { type RunsMessage, SharedTable, type SlotEntry } from './shared-table.ts';

/** Why a thread has ended. */
export interface ThreadEnd {
  readonly message: string;
  /** Which events fail: those that were running, all that it had, or none. The others run again as the same attempt. */
  readonly blames: 'running' | 'all' | 'nobody';
  /** We have ended it because a call blocked it, so work that had not begun cannot be the cause. */
  readonly isBlocked?: true;
  /** It could not import the handler, and the next thread tries another order of imports. */
  readonly isImportRetry?: true;
  /** It ended before it had its handler, so none of its work has begun. */
  readonly isUnloaded?: true;
}

interface OpenRun extends Run {
  readonly key: string;
  readonly runId: number;
  /** How many of its events have come back. */
  back: number;
  /** Ends the wait for a call that timed out. */
  release: (() => void) | null;
}

const RUN_ID_MAX = 2 ** 30;

export class SentRuns {
  readonly table: SharedTable;
  /** The keys of its runs. Null: they are not tracked. */
  readonly keys: Set<string> | null;
  readonly #runs: (OpenRun | null)[] = [];
  readonly #freeRows: number[] = [];
  readonly #rowsMax: number;
  #unsent: number[] = [];
  #runId = 0;
  /** Runs that have a row, and their events that have not come back. */
  runs = 0;
  eventCount = 0;
  /** After a change of `concurrency`: so many of its runs have started, even if it has fewer slots now. */
  started = 0;
  /** Its one run must have the thread to itself. */
  isExclusive = false;

  constructor(rowsMax: number, keys: Set<string> | null) {
    this.keys = keys;
    this.#rowsMax = rowsMax;
    this.table = SharedTable.withRows(rowsMax);
  }

  get isFull(): boolean {
    return this.runs === this.#rowsMax || this.isExclusive;
  }

  get hasUnstarted(): boolean {
    return this.runs > 0 && this.#runs.some((run, row) => run !== null && this.table.isWaiting(row, run.runId));
  }

  /** Whether an event's call may be what blocks the thread. One that has timed out counts until it is released. */
  get mayBlock(): boolean {
    if (this.table.callingTicket !== null) return false;
    return this.#open().some(([row, { release }]) => {
      const { started, finished } = this.table.progress(row);
      return started > finished || release !== null;
    });
  }

  add({ events, record, ended }: Run): void {
    const key = events[0]?.delivery.key ?? '';
    this.keys?.add(key);
    const row = this.#freeRows.pop() ?? this.#runs.length;
    this.#runId = (this.#runId % RUN_ID_MAX) + 1;
    this.#runs[row] = { events, record, ended, key, runId: this.#runId, back: 0, release: null };
    this.table.open(row, this.#runId);
    this.#unsent.push(row);
    this.runs += 1;
    this.eventCount += events.length;
  }

  /** The rows of the runs that were added since the last call. */
  takeUnsent(): readonly number[] {
    const rows = this.#unsent;
    if (rows.length > 0) this.#unsent = [];
    return rows;
  }

  messageOf(rows: readonly number[], has: { readonly state: boolean }): RunsMessage {
    const message: RunsMessage = { type: 'runs', runs: [], deliveries: [], records: [] };
    for (const row of rows) {
      const run = this.#runs[row];
      if (run === null || run === undefined) continue;
      message.runs.push(row, run.runId, run.events.length, run.events[0]?.attempt ?? 1);
      for (const { delivery: own, givenUp } of run.events) {
        const delivery = run.ended ? Object.assign({ ended: run.ended }, own) : own;
        message.deliveries.push(givenUp === null ? delivery : failedDelivery(delivery, givenUp));
      }
      if (has.state) message.records.push(run.record);
    }
    return message;
  }

  /** Takes back a run that never reached the thread. */
  withdraw(row: number): readonly PendingEvent[] {
    const run = this.#runs[row];
    return run === null || run === undefined ? [] : this.#take(row, run, run.events.length);
  }

  /** @param onEntry  gets each event that an entry is about, with that entry's index */
  read(
    entries: readonly SlotEntry[],
    unit: 'event' | 'batch',
    onEntry?: (event: PendingEvent, at: number) => void,
  ): Outcome[] {
    const outcomes: Outcome[] = [];
    let plain: PendingEvent[] | null = null;
    let at = -1;
    for (const entry of entries) {
      at += 1;
      const row = typeof entry === 'number' ? entry : entry.row;
      const run = this.#runs[row];
      if (run === null || run === undefined) continue;
      const count = unit === 'batch' ? run.events.length : 1;
      if (onEntry) for (const event of run.events.slice(run.back, run.back + count)) onEntry(event, at);
      if (typeof entry !== 'number') {
        plain = null;
        this.#readEntry(entry, { run, count }, outcomes);
        continue;
      }
      if (plain === null) {
        plain = [];
        outcomes.push({ status: 'plain', events: plain });
      }
      this.#take(row, run, count, plain);
    }
    return outcomes;
  }

  /** @param how  `cut`: runs that have started end with their current event, too */
  recall(how: 'unstarted' | 'cut'): Outcome[] {
    const events: PendingEvent[] = [];
    for (const [row, run] of this.#open()) {
      if (this.table.recall(row, run.runId)) this.#take(row, run, run.events.length, events);
      else if (how === 'cut') this.table.cut(row);
    }
    return events.length === 0 ? [] : [{ status: 'returned', events }];
  }

  callsOf(matches: (event: PendingEvent) => boolean): readonly (readonly [row: number, index: number])[] {
    return this.#open().flatMap(([row, { events }]) =>
      events.flatMap((event, at) => (matches(event) ? [[row, at] as const] : [])),
    );
  }

  /** What, other than a task, may have ended the thread. */
  causeOf({ blames, isBlocked }: ThreadEnd): OtherCause {
    if (blames === 'all') return 'report';
    if (blames === 'nobody' || this.table.calling >= 0) return 'known';
    const mayBeEvent = isBlocked ? this.mayBlock : this.runs > 0;
    if (!mayBeEvent) return 'none';
    return this.isExclusive ? 'suspect' : 'events';
  }

  /**
   * The outcomes of everything that the thread had when it ended. Its last reports have been read.
   * @param mayBeTask  a task may have been the cause, so the running events run alone before they can fail
   */
  end(
    { message, blames, mayBeTask }: ThreadEnd & { readonly mayBeTask?: boolean },
    unit: 'event' | 'batch',
  ): Outcome[] {
    const [plain, failed, returned]: [PendingEvent[], PendingEvent[], PendingEvent[]] = [[], [], []];
    const { calling } = this.table;
    for (const [row, run] of this.#open()) {
      run.release?.();
      const count = unit === 'batch' ? run.events.length : 1;
      const progress = this.table.progress(row);
      this.#take(row, run, Math.max(0, progress.plain * count - run.back), plain);
      const isRunning = progress.started > progress.finished && (calling < 0 || calling === row);
      const suspect = blames === 'all' ? run.back : blames === 'running' && isRunning ? progress.finished : -1;
      const event = run.events[suspect];
      // The suspect runs alone next, so it cannot fail other events. It fails now only if no earlier result was lost.
      if (event !== undefined && blames === 'running') event.isAlone = true;
      if (suspect === run.back && !mayBeTask) this.#take(row, run, count, failed);
      this.#take(row, run, run.events.length, returned);
    }
    const outcomes: Outcome[] = [
      { status: 'plain', events: plain },
      { status: 'failed', events: failed, failure: { message, retryable: true } },
      { status: 'returned', events: returned },
    ];
    return outcomes.filter(({ events }) => events.length > 0);
  }

  #readEntry(
    entry: Exclude<SlotEntry, number>,
    { run, count }: { readonly run: OpenRun; readonly count: number },
    outcomes: Outcome[],
  ): void {
    const { row } = entry;
    if (entry.type === 'done') {
      const { result, record, isHandled } = entry;
      return void outcomes.push({ status: 'done', events: this.#take(row, run, count), result, record, isHandled });
    }
    if (entry.type === 'released') {
      run.release?.();
      run.release = null;
    } else if (entry.type === 'failed') {
      const lingering = entry.lingers ? { lingering: new Promise<void>((resolve) => (run.release = resolve)) } : {};
      outcomes.push({ status: 'failed', events: this.#take(row, run, count), failure: entry.failure, ...lingering });
    } else if (entry.type === 'aborted') {
      const events = this.#take(row, run, count);
      // The committer discards the results of revoked events, and counts them as fenced.
      const isRevoked = events.every(({ status }) => status === 'revoked');
      outcomes.push(isRevoked ? { status: 'done', events, result: {} } : { status: 'returned', events });
    }
    const events = this.#take(row, run, run.events.length);
    if (events.length > 0) outcomes.push({ status: 'returned', events });
  }

  /** Moves the run's next events to `taken`, and frees its row after the last. */
  #take(row: number, run: OpenRun, count: number, taken: PendingEvent[] = []): PendingEvent[] {
    for (let left = count; left > 0; left -= 1) {
      const event = run.events[run.back];
      if (event === undefined) break;
      taken.push(event);
      run.back += 1;
      this.eventCount -= 1;
    }
    if (run.back === run.events.length && run.release === null && this.#runs[row] === run) {
      this.#runs[row] = null;
      this.keys?.delete(run.key);
      this.#freeRows.push(row);
      this.runs -= 1;
      if (this.started > 0) this.started -= 1;
      this.isExclusive = false;
    }
    return taken;
  }

  #open(): readonly (readonly [row: number, run: OpenRun])[] {
    return this.#runs.flatMap((run, row) => (run === null ? [] : [[row, run] as const]));
  }
}
