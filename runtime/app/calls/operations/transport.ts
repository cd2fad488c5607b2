/**
 * How calls reach the runtime that runs the pipelines. The owner of a data directory calls its runtime (join/own-transport.ts), and
 * every other role uses HTTP (remote/http-transport.ts).
 *
 * Each transport copies arguments and results as JSON, once. So a program behaves the same in every role, and shares no object with
 * the runtime.
 */

import type { AsyncResource } from 'node:async_hooks';
import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import type { RecordJson } from '../../../../core/events/envelope/record-json.ts';
import type { RequestOptions } from '../../../../core/events/results/reply.ts';
import type { Stored } from './publish-queue.ts';
import type { OperationName, PerformArgs, ResultOf } from './table.ts';

export interface Transport {
  /** Runs an operation. It calls `onStored` once a change is stored, if the response still has to wait for the backup. */
  perform<Name extends OperationName>(...args: PerformArgs<Name>): Promise<ResultOf<Name>>;

  /** Resolves with the handler's reply. */
  request(params: RequestParams, limits: RequestLimits): Promise<unknown>;

  /**
   * Sends these calls together, and settles each of them.
   * @returns a promise that later calls for this topic must await, or null if they cannot overtake these. It never rejects
   */
  publish(topic: string, calls: readonly PublishCall[]): Promise<unknown> | null;
}

export interface RequestParams extends Omit<RequestOptions, 'signal'> {
  readonly topic: string;
  readonly event: EventInit;
  /** The Kafka record that the event carries. */
  readonly record: RecordJson | undefined;
}

export interface RequestLimits {
  /** The elapsed time of the call, from which `timeoutMs` counts. */
  readonly calledMs: number;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** The request is sent once this has resolved. */
  readonly after: Promise<unknown> | null;
}

/** One call of `publish`. */
export interface PublishCall {
  /** The call's events, encoded as a JSON array. */
  readonly json: string;
  /** Set for a single event whose data is text. `json` then has a stand-in: see `withTextIn`. */
  readonly text: string | undefined;
  /** The Kafka records that the events carry, as JSON. */
  readonly records: string | undefined;
  readonly count: number;
  readonly bytes: number;
  /** The caller's context, which may have a trace. */
  readonly context: AsyncResource;
  readonly resolve: (stored: Stored) => void;
  readonly reject: (error: unknown) => void;
}
