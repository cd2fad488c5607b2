/**
 * The one list of what this release changes on purpose, as far as the comparison with the last release sees it. Any other difference
 * fails that comparison, and so does an entry that it no longer needs. Empty the list after a release.
 */

import type { IntendedChange } from './intended-change.ts';

export const INTENDED_CHANGES: readonly IntendedChange[] = [];
