/**
 * Takes an event from its `from` to the last `mapAsync`, before its batch runs (E650). Those steps have no state and no branch, so they
 * may run for many events at once, and the batch needs only the values that come out.
 */

import type { CloudEvent } from 'threadkeeper/plugin';
import { bytesOf } from '../../core/events/operators/state-values.ts';
import type { CallingStep, Prepared, PrepareScope } from '../../core/hooks/step-calls.ts';
import type { Node, Source } from './graph.ts';
import type { Item } from './item.ts';
import { type ChainRun, inStep, type RunningStep } from './pass.ts';
import type { Step, StepScope } from './step.ts';
import type { CallPlan } from './steps/map-async.ts';

/** The most that one batch takes from one event. */
const VALUES_MAX = 4000;
const ITEM_BYTES = 200;

export interface PreparedEvent extends Prepared {
  /** By the position of their `from`. */
  readonly runs: ReadonlyMap<number, ChainRun>;
}

interface Link extends RunningStep {
  readonly calling: CallingStep | null;
}

export class CallChains {
  readonly steps: readonly CallingStep[];
  /** By the position of their `from`. */
  readonly #chains: ReadonlyMap<number, readonly Link[]>;

  constructor(steps: readonly RunningStep[]) {
    const chains = steps.filter(({ node }) => node.kind === 'from').map(({ node }) => chainFrom(node, steps));
    this.#chains = new Map(chains.flatMap((chain) => (chain[0] === undefined ? [] : [[chain[0].node.at, chain]])));
    this.steps = chains.flat().flatMap(({ calling }) => calling ?? []);
  }

  /** Never rejects. @param sources  those that read the event */
  async prepare(event: CloudEvent, sources: readonly Source[], scope: PrepareScope): Promise<PreparedEvent> {
    const runs = new Map<number, ChainRun>();
    let bytes = 0;
    try {
      for (const { at, plan } of sources) {
        const chain = this.#chains.get(at);
        if (chain === undefined) continue;
        const read = inStep(`from ${plan.topic}`, () => plan.read(event, scope.nowMs));
        const run = await runChain(chain, read, scope);
        runs.set(at, run);
        for (const { value } of run.results) bytes += ITEM_BYTES + bytesOf(value);
      }
      return { runs, bytes };
    } catch (error) {
      return { runs: new Map(), bytes: 0, failure: { error } };
    }
  }
}

/** From this `from` to the last `mapAsync` behind it. Empty if there is none. */
function chainFrom(source: Node, steps: readonly RunningStep[]): readonly Link[] {
  const chain: Link[] = [];
  for (let running = steps[source.at]; running !== undefined; ) {
    const { name, kind, plan, consumers } = running.node;
    const isFirst = chain.every(({ calling }) => calling === null);
    chain.push({ ...running, calling: kind === 'mapAsync' ? { ...(plan as CallPlan).settings, name, isFirst } : null });
    running = steps[consumers[0]?.at ?? -1];
  }
  return chain.slice(0, chain.findLastIndex(({ calling }) => calling !== null) + 1);
}

async function runChain(chain: readonly Link[], read: Item, scope: PrepareScope): Promise<ChainRun> {
  const counts: [number, number, number][] = [];
  let items: readonly Item[] = [{ ...read }];
  for (const { node, step, calling } of chain) {
    const into = items.length;
    if (calling === null) items = inStep(node.name, () => applyToAll(step, items));
    else items = await Promise.all(items.map((item) => callFor(item, node.plan as CallPlan, calling, scope)));
    counts.push([node.at, into, items.length]);
  }
  const [lastAt = -1] = counts.pop() ?? [];
  return { read, counts, lastAt, results: items };
}

function callFor(item: Item, plan: CallPlan, step: CallingStep, scope: PrepareScope): Promise<Item> {
  return scope.call({ step, key: item.key, value: item.value, invoke: (attempt) => plan.call(item, attempt) });
}

/** These steps use no scope. */
const NO_SCOPE = {} as StepScope;

function applyToAll(step: Step, items: readonly Item[]): readonly Item[] {
  const next: Item[] = [];
  for (const item of items) {
    for (const output of step.apply(item, NO_SCOPE, 0)) if (output.type === 'next') next.push(output.item);
    if (next.length > VALUES_MAX) throw new RangeError(`more than ${VALUES_MAX} values from one event`);
  }
  return next;
}
