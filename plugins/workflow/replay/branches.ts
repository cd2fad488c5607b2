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
import { noteItemError } from '../old-rules/error-classes.ts';
import { isDeclared } from '../steps/step-error.ts';
import { andMore } from '../stored/labels.ts';
import { NEVER, type Replay } from './replay.ts';

const MAP_CONCURRENCY = 10;
/** How many held items of one `map` can give up their slot, so that later items run in their place. */
const HELD_MAX = 1000;

export async function map<Item, Result>(
  replay: Replay,
  items: Iterable<Item>,
  each: (item: Item, index: number) => Result | PromiseLike<Result>,
  options: { readonly concurrency?: number | undefined } = {},
): Promise<Result[]> {
  checkMap(items, each, options);
  const { concurrency = MAP_CONCURRENCY } = options;
  const all = [...items];
  const rest = all.entries();
  const results: Result[] = [];
  const errors: unknown[] = [];
  const isInRun = scopes.getStore()?.inside === undefined;
  const slots = Math.floor(Math.min(concurrency, all.length));
  // With one slot, the items must keep their order, so a held item keeps its slot.
  const freesSlots = isInRun && slots > 1 && slots < all.length;
  const held = new Set<number>();
  const work = async (addWorker: () => void): Promise<void> => {
    for (const [index, item] of rest) {
      if (errors.length > 0) return;
      const onHeld = (): void => {
        if (branch.isOver || held.has(index) || held.size >= HELD_MAX) return;
        held.add(index);
        addWorker();
      };
      const branch: Branch = { group: all, open: 0, taken: [], onHeld: freesSlots ? onHeld : undefined };
      try {
        results[index] = await enter(replay, branch, () => each(item, index));
      } catch (error) {
        errors.push(error);
        if (errors.length === 1 && isInRun && isBug(replay, error)) throw error;
      } finally {
        leave(replay, branch);
        if (isInRun && replay.run.rules.checksCode) replay.isOnTime();
      }
      // Another worker has its slot.
      if (held.delete(index)) return;
    }
  };
  await withWorkers(slots, work);
  if (errors.length > 0) throw errors[0];
  return results;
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
    const addWorker = (): void => {
      open += 1;
      caller.runInAsyncScope(() => work(addWorker)).then(() => --open === 0 && resolve(), reject);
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
  const { winner, outcome, closing } = await new Promise<{
    winner: string;
    outcome: Outcome;
    closing: Promise<unknown>;
  }>((resolve) => {
    for (const branch of all) {
      const settle = (outcome: Outcome): void => {
        if ('hasLost' in branch || !replay.isOnTime()) return;
        for (const one of all) leave(replay, one);
        const closing = Promise.all(all.flatMap((one) => (one === branch ? [] : lose(replay, one))));
        resolve({ winner: branch.name, outcome, closing });
      };
      enter(replay, branch, async () => await branch.act()).then(
        (value) => settle({ value }),
        (error: unknown) => settle({ error }),
      );
    }
  });
  if (!('error' in outcome && isBug(replay, outcome.error))) await closing;
  if ('error' in outcome) throw outcome.error;
  // `FullContext.race` declares the result's type.
  return { winner, value: outcome.value } as never;
}

function lose(replay: Replay, branch: Branch & { readonly name: string }): Promise<void>[] {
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

function isBug(replay: Replay, error: unknown): boolean {
  if (replay.run.rules.holdsErrors) return !isDeclared(error);
  noteItemError(replay, error);
  return false;
}
