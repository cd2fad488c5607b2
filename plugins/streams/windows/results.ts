/** Turns a window's result into an event, or into an item for `events state`. */

import type { InspectedItem } from '../../../core/hooks/operator.ts';
import { isoTime } from '../../../core/kit/iso-time.ts';
import { type InspectedWindow, LazyResults, type Span, type WindowResult } from './windows.ts';

const YEAR_10000_MS = 253_402_300_800_000;
const BOUNDS_MAX = 256;
/** All keys have the same few windows, but a stream may have several kinds of them. */
const BOUND_TEXTS = new Map<number, string>();
const SPAN_IN_ID = /@([-+\d]+T[\d:.]+Z)\/([-+\d]+T[\d:.]+Z)(?:~(e?)(\d+))?[^@]*$/;

function boundText(ms: number): string {
  const known = BOUND_TEXTS.get(ms);
  if (known !== undefined) return known;
  if (BOUND_TEXTS.size === BOUNDS_MAX) BOUND_TEXTS.clear();
  // `isoTime` is several times faster, which counts for sessions. But it would clamp the others.
  const text = Number.isInteger(ms) && ms >= 0 && ms < YEAR_10000_MS ? isoTime(ms) : new Date(ms).toISOString();
  BOUND_TEXTS.set(ms, text);
  return text;
}

export function itemOf({ startMs, endMs, results, isOpen, isPartial }: InspectedWindow): InspectedItem {
  const kind = `${isOpen ? 'open' : 'closed'} window${isPartial ? ', partial' : ''}`;
  return { kind, start: boundText(startMs), end: boundText(endMs), value: LazyResults.read(results) };
}

export interface ResultForm {
  readonly type: string;
  readonly round: string | undefined;
  readonly hasFinal: boolean;
}

interface Bounds {
  readonly start: string;
  readonly end: string;
}

export function boundsOf({ startMs, endMs }: Span): Bounds {
  return { start: boundText(startMs), end: boundText(endMs) };
}

/** A window that is emitted again has the same id after a crash, and a new one after a reprocess. */
export function idOf(
  { key, revision, early }: WindowResult,
  { start, end }: Bounds,
  round: string | undefined,
): string {
  const version = early === undefined ? (revision === 0 ? '' : `~${revision}`) : `~e${early}`;
  return `${key}@${start}/${end}${version}${round === undefined ? '' : `~p${round}`}`;
}

/** Undoes `idOf`. `version` is 0 for an early result, and grows with each final one. Null for another id. */
export function spanOfId(id: string): Record<'startMs' | 'endMs' | 'version', number> | null {
  const [, start, end = '', early, revision = 0] = SPAN_IN_ID.exec(id) ?? [];
  if (start === undefined) return null;
  return { startMs: Date.parse(start), endMs: Date.parse(end), version: early === 'e' ? 0 : 1 + Number(revision) };
}

/** Without the field `final`. */
export function dataOf(
  { key, revision, results, isPartial }: WindowResult,
  { start, end }: Bounds,
): Record<string, unknown> {
  const fields = LazyResults.read(results);
  const data: Record<string, unknown> = { key, start, end, ...fields };
  if (revision > 0) data.revision = revision;
  // In an rc file, an aggregate may have that name.
  if (isPartial && !('partial' in fields)) data.partial = true;
  return data;
}

/** @param timeMs  for an early result, that of its event */
export function eventOf(window: WindowResult, { type, round, hasFinal }: ResultForm, timeMs = window.endMs) {
  const { key, isPartial } = window;
  const bounds = boundsOf(window);
  const isFinal = window.early === undefined;
  const data = dataOf(window, bounds);
  if (hasFinal) data.final = isFinal;
  return {
    type,
    id: idOf(window, bounds, round),
    time: isFinal ? bounds.end : new Date(timeMs).toISOString(),
    data,
    ...(key === '' ? {} : { partitionkey: key }),
    ...(isPartial ? { partial: true } : {}),
  };
}
