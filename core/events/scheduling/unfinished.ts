/** Lists the events that run, wait for a retry, or are not due yet, for people who look at a pipeline. */

import type { Moment } from '../envelope/event-times.ts';
import type { Attempt } from './attempt.ts';
import type { KeyLine } from './key-line.ts';

export const UNFINISHED_KINDS = ['running', 'retrying', 'delayed'] as const;
export type UnfinishedKind = (typeof UNFINISHED_KINDS)[number];

export interface UnfinishedSelection {
  readonly kind: UnfinishedKind;
  readonly limit: number;
}

export interface UnfinishedEvent {
  readonly id: string;
  readonly type: string;
  readonly key: string | null;
  readonly partition: number;
  /** Null for a timer. */
  readonly offset: number | null;
  /** The number of the current or next attempt, starting at 1. */
  readonly attempt: number;
  /** When it started, or else when it will start, in milliseconds since 1970. */
  readonly atMs: number;
  /** The message of its last failure, or null if it has not failed in this process. */
  readonly failure: string | null;
}

/** The first running or retrying event of each line, the earliest first. */
export function unfinishedIn(
  lines: readonly KeyLine[],
  { kind, limit }: { readonly kind: 'running' | 'retrying'; readonly limit: number },
  { wallMs, elapsedMs }: Moment,
): readonly UnfinishedEvent[] {
  const isRunning = kind === 'running';
  const timeOf = (line: KeyLine): number => (isRunning ? line.movedMs : line.pausedUntilMs);
  // A million keys may be retrying, which is too many to sort.
  const earliest: KeyLine[] = [];
  for (const line of lines) {
    if (isRunning ? line.running === 0 : !line.isRetrying) continue;
    const at = earliest.findLastIndex((other) => timeOf(other) <= timeOf(line)) + 1;
    if (at < limit) earliest.splice(at, 0, line);
    if (earliest.length > limit) earliest.pop();
  }
  return earliest.flatMap((line) => {
    const attempt = isRunning ? runningIn(line) : line.cursor;
    if (attempt === null) return [];
    const failure = attempt.number === 1 && line.outage === null ? null : line.failure;
    return describeAttempt(attempt, Math.round(wallMs + timeOf(line) - elapsedMs), failure);
  });
}

export function describeAttempt(attempt: Attempt, atMs: number, failure: string | null = null): UnfinishedEvent {
  const { event, key, partition, offset } = attempt.delivery;
  attempt.shrink();
  const { id, type } = event;
  return { id, type, key, partition, offset: attempt.isTimer ? null : offset, attempt: attempt.number, atMs, failure };
}

function runningIn({ first }: KeyLine): Attempt | null {
  let attempt = first;
  while (attempt !== null && attempt.phase !== 'running') attempt = attempt.next;
  return attempt;
}
