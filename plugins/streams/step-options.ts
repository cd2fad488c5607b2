/**
 * Lists the options of a definition's steps as text, so that a worker thread can compare its own with the app's (E688). Each thread runs
 * the module again, and may compute others: it has no command line, for example.
 */

import type { Graph } from './graph.ts';

/** No option is nested more deeply, but an object of the user's may have a cycle. */
const DEPTH_MAX = 4;

/** By names such as `option tumbling.sizeMs of step window`. A function or a schema counts only as being there. */
export function stepOptionsOf({ nodes }: Graph): Readonly<Record<string, string>> {
  return Object.fromEntries(
    nodes.flatMap(({ name, options }) =>
      options
        .filter(hasMembers)
        .flatMap((one) => textsIn(one, []))
        .map(([path, text]) => [`option ${path} of step ${name}`, text]),
    ),
  );
}

function textsIn(value: unknown, path: readonly string[]): readonly (readonly [string, string])[] {
  if (value === undefined || path.length > DEPTH_MAX) return [];
  if (!hasMembers(value)) return [[path.join('.'), textOf(value)]];
  return Object.entries(value).flatMap(([name, member]) => textsIn(member, [...path, name]));
}

function hasMembers(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !('~standard' in value);
}

function textOf(value: unknown): string {
  if (typeof value === 'function') return 'a function';
  if (typeof value === 'object' && value !== null) return 'a schema';
  return typeof value === 'string' ? JSON.stringify(value) : String(value);
}
