/**
 * Finds another app that uses the same names on this cluster (E355). Two ensembles in one group would split its partitions, and each
 * would run the other's events.
 *
 * A member's client id names its ensemble. A killed member stays in its group until its session ends, so only one that outlasts a
 * session counts as alive. That lets you restore a backup, or start with a new ensemble, right after a crash.
 */

import { randomUUID } from 'node:crypto';
import type { BrokerGroups } from 'threadkeeper/plugin';
import type { KafkaCluster } from './cluster.ts';

const ID_PATH = '/threadkeeper/ensemble-id';
const LOOK_MS = 500;
/** A broker removes a silent member a little after its session has ended. */
const REMOVAL_MS = 3000;

export const USE_PREFIX = 'give each app its own prefix in the options of the kafka propagator, such as "staging."';

/**
 * A restored backup has the same id znode as its original, which may still be running. So the id also includes the restore, which
 * tells the two apart.
 */
export async function readEnsembleId({ znodes, restore }: BrokerGroups): Promise<string> {
  for (;;) {
    const found = await znodes.read(ID_PATH);
    if (found !== null) return `${Buffer.from(found.data)}${restore ? `.${restore.firstOffset}` : ''}`;
    await znodes.ensure('/threadkeeper');
    await znodes.commit([{ type: 'create', path: ID_PATH, data: Buffer.from(randomUUID().slice(-12)) }]);
  }
}

/** Distinguishes the members of different processes, also in Kafka's tools. @param process  undefined if it has its own replicas */
export function clientIdOf(process: string | undefined, ensemble: string): string {
  return `threadkeeper-${process ?? 'alone'}@${ensemble}`;
}

/** Both are undefined for another program. */
export function parseClientId(clientId: string): Record<'process' | 'ensemble', string | undefined> {
  const [, process, ensemble] = /^threadkeeper-([^@]+)@(.+)$/.exec(clientId) ?? [];
  return { process, ensemble };
}

export function isOfOtherApp(clientId: string, ensemble: string): boolean {
  return (parseClientId(clientId).ensemble ?? ensemble) !== ensemble;
}

interface GroupCheck {
  /** Its name in Kafka. */
  readonly groupId: string;
  readonly ensemble: string;
  readonly sessionTimeoutMs: number;
  readonly signal: AbortSignal;
}

/** Resolves once the group has no member of another ensemble. @throws KafkaRefusal if one stays; the client's error */
export async function refuseOtherApps(cluster: KafkaCluster, check: GroupCheck): Promise<void> {
  const { groupId, ensemble, sessionTimeoutMs, signal } = check;
  const { clock, log } = cluster.context;
  const findOther = async () =>
    (await cluster.describeGroup(groupId)).members.find(({ clientId }) => isOfOtherApp(clientId, ensemble));
  let other = await findOther();
  if (other === undefined) return;
  const waitMs = sessionTimeoutMs + REMOVAL_MS;
  log.warn(`group ${groupId} has a member of another ensemble: waiting up to ${waitMs / 1000} s to see if it is alive`);
  for (const endMs = clock.elapsedMs() + waitMs; other !== undefined; other = await findOther()) {
    if (clock.elapsedMs() >= endMs) {
      const who = `${other.clientId} at ${other.clientHost}`;
      throw cluster.refusal(
        `an app with another ensemble reads it in group ${groupId} (${who}), and the two would run each other's work. Stop that app, or ${USE_PREFIX}`,
      );
    }
    await clock.wait(LOOK_MS, signal);
  }
}
