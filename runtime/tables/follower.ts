/**
 * Keeps one table equal to its source, in rounds. A round reads what the source had when it began, so a caller that waits for the next
 * round sees all earlier writes. All callers that come during a round share the next one.
 *
 * A round ends with the indexes and summaries. In a flood, that is put off until a caller waits, or the flood is over.
 */

import type { TableSpec } from '../../core/events/tables/spec.ts';
import type { TableStatus } from '../../core/events/tables/status.ts';
import { messageOf } from '../../core/kit/errors.ts';
import { SerialQueue } from '../../core/kit/serial-queue.ts';
import { monotonicMs } from '../kit/clock.ts';
import { LATE, within } from '../kit/race-abort.ts';
import { sharedAbort } from '../kit/shared-abort.ts';
import type { TableState } from './stored-table.ts';
import type { TableChange } from './writer.ts';

/** Reads wait for an absent broker without end, and a caller would not know why. */
export const SILENCE_MS = 20_000;
/** Keeping indexes and summaries row by row costs about ten times as much as filling them at once. */
const FLOOD = { changesMin: 4096, shareOfRows: 1 / 4 };
/** A statement runs after its round, and has to find the indexes still there. */
const ASKED_MS = 3000;

/** What a feed does with its table. */
export interface FedTable {
  readonly spec: TableSpec;
  readonly state: TableState;
  write(change: TableChange): Promise<void>;
  /** Call it before so many changes. For a flood, the table does without its indexes and summaries, as in a build. */
  expect(changes: number): Promise<void>;
  /** Starts a round, because the source may have changed. */
  wake(): void;
}

/** Reads one kind of source. */
export interface Feed {
  /** One round. @param isThorough  it should also look for the rare changes that nothing announces */
  catchUp(round: { readonly signal: AbortSignal; readonly isThorough: boolean }): Promise<void>;
  status(): Pick<TableStatus, 'lag' | 'progress'>;
  close(): void;
}

/** The table cannot follow its source until you change one of them. */
export class TableRefusal extends Error {
  /** Set if the source is a pipeline that this process lacks. */
  readonly pipeline: string | undefined;

  constructor(message: string, pipeline?: string) {
    super(message);
    this.pipeline = pipeline;
  }
}

interface FollowerOptions {
  readonly spec: TableSpec;
  readonly state: TableState;
  readonly write: (change: TableChange) => Promise<TableState>;
  readonly feedOf: (table: FedTable) => Feed;
  /** Called when rows have changed, and when it stops or continues. */
  readonly onChange: () => void;
}

export class Follower implements FedTable {
  readonly spec: TableSpec;
  state: TableState;
  /** Why the last round has failed. */
  problem: string | undefined;
  readonly feed: Feed;
  readonly #options: FollowerOptions;
  readonly #rounds = new SerialQueue();
  /** The round that has not begun yet. */
  #next: Promise<void> | null = null;
  #interrupt = sharedAbort();
  #interruptions = 0;
  #isThorough = true;
  #isClosed = false;
  /** How many callers wait for a round, and when the last one had it. */
  readonly #callers = { count: 0, lastMs: -Infinity };
  /** Set during a flood, with the table's count of changes at the last check. */
  #flood: { readonly changes: number } | null = null;

  constructor(options: FollowerOptions) {
    this.spec = options.spec;
    this.state = options.state;
    this.#options = options;
    this.feed = options.feedOf(this);
  }

  /** Resolves once the table is built and has all earlier writes, or is closed. @throws why it is stopped */
  async sync(): Promise<void> {
    this.#callers.count += 1;
    try {
      await this.#nextRound();
    } finally {
      this.#callers.count -= 1;
      this.#callers.lastMs = monotonicMs();
    }
  }

  wake(): void {
    if (this.#next === null) this.#nextRound().catch(() => {}); // `problem` has it
  }

  /** Called every few seconds. */
  check(): void {
    const { changes } = this.state;
    if (this.#flood !== null) this.#flood = changes - this.#flood.changes < FLOOD.changesMin ? null : { changes };
    this.#isThorough = true;
    this.wake();
  }

  async write(change: TableChange): Promise<void> {
    const { changes, isBuilt } = this.state;
    this.state = await this.#options.write(change);
    if (this.state.changes !== changes || this.state.isBuilt !== isBuilt) this.#options.onChange();
  }

  async expect(changes: number): Promise<void> {
    const { isBuilt, rows } = this.state;
    if (!isBuilt || changes < Math.max(FLOOD.changesMin, rows * FLOOD.shareOfRows)) return;
    if (this.spec.indexes.length + this.spec.summaries.length === 0) return;
    if (monotonicMs() < this.#callers.lastMs + ASKED_MS) return;
    this.#flood = { changes: -Infinity };
    await this.write({ isBuilt: false });
  }

  /** Ends the running round first, so that nothing which it has read is written afterwards. */
  async between(act: () => unknown): Promise<void> {
    this.#interruptions += 1;
    this.#interrupt.abort();
    await this.#rounds.run(async () => {
      this.#interruptions -= 1;
      this.#interrupt = sharedAbort();
      await act();
    });
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.between(() => this.feed.close());
  }

  #nextRound(): Promise<void> {
    this.#next ??= this.#rounds
      .run(() => this.#round())
      .then((isWhole) => (isWhole || this.#isClosed ? undefined : this.#nextRound()));
    return this.#next;
  }

  /** @returns false if it was interrupted */
  async #round(): Promise<boolean> {
    this.#next = null;
    if (this.#interruptions > 0 || this.#isClosed) return false;
    const round = { signal: this.#interrupt.signal, isThorough: this.#isThorough };
    this.#isThorough = false;
    try {
      await this.feed.catchUp(round);
      if (this.#callers.count > 0) this.#flood = null;
      if (!this.state.isBuilt && this.#flood === null) await this.write({ isBuilt: true });
      this.#setProblem(undefined);
      return true;
    } catch (error) {
      this.#isThorough = true;
      if (round.signal.aborted) return false;
      // Requests that it has given up on must not continue.
      this.#interrupt.abort();
      this.#interrupt = sharedAbort();
      this.#setProblem(messageOf(error));
      throw error;
    }
  }

  #setProblem(problem: string | undefined): void {
    const isNews = (problem === undefined) !== (this.problem === undefined);
    this.problem = problem;
    if (isNews) this.#options.onChange();
  }
}

/** Gives up on a request to a source that does not respond. @param silence  the message for that */
export async function unlessSilent<Value>(
  request: Promise<Value>,
  signal: AbortSignal,
  silence: string,
): Promise<Value> {
  const value = await within(SILENCE_MS, request, undefined, signal);
  if (value === LATE) throw new Error(silence);
  return value;
}
