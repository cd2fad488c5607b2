/**
 * Values that a step cannot take: how they become one dead letter for each event, and how its redrive finds those steps again (E596).
 *
 * The letter has the event as it was stored. Its redrive reads that again, and sends it only towards the steps that lack it. So a
 * corrected event or function counts, and other branches count nothing twice. A step with state or a call must not run again, so behind
 * one the letter also has the value as it has reached its step. A result has no stored event, and is itself the letter's event.
 */

import type { CloudEvent, OperatorOutput } from 'threadkeeper/plugin';
import type { LackingStep } from '../../core/events/contracts.ts';
import type { SetAsideLetter } from '../../core/hooks/operator.ts';
import type { Node } from './graph.ts';
import type { Item } from './item.ts';
import { letterOf, RESUME_ATTRIBUTE } from './letters.ts';

/** A value that a step has refused. */
export interface Refusal {
  readonly node: Node;
  readonly side: number;
  readonly item: Item;
  /** Whether it has come from the state, such as a window's result. */
  readonly isOfResult: boolean;
  readonly isPartly: true | undefined;
}

interface OpenLetter extends SetAsideLetter {
  readonly steps: LackingStep[];
}

/**
 * Gives the first discard of each event its dead letter. The others are only counted.
 * @param input  null for a tick
 */
export function withLetters(
  outputs: readonly OperatorOutput[],
  refusals: ReadonlyMap<OperatorOutput, Refusal>,
  { pipeline, input }: { readonly pipeline: string; readonly input: CloudEvent | null },
): readonly OperatorOutput[] {
  const stored = input !== null && input[RESUME_ATTRIBUTE] === undefined ? input : null;
  const letters = new Map<string | null, OpenLetter>();
  return outputs.map((output) => {
    const refusal = refusals.get(output);
    if (refusal === undefined) return output;
    const { node, side, item, isOfResult, isPartly } = refusal;
    const asValue = () => letterOf({ type: 'result', item, side }, `${pipeline}/${node.name}`);
    // `lookup` and `process` queue the event's own value, so it may come back as a result.
    const isOfInput = input !== null && (!isOfResult || item.cause.id === input.id);
    const event = isOfInput ? stored : null;
    const name = isOfInput ? null : `${item.cause.id} ${item.cause.source}`;
    const known = letters.get(name);
    const letter: OpenLetter = known ?? { event: event ?? asValue(), steps: [], isInput: event !== null };
    letters.set(name, letter);
    if (isPartly) letter.steps.push({ name: node.name, isPartly });
    else if (event !== null && canReadAgain(refusal, event)) letter.steps.push(stepOf(refusal, event));
    else letter.steps.push({ name: node.name, ...((event !== null || known !== undefined) && { value: asValue() }) });
    return known === undefined ? { ...output, letter } : output;
  });
}

function canReadAgain({ node, side, item }: Refusal, event: CloudEvent): boolean {
  const parent = node.parents[side];
  return item.id.startsWith(event.id) && (parent === undefined || isRepeatable(parent));
}

/** Whether this step and all before it can run again without an effect. A redrive skips `tap`. */
export function isRepeatable({ plan, kind, parents }: Node): boolean {
  return plan.hasState !== true && kind !== 'mapAsync' && parents.every(isRepeatable);
}

function stepOf({ node, side, item }: Refusal, event: CloudEvent): LackingStep {
  const part = item.id.slice(event.id.length);
  return { name: node.name, ...(side > 0 && { side }), ...(part !== '' && { part }) };
}
