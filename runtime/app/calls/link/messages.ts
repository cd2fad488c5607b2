/** What `connectRuntime` and a running process send each other over the HTTP API, and how errors keep their class on the way. */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { type CloudEvent, EventFormatError } from '../../../../core/events/envelope/envelope.ts';
import type { RecordJson } from '../../../../core/events/envelope/record-json.ts';
import { RequestError } from '../../../../core/events/results/reply.ts';
import type { FollowPosition } from '../../../../core/hooks/followed-topic.ts';
import type { InternalCode } from '../../../../core/kit/error-codes.ts';
import { internalCodeOf, isError, withCode } from '../../../../core/kit/errors.ts';
import { OwnerError } from '../../../events/shared/owner-errors.ts';
import { PublishRefusedError } from '../../../events/shared/publish-refused-error.ts';

/** An idle stream sends a heartbeat this often. */
export const HEARTBEAT_MS = 5000;

/** The response to a call, or the only piece of a stream, before the pipelines run. Nothing was done, so the client tries again. */
export const STARTING = { isStarting: true } as const;
/** The response to a call that a stopping process leaves to the next one. It includes `STARTING`, because both mean to try again. */
export const STOPPING = { ...STARTING, isStopping: true } as const;
/** The response to a call that needs a pipeline, from an owner that has none. */
export const NO_WORKER = { ...STARTING, hasNoWorker: true } as const;

/** A guest sends its protocol's number in this header. Raise it with the data format, and when a call changes. */
export const JOIN_HEADER = 'threadkeeper-join';
export const JOIN_PROTOCOL = '4';
/** A joined process names itself in this header, so that an owner knows its own calls. Process ids repeat across containers. */
export const CALLER_HEADER = 'threadkeeper-caller';
/** Its value for a request that `app.page` passes on. */
export const MOUNTED_PAGE = 'page';
/**
 * A response with this header has begun early: the change is stored, and the body follows once the backup has it. A request allows
 * that with the same header.
 */
export const STORED_HEADER = 'threadkeeper-stored';
export const THIS_PROCESS = `${process.pid}-${performance.timeOrigin}`;

/** An error's name, message and other fields. */
export interface Failure {
  readonly name: string;
  readonly message: string;
  readonly internalCode?: InternalCode | undefined;
  readonly [field: string]: unknown;
}

export type Outcome<Value = unknown> = { readonly value: Value } | { readonly failure: Failure };

/** Where a subscription is after a piece: see kit/shared-feeds.ts. */
export interface Positioned {
  readonly position?: string | undefined;
}

/** The position travels beside its piece, because a client compares whole pieces to find a repeated state. */
export type StreamPiece<Piece> = ({ readonly piece?: Piece } & Positioned) | { readonly failure: Failure };

/** Puts the position back into its piece. */
export function withPosition<Piece>(piece: Piece, { position }: Positioned): Piece {
  return position === undefined ? piece : { ...piece, position };
}

interface WithRecords {
  /** The Kafka records that the piece's events carry, by index. Absent if none has one. */
  readonly records?: readonly (RecordJson | null)[] | undefined;
}

/** The first one is sent once the subscription has begun. */
export interface EventsPiece extends WithRecords, Positioned {
  readonly events: readonly CloudEvent[];
  readonly gaps: readonly string[];
  /** Where to resume. Null: the topic is in memory, or its broker has not answered yet. */
  readonly place: FollowPosition | null;
}

export interface MemberStatus {
  readonly partitions: readonly number[];
  readonly lag: number;
}

/** The first one is sent once the member has joined. Deliveries are numbered from 0 in the order of the stream. */
export interface DeliveriesPiece extends MemberStatus, WithRecords {
  readonly member: string;
  readonly deliveries: readonly Delivery[];
  /** The partitions that wait for `runtime.release`. */
  readonly leaving: readonly number[];
  /** The numbers of earlier deliveries that can no longer be committed. */
  readonly lost: readonly number[];
  /** Whether `runtime.handOver` has arrived. */
  readonly handsOver: boolean;
  /** How long the reader may be silent. */
  readonly sessionTimeoutMs: number;
}

/** Responses to a guest's batch of requests, each with its index in the batch. */
export type RepliesPiece = readonly (readonly [index: number, answer: unknown])[];

/** A feed that can resume sends batches, the first as soon as it has subscribed. Any other sends each value as a `state`. */
export type FeedPiece<Item = unknown> = Positioned & ({ readonly items: readonly Item[] } | { readonly state: Item });

export async function outcomeOf<Value>(act: () => Value | Promise<Value>): Promise<Outcome<Value>> {
  try {
    return { value: await act() };
  } catch (error) {
    return { failure: failureOf(error) };
  }
}

export function failureOf(error: unknown): Failure {
  if (!isError(error)) return { name: 'Error', message: String(error) };
  return { ...error, cause: undefined, name: error.name, message: error.message, internalCode: internalCodeOf(error) };
}

const ERRORS: ReadonlyMap<string, () => Error> = new Map<string, () => Error>([
  ['RangeError', () => new RangeError()],
  ['RequestError', () => new RequestError('closed', '')],
  ['TypeError', () => new TypeError()],
  ['EventFormatError', () => new EventFormatError([])],
  ['PublishRefusedError', () => new PublishRefusedError(new OwnerError('', ''), [])],
]);

export function errorOf({ internalCode, ...failure }: Failure): Error {
  const error = withCode(internalCode, ERRORS.get(failure.name)?.() ?? new Error());
  return Object.assign(error, { cause: undefined }, failure);
}

/** @throws the error that the other process threw */
export function valueIn<Value>(outcome: Outcome<Value>): Value {
  if ('failure' in outcome) throw errorOf(outcome.failure);
  return outcome.value;
}
