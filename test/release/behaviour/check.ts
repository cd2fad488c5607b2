/** The verdict on one program: each difference between the builds has to be an intended change. */

import { isDeepStrictEqual } from 'node:util';
import type { IntendedChange, Verdict } from '../intended-change.ts';
import { type Comparison, type Difference, describe } from './comparison.ts';
import type { ProgramName } from './programs.ts';
import type { Lines } from './trace.ts';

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
        const { expected, applied } = expectedFor(difference, entries);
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
function expectedFor({ program, subject, before, after }: Difference, entries: readonly IntendedChange[]) {
  const applied: IntendedChange[] = [];
  let expected = before;
  for (const entry of entries) {
    if (!entry.behaviour?.programs.includes(program)) continue;
    const { correct = () => expected, added, addedFields } = entry.behaviour;
    const known = withAddedFields(correct(expected, subject), after, addedFields);
    const corrected = added === undefined ? known : withAdded(known, after, added);
    if (!isDeepStrictEqual(corrected, expected)) applied.push(entry);
    expected = corrected;
  }
  return { expected, applied };
}

/** Takes the change's line wherever it differs only by those fields. */
function withAddedFields(expected: Lines, after: Lines, fields: RegExp | undefined): Lines {
  if (fields === undefined) return expected;
  return expected.map((line, at) => (after[at]?.replaceAll(fields, '') === line ? after[at] : line));
}

/** Inserts the lines that the change has added, if they match. */
function withAdded(expected: Lines, after: Lines, added: RegExp): Lines {
  const lines = [...expected];
  for (const [at, line] of after.entries()) if (lines[at] !== line && added.test(line)) lines.splice(at, 0, line);
  return lines;
}
