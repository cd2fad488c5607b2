/** What an entry of intended-changes.ts says, and how it is tied to its upgrade step in the changelog. */

import type { ProgramName } from './behaviour/programs.ts';
import type { Lines } from './behaviour/trace.ts';
import type { Tolerance } from './oracle/tolerances.ts';
import type { LiveName } from './promptness/programs.ts';
import type { Reader } from './promptness/readers.ts';

/** Each optional member says how one check sees the change. */
export interface IntendedChange {
  /** Words from the column Change of exactly one row, in the upgrade section of the changelog's newest release. */
  readonly change: string;
  /** The lines that `public-types` prints. */
  readonly types?: readonly (string | RegExp)[];
  readonly behaviour?: Correction;
  readonly promptness?: IntendedDelay;
  readonly oracle?: readonly Tolerance[];
  /** Tests of the last manual, each as `suite: title`. They don't run. */
  readonly manual?: readonly string[];
  /** Programs in `examples`, such as `01-handler`. They share a process, so today's take the place of the release's. */
  readonly examples?: readonly string[];
  /** Files of the release in which the upgrade step replaces a text. */
  readonly edits?: readonly { readonly file: string; readonly from: string; readonly to: string }[];
}

export interface Correction {
  readonly programs: readonly ProgramName[];
  /** Turns the release's lines for one subject into exactly those of this build. It gets the result of the corrections before it. */
  correct?(lines: Lines, subject: string): Lines;
  /** Lines that this build may add, where the release's trace cannot say how many. */
  readonly added?: RegExp;
  /** Fields that this build may add within a line. It is a global pattern. */
  readonly addedFields?: RegExp;
}

/** These readers may be late in these programs. */
export interface IntendedDelay {
  readonly programs: readonly LiveName[];
  readonly readers: readonly Reader[];
}

/** What a check has found. */
export interface Verdict {
  /** The differences that no entry explains. */
  readonly problems: readonly string[];
  /** The entries that have explained one. */
  readonly used: readonly IntendedChange[];
}

/** @returns one line for each entry without an upgrade step */
export function findMissingSteps(entries: readonly IntendedChange[], changelog: string): string[] {
  const rows = upgradeRowsIn(changelog);
  return entries.flatMap(({ change }) => {
    const [row, ...others] = rows.filter((one) => one.change.includes(change));
    if (row === undefined) return `no row of the upgrade section says "${change}"`;
    if (others.length > 0) return `several rows of the upgrade section say "${change}"`;
    return row.action === '' ? `the row that says "${change}" has no action` : [];
  });
}

function upgradeRowsIn(changelog: string): { readonly change: string; readonly action: string }[] {
  const [, newest = ''] = changelog.split(/^## /m);
  const section = newest.split(/^### /m).find((one) => one.startsWith('Upgrad')) ?? '';
  return (section.match(/^\|.*/gm) ?? []).map((row) => {
    const [, , change = '', action = ''] = row.split(/(?<!\\)\|/);
    return { change, action: action.trim() };
  });
}
