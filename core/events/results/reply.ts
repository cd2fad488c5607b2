/**
 * Requests and their replies.
 *
 * A request is an event with two attributes: `replytopic` names the pipeline that replies, as `<pipeline>.replies`, and
 * `replyid` identifies the request. A pipeline removes both before its operators and its handler see the event, so
 * nothing that they emit inherits them. The reply is an event of that topic, with the same `replyid` and one of these
 * as its data:
 *
 *     { "reply": … }     { }: the handler returned none     { "error": { "reason", "message" } }
 */

import { messageOf } from '../../kit/errors.ts';
import { losslessJson } from '../../kit/lossless-json.ts';
import { checkOptionNames } from '../../kit/option-names.ts';
import { propertiesOf } from '../../kit/properties.ts';
import type { Delivery, HandlerResult } from '../contracts.ts';
import type { EntryChanges } from '../entries/entries.ts';
import type { RunResult } from '../entries/run-kind.ts';
import { type CloudEvent, type EventInit, isRecord } from '../envelope/envelope.ts';
import type { PlainError, TaskChange } from '../tasks/task-record.ts';
import type { Trip } from '../tasks/trip.ts';
import { replyTopicOf } from '../topics/names.ts';
import { plainErrorOf } from './task-changes.ts';

/** The maximum length of a reply's JSON, in characters. */
export const REPLY_MAX = 256 * 1024;
/** A task's reply is stored in pieces, so it can be larger. */
const TASK_REPLY_BYTES_MAX = 4_000_000;
/** Begins the `replyid` of a task's request. */
export const TASK_REQUEST = 'threadkeeper-task:';
/** Ends the id of a task whose request stays open while its event is a dead letter. */
export const STAYS_OPEN = '-open';
export const REQUEST_TIMEOUT_MS = 30_000;
/** The longest wait of a timer. */
export const TIMEOUT_MAX_MS = 2 ** 31 - 1;
const MESSAGE_MAX = 2000;
/** Begins the `replyid` of a request with `onDuplicate`. Its fingerprint follows: see earlier-reply.ts. */
const REPEATABLE = 'threadkeeper-once:';
export const FINGERPRINT_LENGTH = 22;
/** Ends the `replyid` of a request whose duplicates must have the same data. */
const DIGEST = /#([\w-]{22})$/;
const SHARED_ID_MAX = 200;
export const ID_MAX = SHARED_ID_MAX + 1 + FINGERPRINT_LENGTH;
const REPLY_EVENT = 'threadkeeper.reply';
/** Tells the addresses from `replyLater` from a `to` that an older handler returns by chance. */
const ADDRESS = 'threadkeeper-reply:';
const ADDRESS_IN_JSON = new RegExp(String.raw`(?<!\\)"${ADDRESS}(?:[^"\\]|\\.)*"`, 'g');
/** More might not fit into one transaction, and that would prevent the repair. The other callers time out. */
const DROPPED_MAX = 500;

const REFUSALS = [
  'dead-letter',
  'skipped',
  'expired',
  'filtered',
  'duplicate',
  'failed',
  'cancelled',
  'conflict',
] as const;
/** Why a request will never get a value. */
export type RefusalReason = (typeof REFUSALS)[number];

const REFUSED = {
  'dead-letter': 'became a dead letter',
  skipped: 'was skipped',
  expired: 'was not handled in time',
  filtered: 'did not reach the handler',
  duplicate: 'is a duplicate',
  failed: 'failed',
  cancelled: 'was cancelled',
  conflict: 'was refused',
} as const;

export function refusalMessage(pipeline: string, { reason, message }: NonNullable<Reply['error']>): string {
  return `the request to ${pipeline} ${REFUSED[reason]}: ${message}`;
}

export interface Reply {
  readonly id: string;
  /** The value as JSON, so that it is the same over every propagator. Absent if no value was given. */
  readonly json?: string | undefined;
  readonly error?: {
    readonly reason: RefusalReason;
    readonly message: string;
    /** Only for a request that stays open: the handler's error, and what tells its dead letters apart. */
    readonly cause?: PlainError;
    readonly letterId?: string;
  };
  /** The handler has called `replyLater`. This is only a notice: the caller keeps waiting, and the reply topic does not get it. */
  readonly isLater?: true;
}

/** A checked result, with the replies to its requests. */
export interface RepliedResult extends HandlerResult, Omit<RunResult, 'trip'> {
  readonly entries?: EntryChanges;
  readonly tasks?: readonly TaskChange[];
  readonly replies?: readonly Reply[];
  readonly clearsStream?: true;
  /** With `tasks`: the view's `bytesOf` for the new state. It saves the main thread from parsing that state. */
  readonly stateBytes?: number | undefined;
  /** Stands for the key's record, which is encoded only if somebody needs it. */
  readonly trip?: Trip;
}

/** A delivery after its handler has returned. */
export interface CalledDelivery extends Delivery {
  /** The handler has called `replyLater`. */
  readonly repliesLater?: true;
}

/**
 * The options of `request`.
 *
 * A request resolves with `undefined` if the handler returns no `reply`, or uses `handleBatch`. If operators split it,
 * the first part that reaches the handler replies. It times out if its event is parked. At a stop, it rejects with
 * `closed` unless it is handled within `stopTimeoutMs`, and on a durable topic its work continues after the next start.
 *
 * It waits behind your earlier publishes to its topic, and `timeoutMs` counts meanwhile.
 */
export interface RequestOptions {
  /** The pipeline that replies. Required if several pipelines handle the topic. */
  readonly pipeline?: string | undefined;
  /** How long to wait for the reply. A timeout does not cancel the event. Default 30,000. */
  readonly timeoutMs?: number | undefined;
  /** Stops waiting and rejects with the signal's reason. Like a timeout, it does not cancel the event. */
  readonly signal?: AbortSignal | undefined;
  /**
   * With `reply`, a request that repeats the `source` and `id` of an earlier one with this option is not handled. It gets the
   * first one's reply, until an hour after that reply. Default: it is handled again, unless the topic has `dedupeMs`.
   *
   * Pass it from the first attempt on. A duplicate gets the first reply even if its data differs, and waits if that
   * reply is still open. While the first request is unhandled, the topic stores the duplicate too, so consumers see
   * both unless you set `dedupeMs`. If several processes share the pipeline, a duplicate needs the same key.
   */
  readonly onDuplicate?: 'reply' | undefined;
}

/** The options of a generator's `request`. */
export interface GeneratorRequestOptions extends RequestOptions {
  /** With `onDuplicate`: a duplicate whose type, key or data differs from the first one's is rejected as a `conflict`. Default false. */
  readonly mustMatch?: boolean | undefined;
}

/**
 * A request got no reply. After `timeout` or `closed`, the event may still be handled. With `failed`, its handler replied
 * with an error. With `conflict`, `setState` found another state than `ifState`. Any other reason means that the event was not handled.
 */
export class RequestError extends Error {
  readonly reason: RefusalReason | 'timeout' | 'closed';

  constructor(reason: RequestError['reason'], message: string) {
    super(message);
    this.name = 'RequestError';
    this.reason = reason;
  }
}

/** @throws RangeError unless a request can wait this long */
export function checkTimeout(timeoutMs: number): void {
  if (!(timeoutMs > 0 && timeoutMs <= TIMEOUT_MAX_MS))
    throw new RangeError(`expected a timeoutMs above 0 and up to ${TIMEOUT_MAX_MS}, found ${timeoutMs}`);
}

export function staysOpen(replyId: string | undefined): replyId is string {
  return replyId?.startsWith(TASK_REQUEST) === true && replyId.endsWith(STAYS_OPEN);
}

export function repeatableReplyId(fingerprint: string, pipeline: string): string {
  return `${REPEATABLE}${fingerprint}:${pipeline}`.slice(0, SHARED_ID_MAX);
}

/** The hash of a request's data, if its duplicates must have the same. */
export function digestIn(replyId: string): string | undefined {
  return replyId.startsWith(REPEATABLE) ? DIGEST.exec(replyId)?.[1] : undefined;
}

/** Replaces the digest. Without one, this is the id that a request shares with all its duplicates. */
export function withDigest(replyId: string, digest: string | undefined): string {
  if (!replyId.startsWith(REPEATABLE)) return replyId;
  return replyId.replace(DIGEST, '') + (digest === undefined ? '' : `#${digest}`);
}

/** Undefined for an ordinary request. */
export function fingerprintIn(replyId: string): string | undefined {
  if (!replyId.startsWith(REPEATABLE)) return undefined;
  return replyId.slice(REPEATABLE.length, REPEATABLE.length + FINGERPRINT_LENGTH);
}

export function asRequest<Event extends EventInit>(event: Event, replytopic: string, replyid: string): Event {
  return { ...event, replytopic, replyid };
}

/** Removes the request attributes from a delivery, and sets `replyId` if the reply goes to this topic. */
export function takeRequest(delivery: Delivery, replyTopic: string): Delivery {
  if (delivery.event.replytopic === undefined) return delivery;
  const { replytopic, replyid, ...event } = delivery.event;
  const isId = typeof replyid === 'string' && replyid.length <= ID_MAX;
  if (!isId || !String(replytopic).endsWith(replyTopicOf(''))) return delivery;
  const fingerprint = fingerprintIn(replyid);
  const taken = replytopic === replyTopic ? { ...delivery, event, replyId: replyid } : { ...delivery, event };
  if (fingerprint === undefined) return taken;
  if (event.partitionkey !== fingerprint) return Object.assign(taken, { fingerprint });
  // The key has only brought the request and its duplicates to one partition.
  const { partitionkey: _, ...keyless } = event;
  return Object.assign(taken, { fingerprint, key: null, event: keyless });
}

/** What `replyLater` returns. */
export function replyAddress(replyId: string): string {
  return ADDRESS + replyId;
}

/** Rejects the requests whose addresses are in one JSON text and not in the other: nothing could reply to them any more. */
export function repliesToDropped(
  { before, after }: Readonly<Record<'before' | 'after', string>>,
  message: string,
): Reply[] {
  const kept = new Set(after.match(ADDRESS_IN_JSON));
  const dropped = [...new Set(before.match(ADDRESS_IN_JSON))].filter((json) => !kept.has(json));
  const error = { reason: 'cancelled', message };
  return laterReplies(dropped.slice(0, DROPPED_MAX).map((json) => ({ to: JSON.parse(json), error })));
}

export function isLaterReply(value: unknown): value is Readonly<Record<string, unknown>> & { readonly to: string } {
  return isRecord(value) && typeof value.to === 'string' && value.to.startsWith(ADDRESS);
}

/**
 * Adds the replies to earlier requests, and the reply to this event if it is a request.
 * @param returned  what the handler returned
 * @throws RangeError if a reply is too large; TypeError if JSON cannot express it
 */
export function withReplies(
  result: HandlerResult,
  { replyId: id, repliesLater }: CalledDelivery,
  { reply, replies }: Readonly<Record<string, unknown>>,
): RepliedResult {
  if (id === undefined && replies === undefined) return result;
  const all = laterReplies(replies);
  if (id !== undefined) all.push(repliesLater && reply === undefined ? { id, isLater: true } : replyOf(id, reply));
  return all.length === 0 ? result : { ...result, replies: all };
}

/** A batch has no reply for each event, so its requests get one without a value. */
export function withBatchReplies(
  result: HandlerResult,
  deliveries: readonly CalledDelivery[],
  { replies }: Readonly<Record<string, unknown>>,
): RepliedResult {
  const all = laterReplies(replies);
  for (const { replyId: id, repliesLater } of deliveries)
    if (id !== undefined) all.push(repliesLater ? { id, isLater: true } : { id });
  return all.length === 0 ? result : { ...result, replies: all };
}

const REPLY_PARTS = ['to', 'reply', 'error'];

function laterReplies(replies: unknown): Reply[] {
  return (Array.isArray(replies) ? replies.filter(isLaterReply) : []).map((later) => {
    checkOptionNames('an entry of replies', later, REPLY_PARTS);
    const { to, reply, error } = later;
    const id = to.slice(ADDRESS.length, ADDRESS.length + ID_MAX);
    if (error === undefined || error === null) return replyOf(id, reply);
    const { reason: given, cause } = propertiesOf(error);
    const reason = given === 'cancelled' || (given === 'dead-letter' && staysOpen(id)) ? given : 'failed';
    const message = isRecord(error) && typeof error.message === 'string' ? error.message : messageOf(error);
    return errorReply(id, reason, message, cause);
  });
}

function errorReply(id: string, reason: RefusalReason, message: string, cause: unknown): Reply {
  const error = { reason, message: message.slice(0, MESSAGE_MAX) };
  return { id, error: cause !== undefined && staysOpen(id) ? { ...error, cause: plainErrorOf(cause) } : error };
}

function replyOf(id: string, value: unknown): Reply {
  const json = value === undefined ? undefined : losslessJson(value, 'replies');
  const fault = json === undefined ? null : faultInReply(replyAddress(id), json);
  if (fault !== null) throw new RangeError(fault);
  return { id, json };
}

/** Says why this JSON is too large as a reply to an address from `replyLater`. Null if it fits. */
export function faultInReply(to: string, json: string): string | null {
  if (json.length <= REPLY_MAX) return null;
  if (!to.startsWith(replyAddress(TASK_REQUEST)))
    return `the reply takes ${json.length} characters, more than ${REPLY_MAX}`;
  const bytes = Buffer.byteLength(json);
  return bytes <= TASK_REPLY_BYTES_MAX ? null : `the reply takes ${bytes} bytes, more than ${TASK_REPLY_BYTES_MAX}`;
}

/** The result for an event that is not handled. A request is refused, whatever `effects` replies to it. */
export function refusal(
  { replyId: id }: Delivery,
  reason: RefusalReason,
  message: string,
  effects: RepliedResult = {},
  cause?: unknown,
): RepliedResult {
  if (id === undefined) return effects;
  const others = effects.replies?.filter((reply) => reply.id !== id) ?? [];
  return { ...effects, replies: [...others, errorReply(id, reason, message, cause)] };
}

export function replyEvent({ id, json, error }: Reply, key: string | null): EventInit {
  const data = error !== undefined ? { error } : json === undefined ? {} : { reply: JSON.parse(json) };
  return key === null
    ? { type: REPLY_EVENT, replyid: id, data }
    : { type: REPLY_EVENT, replyid: id, partitionkey: key, data };
}

/** Null for any other event. */
export function readReply({ type, replyid: id, data }: CloudEvent): Reply | null {
  if (type !== REPLY_EVENT || typeof id !== 'string' || !isRecord(data)) return null;
  const { reply, error } = data;
  if (!isRecord(error)) return { id, json: JSON.stringify(reply) };
  const reason = REFUSALS.find((known) => known === error.reason) ?? 'skipped';
  return { id, error: { reason, message: String(error.message) } };
}
