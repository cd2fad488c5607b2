/**
 * All that the auditor knows: the public calls of a story with their responses, and what the app's own code saw.
 *
 * Times are milliseconds of the world's clock, which never jumps. No two are equal, so they also give the order.
 */

import type { StreamSurvey } from './graph.ts';

export interface Span {
  readonly began: number;
  readonly ended: number;
}

/** What goes wrong with a piece of work. `broken` and `fatal` last until an operator has fixed them. */
export type Mishap = 'none' | 'throws' | 'unavailable' | 'later' | 'much-later' | 'hangs' | 'broken' | 'fatal';

/** Its `id` is unique in a story, and no part of another id. */
export type Work = { readonly id: string; readonly waitMs: number; readonly mishap: Mishap };

/** An event for the ledger. It may also set a timer or start a task, or end one with null. */
export type Posting = Work & {
  readonly isRequest?: boolean;
  /** Its `notbefore` is so long after the call. */
  readonly delayMs?: number;
  readonly timer?: { readonly name: string; readonly afterMs: number | null };
  readonly task?: { readonly name: string; readonly work: Omit<Work, 'id'> | null; readonly eager: boolean };
};

/** The steps and undos of an order and its child, in the only order in which they may run. */
export const ORDER_PARTS = [
  'charge',
  'check',
  'pick',
  'pack',
  'book',
  'label',
  'finish',
  'recall',
  'unpack',
  'refund',
] as const;
export type OrderPart = (typeof ORDER_PARTS)[number];

/** The data of a workflow's start. Its `mishap` strikes the part `at`, and each part takes `waitMs`. */
export type Order = Work & {
  readonly at: OrderPart;
  /** Its last step throws a `NonRetryableError`, so that the others are undone. */
  readonly isDeclined: boolean;
  readonly approvalMs: number | null;
  /** How many items it picks, with `map`. */
  readonly items?: number;
  readonly child: 'shipping' | 'label' | null;
  readonly childTimeoutMs: number | null;
};

/** The steps and undos of a plan's round and its child. */
export const PLAN_PARTS = ['renew', 'notify', 'bill', 'close', 'credit', 'revoke'] as const;
export type PlanPart = (typeof PLAN_PARTS)[number];

/** The data of a run with rounds. Its `mishap` and its `waitMs` strike one part in one round, and the others take `stepMs`. */
export type Plan = Work & {
  readonly rounds: number;
  readonly strikes: PlanPart;
  readonly inRound: number;
  readonly stepMs: number;
  /** Its last round throws a `NonRetryableError`. */
  readonly isDeclined: boolean;
  readonly child: 'bill' | 'receipt' | null;
  /** With `plan`, each child replaces the last one. With `tenant`, it may also have to wait for the child of another plan. */
  readonly billKeyPer: 'round' | 'plan' | 'tenant';
};

export function billKeyOf({ billKeyPer }: Partial<Pick<Plan, 'billKeyPer'>>, planKey: string, round: number): string {
  if (billKeyPer === 'tenant') return planKey.replace(/\/.*/, '/bill.');
  return `${planKey}~bill${billKeyPer === 'round' ? round : ''}`;
}

/** The pipelines of workflows, and those whose runs only a parent starts. */
export const WORKFLOWS: readonly unknown[] = ['order', 'plan', 'shipping', 'bill', 'digest'];
export const CHILDREN: readonly string[] = ['shipping', 'label', 'bill', 'receipt'];

/** A job and a workflow whose ended runs are kept only for `KEEP_MS`. */
export const SHORT_LIVED: readonly string[] = ['memo', 'draft'];
export const KEEP_MS = 8000;

/** A digest reports each comment that it reads to the key with this suffix. */
export const READ_SUFFIX = '~read';

/** The data of any start, with its options. */
type Start = Work &
  Partial<Omit<Order, 'child'> & Omit<Plan, 'child'>> & {
    readonly child?: string | null;
    readonly delayMs?: number;
    readonly ifOpen?: string;
  };

/** A key's state is the list of all that its handler has committed, so one read shows its whole past. */
export type Line =
  | { readonly type: 'event'; readonly id: string }
  | { readonly type: 'timer'; readonly id: string; readonly earlyMs: number }
  | { readonly type: 'outcome'; readonly id: string; readonly result: string };

/** Every task and job writes the numbers below this to its stream. */
export const CHUNKS = 5;

export interface Chunk {
  readonly id: string;
  readonly task: string | null;
  readonly type: string;
  readonly data: unknown;
}

export type Result = {
  readonly id: string;
  readonly isApproved?: boolean;
  readonly isApprovedTwice?: boolean;
  readonly picked?: readonly number[];
  readonly round?: number;
  readonly notes?: readonly string[];
  readonly bills?: readonly Result[];
};

/** The `concurrency` of an order's `map`. */
export const PICKERS = 2;

export interface Run {
  readonly key: string;
  /** Of the work that has started it. */
  readonly id: string;
  readonly phase: string;
  readonly isUndoing: boolean;
  readonly result: Result | undefined;
  readonly error: string | undefined;
  readonly round?: number | undefined;
  /** The ids of a plan's notes: those that its rounds have read, and then the unread ones. */
  readonly notes?: readonly string[];
}

/** What `result` has resolved or rejected with. */
export type Ending =
  { readonly type: 'done'; readonly result: Result } | { readonly type: 'failed' | 'cancelled' | 'timeout' | 'no-run' };

export type NotErased = { readonly kind: string; readonly detail: string };

type Nothing = Record<never, never>;

/** For each call: what it was given, and what it responds. */
export interface Calls {
  /** A `publish`, or a `request` with its reply. */
  post: [Posting, readonly Line[] | undefined];
  state: [Nothing, readonly Line[]];
  /** `runtime.cancel` */
  drop: [{ readonly id: string | undefined }, unknown];
  /** `back` is a few offsets before the group's own. */
  seek: [{ readonly to: 'start' | 'back' | 'end' }, unknown];
  /** A redrive of the dead letters, or a release of the parked events. */
  redrive: [Nothing, unknown];
  pause: [{ readonly only: 'tasks' | undefined }, unknown];
  resume: [Nothing, unknown];
  /** `left` is that of its result. `files` are those that still had the id of erased work. */
  erase: [Nothing, { readonly left: readonly NotErased[]; readonly files: readonly string[] }];
  /** A subscription to `consume`. */
  consume: [Nothing, unknown];
  follow: [Nothing, readonly Chunk[]];
  start: [Start, unknown];
  /** A `send`. */
  approve: [{ readonly id: string }, unknown];
  cancel: [{ readonly undo: boolean; readonly isSelective: boolean }, unknown];
  retry: [{ readonly endsBackoff?: boolean }, unknown];
  /** A `set` of the znode that has the `concurrency`. */
  slots: [{ readonly slots: number }, unknown];
  get: [Nothing, Run | undefined];
  list: [Nothing, readonly Run[]];
  result: [Nothing, Ending];
  /** A start of a run of `SHORT_LIVED`. */
  add: [{ readonly id: string; readonly delayMs: number }, unknown];
  /** A list of such runs. The last one comes when all have had time to expire. */
  look: [{ readonly isLast: boolean }, readonly Run[]];
  remove: [Nothing, number];
  /** A `send` with `start`, to a digest. */
  comment: [{ readonly id: string }, unknown];
  /** A publish to the source that `key` names, of the events with these numbers. */
  feed: [{ readonly first: number; readonly last: number }, unknown];
  /** `key` is the topic that gets the last results. */
  reprocess: [Nothing, unknown];
  /** `advanceTime` */
  advance: [Nothing, unknown];
  /** A subscription to `states$` of a definition, until `onCaughtUp`. */
  watch: [Nothing, unknown];
}

export interface Target {
  /** Its first name. Null: all pipelines. */
  readonly pipeline: string | null;
  readonly key: string;
  readonly isPrefix?: boolean;
}

/** A call whose outcome is `unknown` has `ended` once it can no longer take effect. */
export interface Call<Name extends keyof Calls = keyof Calls> extends Span, Target {
  readonly name: Name;
  readonly given: Calls[Name][0];
  /** The one that has made the call. 0: it was down. */
  readonly process: number;
  readonly outcome: 'acknowledged' | 'refused' | 'unknown';
  readonly value?: Calls[Name][1] | undefined;
  readonly rejection?: Thrown & { readonly at: number };
}

export type Acknowledged<Name extends keyof Calls> = Call<Name> & { readonly value: Calls[Name][1] };

/** One call of a function of the app. It has also `ended` once its signal is aborted, or its process is gone. */
export interface Attempt extends Span {
  readonly pipeline: string;
  readonly key: string;
  readonly id: string;
  /** `handle`, `timer`, `task`, `consume`, `run`, an `OrderPart` or a `PlanPart`. */
  readonly part: string;
  /** Its place in a `map`, or its round. */
  readonly item?: number | undefined;
  /** The version of its round. */
  readonly version?: number;
  /** The id that the product offers as an idempotency key. */
  readonly token: string | undefined;
  readonly process: number;
  readonly how: 'open' | 'returned' | 'threw' | 'aborted' | 'killed';
  /** It has thrown an error that asks for its retry after this time. */
  readonly retryAfterMs?: number | undefined;
  /** It ran during a backup that was restored later, so the restored data may not know of it. */
  readonly isDoubtful?: boolean;
}

/** A large chunk, and the wait for the checkpoint after it. */
export interface Save extends Span {
  readonly id: string;
  /** The most that `df` has shown at its two ends. */
  readonly freeBytes: number;
  /** What it has rejected with, though its signal was not aborted. */
  readonly error?: string | undefined;
}

/** What reads show once nothing runs any more. */
export interface Survey extends Span {
  /** Whether all mishaps were fixed, and all that had failed was retried. */
  readonly isRepaired: boolean;
  /** What had not ended when the wait for it gave up. */
  readonly unfinished: readonly string[];
  /** By key: what `stateOf`, `states` and `entries` have. */
  readonly ledger: Readonly<Record<string, LedgerViews>>;
  readonly mirror: Readonly<Record<string, readonly Line[]>>;
  readonly letters: readonly {
    readonly pipeline: string;
    readonly id: string;
    readonly cause: string;
    readonly eventId?: string;
  }[];
  readonly runs: Readonly<Record<string, RunViews>>;
  /** By key: the ids of a digest's unread comments, and with `READ_SUFFIX` those that its runs have read. */
  readonly comments?: Readonly<Record<string, readonly string[]>>;
  readonly streams?: StreamSurvey;
  /** How much was written during these reads. */
  readonly written: number;
}

export interface LedgerViews {
  readonly lines: readonly Line[];
  readonly listed: readonly Line[];
  readonly entries: readonly string[];
}

export interface RunViews {
  readonly got: readonly Run[];
  readonly listed: readonly Run[];
  readonly counts: Readonly<Record<string, number>>;
  readonly results: Readonly<Record<string, Ending>>;
}

/** The faults in which a living process may not reach its disk, its replica or its servers. */
export type OutageKind =
  'full-disk' | 'replica-crash' | 'freeze' | 'broker-outage' | 'ensemble-outage' | 'lossy-network';

/** A fault that has struck. A `restore` lasts from the beginning of its backup. */
export interface Trouble extends Span {
  readonly kind: OutageKind | 'death' | 'power-cut' | 'restore';
  /** Those that it has touched. */
  readonly processes: readonly number[];
}

/** A start or a stop of a process that has failed, or a command that has failed with no refusal of the manual. */
export interface Thrown {
  readonly error: string;
  readonly code?: string | undefined;
}

export function describeThrown(error: unknown): Thrown {
  const code = typeof error === 'object' && error !== null && 'code' in error ? error.code : undefined;
  return { error: String(error), code: typeof code === 'string' ? code : undefined };
}

export interface Failure extends Span, Thrown {
  /** `start`, `stop`, or the command's words. */
  readonly of: string;
  readonly process: number;
}

export interface History {
  readonly calls: readonly Call[];
  readonly attempts: readonly Attempt[];
  readonly saves: readonly Save[];
  readonly surveys: readonly Survey[];
  readonly failures: readonly Failure[];
  readonly troubles: readonly Trouble[];
  /** Of the processes, in the order of their numbers. A life ends when its stop begins, and is gone after it. */
  readonly lives: readonly (Span & { readonly readyAt: number; readonly goneAt?: number; readonly version?: number })[];
  /** Whether there is only one process at a time. */
  readonly isAlone: boolean;
  /** `isAcknowledging`: calls have waited for the backup. */
  readonly restores: readonly { readonly at: number; readonly backup: Span; readonly isAcknowledging?: boolean }[];
  /** Each from its first command until its abort, or the restart on the new side. */
  readonly moves: readonly Span[];
  /** Of wall clocks. */
  readonly jumps: readonly { readonly at: number; readonly byMs: number }[];
  /** Since when topics may have lost handled events. */
  readonly trimmedSince: number;
  /** When an operator has begun to grow the ledger's topic. */
  readonly growths: readonly number[];
  /** The log's warnings. Some promises have an exception, but only if the product says so. */
  readonly warnings: readonly { readonly at: number; readonly process: number; readonly text: string }[];
  /** Since when the topics are on Kafka, or on their way. A move back does not reset it. */
  readonly onKafkaSince: number;
  /** The `concurrency` until a call changes it. It counts for each of the handler's worker threads. */
  readonly firstSlots: number;
  readonly threads: number;
  readonly hasSchedule: boolean;
  readonly hasConsumer: boolean;
  /** Whether the ledger parks an event that keeps failing, in place of a dead letter. */
  readonly parks: boolean;
}

/** How often failing work is tried. */
export const ATTEMPTS = 4;

/** A process notices within this time that it has lost its session, or its partitions. */
export const SESSION_MS = 45_000;

/** After this time, the product stores the start of a job that is still running. */
export const HOLD_MS = 1000;

export const SCHEDULE_MS = 20_000;

/** How many jobs of one tenant run at once in a process, in the pipeline `report`. */
export const TENANT_SLOTS = 1;

const GAP = /ledger.*(were removed before they were read|retention removed offsets|retention has removed events)/;

/** A case that breaks a rule, unless it has an excuse from excuses.ts. */
export interface Suspicion {
  readonly detail: string;
  readonly excuse?: string | undefined;
}

/** Each check yields a sentence for each case that breaks its rule. */
export type Rules = Readonly<Record<string, (history: History) => Iterable<string | Suspicion>>>;

export function isBefore(first: Span, second: Span): boolean {
  return first.ended < second.began;
}

export function overlap(one: Span, other: Span): boolean {
  return !isBefore(one, other) && !isBefore(other, one);
}

/** Whether `call` may have taken effect after `first`, and before `last`. */
export function mayBeBetween(first: Span, call: Span, last: Span): boolean {
  return !isBefore(call, first) && !isBefore(last, call);
}

export function covers(call: Target, { pipeline, key }: Partial<Target>): boolean {
  if (pipeline !== undefined && call.pipeline !== null && call.pipeline !== pipeline) return false;
  return key === undefined || (call.isPrefix ? key.startsWith(call.key) : key === call.key);
}

/** The calls that may have taken effect on a pipeline or a key. */
export function possible<Name extends keyof Calls>(history: History, name: Name, on: Partial<Target> = {}) {
  return history.calls.filter(
    (call): call is Call<Name> => call.name === name && call.outcome !== 'refused' && covers(call, on),
  );
}

export function acknowledged<Name extends keyof Calls>(history: History, name: Name, on: Partial<Target> = {}) {
  return possible(history, name, on).filter((call): call is Acknowledged<Name> => call.outcome === 'acknowledged');
}

/** Whether an erase may have removed what `call` had stored, by the end of `read`. */
export function mayBeErased(history: History, call: Span & Target, read: Span): boolean {
  return possible(history, 'erase', call).some((erase) => mayBeBetween(call, erase, read));
}

/** Whether `runtime.cancel` may have dropped the event of a start or a command, by the end of `read`. */
export function mayBeDropped(history: History, call: Span & Target, read: Span): boolean {
  return possible(history, 'drop', call).some((drop) => mayBeBetween(call, drop, read));
}

/** How far wall clocks may have gone wrong in a span, in either direction. Two computers also keep the difference of earlier jumps. */
export function jumpedIn({ jumps, isAlone }: History, { began, ended }: Span): number {
  const counted = jumps.filter((jump) => jump.at < ended && (jump.at > began || !isAlone));
  return counted.reduce((sum, { byMs }) => sum + Math.abs(byMs), 0);
}

/** Whether retention may have removed the event unread. The log has to say so. */
export function mayHaveExpired(history: History, post: Span, read: Span, isOfConsumer: boolean): boolean {
  return warningsIn(history, between(post, read), GAP).some(({ text }) => text.includes('books') === isOfConsumer);
}

export function warningsIn({ warnings }: History, span: Span, says: RegExp): History['warnings'] {
  return warnings.filter((one) => overlap(at(one.at), span) && says.test(one.text));
}

export function isLasting({ mishap }: Pick<Work, 'mishap'>): boolean {
  return mishap === 'broken' || mishap === 'fatal';
}

export function at(time: number): Span {
  return { began: time, ended: time };
}

/** Whether a span has no fault, and no start or stop of a process. */
export function isCalm({ troubles, lives }: History, span: Span): boolean {
  const changes = lives.flatMap(({ began, readyAt, ended }) => [{ began, ended: Math.min(readyAt, ended) }, at(ended)]);
  return ![...troubles, ...changes].some((one) => overlap(one, span));
}

export function between(first: Span, last: Span): Span {
  return { began: first.began, ended: last.ended };
}

/** The same for all attempts of one piece of work. */
export function pieceOf({ part, item, id }: Attempt): string {
  return `${part}${item === undefined ? '' : ` ${item}`} of ${id}`;
}

/** Its place in `ORDER_PARTS`, or -1. */
export function rankOf({ part }: Attempt): number {
  return (ORDER_PARTS as readonly string[]).indexOf(part);
}

export function nameOf({ pipeline, key }: Target): string {
  return `${pipeline} ${key}`;
}

export function timeOf({ began }: Span): string {
  return `at ${began.toFixed(1)} ms`;
}

export function stopsOf({ lives }: History): Span[] {
  return lives.map(({ ended, goneAt = ended }) => ({ began: ended, ended: goneAt }));
}
