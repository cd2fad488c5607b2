/** The threads of one stream: which has each partition, and what follows when one ends. A thread is replaced when it is next needed. */

import type { ThreadStatus } from '../../../core/events/operators/stream-status.ts';
import { Suspects } from '../../../core/events/operators/thread-suspects.ts';
import type { PluginLog } from '../../../core/hooks/steps.ts';
import { logFailure } from '../../events/shared/pipeline-log.ts';
import { monotonicMs } from '../../kit/clock.ts';
import type { CompleteSubscription } from '../../pipelines/base/plugins/complete-propagator.ts';
import type { Pool } from './pool.ts';
import type { ThreadEnd } from './pool-thread.ts';
import type { AppCalls, StepsOrigin } from './protocol.ts';
import { Session } from './session.ts';

/** For ends in a row that no event explains. A row is over after `calmMs` without one. */
const BACKOFF = { firstMs: 50, maxMs: 10_000, calmMs: 30_000 };

export interface SessionsOptions {
  readonly pool: Pool;
  readonly threads: number;
  readonly partitions: number;
  readonly subscription: CompleteSubscription;
  readonly origin: StepsOrigin;
  readonly calls: AppCalls;
  readonly timeoutMs: number;
  readonly log: PluginLog;
  readonly onLost: (partitions: readonly number[], end: ThreadEnd) => void;
}

/** One of its threads, through all replacements. */
interface Seat {
  readonly number: number;
  session: Session | null;
  /** Why the last one could not load the stream. */
  problem: string | null;
  busyMs: number;
  delayMs: number;
  endedMs: number;
}

export class Sessions {
  restarts = 0;
  readonly #options: SessionsOptions;
  readonly #seats: readonly Seat[];
  readonly #release: () => void;
  readonly #placed = new Map<number, Seat>();
  readonly #suspects = new Map<number, Suspects>();
  /** The first load, from which `ready` learns of a failure. */
  #preloading: Promise<unknown> | null = null;
  #isPreloaded = false;
  #isReady = false;
  #isClosing = false;

  constructor(options: SessionsOptions) {
    const { numbers, release } = options.pool.take(options.threads, options.partitions);
    this.#options = options;
    this.#release = release;
    this.#seats = numbers.map((number) => ({
      number,
      session: null,
      problem: null,
      busyMs: 0,
      delayMs: 0,
      endedMs: -Infinity,
    }));
  }

  get live(): readonly Session[] {
    return this.#seats.flatMap(({ session }) => (session?.lost === null ? session : []));
  }

  get problem(): string | null {
    return this.#seats.find(({ session, problem }) => problem !== null && !session?.isLoaded)?.problem ?? null;
  }

  get status(): readonly ThreadStatus[] {
    return this.#seats
      .map((seat) => ({ thread: seat.number, partitions: this.#assignedTo(seat), busyMs: Math.round(seat.busyMs) }))
      .sort((a, b) => a.thread - b.thread);
  }

  /** Loads the stream on its threads. Never rejects. @returns the option that differs on one of them, or null */
  async findOtherOption(): Promise<string | null> {
    this.#preloading = this.#startAll();
    await this.#preloading.catch(() => {});
    this.#isPreloaded = true;
    return this.live.find(({ otherOption }) => otherOption !== null)?.otherOption ?? null;
  }

  /** @throws Error if a thread cannot load the stream */
  async ready(): Promise<void> {
    await this.#preloading;
    // The load of another stream may have ended a thread since.
    await this.#startAll();
    this.#isReady = true;
  }

  /** A partition keeps its thread while this process has it. */
  of(partition: number): Session {
    return this.#sessionAt(this.#placed.get(partition) ?? this.#place(partition));
  }

  /** Its table is closed. If it has moved away and comes back, another thread may have less to do. */
  onClosed(partition: number): void {
    if (!this.#isAssigned(partition)) this.#placed.delete(partition);
  }

  suspectsIn(partition: number): Suspects {
    const suspects = this.#suspects.get(partition) ?? new Suspects();
    this.#suspects.set(partition, suspects);
    return suspects;
  }

  addBusy(session: Session, ms: number): void {
    for (const seat of this.#seats) if (seat.number === session.number) seat.busyMs += ms;
  }

  onClosing(): void {
    this.#isClosing = true;
    for (const session of this.live) session.onClosing();
  }

  async close(): Promise<void> {
    this.#isClosing = true;
    this.#release();
    await Promise.all(this.#seats.map(({ session }) => session?.close()));
  }

  #startAll(): Promise<unknown> {
    return Promise.all(this.#seats.slice(0, this.#options.partitions).map((seat) => this.#start(seat)));
  }

  async #start(seat: Seat): Promise<void> {
    while (!this.#isClosing) {
      const session = this.#sessionAt(seat);
      await session.started;
      if (session.isLoaded || session.otherOption !== null) return;
      if (session.loadProblem !== null) throw new Error(session.lost?.message);
    }
  }

  #place(partition: number): Seat {
    const seat = this.#seats.reduce((best, one) =>
      this.#assignedTo(one).length < this.#assignedTo(best).length ? one : best,
    );
    this.#placed.set(partition, seat);
    return seat;
  }

  #isAssigned(partition: number): boolean {
    const { subscription } = this.#options;
    return !subscription.hasAssignments || subscription.assignments().has(partition);
  }

  #placedOn(seat: Seat): number[] {
    return [...this.#placed].flatMap(([partition, its]) => (its === seat ? partition : []));
  }

  #assignedTo(seat: Seat): readonly number[] {
    return this.#placedOn(seat)
      .filter((partition) => this.#isAssigned(partition))
      .sort((a, b) => a - b);
  }

  #sessionAt(seat: Seat): Session {
    if (seat.session !== null && (seat.session.lost === null || this.#isClosing)) return seat.session;
    const { number, delayMs } = seat;
    seat.session = new Session({
      ...this.#options,
      number,
      delayMs,
      mayFallBack: !this.#isPreloaded,
      onEnd: (session, end) => this.#onEnd(seat, session, end),
    });
    if (this.#isClosing) seat.session.onClosing();
    return seat.session;
  }

  #onEnd(seat: Seat, session: Session, end: ThreadEnd): void {
    const { log, onLost } = this.#options;
    const { running, cause } = end;
    const nowMs = monotonicMs();
    const isInRow = running === null && nowMs - seat.endedMs < BACKOFF.calmMs;
    seat.delayMs = isInRow ? Math.min(BACKOFF.maxMs, 2 * seat.delayMs + BACKOFF.firstMs) : 0;
    seat.endedMs = nowMs;
    seat.problem = session.loadProblem === null ? null : (session.lost?.message ?? null);
    if (running?.session === session.id) this.suspectsIn(running.partition).onEndedIn(running.suspect, cause);
    onLost(this.#placedOn(seat), end);
    if (!this.#isReady) return;
    this.restarts += 1;
    const text = `thread ${seat.number} has ended${placeOf(end, session)}, and is replaced`;
    logFailure(log, { kind: 'thread', text }, { message: seat.problem ?? cause });
  }
}

function placeOf({ running }: ThreadEnd, session: Session): string {
  if (running === null) return '';
  if (running.session !== session.id) return ' in another pipeline';
  return running.suspect < 0
    ? ` in partition ${running.partition}`
    : ` at event ${running.partition}/${running.suspect}`;
}
