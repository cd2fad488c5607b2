/** The verdict on one live program: each delay has to be an intended change. */

import type { IntendedChange, Verdict } from '../intended-change.ts';
import type { LiveComparison } from './comparison.ts';
import { describeDelay } from './delays.ts';
import type { LiveName } from './programs.ts';

export interface LiveVerdict extends Verdict {
  /** How many results the release has. */
  readonly count: number;
}

export async function checkLiveProgram(
  comparison: Pick<LiveComparison, 'play'>,
  program: LiveName,
  entries: readonly IntendedChange[],
): Promise<LiveVerdict> {
  const entryFor = (reader: string) =>
    entries.find(
      ({ promptness }) => promptness?.programs.includes(program) && promptness.readers.some((one) => one === reader),
    );
  try {
    const { delays, count } = await comparison.play(program);
    const problems = delays.filter(({ reader }) => entryFor(reader) === undefined).map(describeDelay);
    return { problems, used: delays.flatMap(({ reader }) => entryFor(reader) ?? []), count };
  } catch (error) {
    return { problems: [String(error)], used: [], count: 0 };
  }
}
