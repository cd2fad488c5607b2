/** The options of the core's `Replica`, from the configuration and ZooKeeper's constants. */

import { createHmac } from 'node:crypto';
import { PASSWORD_SIZE } from '../../../core/ensemble/jute/connect.ts';
import type { ReplicaOptions } from '../../../core/ensemble/server/replica.ts';
import {
  isOlderThan,
  type SessionPasswords,
  ZOOKEEPER_PASSWORDS,
  zookeeperPassword,
} from '../../../core/ensemble/server/sessions/session-credentials.ts';
import type { TreeOptions } from '../../../core/ensemble/tree/tree-state.ts';
import type { PeerId, SessionId } from '../../../core/kit/ids.ts';
import { chance } from '../../kit/random.ts';
import { authPolicy } from '../security/auth-policy.ts';
import type { SessionSecret } from '../storage/session-secret.ts';
import type { EnsembleConfig } from './ensemble-config.ts';
import { uniqueStartMs } from './replica-time.ts';
import type { ReplicaSettings } from './thread-messages.ts';

/** ZooKeeper's defaults of FastLeaderElection and of ZKDatabase. */
const ELECTION = { finalizeWaitMs: 200, notificationMinMs: 200, notificationMaxMs: 60_000 } as const;
const COMMIT_LOG = { commitLogCount: 500, commitLogBytes: 16 << 20 } as const;
/**
 * Peers drop one that has been silent for this long. Within one process that is only a last resort: a thread that ends
 * closes its ports, the supervisor terminates one that hangs, and one that lacks processor time is better waited for.
 */
const SILENCE_MS = 60_000;
/** Clients are held this long for a new leader before they are disconnected: many times what an election takes. */
const ELECTION_HOLD_MS = 3000;

export interface ReplicaIdentity {
  readonly id: PeerId;
  readonly voters: readonly PeerId[];
  readonly observers: readonly PeerId[];
  readonly settings: ReplicaSettings;
  readonly sessionSecret: SessionSecret | null;
  /** For tests: how far the clock for sessions and znodes has been advanced. Default 0. */
  readonly clockAheadMs?: number;
}

export function replicaOptions(identity: ReplicaIdentity): ReplicaOptions {
  const { id, voters, observers, settings, sessionSecret, clockAheadMs: aheadMs = 0 } = identity;
  const passwords = sessionPasswords(settings.sessionPasswords, sessionSecret);
  return {
    id,
    voters,
    observers,
    heartbeatIntervalMs: settings.heartbeatMs,
    syncLimitMs: Math.max(settings.heartbeatTimeoutMs, SILENCE_MS),
    initLimitMs: settings.initLimitMs,
    ...ELECTION,
    ...COMMIT_LOG,
    tickMs: settings.tickTimeMs,
    minSessionTimeoutMs: settings.minSessionTimeoutMs,
    maxSessionTimeoutMs: settings.maxSessionTimeoutMs,
    sessionPasswords: {
      ...passwords,
      idsFromMs: Math.max(passwords.idsFromMs, uniqueStartMs({ aheadMs, held: settings.held ?? null })),
    },
    readOnlyMode: settings.readOnlyMode,
    auth: authPolicy(settings.auth),
    snapCount: settings.snapCount,
    snapSizeLimitBytes: settings.snapSizeLimitKiB * 1024,
    snapPhase: chance(),
    electionHoldMs: ELECTION_HOLD_MS,
    frameBytesMax: settings.maxFrameBytes,
    limits: settings,
    chance,
    writes: settings,
  };
}

export function treeOptions(settings: ReplicaSettings): TreeOptions {
  const { extendedTypes, digestEnabled, commitHistoryCount: historyCount, commitHistoryKiB } = settings;
  return { extendedTypes, digestEnabled, history: { historyCount, historyBytes: commitHistoryKiB * 1024 } };
}

/**
 * How session passwords are made and checked, by the setting `sessionPasswords`.
 *
 *     secret     The first 16 bytes of the HMAC-SHA-256 of the session id, keyed with the ensemble's secret. Sessions
 *                that are older than the secret may also use ZooKeeper's password: they began on Apache's servers, or
 *                here under the other setting.
 *     zookeeper  ZooKeeper's own formula. Sessions that began with a password from the secret may still use that, and
 *                get ZooKeeper's password when they reconnect. After that they can move to Apache's servers.
 *
 * @param secret  null: none, which is possible only with `zookeeper`
 */
export function sessionPasswords(
  kind: EnsembleConfig['sessionPasswords'],
  secret: SessionSecret | null,
): SessionPasswords {
  if (secret === null) return ZOOKEEPER_PASSWORDS;
  const secretPassword = (id: SessionId): Uint8Array => derive(secret.key, id);
  if (kind === 'zookeeper') {
    return { given: zookeeperPassword, alsoAccepted: (id) => [secretPassword(id)], idsFromMs: 0 };
  }
  return {
    given: secretPassword,
    alsoAccepted: (id) => (isOlderThan(id, secret.madeAtMs) ? [zookeeperPassword(id)] : []),
    idsFromMs: secret.madeAtMs,
  };
}

function derive(key: Uint8Array, { hi, lo }: SessionId): Uint8Array {
  const id = Buffer.alloc(8);
  id.writeInt32BE(hi, 0);
  id.writeInt32BE(lo, 4);
  return createHmac('sha256', key).update(id).digest().subarray(0, PASSWORD_SIZE);
}
