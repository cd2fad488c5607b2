/**
 * Stops a worker of an earlier release that was frozen or cut off during the upgrade, and has come back without a start.
 *
 * Before it handles a partition, it reads the pipeline's round, and waits unless that is `===` its own. Null never is.
 */

import { propertiesOf } from '../../../core/kit/properties.ts';

/** @param entry  a pipeline's entry in the znode of the rounds, if it has one */
export function fenced(entry: unknown): unknown {
  return { round: null, real: unfenced(entry) };
}

/** What to store for these rounds. @param before  the znode's JSON, whose fences stay */
export function withFences(rounds: ReadonlyMap<string, unknown>, before: unknown): Record<string, unknown> {
  const names = Object.entries(propertiesOf(before)).filter(([, entry]) => propertiesOf(entry).round === null);
  return Object.fromEntries([...rounds, ...names.map(([name]) => [name, fenced(rounds.get(name))])]);
}

/** Undefined if the pipeline was never reprocessed. Formats 16 and 17 had a list in place of null, and 17 had two fences. */
export function unfenced(entry: unknown): unknown {
  const { round, real } = propertiesOf(entry);
  return round === null || Array.isArray(round) ? unfenced(real) : entry;
}
