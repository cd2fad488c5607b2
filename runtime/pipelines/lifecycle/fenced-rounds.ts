/**
 * Stops a worker of an earlier release that was frozen or cut off during the upgrade, and has come back without a start.
 *
 * Before it handles a partition, it reads the pipeline's round, and waits unless that is `===` its own. `false` never is. Nor does it
 * sort after a real round, which would make the worker adopt it. Each format needs a value that the earlier ones take for a round.
 */

import { propertiesOf } from '../../../core/kit/properties.ts';

/** @param entry  a pipeline's entry in the znode of the rounds, if it has one */
export function fenced(entry: unknown): unknown {
  return { round: false, real: unfenced(entry) };
}

/** What to store for these rounds. After an upgrade, each has a fence. @param before  the znode's JSON, whose fences stay */
export function withFences(rounds: ReadonlyMap<string, unknown>, before: unknown): Record<string, unknown> {
  const fences = Object.entries(propertiesOf(before)).filter(([, entry]) => isFence(entry));
  if (fences.length === 0) return Object.fromEntries(rounds);
  const names = [...fences.map(([name]) => name), ...rounds.keys()];
  return Object.fromEntries(names.map((name) => [name, fenced(rounds.get(name))]));
}

/** Undefined if the pipeline was never reprocessed. Format 17 had two fences. */
export function unfenced(entry: unknown): unknown {
  return isFence(entry) ? unfenced(propertiesOf(entry).real) : entry;
}

/** Formats 16 and 17 had a list in place of `false`, and 18 and 19 had null. */
function isFence(entry: unknown): boolean {
  const { round } = propertiesOf(entry);
  return round === false || round === null || Array.isArray(round);
}
