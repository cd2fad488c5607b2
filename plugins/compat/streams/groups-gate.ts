/** Release 0.1.3 would miss the values that a step has stored in a group, so none is written while such a worker runs the definition (E740). */

import type { StepContext } from 'threadkeeper/plugin';
import { GROUPS_FORMAT } from '../../../core/compat/formats.ts';

/**
 * Call it when you create the step. The result changes only between batches. Each start begins with false, so the table may have groups
 * whatever it says.
 * @returns whether the step may begin a group
 */
export function groupsGate({ newFormat }: Pick<StepContext, 'newFormat'>): () => boolean {
  return newFormat?.('a step that stores waiting values in groups', GROUPS_FORMAT) ?? (() => true);
}
