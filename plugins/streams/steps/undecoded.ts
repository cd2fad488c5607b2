/**
 * An event that has only bytes, such as an Avro record without an entry in `schemas`, has the value null. In a step where null deletes,
 * it fails instead. It fails alone, so the other branches still get it.
 */

import { warnOnce } from 'threadkeeper/plugin';
import { hasOnlyBytes, type Item } from '../item.ts';
import { failAlone } from '../letters.ts';
import type { StepNode, StepSetup } from '../step.ts';

export const UNDECODED = 'its value is bytes that nothing decodes. Give its topic an entry in schemas';

/** @returns whether a failure has taken the place of the item's deletion */
export type BytesGuard = (item: Item, node: StepNode, side?: number) => boolean;

export function bytesGuard(setup: StepSetup): BytesGuard {
  const warn = warnOnce(setup.context.log);
  return (item, node, side = 0) => {
    if (item.value !== null || item.cause.data_base64 === undefined) return false;
    if (hasOnlyBytes(item)) {
      failAlone(item, node, setup, `${UNDECODED}, and reprocess. For now, it deletes nothing`, side);
      return true;
    }
    // The function may have decoded the bytes itself, or mean any event as a deletion.
    warn(
      `a function has returned null for event ${item.id}, which has only bytes, so its key is deleted. If those are a value, give their topic an entry in schemas`,
    );
    return false;
  };
}
