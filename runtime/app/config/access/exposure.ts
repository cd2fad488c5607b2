/** Decides from the settings who may use the runtime's own znodes, and warns of what the settings leave open to other machines. */

import { ConfigError } from '../../../../core/kit/errors.ts';
import { parseConnectString } from '../../../client/connection/connect-string.ts';
import type { EnsembleConfig } from '../../../ensemble/settings.ts';
import {
  type Acl,
  ensemblePorts,
  hasTls,
  needsTlsKey,
  OPEN_ACL,
  Permission,
  RUNTIME_IDENTITY,
} from '../../../ensemble/settings.ts';
import { isLoopback } from '../../../kit/loopback.ts';

export interface TrustedClients {
  /** The identities that the settings name. */
  readonly acl: readonly Acl[];
  /**
   * With an external ensemble, adds the identities that it grants this process: for `connectAuth`, or else for its
   * certificate.
   */
  readonly own: 'login' | 'certificate' | null;
  /** Without authentication, other processes have no way to log in. So the znodes are closed only where pipelines run. */
  readonly isAuthenticated: boolean;
}

export interface Exposure {
  /** The setting to look at. */
  readonly key: string;
  readonly message: string;
}

/** These schemes do not say who a client is. */
const ANONYMOUS_SCHEMES = ['ensemble', 'ip'];

export const OPEN_CONNECTION =
  "the runtime's znodes are open: any client of that ensemble can change offsets and the stored configuration, and so make this process load any module on its machine";

/** @returns null if ACLs are not checked, or an external ensemble cannot tell this process from others */
export function trustedClientsOf(config: EnsembleConfig): TrustedClients | null {
  if (config.connect === null) {
    if (config.skipAcl) return null;
    const isAuthenticated = hasAuthentication(config);
    // Only Apache ZooKeeper honours `world` in such an ACL.
    const acl = [...(isAuthenticated ? [] : OPEN_ACL), { perms: Permission.all, ...RUNTIME_IDENTITY }];
    return { acl, own: null, isAuthenticated };
  }
  const acl = config.connectTrusted.map((identity) => {
    const [scheme = '', ...id] = identity.split(':');
    return { perms: Permission.all, scheme, id: id.join(':') };
  });
  if (Object.keys(config.connectAuth ?? {}).some((scheme) => !ANONYMOUS_SCHEMES.includes(scheme)))
    return { acl, own: 'login', isAuthenticated: true };
  const hasCertificate = config.connectTls && (config.tlsCertFile ?? config.tlsKeyStore) !== null;
  return hasCertificate ? { acl, own: 'certificate', isAuthenticated: true } : null;
}

export function exposuresOf(config: EnsembleConfig): readonly Exposure[] {
  const isClosed = trustedClientsOf(config)?.isAuthenticated === true;
  if (config.connect !== null) {
    if (isClosed || hostsOf(config.connect).every(isLoopback)) return [];
    return [{ key: 'ensemble.connectAuth', message: `without connectAuth, ${OPEN_CONNECTION}` }];
  }
  const reachable = ensemblePorts(config).filter(({ host }) => !isLoopback(host));
  const found: Exposure[] = [];
  const client = reachable.find(({ key }) => key === 'clientPort' || key === 'secureClientPort');
  if (client !== undefined && !isClosed) {
    const [key, cause, advice] = config.skipAcl
      ? ['ensemble.skipAcl', 'skipAcl is on', 'turn it off']
      : ['ensemble.host', 'no authentication is configured', 'set saslUsers or superDigest, or listen on 127.0.0.1'];
    const allowed = 'read and change your znodes, and those of the processes that connect to it';
    found.push({
      key,
      message: `${cause}, so any ZooKeeper client that reaches ${client.host} can ${allowed}: ${advice}`,
    });
  }
  const kafka = reachable.find(({ key }) => key === 'kafkaPort');
  const isKafkaOpen = config.kafkaSasl.length === 0 && !(config.kafkaTls && config.tlsClientAuth === 'need');
  if (kafka !== undefined && isKafkaOpen) {
    const allowed = 'read, write and delete every topic: set kafkaSasl, or listen on 127.0.0.1';
    found.push({ key: 'ensemble.kafkaSasl', message: `any Kafka client that reaches ${kafka.host} can ${allowed}` });
  }
  const registry = reachable.find(({ key }) => key === 'registryPort');
  if (registry !== undefined && isKafkaOpen) {
    const allowed = 'change and delete every schema: set kafkaSasl, or listen on 127.0.0.1';
    found.push({ key: 'ensemble.kafkaSasl', message: `any HTTP client that reaches ${registry.host} can ${allowed}` });
  }
  return found;
}

function hasAuthentication(config: EnsembleConfig): boolean {
  const { saslUsers, jaasFile, superDigest, enforceAuth, sessionRequireClientSasl, x509SuperUser } = config;
  const knowsCertificates = needsTlsKey(config) && config.tlsClientAuth !== 'none';
  const hasUsers = (saslUsers ?? jaasFile ?? superDigest) !== null || (hasTls(config) && x509SuperUser !== null);
  return hasUsers || knowsCertificates || enforceAuth || sessionRequireClientSasl;
}

/** None for an invalid connect string, which is reported elsewhere. */
function hostsOf(connect: string): readonly string[] {
  try {
    return parseConnectString(connect).servers.map(({ host }) => host);
  } catch (error) {
    if (error instanceof ConfigError) return [];
    throw error;
  }
}
