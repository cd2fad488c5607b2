/**
 * Checks the settings of an ensemble against each other: ports used twice, TLS without a key, disabled schemes, and settings of replicas
 * next to `connect`.
 */

import { join, sep } from 'node:path';
import { ConfigError, type ConfigProblem } from '../../../core/kit/errors.ts';
import { parseConnectString } from '../../client/connection/connect-string.ts';
import type { EnsembleConfig } from '../../ensemble/settings.ts';
import { hasTls, needsTlsKey, portAt, securePortOf, TLS_PROTOCOLS } from '../../ensemble/settings.ts';
import { isLoopback } from '../../kit/loopback.ts';

interface Conflict {
  readonly key: keyof EnsembleConfig;
  readonly expected: string;
  /** Default: the setting's value. */
  readonly found?: string;
}

const PORT_MAX = 65_535;

export function ensembleProblems(
  ensemble: EnsembleConfig,
  originOf: (key: string) => string,
): readonly ConfigProblem[] {
  const own = ensemble.connect === null ? replicaConflicts(ensemble) : connectConflicts(ensemble, originOf);
  return [...own, ...uiConflicts(ensemble)].map(({ key, expected, found = String(ensemble[key]) }) => {
    return { origin: originOf(`ensemble.${key}`), key: `ensemble.${key}`, expected, found };
  });
}

function* replicaConflicts(ensemble: EnsembleConfig): Iterable<Conflict> {
  yield* serverConflicts(ensemble);
  yield* portConflicts(ensemble);
  yield* timeConflicts(ensemble);
  if (needsTlsKey(ensemble)) yield* tlsConflicts(ensemble);
  yield* authConflicts(ensemble);
  yield* backupConflicts(ensemble);
}

function* backupConflicts({ backup, inMemory, dataDir, servers }: EnsembleConfig): Iterable<Conflict> {
  if (backup === null || inMemory) return;
  const folderOf = (id: number): string => (servers.length === 1 ? dataDir : join(dataDir, String(id)));
  if (servers.some((server) => server.dataLogDir !== null || server.dataDir !== folderOf(server.id))) {
    const expected = 'all data in one dataDir, so that a start can restore it';
    yield { key: 'backup', expected, found: 'a dataLogDir, or a server with its own dataDir' };
  }
  if (`${backup.to}${sep}`.startsWith(`${dataDir}${sep}`)) {
    yield { key: 'backup', expected: 'a folder outside the data directory', found: backup.to };
  }
}

type Key = keyof EnsembleConfig;

/** Settings of a process without replicas, and those that it uses only with TLS. All others concern replicas. */
const WITHOUT_REPLICAS: ReadonlySet<string> = new Set<Key>([
  'storeDir',
  ...(['connect', 'connectAuth', 'connectTrusted', 'connectTls', 'name'] as const),
  ...(['minSessionTimeoutMs', 'maxSessionTimeoutMs'] as const),
  ...(['maxFrameBytes', 'memoryLimitMiB', 'logFormat', 'adminPort', 'adminHost', 'metricsPort', 'ui'] as const),
]);
const CLIENT_TLS: ReadonlySet<string> = new Set<Key>([
  ...(['tlsKeyFile', 'tlsCertFile', 'tlsKeyStore', 'tlsKeyPassword', 'tlsCaFile', 'tlsProtocols'] as const),
]);

function* connectConflicts(ensemble: EnsembleConfig, originOf: (key: string) => string): Iterable<Conflict> {
  try {
    parseConnectString(ensemble.connect ?? '');
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    for (const { expected, found } of error.problems) yield { key: 'connect', expected, found: String(found) };
  }
  for (const key of Object.keys(ensemble) as Key[]) {
    if (WITHOUT_REPLICAS.has(key) || originOf(`ensemble.${key}`) === 'default') continue;
    if (key === 'registryPort') {
      yield {
        key,
        expected: 'no registry port with connect: name an external registry in schemas.<topic>.from',
        found: 'both',
      };
    } else if (!CLIENT_TLS.has(key)) {
      yield { key, expected: 'no such setting with connect, because this process has no replicas', found: 'both' };
    } else if (!ensemble.connectTls) yield { key, expected: 'connectTls as well', found: 'connections without TLS' };
  }
  // The external servers have their own minimum, which may be below our default.
  if (originOf('ensemble.minSessionTimeoutMs') !== 'default') yield* sessionConflicts(ensemble);
  const { connectTls, tlsKeyFile, tlsCertFile, tlsKeyStore } = ensemble;
  if (!connectTls) return;
  if ([tlsKeyFile, tlsCertFile, tlsKeyStore].some((file) => file !== null)) yield* keyConflicts(ensemble);
  yield* protocolConflicts(ensemble);
}

function* serverConflicts({ replicas, servers }: EnsembleConfig): Iterable<Conflict> {
  const ids = servers.map(({ id }) => id);
  if (replicas !== servers.length) {
    yield { key: 'replicas', expected: `${servers.length}, the number of listed servers` };
  }
  if (new Set(ids).size < ids.length)
    yield { key: 'servers', expected: 'a different id for each', found: ids.join(', ') };
  if (servers.length > 0 && servers.every(({ role }) => role === 'observer')) {
    yield { key: 'servers', expected: 'at least one participant', found: 'observers only' };
  }
}

function* sessionConflicts({ minSessionTimeoutMs, maxSessionTimeoutMs }: EnsembleConfig): Iterable<Conflict> {
  if (minSessionTimeoutMs > maxSessionTimeoutMs) {
    yield { key: 'minSessionTimeoutMs', expected: `no more than maxSessionTimeoutMs (${maxSessionTimeoutMs})` };
  }
}

function* timeConflicts(ensemble: EnsembleConfig): Iterable<Conflict> {
  const { heartbeatMs, heartbeatTimeoutMs } = ensemble;
  yield* sessionConflicts(ensemble);
  if (heartbeatTimeoutMs < 2 * heartbeatMs) {
    yield { key: 'heartbeatTimeoutMs', expected: `at least two heartbeats (${2 * heartbeatMs})` };
  }
}

/** Ports above 65535, and ports that are used twice. */
function* portConflicts(ensemble: EnsembleConfig): Iterable<Conflict> {
  const { servers } = ensemble;
  const taken = new Map(servers.map(({ clientPort }) => [clientPort, 'clientPort']));
  for (const key of ['clientPort', 'secureClientPort', 'adminPort', 'metricsPort', 'kafkaPort'] as const) {
    const first = ensemble[key];
    if (first === null || first === 0) continue;
    if (first + servers.length - 1 > PORT_MAX) {
      yield { key, expected: `a port that leaves room for ${servers.length} replicas below ${PORT_MAX + 1}` };
    }
    if (key === 'clientPort') continue;
    const portOf =
      key === 'secureClientPort' ? (index: number) => securePortOf(ensemble, index) : portAt.bind(null, first);
    const ports = servers.flatMap((_, index) => portOf(index) || []);
    const clash = ports.find((port) => taken.has(port));
    if (clash !== undefined) {
      const expected = `${servers.length} free ports in a row, one for each replica: ${clash} is taken by ${taken.get(clash)}`;
      yield { key, expected };
    }
    // TLS may have its own address.
    if (key !== 'secureClientPort') for (const port of ports) taken.set(port, key);
  }
  const user = ensemble.registryPort ? taken.get(ensemble.registryPort) : undefined;
  if (user !== undefined) yield { key: 'registryPort', expected: `a free port: this one is taken by ${user}` };
}

function* tlsConflicts(ensemble: EnsembleConfig): Iterable<Conflict> {
  yield* keyConflicts(ensemble);
  if (ensemble.tlsClientAuth !== 'none' && ensemble.tlsCaFile === null) {
    const expected = 'the certificates that sign those of clients, or tlsClientAuth none';
    yield { key: 'tlsCaFile', expected, found: 'nothing' };
  }
  yield* protocolConflicts(ensemble);
}

function* keyConflicts({ tlsKeyFile, tlsCertFile, tlsKeyStore }: EnsembleConfig): Iterable<Conflict> {
  if (tlsKeyStore !== null && (tlsKeyFile !== null || tlsCertFile !== null)) {
    yield { key: 'tlsKeyStore', expected: 'a key store, or tlsKeyFile and tlsCertFile, not both', found: 'both' };
  } else if (tlsKeyStore === null && (tlsKeyFile === null || tlsCertFile === null)) {
    const expected = 'a key and its certificate (tlsKeyFile and tlsCertFile, or tlsKeyStore), since TLS is on';
    yield { key: tlsKeyFile === null ? 'tlsKeyFile' : 'tlsCertFile', expected, found: 'nothing' };
  }
}

function* protocolConflicts({ tlsProtocols }: EnsembleConfig): Iterable<Conflict> {
  const used = TLS_PROTOCOLS.map((protocol) => tlsProtocols.includes(protocol));
  const count = used.filter(Boolean).length;
  if (count === 0 || used.lastIndexOf(true) - used.indexOf(true) + 1 !== count) {
    const found = tlsProtocols.join(', ') || 'none';
    yield { key: 'tlsProtocols', expected: 'protocols without a gap between them', found };
  }
}

/** The page can change everything, so without a password it is only for this machine. */
function* uiConflicts({ ui, tlsKeyFile, tlsKeyStore }: EnsembleConfig): Iterable<Conflict> {
  if (ui === null) return;
  if (ui.password === null && !isLoopback(ui.host)) {
    yield { key: 'ui', expected: `a password, since ${ui.host} can be reached from other machines`, found: 'none' };
  }
  if (ui.tls && tlsKeyFile === null && tlsKeyStore === null) {
    yield { key: 'ui', expected: 'tlsKeyFile and tlsCertFile, or tlsKeyStore, since its tls is on', found: 'neither' };
  }
}

function* authConflicts(ensemble: EnsembleConfig): Iterable<Conflict> {
  const { saslUsers, jaasFile, sessionRequireClientSasl, enforceAuth, enforceAuthSchemes: schemes } = ensemble;
  const hasSasl = saslUsers !== null || jaasFile !== null;
  const users = 'saslUsers or jaasFile as well';
  if (sessionRequireClientSasl && !hasSasl)
    yield { key: 'sessionRequireClientSasl', expected: users, found: 'neither' };
  if (ensemble.kafkaSasl.length > 0 && !hasSasl) yield { key: 'kafkaSasl', expected: users, found: 'neither' };
  if (!enforceAuth || sessionRequireClientSasl) return;
  const key = 'enforceAuthSchemes';
  if (schemes.length === 0) yield { key, expected: 'at least one scheme, since enforceAuth is on', found: 'none' };
  if (schemes.includes('sasl') && !hasSasl) yield { key, expected: users, found: 'neither, but the scheme sasl' };
  if (schemes.includes('digest') && !ensemble.digestAuth) {
    yield { key, expected: 'schemes that are on', found: 'digest, which digestAuth has switched off' };
  }
  if (schemes.includes('x509') && !hasTls(ensemble)) {
    const expected = 'secureClientPort or clientPortUnification as well';
    yield { key, expected, found: 'neither, but the scheme x509' };
  }
}
