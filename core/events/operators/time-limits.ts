/**
 * What the engine knows about the time of a partition, beyond the events that an operator has seen.
 *
 * It reaches `EventClock` as the member `limits` of the operator's state, because a user's operator may pass nothing else on. It is
 * never stored. Each member has one writer.
 */

/** Events that retention or compaction has removed before a stream read them. */
export interface MissedEvents {
  readonly topic: string;
  /** None of them has a later event time. */
  readonly untilMs: number;
  /** They were gone before the stream began to read the topic. */
  readonly isStart?: true;
  /** After compaction: the steps that need more than each key's last event. Absent if all steps lack them. */
  readonly steps?: readonly string[];
}

export interface TimeLimits {
  /** How long no source before the topic has been down. `idleMs` counts only within this time. */
  suppliedMs: number;
  /** The hold: no event that is older than this is on its way through the app's pipelines. */
  clearedMs: number;
  /** The hold: silence counts up to this time of the system clock. Later, an event may have been on its way. */
  silentUntilMs: number;
  /** The hold: a feeder with state may still emit this time, so silence does not lead beyond it. */
  pendingMs: number;
  /** The watermarks of `window` and `join` stand still, whatever their option `hold` says. */
  isPinned: boolean;
  /** No earlier event will come. The next event or tick moves every watermark here, past any hold. */
  advancedMs: number;
  /** In a reprocess: when the event at hand was first stored. It replaces the system clock. Null for any other event, and in a usual tick. */
  storedMs: number | null;
  /** In a reprocess: the silence after the event at hand has begun at this time. Null if it begins now. */
  arrivedMs: number | null;
  /** When the event at hand was written to its topic. Infinity if that is unknown. */
  writtenMs: number;
  /** For a stream that merges: the `storedMs` of the latest event's `Origin`. No clock goes by it. */
  inputStoredMs: number | null;
  /** For a stream: the gaps in its inputs that this process knows. */
  missed: readonly MissedEvents[] | undefined;
  /** Those that its list of steps has noted, also before a restart. The steps write it, or their backfill. */
  lacked?: readonly MissedEvents[] | undefined;
}

export function noLimits(): TimeLimits {
  return {
    suppliedMs: Infinity,
    clearedMs: Infinity,
    silentUntilMs: Infinity,
    pendingMs: Infinity,
    isPinned: false,
    advancedMs: -Infinity,
    storedMs: null,
    arrivedMs: null,
    writtenMs: Infinity,
    inputStoredMs: null,
    missed: undefined,
  };
}

/** Changes the limits of all operators in a partition. They stay until you change them again, or the state is loaded again. */
export function setLimits(
  { tables }: { readonly tables: readonly { readonly limits: TimeLimits }[] },
  changed: Partial<TimeLimits>,
): void {
  for (const { limits } of tables) Object.assign(limits, changed);
}
