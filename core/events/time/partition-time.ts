/** Says where the time of a partition stands, and what holds it. Of several causes, it names the one that has to end first. */

import type { PartitionTime } from '../operators/stream-status.ts';
import type { Outlook } from '../operators/timed-operator.ts';

export interface ClockFacts extends Pick<PartitionTime, 'partition' | 'operator'> {
  /** Null before the first event. */
  readonly outlook: Outlook | null;
  readonly watermarkMs: number;
}

/** The cause of each kind of wait that applies. */
export type HoldUps = { readonly [Kind in (typeof ORDER)[number]]?: string | null | undefined };

const ORDER = ['pause', 'parked', 'reprocess', 'pipeline', 'merge', 'source'] as const;
/** The range of a `Date`. Beyond it are only the stand-ins for "never". */
const DATE_MS_MAX = 8.64e15;

export function partitionTimeOf(clock: ClockFacts, holdUps: HoldUps): PartitionTime {
  const { partition, operator, outlook } = clock;
  const nextCloseMs = known(outlook?.next?.dueMs ?? outlook?.dueMs);
  const heldBy = ORDER.find((kind) => holdUps[kind] != null);
  const waitsForEvents = heldBy === undefined && outlook !== null && nextCloseMs !== null;
  return {
    partition,
    operator,
    watermarkMs: known(clock.watermarkMs),
    newestMs: known(outlook?.newestMs),
    outOfOrderMs: outlook?.outOfOrderMs ?? null,
    idleMs: outlook?.idleMs ?? null,
    nextCloseMs,
    nextStep: nextCloseMs === null ? null : (outlook?.next?.step ?? operator),
    idleCloseAtMs: waitsForEvents ? idleCloseAtMs(outlook, nextCloseMs) : null,
    heldBy: waitsForEvents ? 'events' : (heldBy ?? null),
    cause: waitsForEvents ? eventsCause(outlook) : ((heldBy && holdUps[heldBy]) ?? null),
  };
}

/** As `EventClock` counts it: all of a silence moves the time, once that has lasted for `idleMs`. */
function idleCloseAtMs({ idleMs, atMs, newestMs, outOfOrderMs }: Outlook, dueMs: number): number | null {
  return idleMs === null ? null : known(atMs + Math.max(idleMs, dueMs + outOfOrderMs - newestMs));
}

function eventsCause({ idleMs }: Outlook): string {
  return idleMs === null ? 'it waits for later events, and has no idleMs' : 'it waits for later events, or for idleMs';
}

function known(timeMs: number | undefined): number | null {
  return timeMs !== undefined && Math.abs(timeMs) <= DATE_MS_MAX ? timeMs : null;
}
