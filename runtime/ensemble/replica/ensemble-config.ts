/**
 * The settings of an ensemble, each described once: type, default, limits, meaning, and its name in a zoo.cfg. These
 * descriptions serve to read files, environment variables and flags, and to generate the page of settings and the JSON
 * Schema for editors.
 */

import {
  complete,
  derived,
  type Field,
  flag,
  list,
  number,
  object,
  oneOf,
  optional,
  pathOf,
  record,
  secret,
  text,
  textLike,
  type ValuesOf,
  type Written,
  written,
} from '../../../core/kit/fields.ts';
import { readNumber, zoo } from '../../../core/kit/zoo-key.ts';
import { LOG_FORMATS } from '../../kit/logger.ts';
import { EVERY_WORD, FOUR_LETTER_WORDS, isFourLetterWord } from '../admin/four-letter/word-detector.ts';
import { KAFKA_SETTINGS } from '../security/kafka-settings.ts';
import { ACCESS_SETTINGS, TLS_SETTINGS } from '../security/security-config.ts';
import { SERVER_ID_MAX } from '../storage/my-id.ts';
import { STORAGE_SETTINGS } from '../storage/storage-settings.ts';

/** ZooKeeper's usual one. */
export const CLIENT_PORT = 2181;
const INT_MAX = 2 ** 31 - 1; // the longest timer of Node.js, and the largest int of Java

const whole = (min: number, max: number, otherwise: number) => number({ min, max, whole: true, otherwise });
const port = () => number({ min: 0, max: 65_535, whole: true });
const host = (otherwise?: string) => textLike({ expected: 'a host name or an address', otherwise });
const share = (otherwise: number) => number({ min: 0, max: 1, otherwise });

export const SERVER_SETTINGS = {
  /** Unique id, ZooKeeper's `myid`. */
  id: number({ min: 0, max: SERVER_ID_MAX, whole: true }),
  /** An observer replicates the data but does not vote. */
  role: oneOf(['participant', 'observer'], 'participant'),
  /** Address to listen on. Default: `host` of the ensemble. */
  host: derived(host()),
  /** Port for clients. 0: any free port. `null`: none. Default: `clientPort` of the ensemble + i - 1. */
  clientPort: derived(optional(port())),
  /**
   * List this address in `/zookeeper/config`, where some clients look up the servers (Curator does by default). Default:
   * on if `host` of the server or the ensemble is set to an address.
   */
  advertised: derived(flag()),
  /** Directory for `myid` and `version-2`. Default: a subdirectory in `dataDir` of the ensemble. */
  dataDir: derived(pathOf('directory')),
  /**
   * Directory for transaction logs, if not `dataDir`. Default: a subdirectory in `dataLogDir` of the ensemble, if set.
   */
  dataLogDir: derived(optional(pathOf('directory'))),
  /** Port for TLS. Default: `secureClientPort` of the ensemble + i - 1. */
  secureClientPort: derived(port()),
};

export const CONNECT_SETTINGS = {
  /** Connect to Apache ZooKeeper or another Threadkeeper instead of running replicas: `zk1:2181,zk2:2181/app`. The path is optional. */
  connect: optional(textLike({ expected: 'host:port[,host:port…][/path]' })),
  /**
   * Credentials for the external ensemble, by scheme: `{ "digest": "anna:secret" }`. `sasl` logs in with DIGEST-MD5, in the same form.
   */
  connectAuth: optional(
    secret(
      record(
        textLike({ expected: 'what the scheme asks for, as in anna:secret' }),
        textLike({ expected: 'the name of a scheme' }),
      ),
    ),
  ),
  /**
   * Other identities that may use the runtime's znodes, as in an ACL: `sasl:shop-2`, `x509:CN=shop-2`,
   * `digest:anna:<hash>`. For processes that share a configuration but not a login, and for changing a password.
   */
  connectTrusted: list(textLike({ expected: 'an identity, as in sasl:shop-2', pattern: /^(?!(world|auth):)\w+:.+$/ })),
  /**
   * Connect with TLS. `tlsCaFile` then lists the servers' certificate authorities (by default, those that Node.js trusts). The key and
   * certificate in the TLS settings identify this process to servers that ask for one.
   */
  connectTls: flag(false),
  /**
   * Name of this process among those with the same configuration, such as `shop-1`. `null`: the host name. If the name is taken, a number is appended.
   */
  name: optional(
    textLike({ expected: 'a name of letters, digits and . _ -', pattern: /^[A-Za-z0-9_-][A-Za-z0-9._-]*$/ }),
  ),
};

export const MEMBER_SETTINGS = {
  /** Number of replica threads. A majority must be alive: 3 replicas survive the loss of one, 5 the loss of two. */
  replicas: whole(1, 15, 3),
  /** Settings for individual servers. Default: 1 to `replicas`. */
  servers: derived(list(written(SERVER_SETTINGS))),
  /** Port for clients: replica i listens on `clientPort` + i - 1. 0: any free port for each. `null`: none. */
  clientPort: zoo<number | null>(
    'clientPort',
    { ...optional(port()), otherwise: { value: CLIENT_PORT } },
    { isTogether: true },
  ),
  /** Address to listen on. The default accepts connections from this machine only. */
  host: zoo('clientPortAddress', host('127.0.0.1'), { isTogether: true }),
  /** Maximum connections waiting to be accepted. -1: the Node.js default of 511. */
  clientPortListenBacklog: zoo('clientPortListenBacklog', whole(-1, 65_535, -1)),
  /** Turn on TCP keep-alive for client connections. */
  clientTcpKeepAlive: zoo('clientTcpKeepAlive', flag(false)),
};

/** The credentials of a bucket, as the providers of the AWS SDK return them. */
export interface BackupCredentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
  readonly expiration?: Date | { readonly epochMilliseconds: number } | undefined;
}

const credentialsProvider: Field<() => Promise<BackupCredentials>> = {
  expected: 'an async function',
  read(value, path, issues) {
    if (typeof value === 'function') return value as () => Promise<BackupCredentials>;
    // Without the value, which is probably a secret.
    issues.push({ path, message: 'expected an async function that returns { accessKeyId, secretAccessKey }' });
    return undefined;
  },
};

export const BACKUP_SETTINGS = {
  /** Where to keep it: `s3://bucket/path`, or a folder on another disk. Each data directory needs its own location. */
  to: textLike({ expected: 's3://bucket/path, or a folder', pattern: /^(s3:\/\/[\w.-]+(\/.*)?|(?!\w+:\/\/).+)$/ }),
  /** Interval between backups. A lost disk loses about this much. */
  everyMs: whole(100, 86_400_000, 1000),
  /** Respond to a call only once the backup has its change, so that a lost machine loses nothing that was acknowledged. */
  acknowledge: flag(false),
  /** How far back `threadkeeper restore --at` reaches. The newest moment is always kept. */
  keepMs: whole(1000, Number.MAX_SAFE_INTEGER, 604_800_000),
  /** How long another machine waits after this one has gone silent. The lease is renewed three times as often. */
  leaseMs: whole(1000, 86_400_000, 30_000),
  /** URL of an S3-compatible store. `null`: `AWS_ENDPOINT_URL_S3`, `AWS_ENDPOINT_URL`, or Amazon S3. */
  endpoint: optional(textLike({ expected: 'a URL, as in https://s3.example.com', pattern: /^https?:\/\/./ })),
  /** Region of the bucket. `null`: `AWS_REGION`, `AWS_DEFAULT_REGION`, or `us-east-1`. */
  region: optional(textLike({ expected: 'a region, as in eu-west-1', pattern: /^[\w-]+$/ })),
  /**
   * Returns `{ accessKeyId, secretAccessKey, sessionToken, expiration }` within 10 s, as the AWS SDK's `fromNodeProviderChain()` does.
   * It is called every five minutes, before `expiration`, and after a refusal. `null`: `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`
   * and `AWS_SESSION_TOKEN`, which are read once.
   */
  credentials: optional(credentialsProvider),
};

type BackupValues = ValuesOf<typeof BACKUP_SETTINGS>;

type Optional = 'credentials' | 'acknowledge';

export interface BackupSettings extends Omit<BackupValues, Optional>, Partial<Pick<BackupValues, Optional>> {}

export const FILE_SETTINGS = {
  /** Directory for transaction logs and snapshots. With several replicas, each has a subdirectory. */
  dataDir: zoo('dataDir', pathOf('directory', './data'), { isTogether: true }),
  /** Directory for transaction logs, if not `dataDir`. */
  dataLogDir: zoo('dataLogDir', optional(pathOf('directory')), { isTogether: true }),
  /** Directory for the stores of keys and of operators, which can be rebuilt from their topics. `null`: `stores` in `dataDir`. */
  storeDir: optional(pathOf('directory')),
  /** Keep copying the data to a bucket or a folder, and restore it when `dataDir` is empty. `null`: off. Ignored with `inMemory`. */
  backup: optional<BackupSettings>(object(BACKUP_SETTINGS)),
  /** For tests: write nothing to disk. */
  inMemory: flag(false),
  /** Transactions between two snapshots. With more than 10,000 znodes, it is at least three quarters of the number of znodes. */
  snapCount: zoo('snapCount', whole(2, INT_MAX, 100_000)),
  /** Take a snapshot earlier when the log records since the last one reach this size. */
  snapSizeLimitKiB: zoo('snapSizeLimitInKb', whole(1, Number.MAX_SAFE_INTEGER, 4 << 20)),
  /**
   * Write digests of the tree into logs and snapshots, so that replicas detect and log differences. Apache ZooKeeper 3.9 with
   * `digest.enabled=false` can only read snapshots without them.
   */
  digestEnabled: zoo('digest.enabled', flag(true)),
  /** Commits that each replica remembers for `watch$` with `since`. Asking for an older one fails with COMPACTED. */
  commitHistoryCount: whole(16, INT_MAX, 10_000),
  /** Size limit for these commits: paths, data, and about 40 bytes per change. */
  commitHistoryKiB: whole(16, 4 << 20, 8192),
};

export const TIME_SETTINGS = {
  /** ZooKeeper's unit of time. */
  tickTimeMs: zoo('tickTime', whole(10, 60_000, 2000)),
  /** Time limit for a learner to connect to the leader and synchronise. */
  initLimitTicks: zoo('initLimit', whole(1, 10_000, 10)),
  /** Interval between a replica thread's heartbeats. */
  heartbeatMs: whole(10, 60_000, 100),
  /**
   * How long a replica thread may hang before it is replaced. Time spent waiting for a processor does not count, and
   * the thread is not replaced while the others have no quorum without it. In a `zoo.cfg` the unit is ticks.
   */
  heartbeatTimeoutMs: zoo('syncLimit', whole(100, 600_000, 2000), { isTogether: true }),
};

const sessionTimeout = () => derived(number({ min: 1, max: INT_MAX, whole: true }));

export const SESSION_SETTINGS = {
  /** Minimum session timeout. With `connect`, it applies to locks, leaders and members. Default: 2 ticks. */
  minSessionTimeoutMs: zoo('minSessionTimeout', sessionTimeout(), { read: numberUnlessNegative }),
  /** Maximum session timeout. With `connect`, it applies to locks, leaders and members. Default: 20 ticks. */
  maxSessionTimeoutMs: zoo('maxSessionTimeout', sessionTimeout(), { read: numberUnlessNegative }),
  /**
   * Source of the passwords with which clients reconnect to their sessions. `secret`: a secret in the data directory.
   * `zookeeper`: ZooKeeper's public formula, so that sessions survive a move to Apache ZooKeeper.
   */
  sessionPasswords: oneOf(['secret', 'zookeeper'], 'secret'),
  /** Without a quorum, serve reads to clients that accept a read-only server. */
  readOnlyMode: zoo('readonlymode.enabled', flag(false), { isProperty: true }),
};

export const LIMIT_SETTINGS = {
  /** Memory that this process may use, on a platform that hides its limit, such as Fargate. `null`: the container's or the machine's. */
  memoryLimitMiB: optional(number({ min: 128, max: INT_MAX, whole: true })),
  /** Maximum request size. */
  maxFrameBytes: zoo('jute.maxbuffer', whole(4096, 64 * 1024 * 1024, 0xfffff), { isProperty: true }),
  /** Maximum connections from one address to one replica. 0: no limit. */
  maxClientConnections: zoo('maxClientCnxns', whole(0, 1_000_000, 60)),
  /** Maximum connections to one replica, from all addresses. 0: no limit. */
  maxConnections: zoo('maxCnxns', whole(0, 1_000_000, 0)),
  /** Size of replies and watch events that a client may leave unread before it is disconnected. */
  maxUnreadBytes: whole(1 << 20, 1 << 30, 64 << 20),
  /**
   * Requests that may be queued at a replica before it stops reading from their connections. With more than two voters,
   * it is divided by their number minus one, as in ZooKeeper.
   */
  globalOutstandingLimit: zoo('globalOutstandingLimit', whole(1, 1_000_000, 1000)),
  /** Requests that one replica sends to the leader at once. Others wait. 0: no limit. */
  requestThrottleLimit: zoo('request_throttle_max_requests', whole(0, 1_000_000, 0)),
  /** Refuse requests, with error -127, that waited longer than this because of `requestThrottleLimit`. 0: never. */
  throttledOpWaitMs: zoo('throttled_op_wait_time', whole(0, INT_MAX, 0)),
  /** Size in bytes above which a request counts as large. -1: never. */
  largeRequestThreshold: zoo('largeRequestThreshold', whole(-1, INT_MAX, -1)),
  /** Total size of the large requests that may be queued at a replica, or partially received. */
  largeRequestMaxBytes: zoo('largeRequestMaxBytes', whole(1, INT_MAX, 100 << 20)),
  /** New connections that a replica accepts in a burst. Others are closed. 0: no limit. */
  connectionThrottleTokens: zoo('connection_throttle_tokens', whole(0, 1_000_000, 0)),
  /** Connections added to this allowance every `connectionThrottleFillTimeMs`. */
  connectionThrottleFillCount: zoo('connection_throttle_fill_count', whole(1, 1_000_000, 1)),
  /** See `connectionThrottleFillCount`. */
  connectionThrottleFillTimeMs: zoo('connection_throttle_fill_time', whole(1, INT_MAX, 1)),
  /** Close new connections at random under load, with a probability that changes at this interval. -1: off. */
  connectionThrottleFreezeTimeMs: zoo('connection_throttle_freeze_time', whole(-1, INT_MAX, -1)),
  /** How much the probability increases when the allowance is used up. */
  connectionThrottleDropIncrease: zoo('connection_throttle_drop_increase', share(0.02)),
  /** How much the probability decreases when little of the allowance is used. */
  connectionThrottleDropDecrease: zoo('connection_throttle_drop_decrease', share(0.002)),
  /** The threshold for `connectionThrottleDropDecrease`, as a fraction of `connectionThrottleTokens`. */
  connectionThrottleDecreaseRatio: zoo('connection_throttle_decrease_ratio', share(0)),
};

export const ZNODE_SETTINGS = {
  /** Allow znodes with a time to live. */
  extendedTypes: zoo('extendedTypesEnabled', flag(false)),
  /** Refuse writes that exceed a hard quota. Off: only log warnings, as for soft quotas. */
  enforceQuota: zoo('enforceQuota', flag(false)),
  /** Interval between checks for empty containers and expired znodes. */
  containerCheckIntervalMs: zoo('znode.container.checkIntervalMs', whole(1, INT_MAX, 60_000), { isProperty: true }),
  /** Maximum number of these znodes to remove per minute. */
  containerMaxPerMinute: zoo('znode.container.maxPerMinute', whole(1, 10_000_000, 10_000), { isProperty: true }),
  /** Remove containers that never had a child, this long after their creation. 0: never. */
  containerMaxNeverUsedMs: zoo('znode.container.maxNeverUsedIntervalMs', whole(0, Number.MAX_SAFE_INTEGER, 0), {
    isProperty: true,
  }),
  /**
   * Respond to `reconfig` as if it were enabled in ZooKeeper. It is refused either way, because only the configuration can
   * change the replicas.
   */
  reconfigEnabled: zoo('reconfigEnabled', flag(false)),
};

const words: Field<readonly string[]> = {
  expected: `a list of four-letter words: ${EVERY_WORD}, ${FOUR_LETTER_WORDS.join(', ')}`,
  otherwise: { value: Object.freeze(['srvr', 'ruok', 'mntr', 'isro', 'conf']) },
  schema: () => ({ type: 'array', items: { enum: [EVERY_WORD, ...FOUR_LETTER_WORDS] } }),
  read(value, path, issues) {
    const found: unknown = typeof value === 'string' ? value.split(',').map((word) => word.trim()) : value;
    const known = [found].flat().filter((word) => word === EVERY_WORD || isFourLetterWord(String(word)));
    if (Array.isArray(found) && known.length === found.length) return known.map(String);
    issues.push({ message: `expected ${words.expected}, found ${JSON.stringify(value)}`, path });
    return undefined;
  },
};

export const UI_SETTINGS = {
  /** Port of the page. 0: any free port. */
  port: number({ min: 0, max: 65_535, whole: true, otherwise: 8088 }),
  /** Address to listen on. Addresses that other machines can reach need a `password`. */
  host: host('127.0.0.1'),
  /** Password that the browser asks for, with any user name. That name is logged with each change. `null`: none. */
  password: optional(secret(text())),
  /** Serve HTTPS with the TLS settings. */
  tls: flag(false),
  /** Refuse all changes. */
  readOnly: flag(false),
};

export interface UiSettings extends ValuesOf<typeof UI_SETTINGS> {}

export const ADMIN_SETTINGS = {
  /** The process's log format: `text`, or `json` with pino's field names. */
  logFormat: oneOf(LOG_FORMATS, 'text'),
  /**
   * Four-letter commands to enable on the client ports. `*`: all. `srvr` is always enabled, and so is `isro` with `readOnlyMode`. In an environment variable, separate them with commas.
   */
  fourLetterWords: zoo('4lw.commands.whitelist', words, { isTogether: true }),
  /** HTTP port of the AdminServer, with /commands, /livez, /readyz and /metrics, numbered like `clientPort`. `null`: off. */
  adminPort: zoo('admin.serverPort', optional(port()), { isTogether: true }),
  /** Address for `adminPort` and `metricsPort`. `null`: the same as `host`. */
  adminHost: zoo('admin.serverAddress', optional(textLike({ expected: 'a host name or an address' }))),
  /** HTTP port for /metrics only, numbered like `adminPort`. `null`: off. */
  metricsPort: zoo('metricsProvider.httpPort', optional(port()), { isTogether: true }),
  /** The web page for operators, served by this process. `null`: off. */
  ui: optional(written(UI_SETTINGS)),
  /** Minimum time between two snapshots taken by the AdminServer. */
  adminSnapshotIntervalMs: zoo(
    'admin.rateLimiterIntervalInMS',
    number({ min: 0, max: 2 ** 31 - 1, whole: true, otherwise: 300_000 }),
  ),
};

export const ENSEMBLE_SETTINGS = {
  ...CONNECT_SETTINGS,
  ...MEMBER_SETTINGS,
  ...FILE_SETTINGS,
  ...STORAGE_SETTINGS,
  ...TIME_SETTINGS,
  ...SESSION_SETTINGS,
  ...LIMIT_SETTINGS,
  ...ZNODE_SETTINGS,
  ...ACCESS_SETTINGS,
  ...TLS_SETTINGS,
  ...KAFKA_SETTINGS,
  ...ADMIN_SETTINGS,
};

/** A server after loading. `advertised` and `secureClientPort` are missing if it has no values of its own. */
export interface ServerConfig extends Omit<ValuesOf<typeof SERVER_SETTINGS>, 'advertised' | 'secureClientPort'> {
  readonly advertised?: boolean;
  readonly secureClientPort?: number;
}

/** After loading: complete, with absolute paths, and every replica in `servers`, ascending by number. */
export interface EnsembleConfig extends Omit<ValuesOf<typeof ENSEMBLE_SETTINGS>, 'servers' | 'ui'> {
  readonly servers: readonly ServerConfig[];
  readonly ui: UiSettings | null;
}

/** Without what follows from other settings. */
export const ENSEMBLE_DEFAULTS: Omit<EnsembleConfig, 'servers' | 'minSessionTimeoutMs' | 'maxSessionTimeoutMs'> =
  Object.freeze({ ...complete(ENSEMBLE_SETTINGS), ui: null });

/** undefined, and so the default, for a negative number. */
function numberUnlessNegative(text: string): unknown {
  const value = readNumber(text);
  return typeof value === 'number' && value < 0 ? undefined : value;
}

/** The checked settings of one server, as a source has written them. */
export type ServerValues = Written<typeof SERVER_SETTINGS>;
