/**
 * The workload of the keyed-state soak, as one plugin: the generator `keyed-jobs` and the handler `keyed-work`.
 *
 * The handler waits, fails, times out and emits. It folds each event and timer into its key's state, and writes each such step
 * to the topic `journal`, where a sequential model can check it. The generator makes no more jobs than the file `allowed` says.
 * A file `die` ends the handler thread that finds it first.
 */

import { readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import {
  defineGenerator,
  defineHandler,
  definePlugin,
  fields,
  number,
  RetryLaterError,
  UnavailableError,
} from 'threadkeeper/plugin';

export interface Workload {
  readonly seed: number;
  readonly events: number;
  readonly keys: number;
}

/** An event's data. */
export interface Job {
  /** From 1; below 0 for a request; 0 for the audit that follows a key's last job. */
  readonly n: number;
  readonly waitMs?: number;
  /** What happens to its first attempt. */
  readonly trouble?: 'fails' | 'asks for later' | 'times out' | undefined;
  /** By name: after how many milliseconds; null cancels. */
  readonly timers?: Readonly<Record<string, number | null>>;
}

export interface KeyState {
  readonly steps: number;
  /** Depends on every step and on their order. */
  readonly digest: number;
  /** By name: the job that set it. */
  readonly timers: Readonly<Record<string, number>>;
}

/** The data of an event of the journal. */
export interface JournalEntry {
  /** The job that was handled, or that set the timer. */
  readonly n: number;
  /** Null: a job. */
  readonly timer: string | null;
  /** The state that the handler was given. */
  readonly found: KeyState;
  /** How long before its time the handler was called; 0 if it was not. */
  readonly earlyMs: number;
}

export const NO_STATE: KeyState = { steps: 0, digest: 0, timers: {} };
const BATCH_MAX = 256;
const LOOK_EVERY_MS = 20;

/** A fifth of the jobs have the hot key. */
export function planOf(n: number, { seed, keys }: Workload): { key: string; job: Job; delayMs: number | null } {
  let bits = Math.imul(seed, 0x85ebca6b) ^ n;
  const below = (bound: number): number => {
    bits = Math.imul(bits ^ (bits >>> 16), 0x7feb352d) + 0x9e3779b9;
    bits = Math.imul(bits ^ (bits >>> 15), 0x846ca68b);
    return (bits >>> 8) % bound;
  };
  const isHot = below(5) === 0;
  const luck = below(isHot ? 5000 : 500);
  const trouble = luck === 0 ? 'times out' : luck < 3 ? 'asks for later' : luck < 15 ? 'fails' : undefined;
  const timers = [{}, {}, { [`t${below(2)}`]: null }, { [`t${below(2)}`]: below(2) === 0 ? below(20) : below(2000) }];
  return {
    key: isHot ? 'hot' : `k${below(keys)}`,
    job: { n, waitMs: isHot && below(20) > 0 ? 0 : below(15), trouble, timers: timers[below(4)] ?? {} },
    delayMs: below(20) === 0 ? below(2000) : null,
  };
}

export function digestAfter(digest: number, n: number, timer: string | null): number {
  return (digest * 31 + Math.abs(n) * (timer === null ? 2 : 3)) % 1_000_000_007;
}

const whole = number({ min: 0, whole: true });

const jobs = defineGenerator({
  name: 'keyed-jobs',
  options: fields({ seed: whole, events: whole, keys: whole }),
  async *generate(workload, { clock, signal, directory, checkpoint }) {
    let made = typeof checkpoint === 'number' ? checkpoint : 0;
    while (made < workload.events && !signal.aborted) {
      const allowed = Number(readFileSync(join(directory, 'allowed'), 'utf8'));
      const count = Math.min(workload.events, allowed, made + BATCH_MAX) - made;
      if (count <= 0) {
        await clock.wait(LOOK_EVERY_MS, signal);
        continue;
      }
      const events = Array.from({ length: count }, (_, index) => {
        const { key, job, delayMs } = planOf(made + index + 1, workload);
        const due = delayMs === null ? {} : { notbefore: new Date(clock.now() + delayMs).toISOString() };
        return { type: 'job', id: `n${job.n}`, partitionkey: key, data: job, ...due };
      });
      made += count;
      yield { events, checkpoint: made };
    }
  },
});

const work = defineHandler<undefined, KeyState>({
  name: 'keyed-work',
  state: true,
  concurrency: 16,
  create(_, { directory }) {
    setInterval(() => dieIfAsked(directory), LOOK_EVERY_MS).unref();
    return {
      async handle({ data, notbefore }, { state = NO_STATE, key, partition, attempt, signal }) {
        const { n, waitMs = 0, trouble, timers = {} } = data as Job;
        const earlyMs = typeof notbefore === 'string' ? Math.max(0, Date.parse(notbefore) - Date.now()) : 0;
        if (waitMs > 0) await delay(waitMs, undefined, { signal });
        if (Math.random() < 0.001) throw new UnavailableError('the target is away');
        if (attempt === 1 && trouble === 'fails') throw new Error('it fails once');
        if (attempt === 1 && trouble === 'asks for later') throw new RetryLaterError('not now', 1500);
        if (attempt === 1 && trouble === 'times out') {
          await delay(600_000, undefined, { signal }).catch(() => {});
          // Late, or of a partition that has moved. During a stop the result would count.
          if (signal.reason?.name === 'TimeoutError') return { state: { ...NO_STATE, steps: -1 } };
          signal.throwIfAborted();
        }
        const set = { ...state.timers };
        for (const [name, afterMs] of Object.entries(timers)) {
          if (afterMs === null) delete set[name];
          else set[name] = n;
        }
        const settings = Object.entries(timers).map(([name, afterMs]) => [
          name,
          afterMs === null ? null : { afterMs, data: { n, dueMs: Date.now() + afterMs } },
        ]);
        const entry = { n, timer: null, found: state, earlyMs };
        return { ...step(entry, set, { key, partition }), timers: Object.fromEntries(settings), reply: state };
      },
      async onTimer({ name, data }, { state = NO_STATE, key, partition, attempt }) {
        const { n, dueMs } = data as { n: number; dueMs: number };
        const entry = { n, timer: name, found: state, earlyMs: Math.max(0, dueMs - Date.now()) };
        if (n % 3 === 0) await delay(n % 10);
        if (n % 29 === 0 && attempt === 1) throw new Error('the timer fails once');
        const { [name]: _fired, ...set } = state.timers;
        return step(entry, set, { key, partition });
      },
    };
  },
});

function step(entry: JournalEntry, timers: KeyState['timers'], at: { key: string | null; partition: number }) {
  const { n, timer, found } = entry;
  const sum = (value: number) => ({ by: 'sum', value }) as const;
  const progress = {
    jobs: sum(timer === null && n > 0 ? 1 : 0),
    pending: sum(Object.keys(timers).length - Object.keys(found.timers).length),
  };
  return {
    state: { steps: found.steps + 1, digest: digestAfter(found.digest, n, timer), timers },
    events: [{ topic: 'journal', event: { type: 'step', partitionkey: at.key ?? '', data: entry } }],
    znodes: [{ type: 'combine', path: `/progress/${at.partition}`, fields: progress } as const],
  };
}

export function dieIfAsked(directory: string): void {
  try {
    renameSync(join(directory, 'die'), join(directory, 'died'));
  } catch {
    // Nobody asked, or another thread was first.
    return;
  }
  process.exit(1);
}

export default definePlugin({
  name: 'keyed-work',
  options: fields({}),
  apply(host) {
    jobs.apply(host);
    work.apply(host);
  },
});
