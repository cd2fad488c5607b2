/**
 * A pack is one record for several small events with a rank: line n of the record `w/<partition>/<id>` is the event id + n (E232).
 * A record costs much more than its bytes, so this makes reading ahead cheap.
 *
 * When an event ends, its pack is written again with that line empty. So compaction and erasing need only the latest record, as for
 * any other, and packs have to be small.
 */

import type { WaitingRecord } from './record-format.ts';

export const PACK_EVENTS_MAX = 32;
/** Of a pack with several events. */
export const PACK_CHARS_MAX = 6000;

/** Joins the records of new events that follow each other. */
export function packed(records: readonly WaitingRecord[]): WaitingRecord[] {
  const packs: { readonly partition: number; readonly id: number; readonly lines: string[]; chars: number }[] = [];
  for (const { partition, id, text } of records) {
    const [pack, line] = [packs.at(-1), text ?? ''];
    const isNext = pack?.partition === partition && pack.id + pack.lines.length === id;
    if (isNext && pack.lines.length < PACK_EVENTS_MAX && pack.chars + line.length <= PACK_CHARS_MAX) {
      pack.lines.push(line);
      pack.chars += line.length;
    } else packs.push({ partition, id, lines: [line], chars: line.length });
  }
  return packs.map(({ partition, id, lines }) => ({ type: 'waiting', partition, id, text: lines.join('\n') }));
}

export function linesOf(text: string | null): string[] {
  return text === null ? [] : text.split('\n');
}

/** The texts of a waiting record's events. */
export function eventTextsIn(text: string | null): string[] {
  return linesOf(text).filter((line) => line !== '');
}

export function lineCountOf(text: string): number {
  let count = 1;
  for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) count += 1;
  return count;
}
