/**
 * The ApiVersions response, which tells clients what a broker supports. They cannot continue without a common version,
 * so a request of any version gets a response that its client can read.
 * Source: KIP-511; RequestContext, ApiVersionsRequest, KIP-1242.
 */

import type { Api, RequestOf, ResponseOf } from '../api.ts';
import { apis } from '../apis.ts';
import { KafkaErrorCode } from '../error-code.ts';

type ApiVersionRange = Pick<Api, 'key' | 'lowest' | 'highest'>;
type ApiVersionsResponse = ResponseOf<typeof apis.apiVersions>;

/** Identifies the broker that a client reaches here. */
interface BrokerIdentity {
  readonly clusterId: string;
  readonly broker: number;
}

const SOFTWARE = /^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$/;

/** For a version that we do not know. The answer has the format of version 0. */
export function refuseApiVersions(): ApiVersionsResponse {
  return { errorCode: KafkaErrorCode.unsupportedVersion, apiKeys: [rangeOf(apis.apiVersions)] };
}

export function answerApiVersions(
  request: RequestOf<typeof apis.apiVersions>,
  {
    version,
    served,
    identity,
  }: { readonly version: number; readonly served: readonly ApiVersionRange[]; readonly identity: BrokerIdentity },
): ApiVersionsResponse {
  const { clientSoftwareName, clientSoftwareVersion, clusterId, nodeId } = request;
  if (version >= 3 && !(SOFTWARE.test(clientSoftwareName) && SOFTWARE.test(clientSoftwareVersion))) {
    return { errorCode: KafkaErrorCode.invalidRequest, apiKeys: [] };
  }
  const isElsewhere = (clusterId ?? identity.clusterId) !== identity.clusterId;
  if (isElsewhere || (nodeId !== -1 && nodeId !== identity.broker)) {
    return { errorCode: KafkaErrorCode.rebootstrapRequired, apiKeys: [] };
  }
  return { errorCode: KafkaErrorCode.none, apiKeys: served.map(rangeOf) };
}

function rangeOf({ key, lowest, highest }: ApiVersionRange): ApiVersionsResponse['apiKeys'][number] {
  // librdkafka up to 2.11.0 compresses nothing for brokers that do not offer Produce 0, which it never sends. Kafka
  // offers it too, for that reason, and refuses it (KAFKA-18659).
  return { apiKey: key, minVersion: key === apis.produce.key ? 0 : lowest, maxVersion: highest };
}

/** The first bytes of a TLS handshake: its record type and version, the same for all versions. */
const TLS = 0x1603;
const HTTP_METHODS: readonly string[] = ['GET ', 'POST', 'PUT ', 'HEAD', 'DELE', 'OPTI', 'PATC', 'CONN'];

/**
 * What a frame of impossible length was meant to be: the greeting of a client that speaks another protocol. Null: no idea.
 * @param claimedBytes  the first four bytes of the frame, as a length
 */
export function describeGreeting(claimedBytes: number): string | null {
  if (claimedBytes >>> 16 === TLS) return 'it speaks TLS, and this port does not (kafkaTls)';
  const letters = Buffer.alloc(4);
  letters.writeInt32BE(claimedBytes);
  return HTTP_METHODS.includes(letters.toString('latin1')) ? 'it speaks HTTP, and this port speaks Kafka' : null;
}
