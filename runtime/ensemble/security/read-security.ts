/**
 * Reads the files for authentication and TLS (users, keys, certificates) before an ensemble starts, so that an unusable
 * file is reported like every other wrong setting, and all replicas use the same content.
 */

import { readFileSync } from 'node:fs';
import type { HashAlgorithm } from '../../../core/ensemble/auth/hash.ts';
import { ConfigError, hasCode, messageOf } from '../../../core/kit/errors.ts';
import { decodeText } from '../../../core/kit/saved-text.ts';
import type { AuthSettings } from './auth-policy.ts';
import { readJaasUsers } from './jaas-file.ts';
import { type DigestAlgorithm, hasTls, needsTlsKey, type SecurityConfig } from './security-config.ts';
import type { CheckedTlsSettings } from './tls-settings.ts';

const JAAS_SECTION = 'Server';
/** The error for a login configuration that is only for clients. */
export const NO_SERVER_SECTION = `no section ${JAAS_SECTION}`;
const HASH_NAMES: Readonly<Record<DigestAlgorithm, HashAlgorithm>> = {
  SHA1: 'sha1',
  'SHA-256': 'sha256',
  'SHA-384': 'sha384',
  'SHA-512': 'sha512',
};

export interface SecuritySettings {
  readonly auth: AuthSettings;
  /** Null if no port uses TLS. */
  readonly tls: CheckedTlsSettings | null;
}

/** @throws ConfigError with all files that cannot be used */
export async function readSecurity(config: SecurityConfig): Promise<SecuritySettings> {
  const [auth, tls] = await Promise.allSettled([
    Promise.resolve().then(() => readAuthSettings(config)),
    readTls(config),
  ]);
  if (auth.status === 'fulfilled' && tls.status === 'fulfilled') return { auth: auth.value, tls: tls.value };
  const problems = [auth, tls].flatMap((outcome) => {
    if (outcome.status === 'fulfilled') return [];
    if (outcome.reason instanceof ConfigError) return outcome.reason.problems;
    throw outcome.reason;
  });
  throw new ConfigError(problems);
}

async function readTls(config: SecurityConfig): Promise<CheckedTlsSettings | null> {
  if (!needsTlsKey(config)) return null;
  // TLS takes a while to load, and most ensembles do not use it.
  const { readTlsSettings } = await import('./tls-settings.ts');
  return readTlsSettings(config);
}

/** @throws ConfigError if the file of users cannot be read or has no users */
export function readAuthSettings(config: SecurityConfig): AuthSettings {
  const users = readUsers(config);
  return {
    digestAlgorithm: config.digestAuth ? HASH_NAMES[config.digestAlgorithm] : null,
    superDigest: config.superDigest,
    saslUsers: users,
    saslSuperUsers: new Set(config.saslSuperUsers),
    allowSaslFailedClients: config.allowSaslFailedClients,
    hasCertificates: hasTls(config),
    x509SuperUser: config.x509SuperUser,
    ensembleNames: config.ensembleAuthNames.length === 0 ? null : new Set(config.ensembleAuthNames),
    enforcedSchemes: enforcedSchemes(config),
  };
}

function enforcedSchemes(config: SecurityConfig): ReadonlySet<string> | null {
  if (config.sessionRequireClientSasl) return new Set(['sasl']);
  return config.enforceAuth ? new Set(config.enforceAuthSchemes) : null;
}

function readUsers({ saslUsers, jaasFile }: SecurityConfig): ReadonlyMap<string, string> | null {
  if (saslUsers === null && jaasFile === null) return null;
  const fromFile = jaasFile === null ? [] : readUsersFile(jaasFile);
  return new Map([...fromFile, ...Object.entries(saslUsers ?? {})]);
}

function readUsersFile(path: string): ReadonlyMap<string, string> {
  const expected = `a login configuration with a section ${JAAS_SECTION} that has users (user_<name>="<password>")`;
  const refused = (found: string): ConfigError =>
    new ConfigError([{ origin: path, key: 'ensemble.jaasFile', expected, found }]);
  let users: ReadonlyMap<string, string> | null;
  try {
    users = readJaasUsers(decodeText(readFileSync(path)), JAAS_SECTION);
  } catch (error) {
    if (hasCode(error, 'NOT_TEXT')) throw refused('an encoding other than UTF-8: save it as UTF-8');
    throw refused(messageOf(error));
  }
  if (users === null) throw refused(NO_SERVER_SECTION);
  if (users.size === 0) throw refused('no users; the only SASL mechanism is DIGEST-MD5, no Kerberos');
  return users;
}
