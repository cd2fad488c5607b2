/**
 * The rule for each key of a zoo.cfg. A key sets one of our settings, whose description names the key; or it belongs to the servers; or it
 * has no effect, with a warning if that matters. Keys may have the prefix `zookeeper.`. Source: ZooKeeper's administrator's guide.
 */

import type { Fields } from '../../../../core/kit/fields.ts';
import { readerOf, type ZooField, type ZooKey } from '../../../../core/kit/zoo-key.ts';
import { ENSEMBLE_SETTINGS } from '../../../ensemble/settings.ts';

export type KeyRule =
  /** Sets `setting` of `ensemble`, which checks the result of `read`. */
  | ({ readonly type: 'setting'; readonly setting: string } & Required<Pick<ZooKey, 'read'>> & ZooKey)
  /** Read together with other keys: servers.ts, read-zoo-cfg.ts. */
  | { readonly type: 'together' }
  /** Always the case here, or without a visible effect. */
  | { readonly type: 'granted' }
  /** Only these values are accepted, as in ZooKeeper. */
  | { readonly type: 'fixed'; readonly values: readonly string[] }
  /** Has no effect here. @property unless  values that need no warning, because they describe what happens anyway */
  | { readonly type: 'ignored'; readonly reason: string; readonly unless?: readonly string[] };

const BUS = 'replicas of one process talk over the message bus, not over TCP ports';
const JAVA = 'it concerns Java';
const ADMIN_TLS = 'the admin server speaks plain HTTP';
const NETTY = 'there is one network layer here';
const LOCAL_SESSIONS = 'all sessions are global here';
const MEASURED = 'a batch is everything that waits for the disk';
const LOG_READ = 'a learner that is far behind gets a snapshot, not the log';
const BOUND = 'the limit is fixed here';

const together: KeyRule = { type: 'together' };
const granted: KeyRule = { type: 'granted' };

function ignored(reason: string, unless: readonly string[] = []): KeyRule {
  return { type: 'ignored', reason, unless };
}

/** Rules for our settings that a zoo.cfg can set, by each of their names there. */
function settingRules(settings: Fields): Record<string, KeyRule> {
  const rules = Object.entries(settings).flatMap(([setting, field]) => {
    if (!isKnown(field)) return [];
    const { zoo } = field;
    const rule: KeyRule = zoo.isTogether ? together : { type: 'setting', setting, read: readerOf(field), ...zoo };
    return zoo.names.map((name) => [name, rule] as const);
  });
  return Object.fromEntries(rules);
}

function isKnown(field: object): field is ZooField<unknown> {
  return 'zoo' in field;
}

const RULES: Readonly<Record<string, KeyRule>> = {
  ...settingRules(ENSEMBLE_SETTINGS),
  peerType: together,
  dynamicConfigFile: together,
  standaloneEnabled: granted,

  'ssl.keyStore.passwordPath': together,
  'ssl.keyStore.type': ignored('the first bytes of a key store show its type'),
  'ssl.trustStore.password': ignored('trusted certificates are in PEM, which has no password'),
  'ssl.trustStore.passwordPath': ignored('trusted certificates are in PEM, which has no password'),
  'ssl.trustStore.type': ignored('trusted certificates are in PEM'),
  'ssl.authProvider': { type: 'fixed', values: ['x509'] },
  'ssl.ciphersuites': ignored('OpenSSL chooses among those that it considers safe'),

  'admin.enableServer': together,
  'admin.idleTimeout': ignored('Node.js ends idle connections by itself'),
  'admin.commandURL': ignored('the commands are below /commands', ['/commands']),
  'admin.portUnification': ignored(ADMIN_TLS),
  'admin.forceHttps': ignored(ADMIN_TLS),
  'admin.needClientAuth': ignored(ADMIN_TLS),
  'admin.snapshot.enabled': ignored('the command is always on, for clients that may use it', ['true']),
  'admin.restore.enabled': ignored('the admin server restores nothing'),
  'metricsProvider.className': together,
  'metricsProvider.httpHost': ignored('metrics are served at adminHost'),
  'metricsProvider.exportJvmInfo': ignored(JAVA),
  'audit.enable': ignored('there is no audit log', ['false']),

  electionAlg: { type: 'fixed', values: ['3'] },
  quorumListenOnAllIPs: ignored(BUS, ['false']),
  connectToLearnerMasterLimit: ignored(BUS),
  cnxTimeout: ignored(BUS),
  electionPortBindRetry: ignored(BUS),
  tcpKeepAlive: ignored(BUS),
  portUnification: ignored(BUS, ['false']),
  sslQuorum: ignored(BUS, ['false']),
  sslQuorumReloadCertFiles: ignored(BUS),
  observerMasterPort: ignored(BUS),
  'observer.reconnectDelayMs': ignored(BUS),
  'observer.election.DelayMs': ignored(BUS),
  'leader.maxTimeToWaitForEpoch': ignored(BUS),
  'fastleader.minNotificationInterval': ignored(BUS),
  'fastleader.maxNotificationInterval': ignored(BUS),
  'leader.maxConcurrentSnapSyncs': ignored('snapshots for learners share the message bus'),
  'leader.maxConcurrentSnapshots': ignored('snapshots for learners share the message bus'),
  'leader.maxConcurrentDiffSyncs': ignored('snapshots for learners share the message bus'),
  leaderServes: ignored('the leader serves clients too', ['yes']),
  localSessionsEnabled: ignored(LOCAL_SESSIONS, ['false']),
  localSessionsUpgradingEnabled: ignored(LOCAL_SESSIONS, ['false']),
  syncEnabled: ignored('observers always log to disk', ['true']),
  commitLogCount: ignored(BOUND),
  snapshotSizeFactor: ignored(LOG_READ),
  flushDelay: ignored(MEASURED),
  maxBatchSize: ignored(MEASURED),
  maxWriteQueuePollTime: ignored(MEASURED),
  maxResponseCacheSize: ignored('replies are not cached: the tree holds them as bytes'),
  maxGetChildrenResponseCacheSize: ignored('replies are not cached: the tree holds them as bytes'),
  'closeSessionTxn.enabled': ignored('the txn of a closed session always lists its ephemerals', ['true']),
  'serializeLastProcessedZxid.enabled': ignored('snapshots always carry their zxid', ['true']),
  'datadir.autocreate': ignored('a missing data directory is created', ['true']),
  'db.autocreate': ignored('an empty replica is brought up to date by the others', ['true']),
  watchManagerName: ignored('there is only one way to store watches'),
  quorumCnxnTimeoutMs: ignored(BUS),
  'IPAuthenticationProvider.usexforwardedfor': ignored('X-Forwarded-For is not trusted'),
  serverCnxnFactory: ignored(NETTY),
  clientCnxnSocket: ignored(NETTY),
  oraclePath: ignored('there is no oracle for ensembles of two'),
};

/** Rules for keys with a common prefix. */
const FAMILIES: readonly (readonly [prefix: string, rule: KeyRule])[] = [
  ['server.', together],
  ['group.', ignored('a quorum is a majority of all voters')],
  ['weight.', ignored('a quorum is a majority of all voters')],
  ['authProvider.', together],
  ['quorum.', ignored(BUS)],
  ['ssl.quorum.', ignored(BUS)],
  ['multiAddress.', ignored(BUS)],
  ['netty.', ignored(NETTY)],
  ['nio.', ignored(NETTY)],
  ['commitProcessor.', ignored('a replica does its work on one thread')],
  ['connection_throttle_', ignored('all connections have the same weight')],
  ['ssl.', ignored('there is no such TLS setting here')],
  ['kerberos.', ignored('there is no Kerberos here')],
  ['learner.', ignored(BUS)],
  ['metricsProvider.', ignored(JAVA)],
];

/** All keys with their own rule, for suggestions. */
export const KNOWN_KEYS: readonly string[] = Object.freeze(Object.keys(RULES));

/** The key without the prefix `zookeeper.`. */
export function plainKey(key: string): string {
  return key.startsWith('zookeeper.') ? key.slice('zookeeper.'.length) : key;
}

/** @returns null for an unknown key */
export function ruleOf(key: string): KeyRule | null {
  const plain = plainKey(key);
  if (Object.hasOwn(RULES, plain)) return RULES[plain] ?? null;
  return FAMILIES.find(([prefix]) => plain.startsWith(prefix))?.[1] ?? null;
}

/** Whether ZooKeeper's server reads this Java system property. */
export function isServerProperty(key: string): boolean {
  const rule = ruleOf(key);
  return rule !== null && (key.startsWith('zookeeper.') || (rule.type === 'setting' && rule.isProperty === true));
}

/** ZooKeeper's defaults that differ from ours. */
export const ZOOKEEPER_DEFAULTS: Readonly<Record<string, unknown>> = Object.freeze({
  host: '0.0.0.0',
  secureHost: '0.0.0.0',
  tickTimeMs: 3000,
  autopurgeIntervalHours: 0,
  sessionPasswords: 'zookeeper',
  fourLetterWords: Object.freeze(['srvr']),
  adminHost: '0.0.0.0',
});
