/** test/durations.tsv: what each test file costs, and when it last ran. It decides what `npm test` and .ci/run take. */

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export const TABLE = 'test/durations.tsv';

export interface Duration {
  /** Seconds, with those of its child processes. */
  readonly processor: number;
  /** Seconds from its start to its end, beside other tests. */
  readonly wall: number | undefined;
  /** The number of the last recorded run that had this file. */
  readonly run: number;
}

export interface Durations {
  /** The commit of the last recorded run. */
  readonly commit: string | undefined;
  /** By the path below test/. */
  readonly files: ReadonlyMap<string, Duration>;
}

const HEADER =
  '# Seconds of each test file on two cores, with up to five files at once. test/ci/record.ts writes this table.';
const ROW = /^([\d.]+)\t([\d.]+|-)\t(\d+)\t(\S+)$/;
/** Up to five files share two cores. */
const WALL_PER_PROCESSOR_SECOND = 3;

export function readDurations(root: string): Durations {
  const path = join(root, TABLE);
  return parseDurations(existsSync(path) ? readFileSync(path, 'utf8') : '');
}

export function parseDurations(text: string): Durations {
  const files = new Map<string, Duration>();
  for (const line of text.split(/\r?\n/)) {
    if (/^(#|processor\t|$)/.test(line)) continue;
    const [, processor, wall, run, name] = ROW.exec(line) ?? [];
    if (name === undefined) throw new Error(`${TABLE} has a line that is not a row: ${line}`);
    files.set(name, { processor: Number(processor), wall: wall === '-' ? undefined : Number(wall), run: Number(run) });
  }
  return { commit: /^# Last recorded run: ([\da-f]+)\r?$/m.exec(text)?.[1], files };
}

export function formatDurations({ commit, files }: Durations): string {
  const rows = [...files]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, { processor, wall, run }]) => [processor.toFixed(1), wall?.toFixed(1) ?? '-', run, name].join('\t'));
  return [HEADER, `# Last recorded run: ${commit ?? 'unknown'}`, 'processor\twall\trun\tfile', ...rows, ''].join('\n');
}

/** A file without a row counts as an average one of its top folder. */
export function processorSecondsOf({ files }: Durations, name: string): number {
  const known = files.get(name);
  if (known !== undefined) return known.processor;
  const folder = `${name.split('/')[0]}/`;
  const siblings = [...files].filter(([other]) => other.startsWith(folder));
  return siblings.reduce((sum, [, { processor }]) => sum + processor / siblings.length, 0);
}

export function wallSecondsOf(durations: Durations, name: string): number {
  return durations.files.get(name)?.wall ?? WALL_PER_PROCESSOR_SECOND * processorSecondsOf(durations, name);
}
