/** What a newcomer runs first must not warn: each warning there would teach them to ignore the next. */

import { assert } from './suite.ts';

/** These programs show what happens when their own code fails, or something is missing. */
const PROVOKED = [
  'the mail server is busy',
  'not approved',
  'no price for cake',
  'not an item',
  'a negative amount',
  'the printer is down',
  'card declined',
  'the database has restarted',
  'no paper',
  'work waits for mail',
  'znode /flags/sale has an invalid value',
];

/** @param warnings  the texts of the lines that are not `info` */
export function assertNoWarnings(warnings: readonly string[]): void {
  const unprovoked = warnings.filter((text) => !PROVOKED.some((cause) => text.includes(cause)));
  assert.equal(unprovoked, [], `it warns:\n${unprovoked.join('\n')}`);
}

/** @param output  what a process has logged */
export function assertQuiet(output: string): void {
  assertNoWarnings(output.split('\n').filter((line) => /^\S+ (WARN|ERROR) /.test(line)));
}
