/**
 * `map` and `race`. Neither needs a record: outcomes reach `run` in one order, so each replay has the same winner.
 *
 * Both settle only after the steps that are running. A bug is the exception: it reaches `run` at once, so that the run is held before
 * anything else moves, and its fix finds the other branches as they were.
 */

import { AsyncResource } from 'node:async_hooks';
import { UsageError } from '../../runs/errors.ts';
import { faultInOptions } from '../../runs/options.ts';
import { type Branch, scopes } from '../../runs/scope.ts';
import type { Outcome } from '../../runs/values.ts';
import { isDeclared } from '../steps/step-error.ts';
import { andMore } from '../stored/labels.ts';
import { NEVER, type Replay } from './replay.ts';

const MAP_CONCURRENCY = 10;
/** How many held items of one `map` can give up their slot, so that later items run in their place. */
const HELD_MAX = 1000;

type Each<Item, Result> = (item: Item, index: number) => Result | PromiseLike<Result>;

interface RaceBranch extends Branch {
  readonly name: string;
  readonly act: () => unknown;
}

interface Win {
  readonly winner: string;
  readonly outcome: Outcome;
  /** Resolves once the steps of the other branches have ended. */
  readonly closing: Promise<unknown>;
}

export async function map<Item, Result>(
  replay: Replay,
  items: Iterable<Item>,
  each: Each<Item, Result>,
  options: { readonly concurrency?: number | undefined } = {},
): Promise<Result[]> {
  checkMap(items, each, options);
  const { concurrency = MAP_CONCURRENCY } = options;
  const mapping = new Mapping(replay, [...items], each, concurrency);
  await withWorkers(mapping.slots, (addWorker) => mapping.work(addWorker));
  if (mapping.errors.length > 0) throw mapping.errors[0];
  return mapping.results;
}

/** One call of `map`. Each slot has a worker, which takes one item after another. */
class Mapping<Item, Result> {
  readonly slots: number;
  readonly results: Result[] = [];
  readonly errors: unknown[] = [];
  readonly #replay: Replay;
  readonly #each: Each<Item, Result>;
  /** All workers share this iterator. */
  readonly #rest: Iterable<[number, Item]>;
  /** Inside a step, `map` only limits the concurrency. */
  readonly #isInRun = scopes.getStore()?.inside === undefined;
  readonly #freesSlots: boolean;
  /** The items that have given their slot to a new worker. */
  readonly #held = new Set<number>();

  constructor(replay: Replay, items: readonly Item[], each: Each<Item, Result>, concurrency: number) {
    this.#replay = replay;
    this.#each = each;
    this.#rest = items.entries();
    this.slots = Math.floor(Math.min(concurrency, items.length));
    // With one slot, the items must keep their order, so a held item keeps its slot.
    this.#freesSlots = this.#isInRun && this.slots > 1 && this.slots < items.length;
  }

  async work(addWorker: () => void): Promise<void> {
    const each = this.#each;
    for (const [index, item] of this.#rest) {
      if (this.errors.length > 0) return;
      const branch = this.#branchOf(index, addWorker);
      try {
        this.results[index] = await enter(this.#replay, branch, () => each(item, index));
      } catch (error) {
        this.#noteError(error);
      } finally {
        this.#leave(branch);
      }
      const hasGivenUpSlot = this.#held.delete(index);
      if (hasGivenUpSlot) return;
    }
  }

  #branchOf(index: number, addWorker: () => void): Branch {
    const onHeld = (): void => {
      if (branch.isOver || this.#held.has(index) || this.#held.size >= HELD_MAX) return;
      this.#held.add(index);
      addWorker();
    };
    const branch: Branch = { group: this, open: 0, taken: [], onHeld: this.#freesSlots ? onHeld : undefined };
    return branch;
  }

  /** @throws the first error at once, if it is a bug */
  #noteError(error: unknown): void {
    const isFirst = this.errors.length === 0;
    this.errors.push(error);
    if (isFirst && this.#isInRun && !isDeclared(error)) throw error;
  }

  #leave(branch: Branch): void {
    const replay = this.#replay;
    leave(replay, branch);
    if (this.#isInRun) replay.isOnTime();
  }
}

function checkMap(
  items: Iterable<unknown>,
  each: unknown,
  options: { readonly concurrency?: number | undefined },
): void {
  const isValid = typeof items?.[Symbol.iterator] === 'function' && typeof each === 'function';
  const fault = isValid ? faultInOptions(options, ['concurrency']) : 'needs a list and a function';
  if (fault !== null) throw new UsageError(`map ${fault}`);
  const { concurrency = MAP_CONCURRENCY } = options;
  if (!(concurrency >= 1)) throw new UsageError(`map needs at least 1 for concurrency, found ${concurrency}`);
}

/** Like `Promise.all` of so many calls of `work`, which can add more. Each runs in the caller's async context. */
function withWorkers(count: number, work: (addWorker: () => void) => Promise<void>): Promise<void> {
  const caller = new AsyncResource('WorkflowMap');
  return new Promise((resolve, reject) => {
    let open = 0;
    const onDone = (): void => {
      open -= 1;
      if (open === 0) resolve();
    };
    const addWorker = (): void => {
      open += 1;
      caller.runInAsyncScope(() => work(addWorker)).then(onDone, reject);
    };
    for (let added = 0; added < count; added += 1) addWorker();
    if (count === 0) resolve();
  });
}

export async function race(replay: Replay, given: Readonly<Record<string, () => unknown>>): Promise<never> {
  if (!replay.accepts('race')) return await NEVER();
  const named = Array.isArray(given) ? [] : Object.entries(given ?? {});
  if (named.length === 0 || named.some(([, act]) => typeof act !== 'function'))
    return await replay.refuse(
      new UsageError("race needs a function for each name: write race({ paid: () => waitFor('paid') })"),
    );
  const all = named.map(([name, act]) => ({ name, act, group: named, open: 0, taken: [] }));
  const { winner, outcome, closing } = await firstToSettle(replay, all);
  const hasBug = 'error' in outcome && !isDeclared(outcome.error);
  if (!hasBug) await closing;
  if ('error' in outcome) throw outcome.error;
  // `ProvidedContext.race` declares the result's type.
  return { winner, value: outcome.value } as never;
}

function firstToSettle(replay: Replay, all: readonly RaceBranch[]): Promise<Win> {
  return new Promise((resolve) => {
    const settle = (branch: RaceBranch, outcome: Outcome): void => {
      if (branch.hasLost || !replay.isOnTime()) return;
      for (const one of all) leave(replay, one);
      const losers = all.filter((one) => one !== branch);
      const closing = Promise.all(losers.flatMap((one) => lose(replay, one)));
      resolve({ winner: branch.name, outcome, closing });
    };
    for (const branch of all) {
      enter(replay, branch, async () => await branch.act()).then(
        (value) => settle(branch, { value }),
        (error: unknown) => settle(branch, { error }),
      );
    }
  });
}

function lose(replay: Replay, branch: RaceBranch): Promise<void>[] {
  const [taken, ...more] = branch.taken;
  branch.hasLost = true;
  if (taken !== undefined && !replay.isRepeating) {
    const which = andMore(taken, more.length);
    replay.services.warn(
      'lost event',
      `branch ${JSON.stringify(branch.name)} has lost its race, after it had taken ${which}`,
    );
  }
  const open = [...replay.open].filter(({ branches }) => branches.includes(branch));
  for (const { branches } of open) for (const inner of branches.slice(branches.indexOf(branch))) leave(replay, inner);
  return open.map((request) => replay.lose(request));
}

function enter<Result>(replay: Replay, branch: Branch, act: () => Result): Result {
  const scope = scopes.getStore();
  if (scope?.inside === undefined) replay.idle.add(branch);
  return scopes.run({ warn: replay.services.warn, ...scope, branches: [...(scope?.branches ?? []), branch] }, act);
}

function leave(replay: Replay, branch: Branch): void {
  branch.isOver = true;
  replay.idle.delete(branch);
}
