/**
 * A client's first requests on a connection: version negotiation and authentication.
 */
import { api } from '../api.ts';
import { array, bool, bytes, errorCode, int16, int32, int64, string, throttleTimeMs } from '../field.ts';

export const apiVersions = api('ApiVersions', 18, {
  versions: [0, 5],
  flexibleSince: 3,
  request: {
    clientSoftwareName: string.since(3),
    clientSoftwareVersion: string.since(3),
    clusterId: string.orNull().since(5),
    nodeId: int32.or(-1).since(5),
  },
  response: {
    errorCode,
    apiKeys: array({ apiKey: int16, minVersion: int16, maxVersion: int16 }),
    throttleTimeMs: throttleTimeMs.since(1),
    supportedFeatures: array({ name: string, minVersion: int16, maxVersion: int16 }).since(3).tag(0),
    finalizedFeaturesEpoch: int64.or(-1).since(3).tag(1),
    finalizedFeatures: array({ name: string, maxVersionLevel: int16, minVersionLevel: int16 }).since(3).tag(2),
    zkMigrationReady: bool.since(3).tag(3),
  },
});

export const saslHandshake = api('SaslHandshake', 17, {
  versions: [0, 1],
  request: { mechanism: string },
  response: { errorCode, mechanisms: array(string) },
});

export const saslAuthenticate = api('SaslAuthenticate', 36, {
  versions: [0, 2],
  flexibleSince: 2,
  request: { authBytes: bytes },
  response: {
    errorCode,
    errorMessage: string.orNull(),
    authBytes: bytes.optional(),
    sessionLifetimeMs: int64.since(1),
  },
});
