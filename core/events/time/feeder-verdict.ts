/**
 * Judges whether a feeder may still bring earlier events. `merge`, `idleMs` and the hold all ask here.
 *
 * A feeder is one half of a pipeline, whose events reach a topic: a reader, a merge, or another generator, which is called a source.
 */

/** The hold gives way to a feeder that has not moved for this long. */
export const GIVE_WAY_MS = 60_000;

export type Verdict =
  /** @member beforeMs  a source that is behind may still bring events of this time and later */
  | { readonly type: 'passed'; readonly beforeMs: number }
  /** Neither it nor the feeders before it hold anything. */
  | { readonly type: 'ignored'; readonly excuse: Excuse }
  | { readonly type: 'waits'; readonly cause: string };

export const PASSED: Verdict = { type: 'passed', beforeMs: Infinity };

export type Condition = 'running' | 'paused' | 'drained' | 'other pool' | 'no process' | 'silent';

/** Of a reader or a merge. */
export interface FeederFacts {
  readonly pipeline: string;
  readonly condition: Condition;
  /** Whether it has not finished the events that it had at the time in question. */
  readonly hasLeft: boolean;
  /** Absent for a merge that asks: it waits for every feeder. */
  readonly hold?: HoldFacts;
}

export interface HoldFacts {
  /** Its events are dropped before they come to a clock. */
  readonly isDropped: boolean;
  /** Its events get their time when they are emitted, and no later step changes that. */
  readonly isStamped: boolean;
  /** What it has last emitted was behind the watermark already. */
  readonly isBehind: boolean;
  /** Events of another writer have come since its own last ones. */
  readonly isBypassed: boolean;
  /** For how long it has had events left, and has not moved. */
  readonly stuckMs: number;
  /** Later events have come, and a result waits. */
  readonly isOvertaken: boolean;
  /** In a test, all work is done that needs no time. */
  readonly isAtRest: boolean;
}

const isStopped = (condition: Condition): boolean => condition === 'paused' || condition === 'drained';

/** When a feeder holds nothing. The first row that applies counts. */
const EXCUSES = {
  dropped: ({ isDropped }) => isDropped,
  stamped: ({ isStamped }) => isStamped,
  bypassed: ({ isBypassed }, { condition }) => isBypassed && isStopped(condition),
  behind: ({ isBehind }, { hasLeft }) => isBehind && hasLeft,
  'waits for the clock': ({ isAtRest }, { hasLeft, condition }) => isAtRest && hasLeft && !isStopped(condition),
  stuck: ({ stuckMs, isOvertaken }, { condition }) => stuckMs >= GIVE_WAY_MS && isOvertaken && !isStopped(condition),
} as const satisfies Record<string, (hold: HoldFacts, feeder: FeederFacts) => boolean>;

export type Excuse = keyof typeof EXCUSES;
const EXCUSE_NAMES = Object.keys(EXCUSES) as readonly Excuse[];

const CAUSES: Readonly<Record<Condition, (pipeline: string) => string>> = {
  running: (name) => `pipeline ${name} has events left`,
  paused: (name) => `pipeline ${name} is paused, and has events left`,
  drained: (name) => `pipeline ${name} is drained, and has events left`,
  'other pool': (name) => `pipeline ${name} of another pool has events left`,
  silent: (name) => `pipeline ${name} of another pool may feed it, and does not respond`,
  'no process': (name) =>
    `pipeline ${name} has events left, and no process: start its pool, or run events forget ${name}`,
};

export function judgeFeeder(facts: FeederFacts): Verdict {
  const { pipeline, condition, hasLeft, hold } = facts;
  const excuse = hold && EXCUSE_NAMES.find((name) => EXCUSES[name](hold, facts));
  if (excuse !== undefined) return { type: 'ignored', excuse };
  return hasLeft ? { type: 'waits', cause: CAUSES[condition](pipeline) } : PASSED;
}

/** Of a source in one process. */
export interface SourceReport {
  /** Why it stores nothing now, although it will bring the missed events later. Otherwise null. */
  readonly down: string | null;
  /** See `SourceProgress`. */
  readonly silentMs: number | null;
  readonly reachedMs: number | null;
  /** Stands in for `reachedMs` while a merge waits: a later merge must not pass it then. */
  readonly mergedMs?: number | null;
}

/** A source has passed once it has stored a current event or one after `timeMs`, or has been silent for `idleMs`. */
export function judgeSource(
  pipeline: string,
  reports: readonly SourceReport[],
  { timeMs, idleMs }: { readonly timeMs: number; readonly idleMs: number },
): Verdict {
  if (reports.length === 0)
    return { type: 'waits', cause: `the generator of ${pipeline} runs in no process that responds` };
  const behind = reports.filter(({ silentMs }) => silentMs !== null && silentMs < idleMs);
  const beforeMs = Math.min(...behind.map(({ reachedMs }) => reachedMs ?? -Infinity));
  if (beforeMs > timeMs) return { type: 'passed', beforeMs };
  const cause = behind[0]?.down ?? `the generator of ${pipeline} may still be catching up (idleMs is ${idleMs})`;
  return { type: 'waits', cause };
}
