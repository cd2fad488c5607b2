/**
 * Observers that join the ensemble at run time, in the supervisor's thread: each gets a link to every replica, and a
 * new one whenever a replica restarts. They are in no configuration, have no vote, and may leave at any time.
 *
 * Their ids continue above those of the replicas and are never reused. There are 254 ids in all.
 */

import type { MessagePort } from 'node:worker_threads';
import { type PeerId, toPeerId } from '../../../core/kit/ids.ts';
import type { Switchboard } from '../../kit/bus/switchboard.ts';
import type { SessionSecret } from '../storage/session-secret.ts';
import type { ReplicaIdentity } from './replica-options.ts';
import type { ReplicaSettings } from './thread-messages.ts';

export interface DynamicObserver {
  readonly identity: ReplicaIdentity;
  /** Replaces a link that went down. @returns false while that replica has no thread */
  relink(peer: PeerId): boolean;
  leave(): void;
}

/** A subset of the supervisor's options. */
interface EnsembleOptions {
  readonly replicas: readonly { readonly id: PeerId; readonly isVoter: boolean }[];
  readonly settings: ReplicaSettings;
  readonly sessionSecret: SessionSecret | null;
}

export class DynamicObservers {
  readonly #switchboard: Switchboard;
  readonly #ensemble: EnsembleOptions;
  #lastId = 0;

  constructor(switchboard: Switchboard, ensemble: EnsembleOptions) {
    this.#switchboard = switchboard;
    this.#ensemble = ensemble;
  }

  /**
   * @param onPort  receives each port, to pass to `openPortLink`
   * @throws RangeError if all ids are in use
   */
  join(onPort: (peer: PeerId, port: MessagePort) => void): DynamicObserver {
    const { replicas: members, settings, sessionSecret } = this.#ensemble;
    const replicas = members.map(({ id }) => id);
    const voters = members.filter(({ isVoter }) => isVoter).map(({ id }) => id);
    const observers = members.filter(({ isVoter }) => !isVoter).map(({ id }) => id);
    const id = toPeerId(Math.max(...replicas, this.#lastId) + 1);
    this.#lastId = id;
    const name = endpointOf(id);
    const isReplica = (other: string): boolean => replicas.some((replica) => endpointOf(replica) === other);
    this.#switchboard.attach(name, (peer, port) => {
      const from = replicas.find((replica) => endpointOf(replica) === peer);
      // Dynamic observers need no links to each other.
      if (from === undefined) port.close();
      else onPort(from, port);
    });
    this.#switchboard.connectToAll(name, isReplica);
    return {
      identity: { id, voters, observers, settings, sessionSecret },
      relink: (peer) => {
        const hasThread = this.#switchboard.has(endpointOf(peer));
        if (hasThread) this.#switchboard.connect(name, endpointOf(peer));
        return hasThread;
      },
      leave: () => this.#switchboard.detach(name),
    };
  }
}

/** The name of a replica or dynamic observer on the switchboard. */
export function endpointOf(id: PeerId): string {
  return `replica:${id}`;
}

export function peerOf(endpoint: string): PeerId {
  return Number(endpoint.slice('replica:'.length)) as PeerId;
}
