/** Turns a window's result into an event, or into an item for `events state`. */

import type { InspectedItem } from '../../../core/hooks/operator.ts';
import type { InspectedWindow, WindowResult } from './windows.ts';

/** The windows of all groups close together, with the same times. */
function timeFormatter(): (ms: number) => string {
  let last = { ms: Number.NaN, text: '' };
  return (ms) => {
    if (ms !== last.ms) last = { ms, text: new Date(ms).toISOString() };
    return last.text;
  };
}

const [startText, endText] = [timeFormatter(), timeFormatter()];
const SPAN_IN_ID = /@([-+\d]+T[\d:.]+Z)\/([-+\d]+T[\d:.]+Z)(?:~(e?)(\d+))?[^@]*$/;

export function itemOf({ startMs, endMs, results, isOpen, isPartial }: InspectedWindow): InspectedItem {
  const kind = `${isOpen ? 'open' : 'closed'} window${isPartial ? ', partial' : ''}`;
  return { kind, start: startText(startMs), end: endText(endMs), value: results };
}

export interface ResultForm {
  readonly type: string;
  readonly round: string | undefined;
  readonly hasFinal: boolean;
}

/** A window that is emitted again has the same id after a crash, and a new one after a reprocess. */
export function idOf({ key, startMs, endMs, revision, early }: WindowResult, round: string | undefined): string {
  const version = early === undefined ? (revision === 0 ? '' : `~${revision}`) : `~e${early}`;
  return `${key}@${startText(startMs)}/${endText(endMs)}${version}${round === undefined ? '' : `~p${round}`}`;
}

/** Undoes `idOf`. `version` is 0 for an early result, and grows with each final one. Null for another id. */
export function spanOfId(id: string): Record<'startMs' | 'endMs' | 'version', number> | null {
  const [, start, end = '', early, revision = 0] = SPAN_IN_ID.exec(id) ?? [];
  if (start === undefined) return null;
  return { startMs: Date.parse(start), endMs: Date.parse(end), version: early === 'e' ? 0 : 1 + Number(revision) };
}

/** Without the field `final`. */
export function dataOf({ key, startMs, endMs, revision, results }: WindowResult): Record<string, unknown> {
  return { key, start: startText(startMs), end: endText(endMs), ...results, ...(revision > 0 && { revision }) };
}

/** @param timeMs  for an early result, that of its event */
export function eventOf(window: WindowResult, { type, round, hasFinal }: ResultForm, timeMs = window.endMs) {
  const { key, endMs, isPartial } = window;
  const isFinal = window.early === undefined;
  const data = dataOf(window);
  if (hasFinal) data.final = isFinal;
  return {
    type,
    id: idOf(window, round),
    time: isFinal ? endText(endMs) : new Date(timeMs).toISOString(),
    data,
    ...(key === '' ? {} : { partitionkey: key }),
    ...(isPartial ? { partial: true } : {}),
  };
}
