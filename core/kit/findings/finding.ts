/** A finding, and its text. It is in `kit` because a replica's thread reports a blocked main thread by itself. */

import { FINDING_KINDS, type FindingCode, type FindingKind } from './kinds.ts';

/** Something that you have to act on if it lasts. The runbook in "Monitoring" explains each code. */
export interface Finding {
  /** Such as `no-worker`. A code keeps its meaning, and later versions may add more. */
  readonly code: string;
  /** `bad`: work is not getting done. `warn`: some of it is late, has failed or is at risk. */
  readonly level: 'bad' | 'warn';
  /** Absent if it concerns no single pipeline. */
  readonly pipeline?: string;
  /** A short title, such as "No worker". */
  readonly label: string;
  /** What is wrong. */
  readonly detail: string;
  /** What to do about it. */
  readonly advice: string;
}

/** A finding with what the alerts need to know of it. `status` leaves that out. */
export interface JudgedFinding extends Finding {
  /** It needs no alert, because the work makes progress. */
  readonly isQuiet?: boolean;
  /** The consumer group that it concerns. */
  readonly group?: string;
}

/** A main thread that has not responded for this long counts as blocked. */
export const BLOCKED_MS = 30_000;

const KINDS: ReadonlyMap<string, FindingKind> = new Map(Object.entries(FINDING_KINDS));
const CODES = [...KINDS.keys()];

export function finding(
  code: FindingCode,
  detail: string,
  pipeline?: string,
  advice: string = FINDING_KINDS[code].advice,
): Finding {
  const { level, label } = FINDING_KINDS[code];
  // An error may quote an event's data, which must not control a terminal.
  const found = { code, level, label, detail: detail.replace(/\p{Cc}/gu, ' '), advice };
  return pipeline === undefined ? found : { ...found, pipeline, advice: advice.split('PIPELINE').join(pipeline) };
}

export function blockedMainThread(silentMs: number): Finding {
  return finding('main-thread-blocked', `the main thread has not responded for ${spanText(silentMs)}`);
}

export function shownFinding({ isQuiet: _, group: __, ...shown }: JudgedFinding): Finding {
  return shown;
}

export function kindOf({ code }: Finding): FindingKind | undefined {
  return KINDS.get(code);
}

/** The worse the finding, the higher. */
export function urgencyOf({ code }: Finding): number {
  return CODES.length - CODES.indexOf(code);
}

export function worstFirst<Found extends Finding>(findings: readonly Found[]): readonly Found[] {
  return findings.toSorted((a, b) => urgencyOf(b) - urgencyOf(a));
}

export function failsReadiness({ code }: Finding): boolean {
  return KINDS.get(code)?.failsReadiness === true;
}

/** Findings with the same code and pipeline share one series of the gauge, and one line of the log. */
export function bySubject(findings: readonly Finding[]): ReadonlyMap<string, Finding> {
  return new Map(findings.map((one) => [`${one.code} ${one.pipeline ?? ''}`, one]));
}

/** Such as `mail: 25 jobs have failed …`. */
export function problemText({ code, pipeline, detail }: Finding): string {
  return pipeline === undefined ? detail : `${pipeline}${KINDS.get(code)?.lead ?? ''}: ${detail}`;
}

export function countText(count: number, noun: string): string {
  // `toLocaleString` would load megabytes of locale data.
  return `${String(count).replace(/\B(?=(\d{3})+$)/g, ',')} ${noun}${count === 1 ? '' : 's'}`;
}

export function spanText(ms: number): string {
  if (ms < 120_000) return countText(Math.round(ms / 1000), 'second');
  if (ms < 7_200_000) return countText(Math.round(ms / 60_000), 'minute');
  return countText(Math.round(ms / 3_600_000), 'hour');
}
