/**
 * The number of the data format keeps a release away from data that it would misread (E122). It is stored twice: in the znode of the
 * producer ids, which every release reads before it opens a topic, and as a child of the catalog, for an ensemble without an event log.
 *
 * runtime/app/services/upgrade writes it, and its README lists the formats.
 */

import { wholeNumber } from './json-znode.ts';
import { PRODUCER_IDS_PATH } from './names.ts';

type Fields = Readonly<Record<string, unknown>>;

/** What this release writes. It opens all earlier formats. */
export const DATA_FORMAT = 20;

/** The catalog's child. A release that cannot read it shows its name in the error, so the name says what to do. */
export function formatChildOf(format: number): string {
  return `@format-${format}-needs-a-newer-threadkeeper`;
}

export const FORMAT_NAME = /^@format-(\d+)-/;

export function checkFormat(format: number): void {
  if (format > DATA_FORMAT) throw new Error(`the data has format ${format}, which needs a newer Threadkeeper`);
}

/** @param names  the catalog's children. @returns 0 if none names a format, as before format 14 */
export function formatAmong(names: readonly string[]): number {
  return names.reduce((latest, name) => Math.max(latest, Number(FORMAT_NAME.exec(name)?.[1] ?? 0)), 0);
}

/** @param fields  of the znode of the producer ids. Before format 10, it has only `next` @throws Error for a later format */
export function firstFreeIdIn(fields: Fields): number {
  checkFormat(Number(fields.format));
  return wholeNumber(PRODUCER_IDS_PATH, fields, fields.format === undefined ? 'next' : 'free');
}

/** The znode's fields after a reservation. Only an upgrade changes the format. */
export function withFreeId(free: number, before: Fields) {
  return before.format === undefined ? { next: free } : { ...before, free };
}

/** Releases before format 10 expect a number as `next`, and stop with the text that they find there. */
export function withCurrentFormat(before: Fields) {
  const next = `data format ${DATA_FORMAT} needs a newer Threadkeeper: upgrade, and keep this znode`;
  return { format: DATA_FORMAT, next, free: firstFreeIdIn(before) };
}
