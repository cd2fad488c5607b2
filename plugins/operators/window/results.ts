/** Turns a window's result into an event, or into an item for `events state`. */

import type { HeldItem } from '../../../core/hooks/operator.ts';
import type { HeldWindow, WindowResult } from './windows.ts';

/** The windows of all groups close together, with the same times. */
function timeFormatter(): (ms: number) => string {
  let last = { ms: Number.NaN, text: '' };
  return (ms) => {
    if (ms !== last.ms) last = { ms, text: new Date(ms).toISOString() };
    return last.text;
  };
}

const [startText, endText] = [timeFormatter(), timeFormatter()];

export function itemOf({ startMs, endMs, results, isOpen, isPartial }: HeldWindow): HeldItem {
  const kind = `${isOpen ? 'open' : 'closed'} window${isPartial ? ', partial' : ''}`;
  return { kind, start: startText(startMs), end: endText(endMs), value: results };
}

export interface ResultForm {
  readonly type: string;
  readonly round: string | undefined;
  readonly hasFinal: boolean;
}

/** A window that is emitted again has the same id after a crash, and a new one after a reprocess. */
export function eventOf(window: WindowResult, { type, round, hasFinal }: ResultForm, timeMs = window.endMs) {
  const { key, startMs, endMs, revision, results, isPartial, early } = window;
  const [start, end] = [startText(startMs), endText(endMs)];
  const isFinal = early === undefined;
  const version = isFinal ? (revision === 0 ? '' : `~${revision}`) : `~e${early}`;
  return {
    type,
    id: `${key}@${start}/${end}${version}${round === undefined ? '' : `~p${round}`}`,
    time: isFinal ? end : new Date(timeMs).toISOString(),
    data: { key, start, end, ...results, ...(revision > 0 && { revision }), ...(hasFinal && { final: isFinal }) },
    ...(key === '' ? {} : { partitionkey: key }),
    ...(isPartial ? { partial: true } : {}),
  };
}
