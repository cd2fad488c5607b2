/**
 * Notices that `keep` holds a window's result which a change of that window has touched. A reader of the kept value does not see the
 * attribute `partial`. So the key's record has a label, which goes away with the value, whatever replaces that.
 */

import { countText } from '../../kit/findings/finding.ts';
import type { Remark } from './remarks.ts';

export const PARTIAL_LABEL = 'partial';
/** Each session has its own label, so the notice reads only those of the first windows. */
export const PARTIAL_LABELS_MAX = 1000;
const NAMES_CHARS_MAX = 200;

export interface PartialResult {
  /** In RFC 3339 format. A result of `groupBy` has its time as both. */
  readonly start: string;
  readonly end: string;
  /** Empty if they are not known. */
  readonly aggregates: readonly string[];
}

export function partialLabelOf({ start, end, aggregates }: PartialResult): string {
  return [start, end, aggregates.join(' ').slice(0, NAMES_CHARS_MAX)].join(' ');
}

/** @param counts  how many keys have each label, in the order of the labels */
export function partialRemarks(counts: ReadonlyMap<string, number>): readonly Remark[] {
  if (counts.size === 0) return [];
  const labels = [...counts.keys()].map((label) => label.trim().split(' '));
  const keys = [...counts.values()].reduce((sum, count) => sum + count, 0);
  const many = `${counts.size < PARTIAL_LABELS_MAX ? '' : 'at least '}${countText(keys, 'key')}`;
  const span = `${labels[0]?.[0]} to ${labels
    .map(([, end]) => end)
    .sort()
    .at(-1)}`;
  const names = [...new Set(labels.flatMap((parts) => parts.slice(2)))].join(', ') || 'an aggregate';
  const what = labels.every(([start, end]) => start === end) ? 'totals' : 'windows';
  const detail = `it keeps a partial result for ${many}: in the ${what} from ${span}, ${names} may lack values from before a deploy`;
  return [{ code: 'kept-partial', detail }];
}
