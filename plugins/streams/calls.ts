/**
 * Takes an event from its `from` to the last `mapAsync`, before its batch runs (E650). Those steps have no state and no branch, so they
 * may run for many events at once, and the batch needs only the values that come out.
 */

import type { CloudEvent, StepContext } from 'threadkeeper/plugin';
import { bytesOf } from '../../core/events/operators/state-values.ts';
import type { CallingStep, Prepared, PrepareScope } from '../../core/hooks/step-calls.ts';
import type { Node, Source } from './graph.ts';
import { hasOnlyBytes, type Item } from './item.ts';
import { dropOf, isDeletion, packedDrop, packedValue, unpacked } from './leaving.ts';
import { inStep } from './linked-step.ts';
import type { PlacedStep } from './placed-steps.ts';
import type { Routes } from './routes.ts';
import { type Step, type StepNode, valuesAfter } from './step.ts';
import type { CallPlan } from './steps/map-async.ts';

/** The most that one batch takes from one event. */
const VALUES_MAX = 4000;
const ITEM_BYTES = 200;
const NO_RUNS: PreparedEvent['runs'] = [];
const NOT_ERASED = (): boolean => false;

/** What has become of an event between a `from` and its last `mapAsync`. */
export interface ChainRun {
  /** As `from` has read it. Its value may have changed since. */
  readonly read: Item;
  /** For each step but the last: its position, and how many values have gone in and out. */
  readonly counts: readonly (readonly [at: number, into: number, out: number])[];
  /** The position of the last `mapAsync`, and its results. */
  readonly lastAt: number;
  readonly results: readonly Item[];
}

export interface PreparedEvent extends Prepared {
  /** One for each `from` that leads to a call. */
  readonly runs: readonly (ChainRun & { readonly fromAt: number })[];
}

interface Link extends PlacedStep {
  readonly calling: CallingStep | null;
}

interface Chain {
  readonly links: readonly Link[];
  readonly lastAt: number;
  /** Those of an event that stays one value all the way. Most do, and share these. */
  readonly usualCounts: ChainRun['counts'];
}

export class CallChains {
  readonly steps: readonly CallingStep[];
  /** By the position of their `from`. */
  readonly #chains = new Map<number, Chain>();
  readonly #erasedKeys: StepContext['erasedKeys'];

  constructor(steps: readonly PlacedStep[], { erasedKeys }: StepContext) {
    this.#erasedKeys = erasedKeys;
    for (const { node } of steps) {
      const links = node.kind === 'from' ? linksFrom(node, steps) : [];
      const last = links.at(-1);
      if (last !== undefined)
        this.#chains.set(node.at, { links, lastAt: last.node.at, usualCounts: countsOf(links, []) });
    }
    this.steps = [...this.#chains.values()].flatMap(({ links }) => links.flatMap(({ calling }) => calling ?? []));
  }

  /** Never rejects. @param sources  those that read the event */
  async prepare(event: CloudEvent, sources: readonly Source[], scope: PrepareScope): Promise<PreparedEvent> {
    let runs: PreparedEvent['runs'] = NO_RUNS;
    let bytes = 0;
    const isErased = this.#erasedCheckOf(scope);
    try {
      for (const { at: fromAt, plan } of sources) {
        const chain = this.#chains.get(fromAt);
        if (chain === undefined) continue;
        const read = inStep(`from ${plan.topic}`, () => plan.read(event, scope.nowMs));
        // A function may change its item, and the clock needs the time that `from` has read.
        let items: readonly Item[] = [read.copy(read.value)];
        const sizes: number[] = [];
        for (const { node, step, calling } of chain.links) {
          const plan = node.plan as CallPlan;
          if (node.routes[0]?.deleted.takesDeletion)
            items = await withDeletions({ node, step, calling }, items, { scope, isErased });
          else if (calling === null) items = inStep(node.name, () => applyToAll(step, items, isErased));
          else if (items.length === 1) items = [await callFor(items[0] as Item, plan, calling, scope)];
          else items = await Promise.all(items.map((item) => callFor(item, plan, calling, scope)));
          sizes.push(items.length);
        }
        const counts = sizes.every((size) => size === 1) ? chain.usualCounts : countsOf(chain.links, sizes);
        const run = { fromAt, read, counts, lastAt: chain.lastAt, results: items };
        // It stays until the commit, and `push` would reserve room for 16 more.
        runs = runs.length === 0 ? [run] : [...runs, run];
        for (const { value } of items) bytes += ITEM_BYTES + bytesOf(value);
      }
      return { runs, bytes };
    } catch (error) {
      return { runs: NO_RUNS, bytes: 0, failure: { error } };
    }
  }

  #erasedCheckOf({ delivery }: PrepareScope): StepNode['isErased'] {
    const erased = this.#erasedKeys;
    if (erased?.isEmpty !== false) return NOT_ERASED;
    return (key, { timeMs }) => erased.has(key, timeMs, { place: delivery.origin ?? delivery });
  }
}

/** From this `from` to the last `mapAsync` behind it. Empty if there is none. */
function linksFrom(source: Node, steps: readonly PlacedStep[]): readonly Link[] {
  const chain: Link[] = [];
  for (let running = steps[source.at]; running !== undefined;) {
    const { name, kind, plan, consumers } = running.node;
    const isFirst = chain.every(({ calling }) => calling === null);
    chain.push({ ...running, calling: kind === 'mapAsync' ? { ...(plan as CallPlan).settings, name, isFirst } : null });
    running = steps[consumers[0]?.at ?? -1];
  }
  return chain.slice(0, chain.findLastIndex(({ calling }) => calling !== null) + 1);
}

/** @param sizes  how many values have come out of each step. Default 1 */
function countsOf(links: readonly Link[], sizes: readonly number[]): ChainRun['counts'] {
  return links.slice(0, -1).map(({ node }, index) => [node.at, sizes[index - 1] ?? 1, sizes[index] ?? 1]);
}

function callFor(item: Item, plan: CallPlan, step: CallingStep, scope: PrepareScope): Promise<Item> {
  return scope.call({ step, key: item.key, value: item.value, invoke: (attempt) => plan.call(item, attempt) });
}

/** For a step before a table. A row that leaves goes packed, and the last `mapAsync` unpacks it in the batch. */
async function withDeletions(
  { node, step, calling }: Pick<Link, 'node' | 'step' | 'calling'>,
  items: readonly Item[],
  { scope, isErased }: { readonly scope: PrepareScope } & Pick<StepNode, 'isErased'>,
): Promise<readonly Item[]> {
  const routes = node.routes[0] as Routes;
  const run = async (item: Item): Promise<readonly Item[]> =>
    calling === null
      ? inStep(node.name, () => applyToAll(step, [item], isErased))
      : [await callFor(item, node.plan as CallPlan, calling, scope)];
  const pass = async (item: Item): Promise<readonly Item[]> => {
    const isNull = item.value === null && isDeletion(item, routes);
    const leaving = isNull ? { drop: dropOf(item, 'deleted'), last: item } : unpacked(item);
    if (leaving === null) {
      const values = await run(item);
      const isDropped = values.length === 0 && node.plan.deletes && routes.dropped.takesDeletion && !hasOnlyBytes(item);
      return isDropped ? [packedDrop(dropOf(item, 'dropped'))] : values;
    }
    const { drop, last } = leaving;
    const values = last !== null && routes[drop.reason].takesValue ? await run(last) : [];
    if (values.length === 0) return step.drop === undefined ? [] : [packedDrop(drop)];
    return values.map((one) => (one.value === null ? one : packedValue(one, drop.reason)));
  };
  return (await Promise.all(items.map(pass))).flat();
}

function applyToAll(step: Step, items: readonly Item[], isErased: StepNode['isErased']): readonly Item[] {
  const next: Item[] = [];
  for (const item of items) {
    next.push(...valuesAfter(step, item, isErased));
    if (next.length > VALUES_MAX) throw new RangeError(`more than ${VALUES_MAX} values from one event`);
  }
  return next;
}
