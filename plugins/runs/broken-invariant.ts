/** The error for a turn that would break an invariant of a job or a run. That turn commits nothing, and its handler's `onFailure` follows. */

import { appendFileSync } from 'node:fs';
import { UsageError } from './errors.ts';

export class BrokenInvariant extends UsageError {}

export function brokenInvariant(rule: string): BrokenInvariant {
  const error = new BrokenInvariant(`a bug in Threadkeeper would break the rule "${rule}": please report it`);
  // The project's tests fail on it, as on the runtime's invariants: see runtime/kit/test-checks.ts.
  const file = process.env.TK_TEST_VIOLATIONS_FILE;
  if (file !== undefined) appendFileSync(file, `${JSON.stringify(error.stack)}\n`);
  return error;
}
