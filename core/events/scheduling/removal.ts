/** Decides which ended runs a call of `remove` covers (E446). It spares those that were open at the call, or were started after it. */

import type { RunOrigin } from '../entries/run-kind.ts';

/** The wall clock and the elapsed time are rounded separately. */
const ROUNDING_MS = 2;

/** When the call was made. It has ages instead of dates, because the process that owns a key may have another clock. */
export interface RemovalCutoff {
  /** By partition: the offset of the first event after the call. */
  readonly ends: Readonly<Record<string, number>>;
  readonly calledAgoMs: number;
  /** Since the events before the call were handled. */
  readonly caughtUpAgoMs: number;
}

export interface EndedRun extends RunOrigin {
  readonly status: string | undefined;
  readonly endedAtMs: number;
}

/** What the key's owner says. `busy`: the key has other work, so ask again. `elsewhere`: this process cannot delete it. */
export type RemovalFate = 'removed' | 'spared' | 'gone' | 'busy' | 'elsewhere';

/**
 * An offset that we have not read dates from before a move of the topic, and an end in the future from before the clock was set back.
 * Both belong to older runs.
 * @param now  `readTo` is how far the partition of the run's start is read
 */
export function isAfterCutoff(
  { status, endedAtMs, partition = -1, offset = -1 }: EndedRun,
  { ends, calledAgoMs, caughtUpAgoMs }: RemovalCutoff,
  now: { readonly wallMs: number; readonly readTo: number },
): boolean {
  if (offset >= (ends[partition] ?? 0) && offset < now.readTo) return true;
  // A cancel that has resolved before the call counts, even if it was handled after it.
  const agoMs = status === 'cancelled' ? caughtUpAgoMs : calledAgoMs;
  return endedAtMs > now.wallMs - agoMs + ROUNDING_MS && endedAtMs <= now.wallMs;
}
