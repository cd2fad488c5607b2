/**
 * Stops a worker of release 0.1.2 that was frozen or cut off while its definition was converted, and has come back without a start.
 *
 * Before it handles a partition, it reads the pipeline's round, and waits unless that is `===` its own. A list never is. The next
 * reprocess writes the rounds without these lists, by when the deploy is long over.
 */

import { propertiesOf } from '../../../core/kit/properties.ts';

/** That release sorts and parses the rounds of all pipelines, so the list has to look like the earliest round. */
const FENCE = ['0'];

/** @param entry  a pipeline's entry in the znode of the rounds, if it has one */
export function fenced(entry: unknown): unknown {
  return { round: FENCE, real: unfenced(entry) };
}

/** Undefined if the pipeline was never reprocessed. */
export function unfenced(entry: unknown): unknown {
  const { round, real } = propertiesOf(entry);
  return Array.isArray(round) ? real : entry;
}
