/** Takes the redrive of a value that steps have set aside to those steps, and to no others (refusals.ts). */

import type { CloudEvent } from 'threadkeeper/plugin';
import type { LackingStep } from '../../core/events/contracts.ts';
import type { Node } from './graph.ts';
import { type Item, withOwnValue } from './item.ts';
import { inStep, type LinkedStep } from './linked-step.ts';
import { isRepeatable } from './refusals.ts';
import { valuesAfter } from './step.ts';

export class RedriveRoute {
  readonly #eventId: string;
  readonly #steps: readonly LackingStep[];
  /** The steps before those. */
  readonly #before = new Set<Node>();

  /** @param steps  those that have no value of their own @throws RangeError if a deploy has changed the way to one */
  constructor(event: CloudEvent, steps: readonly LackingStep[], nodes: readonly Node[]) {
    this.#eventId = event.id;
    this.#steps = steps;
    for (const { name, side = 0 } of steps) {
      const node = nodes.find((one) => one.name === name);
      const parent = node?.parents[side];
      if (node === undefined || (parent !== undefined && !isRepeatable(parent)))
        throw new RangeError(`step ${name} has set it aside, and a deploy has changed the way there: discard it`);
      if (parent !== undefined) this.#before.add(parent);
    }
    for (const { parents } of this.#before) for (const parent of parents) this.#before.add(parent);
  }

  /** Whether this step lacks the value. From there on, it goes everywhere. */
  endsAt(node: Node, itemId: string, side = 0): boolean {
    return this.#steps.some(
      ({ name, side: own = 0, part }) =>
        name === node.name && own === side && (part === undefined || itemId === this.#eventId + part),
    );
  }

  leadsThrough(node: Node): boolean {
    return this.#before.has(node);
  }

  /** Gives a redriven value only to the steps that lack it. Those on its way have no state, and have counted it before. */
  push(linked: LinkedStep, item: Item, side = 0): void {
    const { node, step, consumers, isErased } = linked;
    if (this.endsAt(node, item.id, side)) return linked.push(item, side);
    if (!this.leadsThrough(node)) return;
    const values = node.kind === 'tap' ? [item] : inStep(node.name, () => valuesAfter(step, item, isErased, side));
    for (const value of values) for (const next of consumers) this.push(next.to, withOwnValue(value), next.side);
  }
}
