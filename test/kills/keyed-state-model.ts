/**
 * The sequential model of the keyed-state soak. It replays each key's journal, and says where the handler was given another state
 * than the steps before it left, where a job or a timer took effect twice or never, and where a cancelled timer fired.
 */

import { isDeepStrictEqual } from 'node:util';
import type { TimelineEntry } from '../../runtime/app/index.ts';
import {
  digestAfter,
  type JournalEntry,
  type KeyState,
  NO_STATE,
  planOf,
  type Workload,
} from '../support/plugins/keyed-work.ts';

const FAULTS_MAX = 20;

export class KeyedStateModel {
  readonly counts = { fired: 0, cancelled: 0, delayed: 0 };
  /** Keys whose audit was seen. It is their last step. */
  readonly audited = new Set<string>();
  readonly #workload: Workload;
  readonly #faults: string[] = [];
  readonly #states = new Map<string, KeyState>();
  /** By key: its last job that was not delayed. */
  readonly #last = new Map<string, number>();
  /** By key: each step's event in the journal, its timer, and the state after it. */
  readonly #history = new Map<string, unknown[]>();
  readonly #handled: Uint8Array;
  /** By request: the state that it found. */
  readonly #requests = new Map<number, KeyState>();

  constructor(workload: Workload) {
    this.#workload = workload;
    this.#handled = new Uint8Array(workload.events + 1);
  }

  take(key: string, entry: JournalEntry, journalId: string): void {
    const { n, timer, found, earlyMs } = entry;
    const state = this.#states.get(key) ?? NO_STATE;
    const timers = { ...state.timers };
    const what = `${key}: ${timer === null ? 'job' : `timer ${timer} of job`} ${n}`;
    if (!isDeepStrictEqual(found, state))
      this.#fault(`${what} found ${JSON.stringify(found)}, and the model has ${JSON.stringify(state)}`);
    if (earlyMs > 0) this.#fault(`${what} ran ${earlyMs} ms early`);
    if (timer !== null) {
      if (timers[timer] !== n) this.#fault(`${what} fired, although it was cancelled, replaced or had fired`);
      delete timers[timer];
      this.counts.fired += 1;
    } else if (n > 0) this.#takeJob(key, n, timers);
    else if (n === 0) this.audited.add(key);
    else if (this.#requests.has(n)) this.#fault(`${key}: request ${n} took effect twice`);
    else this.#requests.set(n, found);
    this.#states.set(key, { steps: state.steps + 1, digest: digestAfter(state.digest, n, timer), timers });
    const history = this.#history.get(key) ?? [];
    this.#history.set(key, history);
    history.push([journalId, timer, this.#states.get(key)]);
  }

  /** The key's timeline must have one entry for each step, in the same order and with the same state. */
  checkTimeline(key: string, entries: readonly TimelineEntry[]): void {
    const history = this.#history.get(key) ?? [];
    const found = entries.map(({ emitted, event, state }) => [emitted[0]?.id, event.timer ?? null, state]);
    const at = history.findIndex((step, index) => !isDeepStrictEqual(step, found[index]));
    if (found.length !== history.length) this.#fault(`${key}: ${found.length} entries for ${history.length} steps`);
    else if (at >= 0)
      this.#fault(
        `${key}: entry ${at} is ${JSON.stringify(found[at])}, and the model has ${JSON.stringify(history[at])}`,
      );
  }

  /** @param replies  by request: the state that its reply names */
  faults(replies: ReadonlyMap<number, unknown>): readonly string[] {
    for (let n = 1; n <= this.#workload.events; n += 1) {
      if (this.#handled[n] !== 1) this.#fault(`job ${n} took effect ${this.#handled[n]} times`);
    }
    for (const [key, { timers }] of this.#states) {
      for (const [name, n] of Object.entries(timers)) this.#fault(`${key}: timer ${name} of job ${n} never fired`);
    }
    for (const [n, reply] of replies) {
      const committed = this.#requests.get(n);
      if (!isDeepStrictEqual(reply, committed))
        this.#fault(`request ${n} got ${JSON.stringify(reply)}, and ${JSON.stringify(committed)} was committed`);
    }
    return this.#faults;
  }

  #takeJob(key: string, n: number, timers: Record<string, number>): void {
    const { job, delayMs } = planOf(n, this.#workload);
    const last = this.#last.get(key) ?? 0;
    this.#handled[n] = (this.#handled[n] ?? 0) + 1;
    if (delayMs !== null) this.counts.delayed += 1;
    else if (n < last) this.#fault(`${key}: job ${n} came after job ${last}`);
    else this.#last.set(key, n);
    for (const [name, afterMs] of Object.entries(job.timers ?? {})) {
      if (name in timers) this.counts.cancelled += 1;
      if (afterMs === null) delete timers[name];
      else timers[name] = n;
    }
  }

  #fault(text: string): void {
    if (this.#faults.length < FAULTS_MAX) this.#faults.push(text);
  }
}
