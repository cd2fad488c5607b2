/** What a newcomer runs first must not warn: each warning there would teach them to ignore the next. */

import { assert } from './suite.ts';

/** Some programs show what happens when their own code fails. */
const PROVOKED = /the mail server is busy|not approved|no price for cake/;

/** @param warnings  the texts of the lines that are not `info` */
export function assertNoWarnings(warnings: readonly string[]): void {
  const unprovoked = warnings.filter((text) => !PROVOKED.test(text));
  assert.equal(unprovoked, [], `it warns:\n${unprovoked.join('\n')}`);
}

/** @param output  what a process has logged */
export function assertQuiet(output: string): void {
  assertNoWarnings(output.split('\n').filter((line) => /^\S+ (WARN|ERROR) /.test(line)));
}
