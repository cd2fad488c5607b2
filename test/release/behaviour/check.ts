/** The verdict on one program: each difference between the builds has to be a listed correction. */

import { isDeepStrictEqual } from 'node:util';
import type { Correction } from '../exceptions.ts';
import { type Comparison, describe } from './comparison.ts';
import type { ProgramName } from './programs.ts';

export interface Verdict {
  /** Each has several lines. */
  readonly problems: readonly string[];
  /** One for each difference that it has explained. */
  readonly used: readonly Correction[];
}

export async function checkProgram(
  comparison: Pick<Comparison, 'differencesIn'>,
  { program, seeds }: { readonly program: ProgramName; readonly seeds: readonly number[] },
  corrections: readonly Correction[],
): Promise<Verdict> {
  const problems: string[] = [];
  const used: Correction[] = [];
  try {
    for (const seed of seeds) {
      for (const difference of await comparison.differencesIn({ program, seed })) {
        const found = corrections.find(({ correct }) =>
          isDeepStrictEqual(correct(difference.before), difference.after),
        );
        if (found === undefined) problems.push(describe(difference).join('\n'));
        else used.push(found);
      }
    }
  } catch (error) {
    problems.unshift(String(error));
  }
  return { problems, used };
}
