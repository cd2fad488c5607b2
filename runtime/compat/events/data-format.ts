/**
 * The number of the data format keeps older releases away from data that they would misread. It is in the znode of the producer ids.
 *
 * Every release reads that znode before it opens a topic. Releases before format 10 would ignore the
 * position notes, and repeat events after a crash. They expect a number as `next`, and stop with what they find there.
 *
 * Format 11 stores a job as one record, which format 10 cannot read. Format 12 shortens that record, and lets runs remember ids.
 * Format 13 adds the rounds of a run, and decisions about many runs, which format 12 would ignore. Format 14 adds events that
 * carry a start, which format 13 would drop after a run's end. Format 15 adds the panes of hopping windows, and change logs
 * on Kafka with several partitions. Format 14 would miss the entries of both. Format 16 stores a definition as one pipeline, and format 15
 * would miss its kept values, and merge its inputs again.
 *
 * Format 17 adds groups of waiting values to a definition's steps, which format 16 would miss. Single values keep their form, so nothing is
 * converted. It also reserves two things in the list of steps (step-state.ts): a step may have a note of when it was added, and any number
 * of steps may get new generations in one commit. Format 16 follows the generations, and drops the notes, so a step without one is old.
 *
 * A start by itself never writes a later format than 13, so that an upgrade can be rolled back (E122). A later one is for the feature that needs it
 * to write, just before its first record: see "Change what is stored" in docs/contributing.md.
 */

import { wholeNumber } from '../../../core/events/topics/json-znode.ts';
import { PRODUCER_IDS_PATH } from '../../../core/events/topics/names.ts';

/** The latest format that this release can open. */
export const READABLE_FORMAT = 18;
export const DATA_FORMAT = READABLE_FORMAT;
/** Of an app that runs a definition on a durable topic: see streams/converter.ts. */
export const DEFINITIONS_FORMAT = 16;

/** Ends the name of a guest's ticket, which has no room for more: `READABLE_FORMAT` as a capital digit of base 36. */
export const READABLE_LETTER = READABLE_FORMAT.toString(36).toUpperCase();

/** Up to format 14, a ticket ended with a random digit in lower case. */
export function formatOfTicket(name: string): number {
  return /[A-Z]$/.test(name) ? Number.parseInt(name.slice(-1), 36) : 14;
}

export function checkFormat(format: number): void {
  if (format > READABLE_FORMAT) throw new Error(`the data has format ${format}, which needs a newer Threadkeeper`);
}

export function formatFieldsOf(format: number) {
  return { format, next: `data format ${format} needs a newer Threadkeeper: upgrade, and keep this znode` };
}

/** @throws Error for a later format */
export function firstFreeIdIn(fields: Readonly<Record<string, unknown>>): number {
  checkFormat(Number(fields.format));
  return wholeNumber(PRODUCER_IDS_PATH, fields, fields.format === undefined ? 'next' : 'free');
}

/** The znode's fields after a reservation. Only an upgrade changes the format. */
export function withFreeId(free: number, before: Readonly<Record<string, unknown>>) {
  return before.format === undefined ? { next: free } : { ...before, free };
}

export function withCurrentFormat(before: Readonly<Record<string, unknown>>) {
  return { ...formatFieldsOf(DATA_FORMAT), free: firstFreeIdIn(before) };
}

/**
 * From format 14 on, a child of the catalog names the format too. Earlier releases take it for a damaged entry, and don't start.
 * Nothing else would stop them on an external ensemble.
 */
export const FORMAT_NAME = /^@format-(\d+)-/;

/** The error of an earlier release shows this name, so it says what to do. */
export const FORMAT_CHILD = `@format-${DATA_FORMAT}-needs-a-newer-threadkeeper`;

/** @param names  the catalog's children. @returns 0 unless a feature has raised the format */
export function formatAmong(names: readonly string[]): number {
  return names.reduce((latest, name) => Math.max(latest, Number(FORMAT_NAME.exec(name)?.[1] ?? 0)), 0);
}
