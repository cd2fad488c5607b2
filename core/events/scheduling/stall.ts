/** Decides why a pipeline is not moving, and why its timers are late, from facts about one moment. */

import type { OverdueTimers } from './timers.ts';

/**
 * - `source-failed`: the generator has failed, or the topic cannot be read.
 * - `loading`: the pipeline is loading its state and waiting events.
 * - `commit-waits`: a write is stuck, because the ensemble or a broker is unavailable, a broker refuses it, or a disk is full.
 * - `target-away`: the handler throws `UnavailableError`, or no thread can load it.
 * - `suspects`: after a crash, leftover work runs one at a time, or waits for the backup.
 * - `no-room`: waiting events have used up `inFlightMax`, and cannot move to the index.
 * - `slots-busy`: all slots are occupied by calls that don't finish.
 * - `internal-error`: Threadkeeper has found a bug in itself, and has halted the pipeline until the process restarts.
 */
export const STALL_CAUSES = [
  'source-failed',
  'loading',
  'commit-waits',
  'target-away',
  'suspects',
  'no-room',
  'slots-busy',
  'internal-error',
] as const;

export interface Stall {
  readonly cause: (typeof STALL_CAUSES)[number];
  /** One sentence for operators. */
  readonly detail: string;
}

/** Shorter waits are normal. */
export const STALL_MS = 5000;

/** Partitions whose operators wait for their state. */
export interface RestoreStatus {
  /** What is restored and how far it is, or the problem. */
  readonly detail: string;
  /** Why it cannot continue; null: it can. */
  readonly problem: string | null;
  readonly forMs: number;
  /** Whether a copy has had to be discarded. */
  readonly isRebuild: boolean;
  /** Whether no partition runs meanwhile. */
  readonly isComplete: boolean;
}

/** Null for a restore that is as short as at any start. */
export function restoreNotice(restore: RestoreStatus | null | undefined): string | null {
  if (restore == null) return null;
  return restore.problem !== null || restore.isRebuild || restore.forMs >= RESTORE_MS ? restore.detail : null;
}

const RESTORE_MS = 1000;

export interface StallFacts {
  readonly restore?: RestoreStatus | null | undefined;
  /** Why the topic cannot be read; null: it can. */
  readonly readProblem: string | null;
  /** How long the current load and the current transaction have taken, or 0 if not running. */
  readonly loadingMs: number;
  readonly loadProblem: string | null;
  /** Says that no thread can load the handler. */
  readonly threadProblem?: string | null | undefined;
  /** While the store of keys is loaded: why it is rebuilt, if it is, and how much of its topic it has. */
  readonly rebuild?: { readonly reason: string | null; readonly share: number } | null;
  readonly committingMs: number;
  /** What the current transaction waits for, if that is known. */
  readonly commitProblem: string | null;
  /** Says that the thread has just been blocked. */
  readonly blockProblem?: string | null | undefined;
  /** The failure of the last call, if it reported an unavailable target and its event is still waiting. */
  readonly outage: string | null;
  /** The step `mapAsync` whose call a partition waits for. */
  readonly awaitedStep?: string | null | undefined;
  /** Why the crash guard holds up work; null if it does not. */
  readonly crashHoldUp: string | null;
  /** Since a call last started or ended. */
  readonly quietMs: number;
  /** Since events last moved to the index, which makes room. */
  readonly unmovedMs: number;
  readonly slots: number;
  readonly running: number;
  /** Keys that wait for a slot. */
  readonly ready: number;
  /** What the load of partitions waits for, other than the store. */
  readonly loadCause?: string | null;
  readonly hasRoom: boolean;
  readonly counts: { readonly retrying: number; readonly delayed: number; readonly parked: number };
  /** Why waiting events cannot move to the index; null: they can. */
  readonly indexProblem: string | null;
}

/** Returns null if the pipeline is making progress or idle. */
export function stallOf(facts: StallFacts): Stall | null {
  const { readProblem, loadingMs, loadProblem, committingMs, outage, quietMs, slots, running, ready, hasRoom } = facts;
  if (readProblem !== null) return { cause: 'source-failed', detail: `its topic cannot be read: ${readProblem}` };
  if (loadProblem !== null) return { cause: 'loading', detail: `its state cannot be read yet: ${loadProblem}` };
  const share = facts.rebuild == null ? '' : ` (${Math.floor(100 * facts.rebuild.share)} %)`;
  if (facts.rebuild?.reason != null)
    return { cause: 'loading', detail: `it is rebuilding its store of keys${share}: ${facts.rebuild.reason}` };
  if (facts.restore?.isComplete && facts.restore.forMs >= STALL_MS)
    return { cause: 'loading', detail: facts.restore.detail };
  if (loadingMs >= STALL_MS)
    return {
      cause: 'loading',
      detail: facts.loadCause ?? `it has been reading its state for ${seconds(loadingMs)}${share}`,
    };
  if (committingMs >= STALL_MS) {
    const why =
      facts.commitProblem ?? facts.blockProblem ?? 'the ensemble or a broker is unavailable, or a disk is full';
    return { cause: 'commit-waits', detail: `a commit has waited for ${seconds(committingMs)}: ${why}` };
  }
  if (facts.threadProblem != null) return { cause: 'target-away', detail: facts.threadProblem };
  if (outage !== null) {
    const unread = hasRoom || facts.unmovedMs < STALL_MS ? '' : '; so many wait that it reads no more';
    return { cause: 'target-away', detail: `its target is unavailable, and events wait for it: ${outage}${unread}` };
  }
  if (facts.crashHoldUp !== null) return { cause: 'suspects', detail: facts.crashHoldUp };
  if (facts.awaitedStep != null) {
    const detail = `its events have waited for a call of step ${facts.awaitedStep} for ${seconds(quietMs)}`;
    return !hasRoom && quietMs >= STALL_MS ? { cause: 'slots-busy', detail } : null;
  }
  if (running >= slots && (ready > 0 || !hasRoom) && quietMs >= STALL_MS) {
    const which = slots === 1 ? 'its only slot has' : `all ${slots} slots have`;
    return { cause: 'slots-busy', detail: `${which} waited for the handler for ${seconds(quietMs)}` };
  }
  const isStuck = running === 0 && ready === 0 && committingMs === 0 && facts.indexProblem !== null;
  const isStill = running < slots && ready === 0 && Math.min(quietMs, facts.unmovedMs) >= STALL_MS;
  return !hasRoom && (isStuck || isStill) ? noRoom(facts) : null;
}

function noRoom({ counts: { retrying, delayed, parked }, indexProblem }: StallFacts): Stall {
  const why = indexProblem === null ? '' : `; ${indexProblem}`;
  const counts = `${delayed} delayed, ${parked} parked, ${retrying} retrying, and those behind them`;
  return {
    cause: 'no-room',
    detail: `it takes no new events, because waiting ones use up inFlightMax or unsettledBytesMax (${counts})${why}`,
  };
}

/** Timers that are due, and have not fired yet. */
export interface LateTimers {
  /** The number of keys with such a timer. */
  readonly keys: number;
  /** How late the earliest one is. */
  readonly lateMs: number;
  /**
   * - `backlog`: the events that were stored before it came due are not all read yet.
   * - `unreadable`: its partition does not report where it ends.
   * - `busy`: more timers come due than the handler manages.
   * - `paused`: the pipeline is paused.
   * - `no-state`: the handler no longer declares `state`.
   */
  readonly cause: 'backlog' | 'unreadable' | 'busy' | 'paused' | 'no-state';
  /** One sentence for operators. */
  readonly detail: string;
}

/** A partition needs some time to report its end. */
const LATE_MIN_MS = 1000;

/** Returns null if no timer is a second late. */
export function lateTimersOf(
  overdue: OverdueTimers | null,
  { wallMs, hasState, isPaused }: { readonly wallMs: number; readonly hasState: boolean; readonly isPaused: boolean },
): LateTimers | null {
  if (overdue === null || wallMs - overdue.dueMs < LATE_MIN_MS) return null;
  const { count: keys, partition, unread } = overdue;
  const lateMs = Math.round(wallMs - overdue.dueMs);
  const late = (cause: LateTimers['cause'], why: string): LateTimers => {
    const whose = keys === 1 ? 'a timer is' : `the timers of ${keys} keys are up to`;
    return { keys, lateMs, cause, detail: `${whose} ${seconds(lateMs)} late: ${why}` };
  };
  if (!hasState) return late('no-state', 'timers fire only while the handler declares state');
  if (isPaused) return late('paused', 'the pipeline is paused');
  if (unread === null) return late('unreadable', `partition ${partition} does not report where it ends`);
  if (unread > 0)
    return late('backlog', `about ${unread} earlier events of partition ${partition} have to be read first`);
  return late('busy', 'more timers come due than the handler manages');
}

function seconds(ms: number): string {
  return `${Math.round(ms / 1000)} s`;
}
