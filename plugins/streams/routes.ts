/** Why a row leaves, and what a step needs of it then. deletions.ts finds that for each step. */

export const REASONS = [
  /** Its value is null, or both sides of its pair are. */
  'deleted',
  /** A `filter` with `deletes` has dropped its value. */
  'dropped',
  /** The same for a window's result, which takes back only the earlier results of that window. */
  'withdrawn',
  /** It is the result of a group or a sliding window that has no member left. */
  'emptied',
  /** A `keep` with `ttlMs` has forgotten it. */
  'expired',
] as const;

export type Reason = (typeof REASONS)[number];

/** These have no last value, so they say nothing about a row that another branch of a `merge` has written. */
export const OF_ONE_BRANCH: readonly Reason[] = ['dropped', 'withdrawn', 'expired'];

/** What a step needs of a row that leaves, for itself and for the steps behind it. */
export interface Route {
  readonly takesDeletion: boolean;
  readonly takesValue: boolean;
}

/** Of one input of a step. */
export interface Routes extends Readonly<Record<Reason, Route>> {
  /** Whether a null has to pass as a deletion. With `unless-signal`, the step still gets an event without data. */
  readonly ofNull: 'value' | 'deletion' | 'unless-signal';
}
