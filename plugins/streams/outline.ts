/**
 * What a step's state or a table has come from, as far as a deploy can show it (E797): its options, and the steps without state on its
 * way from the topics or from the last steps with state.
 *
 * Every difference counts, unless this file lists it as harmless. A function counts only as being there, because an edit may be meant
 * for later events alone, as a new price is.
 */

import { ringHash } from 'threadkeeper/plugin';
import type { Outline } from './changed-steps.ts';
import { type Graph, layoutOf, type Node } from './graph.ts';
import { optionTextsOf } from './step-options.ts';
import type { WantedLayout } from './step-state.ts';
import { USUAL_HISTORY_MS } from './steps/lookup.ts';

/** They say when a result comes, and where a refused value goes. The limits of `mapAsync` are not among a step's options at all. */
const HARMLESS = ['name', 'outOfOrderMs', 'idleMs', 'aheadMs', 'discarded'];
/** These have their own rules: a removed aggregate is harmless (`Shape`), and so is a shorter history. */
const COMPARED_APART = ['aggregate', 'sliding', 'tumbling', 'hopping', 'days', 'months', 'session', 'historyMs'];
/** `to` is harmless too, and is on no step's way. */
const HARMLESS_STEPS = ['tap'];

export function outlinedLayoutOf(graph: Graph): WantedLayout {
  return { ...layoutOf(graph), outlines: outlinesOfStored(graph.nodes) };
}

/** For the steps with state and the tables. */
function outlinesOfStored(nodes: readonly Node[]): readonly Outline[] {
  const ways = new Map<Node, number | undefined>();
  const outlines: Outline[] = [];
  for (const node of nodes) {
    const { name, kind, plan } = node;
    const inputs = node.parents.map((parent) => ways.get(parent));
    const checksum = checksumOf([kind, plan.topic, optionsOf(node), kind === 'merge' ? inputs.sort() : inputs]);
    const isStored = plan.hasState === true || plan.table !== undefined;
    if (isStored) outlines.push([name, checksum, historyMsOf(node)]);
    if (HARMLESS_STEPS.includes(kind)) ways.set(node, inputs[0]);
    else ways.set(node, isStored ? checksumOf([kind, name]) : checksum);
  }
  return outlines;
}

function optionsOf(node: Node): readonly unknown[] {
  const { kind, plan } = node;
  if (kind === 'filter') return [plan.deletes];
  const counts = ([path, text]: readonly [string, string]): boolean => {
    const [name = ''] = path.split('.');
    const isDefault = text === 'false' || (name === 'time' && text === '"event"');
    return !isDefault && !HARMLESS.includes(name) && !COMPARED_APART.includes(name);
  };
  return [...optionTextsOf(node).filter(counts).sort(), ...seedsOf(node)];
}

/** A `lookup` has one by default. */
function historyMsOf(node: Node): number {
  const [, given] = optionTextsOf(node).find(([path]) => path === 'historyMs') ?? [];
  return Number(given ?? (node.kind === 'lookup' ? USUAL_HISTORY_MS : 0));
}

/** Those of `scan` and `reduce`. */
function seedsOf({ kind, args: [, second] }: Node): readonly unknown[] {
  if (kind === 'scan') return [second];
  return kind === 'window' && Array.isArray(second) ? [second[1]] : [];
}

function checksumOf(parts: readonly unknown[]): number {
  return ringHash(JSON.stringify(parts));
}
