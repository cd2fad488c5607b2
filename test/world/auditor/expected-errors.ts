/** How the tables of excuses and refusals recognize an error. */

import type { Thrown } from './history.ts';

/** With neither field, any error fits. */
export interface ExpectedError {
  readonly codes?: readonly string[];
  /** Only for errors without a code of their own. Don't add a wording: give the error a code. */
  readonly says?: RegExp;
}

/** What a command gets from a process that stops, or takes no commands. */
export const NOT_SERVING = ['RUNTIME_CLOSED', 'NOT_RUNNING', 'CONNECTION_LOST'];

export function isExpected({ error, code = '' }: Thrown, { codes, says }: ExpectedError): boolean {
  if (codes === undefined && says === undefined) return true;
  return Boolean(codes?.includes(code) || says?.test(error));
}
