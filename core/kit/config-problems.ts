/**
 * Converts schema issues to configuration problems, each with its file and dotted key.
 */

import type { ConfigProblem } from './errors.ts';
import type { Field } from './fields.ts';
import type { StandardIssue } from './standard-schema.ts';

/** Collects problems. `originOf` names the file, variable or flag that a key's value came from. */
export interface Report {
  readonly problems: ConfigProblem[];
  originOf(key: string): string;
}

const FOUND_CHARACTERS_MAX = 60;

/** Reads a value by its description. @param key  dotted; empty for a whole file */
export function readSetting<Value>(
  field: Field<Value>,
  value: unknown,
  { key, report }: { readonly key: string; readonly report: Report },
): Value | undefined {
  const issues: StandardIssue[] = [];
  const read = field.read(value, [], issues);
  for (const issue of issues) {
    const { found, ...problem } = problemOf(issue, key);
    report.problems.push({ origin: report.originOf(problem.key), ...problem, found: found && shorten(found) });
  }
  return read;
}

/** @param key  the key of the validated value */
export function problemOf({ message, path = [] }: StandardIssue, key: string): Omit<ConfigProblem, 'origin'> {
  const parts = path.map((part) => (typeof part === 'object' ? part.key : part));
  const place = parts.map((part) => (typeof part === 'number' ? `[${part}]` : `.${String(part)}`)).join('');
  // Our own schemas say "expected …, found …". Other libraries use their own wording.
  const [, expected, found = null] = /^expected (.*?)(?:, found (.*))?$/s.exec(message) ?? [];
  return {
    key: `${key}${place}`.replace(/^\./, '') || '(whole file)',
    expected: expected ?? `a value that the plugin's schema accepts (${message})`,
    found,
  };
}

export function shorten(found: string): string {
  return found.length > FOUND_CHARACTERS_MAX ? `${found.slice(0, FOUND_CHARACTERS_MAX)}…` : found;
}
