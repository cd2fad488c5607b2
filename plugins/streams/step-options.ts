/**
 * Turns the options of a stream's steps into text, for two comparisons. `config plan` compares a deploy with what runs. A worker thread
 * compares its options with the app's (E688): it runs the module again, and may compute others, because it has no command line.
 */

import { ringHash } from 'threadkeeper/plugin';
import type { StepSummary } from '../../core/events/plan/step-changes.ts';
import { tableNameOf } from '../../core/kit/table-names.ts';
import type { Graph, Node } from './graph.ts';

/** No option is nested more deeply, but an object of the user's may have a cycle. */
const DEPTH_MAX = 4;

/** By names such as `option tumbling.sizeMs of step window`. A function or a schema counts only as being there. */
export function stepOptionsOf({ nodes }: Graph): Readonly<Record<string, string>> {
  return Object.fromEntries(
    nodes.flatMap((node) => optionTextsOf(node).map(([path, text]) => [`option ${path} of step ${node.name}`, text])),
  );
}

export function optionTextsOf(node: Node): readonly (readonly [path: string, text: string])[] {
  return optionsOf(node).map(([path, value]) => [path, textOf(value)]);
}

/** Here the code of a function counts too. */
export function stepSummariesOf({ nodes }: Graph, pipeline: string): readonly StepSummary[] {
  return nodes.map((node) => {
    const { name, kind, plan, checksums } = node;
    const options = optionsOf(node).map(([path, value]) => [
      path,
      typeof value === 'function' ? String(value) : textOf(value),
    ]);
    const checksum = ringHash(JSON.stringify([checksums[0], plan.topic, options.sort()]));
    const table = plan.table === undefined ? null : tableNameOf(pipeline, plan.table.name);
    return { name, kind, hasState: plan.hasState === true, table, checksum };
  });
}

type Option = readonly [path: string, value: unknown];

function optionsOf({ options }: Node): readonly Option[] {
  return options.filter(hasMembers).flatMap((one) => optionsIn(one, []));
}

function optionsIn(value: unknown, path: readonly string[]): readonly Option[] {
  if (value === undefined || path.length > DEPTH_MAX) return [];
  if (!hasMembers(value)) return [[path.join('.'), value]];
  return Object.entries(value).flatMap(([name, member]) => optionsIn(member, [...path, name]));
}

function hasMembers(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !('~standard' in value);
}

function textOf(value: unknown): string {
  if (typeof value === 'function') return 'a function';
  if (typeof value === 'object' && value !== null) return 'a schema';
  return typeof value === 'string' ? JSON.stringify(value) : String(value);
}
