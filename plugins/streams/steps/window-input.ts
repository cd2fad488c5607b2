/**
 * The results of other windows that a window must not count, and that no check of the stream can see (window-chains.ts). Each
 * becomes a dead letter. It fails alone, so the other branches still get it.
 */

import { splitText } from '../../../core/events/plan/window-results.ts';
import type { Item } from '../item.ts';
import { failAlone } from '../letters.ts';
import type { StepNode, StepSetup } from '../step.ts';
import { wholeWindowsBefore } from '../window-chains.ts';
import { type GridOptions, gridsOf, hasZonePart } from '../windows/grids.ts';
import { spanOfId } from '../windows/results.ts';
import type { TimedValue } from '../windows/windows.ts';

/** An amended result has this attribute, because its id looks like that of a final one behind `merge`. */
export const REVISION_ATTRIBUTE = 'revision';

const EARLY_ID = /Z\/[-+\d]+T[\d:.]+Z~e\d/;

const OURS = '/pipelines/';

const ADVICE = 'Put a filter before this window that passes only the results with final and without revision';

/** @returns whether the item has failed, because another stream's window has written it, and its next result replaces it */
export function failsAsRepeat(item: Item, node: StepNode, setup: StepSetup): boolean {
  const value = item.value as Partial<Record<'final' | 'revision', unknown>> | null;
  // Most events have no such source, and their ids are not decoded.
  const mayRepeat = value?.final === false || value?.revision !== undefined || item.origin.source.startsWith(OURS);
  const kind = mayRepeat ? repeatIn(item) : null;
  if (kind === null) return false;
  failAlone(
    item,
    node,
    setup,
    `event ${item.origin.id} is an ${kind} result of another window, which would count twice. ${ADVICE}`,
  );
  return true;
}

/** A `map` may have replaced the value, or `to` the id. */
function repeatIn(item: Item): 'early' | 'amended' | null {
  const value = item.value as Partial<Record<'final' | 'revision' | 'start' | 'end' | 'key', unknown>> | null;
  if (value?.final === false || value?.revision !== undefined) {
    const isResult = [value.key, value.start, value.end].every((field) => typeof field === 'string');
    if (isResult && item.isOriginal) return value.final === false ? 'early' : 'amended';
  }
  if (!item.origin.source.startsWith(OURS)) return null;
  const { id } = item.origin;
  if (!id.includes('Z~')) return null;
  return EARLY_ID.test(id) ? 'early' : item.cause[REVISION_ATTRIBUTE] === undefined ? null : 'amended';
}

type SplitGuard = (item: Item, value: TimedValue, node: StepNode) => boolean;

/** Null unless a function gives the zone of this window, or of one whose results it gets. */
export function splitGuard(layout: GridOptions, setup: StepSetup): SplitGuard | null {
  const earlier = wholeWindowsBefore(setup).flatMap(({ plan }) => plan.grid ?? []);
  const { hopping } = layout;
  const gridFor = gridsOf(hopping === null ? layout : { ...layout, tumbling: { sizeMs: hopping.everyMs } });
  if (gridFor === null || earlier.length === 0 || ![layout, ...earlier].some(hasZonePart)) return null;
  // Hopping windows begin on that grid, and end on it once it is moved by their size.
  const shiftsMs = hopping === null ? [0] : [0, hopping.sizeMs];
  return (item, value, node) => {
    const span = spanOfId(item.id);
    if (span === null) return false;
    const bounds = shiftsMs.map(
      (shiftMs) => (gridFor(value).endsAround(span.startMs - shiftMs)[0] ?? Infinity) + shiftMs,
    );
    const boundMs = Math.min(...bounds);
    if (boundMs >= span.endMs) return false;
    failAlone(item, node, setup, splitText('it', `key ${item.key}`, boundMs));
    return true;
  };
}
