/**
 * Plays random calls against a queue of jobs and against a model. After each call, `get` and `result` of every key must agree with the
 * model. At rest, so must the running jobs, how often jobs have begun, the counts and the lists.
 *
 * In a burst, the calls come behind a bulk add, so the worker has not read them when they are compared.
 */

import type { RunPhase, RunsHandle } from '../../../../plugins/workflow/index.ts';
import { seededChance } from '../../../../runtime/testing/seeded-chance.ts';
import { collect } from '../../../support/collect.ts';
import { assert } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

export const SLOTS = 2;
export const KEYS = ['a/1', 'a/2', 'a/3', 'b/1', 'b/2'];
const OPEN: readonly unknown[] = ['waiting', 'delayed', 'running'];
const YEAR_MS = 365 * 86_400_000;
const MOVES = 'start start start start start end end end cancel empty retry pause burst'.split(' ');

type IfOpen = 'update' | 'reschedule' | 'ignore';

/** The calls of the jobs' code. Each waits until the test ends it. */
export class Calls {
  readonly running = new Map<string, { readonly data: number; end(isDone: boolean): void }>();
  count = 0;

  /** @returns what to call when it has ended, for whatever reason */
  begin(key: string, data: number, end: (isDone: boolean) => void): () => void {
    const call = { data, end };
    this.count += 1;
    this.running.set(key, call);
    return () => void (this.running.get(key) === call && this.running.delete(key));
  }
}

/** A worker, on a virtual clock or in a process of its own. A job returns its data, or fails, and has one attempt. */
export interface World {
  readonly calls: Calls;
  readonly jobs: RunsHandle;
  /** For delayed starts. */
  readonly delayMs: number;
  readonly bulkSize: number;
  /** Every so many moves, the worker is killed or stopped. */
  readonly restartEvery: number;
  nowMs(): number;
  /** No job begins until `endBurst`, and the worker reads late. */
  beginBurst(): Promise<void>;
  /** @param isRead  whether the worker handles the burst before a job can begin */
  endBurst(isRead: boolean): Promise<void>;
  /** Resolves once the check passes. It lets time pass. @param onDue  called with each start of a schedule meanwhile */
  rest(check: () => Promise<void>, onDue: (key: string, data: number) => void): Promise<void>;
  kill(): Promise<void>;
  /** An orderly stop, and a new start. @param whenStopping  ends the running jobs */
  stop?(whenStopping: () => void): Promise<void>;
}

interface Start {
  readonly data: number;
  readonly dueMs: number;
}

interface Job extends Start {
  phase: RunPhase;
  mayHaveBegun?: boolean;
  next?: Start | undefined;
}

class Model {
  readonly jobs = new Map<string, Job>();
  /** The keys whose running job is cancelled, and may not have returned. */
  readonly aborting = new Set<string>();
  isPaused = false;
  begins = 0;

  start(key: string, start: Start, ifOpen: IfOpen = 'update'): void {
    const job = this.jobs.get(key);
    const changed = ifOpen === 'reschedule' ? start : { data: start.data };
    if (job === undefined || !OPEN.includes(job.phase)) this.jobs.set(key, { ...start, phase: 'delayed' });
    else if (ifOpen === 'ignore') return;
    else if (job.mayHaveBegun) job.next = { ...(job.next ?? start), ...changed };
    else Object.assign(job, changed, ifOpen === 'reschedule' && { phase: 'delayed' });
  }

  end(key: string, phase: 'done' | 'failed'): void {
    const job = Object.assign(this.jobs.get(key) ?? unchecked<Job>({}), { phase });
    if (job.next) this.start(key, job.next);
  }

  cancel(matches: (key: string, job: Job) => boolean, keepRunning: boolean): void {
    for (const [key, job] of this.jobs) {
      if (!matches(key, job) || job.phase === 'done') continue;
      job.next = undefined;
      if (job.phase === 'running' && keepRunning) continue;
      if (job.phase === 'running') this.aborting.add(key);
      job.phase = 'cancelled';
    }
  }

  restart(): void {
    for (const job of [...this.in('waiting'), ...this.in('running')])
      Object.assign(job, { phase: 'waiting', mayHaveBegun: true });
  }

  wake(nowMs: number): void {
    for (const job of this.in('delayed')) if (job.dueMs <= nowMs) job.phase = 'waiting';
  }

  /** It leaves the order to the queue. @param begun  the keys that run there @returns a function that takes this back */
  fillSlots(begun: readonly string[]): () => void {
    const waiting = [...this.jobs].filter(([, { phase }]) => phase === 'waiting');
    waiting.sort(([a], [b]) => Number(begun.includes(b)) - Number(begun.includes(a)));
    const chosen = waiting.slice(0, this.isPaused ? 0 : SLOTS - this.in('running').length);
    const before = chosen.map(([key, job]) => [key, { ...job }] as const);
    for (const [, job] of chosen) Object.assign(job, { phase: 'running', mayHaveBegun: true });
    this.begins += chosen.length;
    return () => {
      for (const [key, job] of before) this.jobs.set(key, job);
      this.begins -= chosen.length;
    };
  }

  in(wanted: string): Job[] {
    return [...this.jobs.values()].filter(({ phase }) => phase === wanted);
  }
}

export async function play(world: World, seed: number, moves: number): Promise<void> {
  const game = new Game(world, seed);
  try {
    await game.rest();
    for (let move = 1; move <= moves; move += 1) {
      if (move % world.restartEvery === 0) await game.restart(move / world.restartEvery);
      else await game.move(game.pick(MOVES));
      await game.rest();
    }
  } catch (error) {
    // The cause and the last moves come first, because a summary shows only the first lines.
    const { details = '' } = unchecked<{ details?: string }>(error);
    const story = game.story.toReversed().join('\n');
    throw new Error(`SEED=${seed}: ${error}\n${details}\nThe moves, newest first:\n${story}`, { cause: error });
  }
}

class Game {
  readonly story: string[] = [];
  readonly #world: World;
  readonly #model = new Model();
  readonly #random: () => number;
  #data = 0;
  /** Of the last bulk add. */
  #newestKey = 'bulk/none';

  constructor(world: World, seed: number) {
    this.#world = world;
    this.#random = seededChance(seed);
  }

  pick<Item>(items: readonly Item[]): Item {
    return unchecked(items[Math.floor(this.#random() * items.length)]);
  }

  async move(move: string): Promise<void> {
    const [model, { jobs, calls }] = [this.#model, this.#world];
    const [key, prefix, either] = [this.pick(KEYS), this.pick(['', 'a/']), this.pick([true, false])];
    this.story.push(`${move} ${key} ${prefix} ${either}`);
    if (move === 'start') await this.#start(key);
    else if (move === 'cancel') {
      model.cancel((one) => one === key, either);
      await jobs.cancel(key, { keepRunning: either });
    } else if (move === 'empty') {
      model.cancel((one, { phase }) => one.startsWith(prefix) && OPEN.includes(phase), either);
      await jobs.cancel({ prefix, keepRunning: either });
    } else if (move === 'retry') {
      const failed = model.in('failed').map((one) => Object.assign(one, { phase: 'waiting' }));
      assert.is(await jobs.retry(either ? { status: 'failed' } : { phase: 'failed' }), failed.length);
    } else if (move === 'pause') {
      model.isPaused = !model.isPaused;
      await (model.isPaused ? jobs.pause() : jobs.resume());
    } else if (move === 'burst') return model.isPaused ? undefined : await this.#burst(either);
    else return calls.running.size === 0 ? undefined : this.#end(this.pick([...calls.running.keys()].sort()), either);
    await this.#compareReads();
  }

  async restart(count: number): Promise<void> {
    const world = this.#world;
    const isOrderly = world.stop !== undefined && count % 2 === 0;
    this.story.push(isOrderly ? 'stop' : 'kill');
    const ending = isOrderly ? [...world.calls.running.keys()] : [];
    const endAll = (): void => {
      for (const key of ending) this.#end(key, true);
    };
    await (isOrderly ? world.stop?.(endAll) : world.kill());
    this.#model.wake(world.nowMs());
    this.#model.restart();
    // A stop only stores their outcomes, so they show as running until the next worker has handled those. `rest` compares them.
    await this.#compareReads({ except: ending });
  }

  async #start(key: string): Promise<void> {
    const { jobs, delayMs: longMs } = this.#world;
    const [data, delayMs] = [++this.#data, this.pick([0, 0, longMs])];
    const options = { key, delayMs, ifOpen: this.pick(['update', 'update', 'reschedule', 'ignore'] as const) };
    this.story.push(`  ${data} ${JSON.stringify(options)}`);
    this.#model.start(key, { data, dueMs: this.#world.nowMs() + delayMs }, options.ifOpen);
    await jobs.start(data, { ...options, priority: this.pick([1, 3]) });
  }

  #end(key: string, isDone: boolean): void {
    this.story.push(`  ${key} ends`);
    this.#model.end(key, isDone ? 'done' : 'failed');
    this.#world.calls.running.get(key)?.end(isDone);
  }

  /** Only cancels may stay unread when jobs begin again: whether a start comes before a job's beginning is up to the worker. */
  async #burst(hasStarts: boolean): Promise<void> {
    const world = this.#world;
    await world.beginBurst();
    const keys = Array.from({ length: world.bulkSize }, () => `bulk/${++this.#data}`);
    for (const key of keys) this.#model.start(key, { data: 0, dueMs: Infinity });
    await Promise.all(keys.map((key) => world.jobs.start(0, { key, delayMs: YEAR_MS })));
    this.#newestKey = keys.at(-1) ?? '';
    await this.#compareReads();
    for (let count = 0; count < 5; count += 1)
      await this.move(this.pick(hasStarts ? ['start', 'start', 'cancel'] : ['cancel']));
    this.story.push('the burst ends');
    await world.endBurst(hasStarts);
  }

  async rest(): Promise<void> {
    const [model, world] = [this.#model, this.#world];
    let undo = (): void => {};
    const check = async (): Promise<void> => {
      undo();
      model.wake(world.nowMs());
      undo = model.fillSlots([...world.calls.running.keys()]);
      await this.#compareAtRest();
    };
    const onDue = (key: string, data: number): void => {
      this.story.push(`the schedule starts ${key}`);
      undo = () => {};
      model.start(key, { data, dueMs: 0 });
    };
    await world.rest(check, onDue);
  }

  async #compareReads({ isAtRest = false, except = [] as readonly string[] } = {}): Promise<void> {
    const [model, { jobs }] = [this.#model, this.#world];
    model.wake(this.#world.nowMs());
    for (const key of [...KEYS, this.#newestKey].filter((one) => !except.includes(one))) {
      const job = model.jobs.get(key);
      const run = await jobs.get(key);
      const result = await jobs.result(key, { timeoutMs: 0 }).catch(({ reason, name }) => reason ?? name);
      const mayAbort = !isAtRest && model.aborting.has(key);
      // Its call has not returned, and only then does the key's next job begin.
      if (!(mayAbort && run?.undoing === 'cancelled')) {
        const hasBegun = !isAtRest && job?.phase === 'waiting' && run?.phase === 'running';
        const found = run && [run.event?.data, hasBegun ? 'waiting' : run.phase];
        assert.equal([key, found], [key, job && [job.data, job.phase]]);
      }
      if (!(mayAbort && result === 'timeout')) assert.equal([key, result], [key, resultOf(job)]);
    }
  }

  async #compareAtRest(): Promise<void> {
    const [model, { jobs, calls }] = [this.#model, this.#world];
    const selected = (matches: (job: Job) => boolean): string[] =>
      [...model.jobs].flatMap(([key, job]) => (matches(job) ? `${key} ${job.data}` : [])).sort();
    const running = Array.from(calls.running, ([key, { data }]) => `${key} ${data}`).sort();
    assert.equal([running, calls.count], [selected(({ phase }) => phase === 'running'), model.begins]);
    for (const counts of [await jobs.counts(), await jobs.counts({ by: 'phase' })])
      assert.equal(counts, Object.fromEntries(Object.keys(counts).map((phase) => [phase, model.in(phase).length])));
    const listed = async (which: Parameters<RunsHandle['list']>[0]): Promise<string[]> =>
      (await collect(jobs.list(which))).map(({ key, run }) => `${key} ${run.event?.data}`).sort();
    assert.equal(
      await listed({ status: 'running' }),
      selected(({ phase }) => OPEN.includes(phase)),
    );
    for (const phase of ['waiting', 'delayed', 'running', 'done', 'failed', 'cancelled'] as const) {
      const wanted = selected((job) => job.phase === phase).filter((one) => !one.startsWith('bulk/'));
      assert.equal([...(await listed({ phase, prefix: 'a/' })), ...(await listed({ phase, prefix: 'b/' }))], wanted);
    }
    await this.#compareReads({ isAtRest: true });
    model.aborting.clear();
  }
}

function resultOf(job: Job | undefined): unknown {
  if (job === undefined) return 'RangeError';
  if (OPEN.includes(job.phase)) return 'timeout';
  return job.phase === 'done' ? job.data : job.phase;
}
