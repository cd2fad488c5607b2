/** Which test files a run of .ci/run takes. It is a function of its inputs, so a commit gets the same files on every machine. */

import { createHash } from 'node:crypto';
import { type Durations, processorSecondsOf } from '../support/durations.ts';
import { isInNpmTest, plainName, SOAK } from '../support/test-files.ts';

/** Beside `npm test`, which has a few seeds of the world: the kills, the power cuts, old data, Nexmark and Apache Kafka. */
export const ALWAYS = [
  'faults/exactly-once',
  'faults/generators-kill',
  'faults/leader-kill',
  'faults/operators-kill',
  'faults/process-kill',
  'faults/power-cut',
  'faults/power-cut-positions',
  'interop/kafka-kills',
  'release/data-format',
  'scenario/nexmark',
];

/** For the whole run, by the table. A machine may be slower than that. */
export const MINUTES = {
  /** Without changed files. */
  usual: 20,
  /** Changed files come on top. From here on, they take the place of those whose turn it is. */
  withChanged: 22,
  /** Only changed files can take a run beyond this. The plan then warns. */
  most: 25,
};

/** What is not in the table: install, build, lint, fetches, builds of releases and the comparison. */
const OTHER_STAGES_SECONDS = { usual: 430, all: 650 };
/** On two cores. Tests also wait, and the table lacks the time of the processes that they kill. */
const WALL_PER_PROCESSOR_SECOND = 0.66;

export interface Situation {
  /** The files that this copy can run. */
  readonly names: readonly string[];
  readonly durations: Durations;
  /** The files that were added or edited since the last recorded run. */
  readonly changed: readonly string[];
  readonly all?: boolean;
}

export type Reason = 'npm test' | 'always' | 'changed' | 'its turn';

export interface Selection {
  readonly chosen: ReadonlyMap<string, Reason>;
  readonly leftOut: readonly string[];
  /** An estimate for the whole run. */
  readonly seconds: number;
}

export function selectTests(situation: Situation): Selection {
  const { durations, all = false } = situation;
  const names = situation.names.filter((name) => !name.startsWith(SOAK)).sort();
  // Without the history, a missing row still shows that a file is new.
  const unmeasured = names.filter((name) => !durations.files.has(name));
  const changed = [...new Set([...situation.changed, ...unmeasured])].filter((name) => names.includes(name));
  const chosen = new Map<string, Reason>();
  let seconds = OTHER_STAGES_SECONDS[all ? 'all' : 'usual'];
  const take = (reason: Reason, wanted: readonly string[], untilSeconds = Infinity): void => {
    const open = wanted.filter((name) => !chosen.has(name));
    for (const name of thoseThatFit(open, all ? Infinity : untilSeconds - seconds, (one) =>
      secondsOf(durations, one),
    )) {
      chosen.set(name, reason);
      seconds += secondsOf(durations, name);
    }
  };

  const quick = names.filter((name) => isInNpmTest(durations, name));
  const always = names.filter((name) => ALWAYS.includes(plainName(name)));
  take('npm test', quick);
  take('always', always);
  const secondsBefore = seconds;
  take('changed', changed);
  const untilSeconds = Math.min(60 * MINUTES.usual + seconds - secondsBefore, 60 * MINUTES.withChanged);
  take('its turn', inTurn(names, durations, changed), untilSeconds);
  return { chosen, leftOut: names.filter((name) => !chosen.has(name)), seconds };
}

/** Takes them in order, and passes over each one that is too large for what is left. */
function thoseThatFit(names: readonly string[], room: number, sizeOf: (name: string) => number): string[] {
  let left = room;
  return names.filter((name) => {
    if (sizeOf(name) > left) return false;
    left -= sizeOf(name);
    return true;
  });
}

/** What a file adds to the run. */
export function secondsOf(durations: Durations, name: string): number {
  return WALL_PER_PROCESSOR_SECOND * processorSecondsOf(durations, name);
}

/**
 * The file that has waited longest comes first. A hash mixes the folders among equals. It includes the changed files, so the turns move on
 * even if nobody records a run.
 */
function inTurn(names: readonly string[], { files }: Durations, changed: readonly string[]): string[] {
  const salt = changed.toSorted().join();
  const lotOf = (name: string) => createHash('sha256').update(salt).update(name).digest().readUInt32BE();
  return names
    .map((name) => ({ name, run: files.get(name)?.run ?? 0, lot: lotOf(name) }))
    .sort((a, b) => a.run - b.run || a.lot - b.lot)
    .map(({ name }) => name);
}
