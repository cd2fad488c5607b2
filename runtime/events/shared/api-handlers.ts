/**
 * The registry of Kafka's APIs: a function for each that takes the decoded request and returns the answer. The owners of
 * partitions have one registry on each replica's thread, for data; all other requests meet one on the main thread. `serversOf` makes
 * functions of it that answer whole frames.
 */

import type { Api, RequestOf, ResponseOf } from '../../../core/events/kafka/api.ts';
import { type ApiName, apis } from '../../../core/events/kafka/apis.ts';
import { boundRequest } from '../../../core/events/kafka/connection/request-bounds.ts';
import type { LongAnswer } from '../../../core/events/kafka/connection/request-lane.ts';
import { KafkaErrorCode } from '../../../core/events/kafka/error-code.ts';
import type { Fields, WrittenOf } from '../../../core/events/kafka/field.ts';
import {
  decodeRequest,
  encodeResponse,
  encodeResponseParts,
  type RequestHeader,
} from '../../../core/events/kafka/frames.ts';

export interface RequestContext {
  readonly clientId: string;
  /** The SASL user or the subject of the client's certificate. Null if the client did not authenticate. */
  readonly principal: string | null;
  /** The client's address. */
  readonly clientHost: string;
  /** The replica where the request came in. */
  readonly broker: number;
  /** The address at which the client reached it. */
  readonly brokerHost: string;
  /** Aborted when the client has disconnected. */
  readonly signal: AbortSignal;
  /** The space currently available for the batches of a Fetch response. Default: what the request asks for. */
  readonly fetchBytesMax?: number;
}

export interface ApiCall {
  readonly version: number;
  readonly context: RequestContext;
}

/** What an answer may have besides its fields. */
export interface MaybeBorrowing {
  /** Called once the answer is sent, if its record batches are in memory that is used again. */
  readonly onSent?: () => void;
}

/** A throw closes the connection: errors that clients understand are part of the answers. */
export type ApiHandler<A> = (request: RequestOf<A>, call: ApiCall) => ResponseOf<A> | Promise<ResponseOf<A>>;

export type ApiHandlers = { readonly [Name in ApiName]?: ApiHandler<(typeof apis)[Name]> };

/** A request whose header has been parsed, but not its body. The memory is not reused. */
export interface KafkaRequest {
  readonly header: RequestHeader;
  readonly bytes: Buffer;
  /** Where the frame begins, after its length. */
  readonly start: number;
  readonly end: number;
}

/** The response without its length prefix, or null if the client expects none. */
export type Answer = Buffer | LongAnswer | null;
export type ServeRequest = (request: KafkaRequest, context: RequestContext) => Answer | Promise<Answer>;

/** Ends the connection without an answer, which is how Kafka refuses what has no error code. */
export class RefusedRequestError extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'RefusedRequestError';
  }
}

/** By API key, for those that the registry has. */
export function serversOf(handlers: ApiHandlers): ReadonlyMap<number, ServeRequest> {
  const names = Object.keys(handlers) as ApiName[];
  return new Map(names.map((name) => [apis[name].key, serverOf(apis[name], handlers[name] as AnyHandler)]));
}

/** Gets what the table of its own API reads, and returns what that table writes. */
type AnyHandler = (request: unknown, call: ApiCall) => WrittenOf<Fields> | Promise<WrittenOf<Fields>>;

function serverOf(api: Api, handler: AnyHandler): ServeRequest {
  return ({ header, bytes, end }, context) => {
    const { version, bodyAt } = header;
    const sent = decodeRequest(api, version, bytes, bodyAt, end);
    const request = boundRequest(api, sent, context.fetchBytesMax ?? Number.POSITIVE_INFINITY);
    const response = handler(request, { version, context });
    if (api.key === apis.produce.key && request.acks === 0) return afterSilentProduce(response);
    if (response instanceof Promise) return response.then((body) => encodeAnswer(api, header, body));
    return encodeAnswer(api, header, response);
  };
}

function encodeAnswer(api: Api, header: RequestHeader, body: WrittenOf<Fields> & MaybeBorrowing): Buffer | LongAnswer {
  const { onSent } = body;
  return onSent === undefined
    ? encodeResponse(api, header, body)
    : { parts: encodeResponseParts(api, header, body), onSent };
}

/** In one piece. */
export function wholeAnswer(answer: Buffer | LongAnswer): Buffer {
  if (Buffer.isBuffer(answer)) return answer;
  const whole = Buffer.concat(answer.parts);
  answer.onSent();
  return whole;
}

/**
 * A producer that wants no answers learns of a failure by the end of the connection, and asks for the leaders again
 * (KafkaApis).
 */
async function afterSilentProduce(response: unknown): Promise<null> {
  const { responses } = (await response) as ResponseOf<typeof apis.produce>;
  const answers = responses.flatMap(({ partitionResponses }) => partitionResponses);
  const failed = answers.find(({ errorCode = KafkaErrorCode.none }) => errorCode !== KafkaErrorCode.none);
  if (failed === undefined) return null;
  throw new RefusedRequestError(`error ${failed.errorCode} for a producer that expects no response`);
}
