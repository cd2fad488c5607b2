/** Where a change may differ from the last release. Empty this list when `LAST_RELEASE` moves on. */

interface Exception {
  /** An old test as `suite: title`, or a line that the comparison of types prints. */
  readonly what: string;
  readonly reason: `${'a corrected wrong result' | 'a reworded message' | 'a moved internal path'}: ${string}`;
}

export const EXCEPTIONS: readonly Exception[] = [
  {
    what: 'plugins/workflow, repeats: a run takes each event of one publish, and none of its repeat',
    reason: 'a corrected wrong result: an exact copy in one publish counts once',
  },
  {
    what: 'plugins/workflow, repeats: a run takes each event of one publish that a handler passes on, and none of its repeat',
    reason: 'a corrected wrong result: an exact copy in one publish counts once',
  },
];
