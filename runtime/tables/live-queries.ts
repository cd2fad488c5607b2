/**
 * Runs a statement again when one of its tables changes. All subscribers of a statement and its parameters share those runs.
 *
 * After each run, it rests for as long as that took. So a live query uses at most half of a thread, and skips the results in between.
 */

import { setTimeout as pause } from 'node:timers/promises';
import type { Subscriber } from 'rxjs';
import { propertiesOf } from '../../core/kit/properties.ts';
import { Observable } from '../kit/rxjs.ts';
import type { SqlAnswer } from '../kit/sql/answers.ts';
import type { SqlRequest } from '../kit/sql/requests.ts';

const PRESENT_TIME_MS = 1000;

export interface Query {
  readonly request: SqlRequest;
  readonly timeoutMs: number;
}

export interface Result {
  readonly tables: readonly string[];
  readonly usesNow: boolean;
  readonly answer: SqlAnswer;
  readonly runMs: number;
}

interface LiveHost {
  /** @param synced  the tables that need not catch up first */
  run(query: Query, synced?: readonly string[]): Promise<Result>;
  sync(tables: readonly string[]): Promise<unknown>;
  /** A test's clock would not wait for a rest. */
  readonly rests: boolean;
}

export class LiveQueries {
  readonly #host: LiveHost;
  readonly #queries = new Map<string, LiveQuery>();
  #isClosed = false;

  constructor(host: LiveHost) {
    this.#host = host;
  }

  observe(query: Query): Observable<SqlAnswer> {
    const key = JSON.stringify(query);
    return new Observable((subscriber) => {
      if (this.#isClosed) return subscriber.complete();
      const live = this.#queries.getOrInsertComputed(key, () => new LiveQuery(query, this.#host));
      live.add(subscriber);
      return () => {
        if (live.remove(subscriber) === 0) this.#queries.delete(key);
      };
    });
  }

  /** @param table  null if any may have changed */
  onChange(table: string | null): void {
    for (const live of this.#queries.values()) live.onChange(table);
  }

  fail(error: Error): void {
    for (const live of this.#queries.values()) live.end((subscriber) => subscriber.error(error));
  }

  close(): void {
    this.#isClosed = true;
    for (const live of this.#queries.values()) live.end((subscriber) => subscriber.complete());
  }
}

class LiveQuery {
  readonly #query: Query;
  readonly #host: LiveHost;
  /** Each with the last answer that it got. */
  readonly #subscribers = new Map<Subscriber<SqlAnswer>, SqlAnswer>();
  /** They get nothing from before the writes that they have seen. */
  readonly #newcomers = new Set<Subscriber<SqlAnswer>>();
  /** Null until the first run, and after a failure that may pass. */
  #result: Result | null = null;
  /** Since the last run began. */
  readonly #changed = new Set<string | null>();
  #isRunning = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(query: Query, host: LiveHost) {
    this.#query = query;
    this.#host = host;
  }

  add(subscriber: Subscriber<SqlAnswer>): void {
    this.#newcomers.add(subscriber);
    void this.#work();
  }

  /** @returns how many are left */
  remove(subscriber: Subscriber<SqlAnswer>): number {
    this.#newcomers.delete(subscriber);
    this.#subscribers.delete(subscriber);
    if (this.#size === 0) clearTimeout(this.#timer);
    return this.#size;
  }

  onChange(table: string | null): void {
    this.#changed.add(table);
    if (this.#isOutdated) void this.#work();
  }

  end(end: (subscriber: Subscriber<SqlAnswer>) => void): void {
    for (const subscriber of [...this.#subscribers.keys(), ...this.#newcomers]) end(subscriber);
  }

  get #size(): number {
    return this.#subscribers.size + this.#newcomers.size;
  }

  get #isOutdated(): boolean {
    return (
      this.#result === null || this.#changed.has(null) || this.#result.tables.some((one) => this.#changed.has(one))
    );
  }

  /** Never rejects. */
  async #work(): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    try {
      // Subscribers that come together share the first run.
      await null;
      while (this.#size > 0 && (this.#isOutdated || this.#newcomers.size > 0)) await this.#step();
    } catch (error) {
      this.#result = null;
      // Such a table announces that it continues.
      if (propertiesOf(error).mayPass !== true) this.end((subscriber) => subscriber.error(error));
    } finally {
      this.#isRunning = false;
    }
  }

  async #step(): Promise<void> {
    const [newcomers, last] = [[...this.#newcomers], this.#result];
    if (last !== null && newcomers.length > 0) await this.#host.sync(last.tables);
    const result = last === null || this.#isOutdated ? await this.#run(last) : last;
    for (const subscriber of newcomers) if (this.#newcomers.delete(subscriber)) this.#subscribers.set(subscriber, '');
    for (const [subscriber, known] of this.#subscribers) {
      this.#subscribers.set(subscriber, result.answer);
      if (known !== result.answer) subscriber.next(result.answer);
    }
    // A shorter timer would still take a millisecond.
    if (result !== last && result.runMs >= 1 && this.#host.rests) await pause(result.runMs, null, { ref: false });
  }

  async #run(last: Result | null): Promise<Result> {
    clearTimeout(this.#timer);
    this.#changed.clear();
    this.#result = await this.#host.run(this.#query, last?.tables);
    if (this.#result.usesNow && this.#size > 0)
      this.#timer = setTimeout(() => this.onChange(null), PRESENT_TIME_MS).unref();
    return this.#result;
  }
}
