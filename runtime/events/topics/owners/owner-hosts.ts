/**
 * The hosts of partition owners: which replicas can own partitions now, and how to reach them.
 *
 * With a data directory, the owner runs in the replica's own thread, with its files under `<dataDir>/events`. For an ensemble in
 * memory, see `memory-hosts.ts`.
 */

import type { MessagePort } from 'node:worker_threads';
import type { KafkaPort } from '../../../ensemble/security/kafka-port.ts';
import type { Link } from '../../../kit/bus/message-bus.ts';
import { openPortLink } from '../../../kit/bus/port-link.ts';
import { LISTENER_LINK } from '../../broker/open-listener.ts';

export interface OwnerHosts {
  /** Replicas that can own partitions now. */
  live(): readonly number[];
  /**
   * Calls the listener after `live` changes or a replica's thread is replaced.
   * @returns a function that removes the listener
   */
  onChange(listener: () => void): () => void;
  /**
   * Opens a link to the owner on a replica, or returns null if its thread is not running. The link goes down with the
   * thread.
   */
  connect(replica: number): Link | null;
  /** Opens a replica's Kafka port. @returns the link to it, or null if the thread is not running */
  openListener(replica: number, port: KafkaPort): Link | null;
}

/** The part of an ensemble that matters here. */
export interface OwnerEnsemble {
  readonly state: {
    readonly replicas: readonly {
      readonly id: number;
      readonly isAlive: boolean;
      readonly role: { readonly active: boolean };
    }[];
  };
  onChange(listener: () => void): () => void;
  openOwnerPort(replica: number, kafka?: KafkaPort): MessagePort | null;
}

export function threadHosts(ensemble: OwnerEnsemble): OwnerHosts {
  return {
    live: () => liveOf(ensemble),
    onChange: (listener) => ensemble.onChange(listener),
    connect: (replica) => {
      const port = ensemble.openOwnerPort(replica);
      return port === null ? null : openPortLink(port);
    },
    openListener: (replica, kafka) => {
      const port = ensemble.openOwnerPort(replica, kafka);
      return port === null ? null : openPortLink(port, LISTENER_LINK);
    },
  };
}

export function liveOf({ state }: OwnerEnsemble): readonly number[] {
  return state.replicas.filter(({ isAlive, role }) => isAlive && role.active).map(({ id }) => id);
}
