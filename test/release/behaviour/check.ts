/** The verdict on one program: each difference between the builds has to be an intended change. */

import { isDeepStrictEqual } from 'node:util';
import type { IntendedChange, Verdict } from '../intended-change.ts';
import { type Comparison, type Difference, describe } from './comparison.ts';
import type { ProgramName } from './programs.ts';

export async function checkProgram(
  comparison: Pick<Comparison, 'differencesIn'>,
  { program, seeds }: { readonly program: ProgramName; readonly seeds: readonly number[] },
  entries: readonly IntendedChange[],
): Promise<Verdict> {
  const problems: string[] = [];
  const used: IntendedChange[] = [];
  try {
    for (const seed of seeds) {
      for (const difference of await comparison.differencesIn({ program, seed })) {
        const { expected, applied } = correct(difference, entries);
        if (isDeepStrictEqual(expected, difference.after)) used.push(...applied);
        else problems.push(describe({ ...difference, before: expected }).join('\n'));
      }
    }
  } catch (error) {
    problems.unshift(String(error));
  }
  return { problems, used };
}

/** One subject may show several changes. */
function correct({ program, subject, before }: Difference, entries: readonly IntendedChange[]) {
  const applied: IntendedChange[] = [];
  let expected = before;
  for (const entry of entries) {
    if (!entry.behaviour?.programs.includes(program)) continue;
    const corrected = entry.behaviour.correct(expected, subject);
    if (!isDeepStrictEqual(corrected, expected)) applied.push(entry);
    expected = corrected;
  }
  return { expected, applied };
}
