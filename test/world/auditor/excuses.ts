/**
 * What a fault excuses. An excuse covers only the process that the fault has touched, and only the work or the call that was open
 * there. Each has a name, so that a run can count it. Before you widen one, find the sentence in the manual that allows it.
 */

import { type ExpectedError, isExpected, NOT_SERVING } from './expected-errors.ts';
import {
  type Attempt,
  at,
  type Failure,
  type History,
  HOLD_MS,
  type OutageKind,
  overlap,
  PLAN_PARTS,
  pieceOf,
  rankOf,
  SESSION_MS,
  type Span,
  stopsOf,
  type Trouble,
  warningsIn,
} from './history.ts';

/** How long a process may need to notice the end of an outage, and to connect again. */
const RECOVERY_MS: Readonly<Record<OutageKind, number>> = {
  'full-disk': 2000,
  'replica-crash': 2000,
  freeze: 2000,
  'broker-outage': 5000,
  'ensemble-outage': 5000,
  'lossy-network': 5000,
};

/** Without an outage, an outcome is stored within this time. */
const STORE_MS = { log: 500, kafka: 2000 };
/** A process keeps its work until it cannot commit for so long (docs/apache-kafka.md). */
const TAKEOVER_MS = 10_000;

/** No call gives up sooner. */
const TIMEOUT_MS_MIN = 2000;

type Placed = Span & { readonly process: number };

/** The outages of a process, or of any, in the order of their beginnings. Each includes the recovery from it. */
export function outagesOf({ troubles }: History, process?: number): Trouble[] {
  return troubles
    .filter(({ kind, processes }) => kind in RECOVERY_MS && (process === undefined || processes.includes(process)))
    .map((outage) => ({ ...outage, ended: outage.ended + RECOVERY_MS[outage.kind as OutageKind] }));
}

/** The times in which a process may be unable to commit. Outages that overlap count as one. */
function stallsOf(history: History, process: number): Span[] {
  const stalls: { began: number; ended: number }[] = [];
  for (const { began, ended } of outagesOf(history, process)) {
    const last = stalls.at(-1);
    if (last === undefined || last.ended < began) stalls.push({ began, ended });
    else last.ended = Math.max(last.ended, ended);
  }
  return stalls;
}

function isStruck({ troubles }: History, kind: Trouble['kind'], work: Placed): boolean {
  return troubles.some((one) => one.kind === kind && one.processes.includes(work.process) && overlap(one, work));
}

function follows(next: Attempt, last: Attempt): boolean {
  // A plan runs one piece at a time.
  return PLAN_PARTS.some((part) => part === last.part) ? pieceOf(next) !== pieceOf(last) : rankOf(next) > rankOf(last);
}

/** From the beginning of an attempt until its outcome must be stored. */
export function untilStored(history: History, attempt: Attempt): Placed {
  const storeMs = attempt.ended > history.onKafkaSince ? STORE_MS.kafka : STORE_MS.log;
  let ended = attempt.ended + storeMs;
  for (const stall of stallsOf(history, attempt.process))
    if (stall.began < ended) ended = Math.max(ended, stall.ended + storeMs);
  // A run goes on only once the outcome of its step is stored.
  const next = history.attempts.find(
    (one) => one.id === attempt.id && follows(one, attempt) && one.began > attempt.ended,
  );
  return { ...attempt, ended: Math.min(ended, next?.began ?? Infinity) };
}

/** Whether Kafka may have taken the partitions of a living process. */
export function mayBeTakenOver(history: History, work: Placed): boolean {
  return stallsOf(history, work.process)
    .map(({ began, ended }) => ({ began: Math.max(began + TAKEOVER_MS, history.onKafkaSince), ended }))
    .some((overdue) => overdue.began < overdue.ended && overlap(overdue, work));
}

/** An outcome that cannot be stored waits in memory, so a stop loses it (docs/limits.md#when-the-disk-fills-up). */
function stopsInOutage(history: History, work: Placed): boolean {
  const stop = stopsOf(history)[work.process - 1];
  if (stop === undefined || !overlap(stop, work)) return false;
  return stallsOf(history, work.process).some((stall) => overlap(stall, work) && overlap(stall, stop));
}

/** A job begins before its start is stored. If that then does not fit on the disk, the log has to say so (docs/api/threadkeeper.plugin.md#tasksetting). */
function hasNoRoomForStart(history: History, attempt: Attempt): boolean {
  const hold = { ...attempt, ended: Math.min(attempt.ended, attempt.began + HOLD_MS) + STORE_MS.log };
  if (attempt.part !== 'run' || !isStruck(history, 'full-disk', hold)) return false;
  return warningsIn(history, { ...hold, began: 0 }, /a call runs again once there is space/).some(
    ({ process, text }) => process === attempt.process && text.startsWith(`[${attempt.pipeline}`),
  );
}

/** Why the outcome of an attempt may be lost, so that its work runs again. */
export function excuseForRepeat(history: History, attempt: Attempt): string | undefined {
  const unstored = untilStored(history, attempt);
  if (isStruck(history, 'restore', unstored)) return 'a repeat after a restore';
  if (isStruck(history, 'death', unstored)) return 'a repeat after the death of its process';
  if (stopsInOutage(history, unstored)) return 'a repeat after a stop in an outage';
  if (mayBeTakenOver(history, unstored)) return 'a repeat after a takeover';
  if (hasNoRoomForStart(history, attempt)) return 'a repeat of a job whose start did not fit on the disk';
  return undefined;
}

/** Whether another process has died so lately that this one may still count on it. */
export function meetsDeathOfPeer({ troubles, lives, onKafkaSince }: History, work: Placed): boolean {
  // Processes that share a data directory notice a death at once.
  const began =
    onKafkaSince === 0
      ? work.began - SESSION_MS
      : Math.max(work.began - STORE_MS.log, lives[work.process - 1]?.began ?? 0);
  return troubles.some(
    (one) => one.kind === 'death' && !one.processes.includes(work.process) && overlap(one, { ...work, began }),
  );
}

interface FailureExcuse extends ExpectedError {
  readonly name: string;
  when(history: History, failure: Failure): boolean;
}

function outagesMetBy(history: History, failure: Failure): Trouble[] {
  return outagesOf(history, failure.process).filter((outage) => overlap(outage, failure));
}

const NO_CONNECTION = ['ECONNREFUSED', 'ECONNRESET', 'EPIPE', 'UNREACHABLE', 'CONNECTION_LOST', 'CLOSED'];
const NO_RESPONSE: ExpectedError = { codes: [...NO_CONNECTION, 'REFUSED'], says: /does not respond/ };

const FAILURE_EXCUSES: readonly FailureExcuse[] = [
  {
    name: 'a failure at the end of its process',
    codes: [...NOT_SERVING, ...NO_CONNECTION, 'ERASE_UNFINISHED'],
    when: (history, failure) => overlap(stopsOf(history)[failure.process - 1] ?? at(Infinity), failure),
  },
  {
    name: 'a failure in a move',
    says: /events move|has moved to/,
    when: ({ moves }, failure) => moves.some((move) => overlap(move, failure)),
  },
  {
    name: 'a failure on a full disk',
    says: /disk is full|ENOSPC/,
    when: (history, failure) => outagesMetBy(history, failure).some(({ kind }) => kind === 'full-disk'),
  },
  {
    name: "a failure on another process's full disk",
    says: /process \S+ has failed: .*disk is full/,
    when: (history, failure) =>
      outagesOf(history).some((outage) => outage.kind === 'full-disk' && overlap(outage, failure)),
  },
  {
    name: 'a lost connection in an outage of its process',
    says: /connect|ECONN|session|replica|Kafka at|no broker responds/i,
    when: (history, failure) => outagesMetBy(history, failure).some(({ kind }) => kind !== 'full-disk'),
  },
  {
    name: 'a timeout in an outage of its process',
    when: (history, failure) =>
      failure.ended - failure.began >= TIMEOUT_MS_MIN && outagesMetBy(history, failure).length > 0,
  },
  {
    name: 'no response from a process in an outage',
    ...NO_RESPONSE,
    when: (history, failure) => !history.isAlone && outagesOf(history).some((outage) => overlap(outage, failure)),
  },
  {
    name: 'a move while a dead process is still in its group',
    says: /has members at/,
    when: ({ troubles }, failure) =>
      troubles.some((one) => one.kind === 'death' && overlap(one, { ...failure, began: failure.began - SESSION_MS })),
  },
  { name: 'no response from a dead process', ...NO_RESPONSE, when: meetsDeathOfPeer },
];

/** Why a call, a command, a start or a stop may fail with this error. */
export function excuseForFailure(history: History, failure: Failure): string | undefined {
  // Only the product has written to the old topics, so no fault makes it right to ask for their deletion.
  if (failure.error.includes('the copy differs')) return undefined;
  return FAILURE_EXCUSES.find((excuse) => isExpected(failure, excuse) && excuse.when(history, failure))?.name;
}

/** Whether any process has an outage, or may wait for the session of one that had a fault. */
export function mayBeHeldUp(history: History, span: Span): boolean {
  const lately = { ...span, began: span.began - (span.ended > history.onKafkaSince ? SESSION_MS : 0) };
  return [...history.troubles, ...outagesOf(history)].some((one) => overlap(one, lately));
}
