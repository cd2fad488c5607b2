/**
 * Admits statements to the readers, times them, and remembers the dearest.
 *
 * Nothing can interrupt a statement. So one that takes long no longer counts against the few that run at once, and one that is overdue
 * keeps its thread, and is refused until it has ended.
 */

import { availableParallelism } from 'node:os';
import type { StatementStatus } from '../../core/events/tables/status.ts';
import { QueryError } from '../../core/kit/sql/query-error.ts';
import { monotonicMs } from '../kit/clock.ts';
import { idleTimer, LATE, within } from '../kit/race-abort.ts';
import type { ReaderReply } from './reader.ts';
import { READERS_MAX } from './table-file.ts';

const SHORT_AT_ONCE = Math.max(2, Math.min(4, availableParallelism()));
const LONG_MS = 250;
const REMEMBERED_MAX = 1000;
const SHOWN_MAX = 10;
const SHOWN_CHARS_MAX = 500;

interface Run {
  readonly sql: string;
  readonly startMs: number;
  stage: 'short' | 'long' | 'overdue';
}

export class Statements {
  readonly #running = new Set<Run>();
  /** Each is called once, and starts its run or refuses it. */
  readonly #waiting = new Set<() => void>();
  readonly #costs = new Map<string, { runs: number; totalMs: number; maxMs: number }>();

  /** One of the statements that have passed their time limit, and still run. */
  get overdue(): string | undefined {
    const run = this.#running.values().find(({ stage }) => stage === 'overdue');
    return run && shown(run.sql);
  }

  /** The one that has been running longest. */
  get oldest(): string | undefined {
    const [run] = this.#running;
    return run && shown(run.sql);
  }

  /** @param timeoutMs  counts from the start of `read` @throws QueryError if it is overdue, or was so before */
  async run(sql: string, timeoutMs: number, read: () => Promise<ReaderReply>): Promise<ReaderReply> {
    const run = await this.#admit(sql);
    const cancel = idleTimer(LONG_MS, () => run.stage === 'short' && this.#setStage(run, 'long'));
    const reading = read().finally(() => {
      cancel();
      this.#running.delete(run);
      this.#admitWaiting();
    });
    reading.then(
      (reply) => this.#count(sql, reply),
      () => {},
    ); // its caller has the error
    const reply = await within(timeoutMs, reading, idleTimer);
    if (reply !== LATE) return reply;
    this.#setStage(run, 'overdue');
    const advice = 'add an index or a summary, or raise timeoutMs';
    throw new QueryError(`the statement has run for more than ${timeoutMs} ms, and cannot be interrupted: ${advice}`);
  }

  status(): readonly StatementStatus[] {
    const all = new Map<string, StatementStatus>(Array.from(this.#costs, ([sql, cost]) => [sql, { sql, ...cost }]));
    for (const { sql, startMs } of this.#running.values().filter(({ stage }) => stage === 'overdue'))
      all.set(sql, { sql, runs: 0, totalMs: 0, maxMs: 0, ...all.get(sql), overdueMs: monotonicMs() - startMs });
    const dearest = [...all.values()].sort((a, b) => (b.overdueMs ?? 0) - (a.overdueMs ?? 0) || b.totalMs - a.totalMs);
    // Two that look alike would be one series of the metrics.
    const first = dearest.slice(0, SHOWN_MAX).map((one) => ({ ...one, sql: shown(one.sql) }));
    return first.filter(({ sql }, at) => first.findIndex((other) => other.sql === sql) === at);
  }

  #admit(sql: string): Promise<Run> {
    const { promise, resolve, reject } = Promise.withResolvers<Run>();
    this.#waiting.add(() => {
      const refusal = this.#refusalOf(sql);
      if (refusal !== null) return reject(new QueryError(refusal));
      const run: Run = { sql, startMs: monotonicMs(), stage: 'short' };
      this.#running.add(run);
      resolve(run);
    });
    this.#admitWaiting();
    return promise;
  }

  #admitWaiting(): void {
    for (const start of this.#waiting) {
      const hasRoom = this.#running.size < READERS_MAX && this.#countOf('short') < SHORT_AT_ONCE;
      if (!hasRoom && this.#countOf('overdue') < READERS_MAX) return;
      this.#waiting.delete(start);
      start();
    }
  }

  #refusalOf(sql: string): string | null {
    if (this.#running.values().some((run) => run.stage === 'overdue' && run.sql === sql))
      return 'the statement is refused while its earlier run, which has passed its timeoutMs, continues';
    if (this.#running.size < READERS_MAX) return null;
    return `all ${READERS_MAX} threads run statements that have passed their timeoutMs, such as ${this.overdue}: restart the process`;
  }

  #countOf(wanted: Run['stage']): number {
    return this.#running.values().reduce((count, { stage }) => count + Number(stage === wanted), 0);
  }

  #setStage(run: Run, stage: Run['stage']): void {
    run.stage = stage;
    this.#admitWaiting();
  }

  /** A program that writes values into its SQL has endless statements, so the cheaper half is forgotten at the bound. */
  #count(sql: string, reply: ReaderReply): void {
    if (!('outcome' in reply) || reply.outcome.answer === null) return;
    if (this.#costs.size >= REMEMBERED_MAX) {
      const cheapestFirst = [...this.#costs].sort(([, a], [, b]) => a.totalMs - b.totalMs);
      for (const [cheap] of cheapestFirst.slice(0, REMEMBERED_MAX / 2)) this.#costs.delete(cheap);
    }
    const cost = this.#costs.getOrInsert(sql, { runs: 0, totalMs: 0, maxMs: 0 });
    cost.runs += 1;
    cost.totalMs += reply.runMs;
    cost.maxMs = Math.max(cost.maxMs, reply.runMs);
  }
}

function shown(sql: string): string {
  return sql.trim().replace(/\s+/g, ' ').slice(0, SHOWN_CHARS_MAX);
}
