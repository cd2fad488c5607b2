/**
 * Stops an older worker that was frozen or cut off while its definition got a later format, and has come back without a start.
 *
 * Before it handles a partition, it reads the pipeline's round, and waits unless that is `===` its own. A list never is. The next
 * reprocess writes the rounds without these lists, by when the deploy is long over.
 */

import { GROUPS_FORMAT } from '../../../core/compat/formats.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';

/** Those releases sort and parse the rounds of all pipelines, so the list has to look like the earliest round. */
const FENCE = ['0'];

/** @param entry  a pipeline's entry in the znode of the rounds, if it has one */
export function fenced(entry: unknown, format: number): unknown {
  const once = { round: FENCE, real: unfenced(entry) };
  // Release 0.1.3 looks behind one fence.
  if (format >= GROUPS_FORMAT) return { round: FENCE, real: once };
  return isFenced(entry) ? entry : once;
}

/** Undefined if the pipeline was never reprocessed. */
export function unfenced(entry: unknown): unknown {
  return isFenced(entry) ? unfenced(propertiesOf(entry).real) : entry;
}

function isFenced(entry: unknown): boolean {
  return Array.isArray(propertiesOf(entry).round);
}
