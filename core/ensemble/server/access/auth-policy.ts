/** The authentication settings of an ensemble: schemes, users and superusers. The same on all replicas. */

import type { Hash, HashAlgorithm } from '../../auth/hash.ts';

/**
 * The identity of clients in the ensemble's own process, for the ACL of the runtime's znodes. No request can claim it, and only these
 * clients may name it in an ACL.
 */
export const RUNTIME_IDENTITY = Object.freeze({ scheme: 'runtime', id: 'threadkeeper' });

export interface AuthPolicy {
  readonly hash: Hash;
  /** Must be unpredictable. */
  readonly randomBytes: (count: number) => Uint8Array;
  /** The algorithm for ids of the `digest` scheme, or null to disable the scheme. */
  readonly digestAlgorithm: HashAlgorithm | null;
  /** `super:<hash>`: the digest of the superuser. */
  readonly superDigest: string | null;
  /** Passwords by user, for SASL DIGEST-MD5, or null to disable it. */
  readonly saslUsers: ReadonlyMap<string, string> | null;
  /** SASL users that are superusers. */
  readonly saslSuperUsers: ReadonlySet<string>;
  /** Whether a client keeps its connection, without an identity, if SASL fails. */
  readonly allowSaslFailedClients: boolean;
  /** Whether clients can connect with TLS, and so have certificates. */
  readonly hasCertificates: boolean;
  /** The subject of the superuser's certificate. */
  readonly x509SuperUser: string | null;
  /** The names by which clients can ask for this ensemble, or null to disable the check. */
  readonly ensembleNames: ReadonlySet<string> | null;
  /** Clients must authenticate with one of these schemes before they are served. Null requires nothing. */
  readonly enforcedSchemes: ReadonlySet<string> | null;
}

/** The schemes that an ACL may name, beside `world` and `auth`. */
export function aclSchemesOf(policy: AuthPolicy): ReadonlySet<string> {
  const schemes = new Set(['ip']);
  if (policy.digestAlgorithm !== null) schemes.add('digest');
  if (policy.saslUsers !== null) schemes.add('sasl');
  if (policy.hasCertificates) schemes.add('x509');
  return schemes;
}
