/** The verdict on one live program: each delay has to be a listed one. */

import type { IntendedDelay } from '../exceptions.ts';
import type { LiveComparison } from './comparison.ts';
import { describeDelay } from './delays.ts';
import type { LiveName } from './programs.ts';

export interface LiveVerdict {
  readonly problems: readonly string[];
  /** One for each delay that it has explained. */
  readonly used: readonly IntendedDelay[];
  /** How many results the release has. */
  readonly count: number;
}

export async function checkLiveProgram(
  comparison: Pick<LiveComparison, 'play'>,
  program: LiveName,
  intended: readonly IntendedDelay[],
): Promise<LiveVerdict> {
  const entryFor = (reader: string) =>
    intended.find(({ live, readers }) => live.includes(program) && readers.some((one) => one === reader));
  try {
    const { delays, count } = await comparison.play(program);
    const problems = delays.filter(({ reader }) => entryFor(reader) === undefined).map(describeDelay);
    return { problems, used: delays.flatMap(({ reader }) => entryFor(reader) ?? []), count };
  } catch (error) {
    return { problems: [String(error)], used: [], count: 0 };
  }
}
