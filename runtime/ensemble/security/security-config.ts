/** The settings for authentication, authorisation and TLS. */

import {
  flag,
  list,
  number,
  oneOf,
  optional,
  pathOf,
  record,
  secret,
  text,
  textLike,
  type ValuesOf,
} from '../../../core/kit/fields.ts';
import { zoo } from '../../../core/kit/zoo-key.ts';
import type { KafkaConfig } from './kafka-settings.ts';

export type DigestAlgorithm = 'SHA1' | 'SHA-256' | 'SHA-384' | 'SHA-512';
export type TlsClientAuth = 'need' | 'want' | 'none';
/** Ascending. */
export const TLS_PROTOCOLS = ['TLSv1', 'TLSv1.1', 'TLSv1.2', 'TLSv1.3'] as const;

const DIGEST_ID = 'super:<hash>, the id of a user of the scheme digest';

export const ACCESS_SETTINGS = {
  /** Enable the `digest` scheme. */
  digestAuth: zoo('DigestAuthenticationProvider.enabled', flag(true)),
  /** Hash algorithm for `digest` ids. After a change, the ids in existing ACLs are no longer valid. */
  digestAlgorithm: zoo(
    'DigestAuthenticationProvider.digestAlg',
    oneOf<DigestAlgorithm>(['SHA1', 'SHA-256', 'SHA-384', 'SHA-512'], 'SHA1'),
    { read: digestAlgorithmOf },
  ),
  /** The `digest` id of the super user, who has full access: `super:<hash>`. */
  superDigest: zoo(
    'DigestAuthenticationProvider.superDigest',
    optional(secret(textLike({ expected: DIGEST_ID, pattern: /^[^:]+:[A-Za-z0-9+/]+=*$/ }))),
  ),
  /** Store ACLs, but do not check them: every client has full access. */
  skipAcl: zoo('skipACL', flag(false), {
    read: (value) => value === 'yes',
    caution: (value, written) => {
      if (value === true) return 'every client may read and write every znode';
      return /^(no|false)$/i.test(written) ? null : 'ACLs are still checked: ZooKeeper accepts only yes here';
    },
  }),
  /** Let each replica check ACLs and reject writes itself, without asking the leader. */
  eagerAclCheck: zoo('enableEagerACLCheck', flag(false)),
  /** Require clients to authenticate, with one of `enforceAuthSchemes`, before they send requests. */
  enforceAuth: zoo('enforce.auth.enabled', flag(false)),
  /** The schemes that `enforceAuth` accepts. */
  enforceAuthSchemes: zoo('enforce.auth.schemes', list(oneOf(['digest', 'sasl', 'x509', 'ip']))),
  /** Names of this ensemble. A client that uses the `ensemble` scheme with a different name is disconnected. */
  ensembleAuthNames: zoo('ensembleAuthName', list(textLike({ expected: 'the name of an ensemble' }))),
  /** Passwords by user, for SASL DIGEST-MD5. They override those in `jaasFile`. */
  saslUsers: optional(
    secret(record(textLike({ expected: 'a password' }), textLike({ expected: 'the name of a user' }))),
  ),
  /** Java login configuration, with users as `user_<name>="<password>"` in its section `Server`. */
  jaasFile: zoo('java.security.auth.login.config', optional(pathOf('file')), { isProperty: true }),
  /** SASL users with full access. */
  saslSuperUsers: zoo('superUser', list(textLike({ expected: 'the name of a user' }))),
  /** Require clients to authenticate with SASL before they send requests. */
  sessionRequireClientSasl: zoo('sessionRequireClientSASLAuth', flag(false)),
  /** Keep clients connected, without an identity, when their SASL authentication fails. */
  allowSaslFailedClients: zoo('allowSaslFailedClients', flag(false)),
  /** The subject of a client certificate with full access, written as in an ACL. */
  x509SuperUser: zoo(
    'X509AuthenticationProvider.superUser',
    optional(textLike({ expected: 'the subject of a certificate' })),
  ),
};

export const TLS_SETTINGS = {
  /** Port for TLS, numbered like `clientPort`. `null`: off. */
  secureClientPort: zoo('secureClientPort', optional(number({ min: 0, max: 65_535, whole: true })), {
    isTogether: true,
  }),
  /** Address for the TLS port. `null`: the same as for the plain port. */
  secureHost: zoo('secureClientPortAddress', optional(textLike({ expected: 'a host name or an address' }))),
  /** Accept TLS on the plain client port too. */
  clientPortUnification: zoo('client.portUnification', flag(false)),
  /** Private key, in PEM. */
  tlsKeyFile: optional(pathOf('file')),
  /** Certificate for `tlsKeyFile`, with its chain, in PEM. */
  tlsCertFile: optional(pathOf('file')),
  /** Key and certificates in one file, in PKCS12 or PEM, instead of `tlsKeyFile` and `tlsCertFile`. */
  tlsKeyStore: zoo('ssl.keyStore.location', optional(pathOf('file'))),
  /** Password of the key or the key store. */
  tlsKeyPassword: zoo('ssl.keyStore.password', optional(secret(text()))),
  /** Accepted client certificates, or the authorities that sign them, in PEM. */
  tlsCaFile: zoo('ssl.trustStore.location', optional(pathOf('file'))),
  /** Whether client certificates are required (`need`), optional (`want`) or ignored (`none`). */
  tlsClientAuth: zoo('ssl.clientAuth', oneOf<TlsClientAuth>(['need', 'want', 'none'], 'need'), {
    read: (value) => value.toLowerCase(),
  }),
  /** Accepted TLS versions. They must be consecutive. */
  tlsProtocols: zoo(['ssl.enabledProtocols', 'ssl.protocol'], list(oneOf(TLS_PROTOCOLS), ['TLSv1.2', 'TLSv1.3'])),
};

export interface SecurityConfig
  extends ValuesOf<typeof ACCESS_SETTINGS>,
    ValuesOf<typeof TLS_SETTINGS>,
    Pick<KafkaConfig, 'kafkaTls'> {}

/** Java has several names for each algorithm. */
function digestAlgorithmOf(written: string): string {
  const [, size] = /^SHA-?(|1|256|384|512)$/i.exec(written) ?? [];
  if (size === undefined) return written;
  return size === '' || size === '1' ? 'SHA1' : `SHA-${size}`;
}

/** Whether ZooKeeper clients can connect by TLS. */
export function hasTls({ secureClientPort, clientPortUnification }: SecurityConfig): boolean {
  return secureClientPort !== null || clientPortUnification;
}

/** Whether any port for clients needs a key. */
export function needsTlsKey(config: SecurityConfig): boolean {
  return hasTls(config) || config.kafkaTls;
}
