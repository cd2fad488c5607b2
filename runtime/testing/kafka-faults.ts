/**
 * Fails or holds the next Kafka requests of a kind in a test ensemble. A failed request has no effect.
 */

import { checkOptionNames } from '../../core/kit/option-names.ts';
import { type ApiName, apis, KafkaErrorCode } from '../events/kafka-port.ts';
import { type ApiHandlers, RefusedRequestError, type ServeRequest, serversOf } from '../events/shared/api-handlers.ts';
import type { HeldRequest, KafkaFailure, KafkaRequestKind } from './options.ts';

/** Connections answer these themselves. */
const UNREACHED: readonly ApiName[] = ['apiVersions', 'saslHandshake', 'saslAuthenticate'];

interface Fault {
  readonly key: number;
  left: number;
  /** @param serve  what would have served the request */
  readonly apply: (serve: ServeRequest) => ServeRequest;
}

export class KafkaFaults {
  #faults: Fault[] = [];

  /** Wraps a broker's request handler. */
  readonly intercept =
    (serve: ServeRequest): ServeRequest =>
    (request, context) => {
      const fault = this.#faults.find(({ key }) => key === request.header.key);
      if (fault === undefined) return serve(request, context);
      fault.left -= 1;
      this.#faults = this.#faults.filter(({ left }) => left > 0);
      return fault.apply(serve)(request, context);
    };

  fail(kind: KafkaRequestKind, failure: KafkaFailure): void {
    checkOptionNames('failKafkaRequest', failure, ['error', 'times']);
    const { error, times = 1 } = failure;
    const key = keyOf(kind);
    if (!Number.isInteger(times) || times < 1)
      throw new RangeError(`times: expected a whole number from 1, found ${times}`);
    const disconnect: ServeRequest = () => {
      throw new RefusedRequestError(`the test lets ${kind} fail`);
    };
    const handlers = error === undefined ? null : failingHandlers(codeOf(error));
    const answer = handlers === null ? disconnect : serversOf(handlers).get(key);
    if (answer === undefined) {
      const kinds = Object.keys(handlers ?? {}).join(', ');
      throw new RangeError(`${kind} can only fail without an error, by a closed connection; these take one: ${kinds}`);
    }
    this.#faults.push({ key, left: times, apply: () => answer });
  }

  hold(kind: KafkaRequestKind): HeldRequest {
    const key = keyOf(kind);
    let onArrived = (): void => undefined;
    let release = (): void => undefined;
    const arrived = new Promise<void>((resolve) => {
      onArrived = resolve;
    });
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    const apply: Fault['apply'] = (serve) => async (request, context) => {
      onArrived();
      await released;
      if (context.signal.aborted) throw new RefusedRequestError('its client has disconnected');
      return await serve(request, context);
    };
    this.#faults.push({ key, left: 1, apply });
    return { arrived, release };
  }

  /** Removes all pending faults. */
  clear(): void {
    this.#faults = [];
  }
}

function keyOf(kind: KafkaRequestKind): number {
  if (Object.hasOwn(apis, kind) && !UNREACHED.includes(kind)) return apis[kind].key;
  const kinds = Object.keys(apis).filter((name) => !UNREACHED.some((one) => one === name));
  throw new RangeError(
    `expected a kind of Kafka request, found ${JSON.stringify(kind)}: use one of ${kinds.join(', ')}`,
  );
}

function codeOf(error: NonNullable<KafkaFailure['error']>): number {
  const code = typeof error === 'number' ? error : KafkaErrorCode[error];
  if (Number.isInteger(code) && code !== 0 && Math.abs(code) < 2 ** 15) return code;
  throw new RangeError(`error: expected a Kafka error code, or a name such as notLeaderOrFollower, found ${error}`);
}

/** Responses with this error wherever their API has an error field. */
function failingHandlers(errorCode: number): ApiHandlers {
  const failed = ({ partitionIndex }: { readonly partitionIndex: number }) => ({ partitionIndex, errorCode });
  const nobody = { errorCode, nodeId: -1, host: '', port: -1 };
  return {
    produce: ({ topicData }) => ({
      responses: topicData.map(({ name, topicId, partitionData }) => ({
        name,
        topicId,
        partitionResponses: partitionData.map(({ index }) => ({ index, errorCode, baseOffset: -1 })),
      })),
    }),
    fetch: ({ topics }) => ({
      responses: topics.map(({ topic, topicId, partitions }) => ({
        topic,
        topicId,
        partitions: partitions.map(({ partition }) => ({
          partitionIndex: partition,
          errorCode,
          highWatermark: -1,
          records: [],
        })),
      })),
    }),
    listOffsets: ({ topics }) => ({
      topics: topics.map(({ name, partitions }) => ({ name, partitions: partitions.map(failed) })),
    }),
    offsetCommit: ({ topics }) => ({
      topics: topics.map(({ name, topicId, partitions }) => ({ name, topicId, partitions: partitions.map(failed) })),
    }),
    txnOffsetCommit: ({ topics }) => ({
      topics: topics.map(({ name, partitions }) => ({ name, partitions: partitions.map(failed) })),
    }),
    createTopics: ({ topics }) => ({ topics: topics.map(({ name }) => ({ name, errorCode, errorMessage: null })) }),
    findCoordinator: ({ coordinatorKeys }) => ({
      ...nobody,
      coordinators: coordinatorKeys.map((key) => ({ key, ...nobody })),
    }),
    joinGroup: ({ memberId }) => ({ errorCode, memberId, protocolName: '', leader: '', members: [] }),
    syncGroup: () => ({ errorCode, assignment: Buffer.alloc(0) }),
    heartbeat: () => ({ errorCode }),
    leaveGroup: () => ({ errorCode }),
    consumerGroupHeartbeat: () => ({ errorCode, memberEpoch: 0, heartbeatIntervalMs: 0 }),
    initProducerId: () => ({ errorCode, producerId: -1, producerEpoch: -1 }),
    addOffsetsToTxn: () => ({ errorCode }),
    endTxn: () => ({ errorCode }),
  };
}
