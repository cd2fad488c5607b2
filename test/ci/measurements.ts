/** Reads the log of .ci/run into the table of durations. */

import type { Durations } from '../support/durations.ts';

/** See `describeResult` in run.ts. It matches no failure, and no test of an earlier release. */
const PASSED = /^ *\d+\/\d+, \d+ s {2}ok +(\S+) {2}\(\d+, ([\d.]+) s, processor ([\d.]+) s\)\r?$/gm;
/** The first line of the plan. */
const COMMIT = /^commit ([\da-f]{40})\r?$/m;

/**
 * Files that did not pass keep their rows, so their turn comes sooner. A log without a plan, as of the runner alone, leaves the commit.
 * @param names  the files that exist
 */
export function withMeasurements(table: Durations, log: string, names: readonly string[]): Durations {
  const run = 1 + Math.max(0, ...[...table.files.values()].map((row) => row.run));
  const measured = [...log.matchAll(PASSED)].map(
    ([, name = '', wall, processor]) => [name, { processor: Number(processor), wall: Number(wall), run }] as const,
  );
  if (measured.length === 0) throw new Error('no test file has passed in this log');
  return {
    commit: COMMIT.exec(log)?.[1] ?? table.commit,
    files: new Map([...table.files, ...measured].filter(([name]) => names.includes(name))),
  };
}
