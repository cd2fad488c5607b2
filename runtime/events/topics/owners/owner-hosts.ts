/**
 * The hosts of partition owners: which replicas can own partitions now, and how to reach them.
 *
 * With a data directory, the owner runs in the replica's own thread, with its files under `<dataDir>/events`. For an ensemble in
 * memory, the logs of all replicas are in this thread: a killed replica loses its memory, and the events must survive that, as they
 * would on a disk.
 */

import type { MessagePort } from 'node:worker_threads';
import type { KafkaPort } from '../../../ensemble/security/kafka-port.ts';
import type { FileSystem } from '../../../ensemble/storage/file-system.ts';
import { makeLinkPorts } from '../../../kit/bus/link-ports.ts';
import type { Link } from '../../../kit/bus/message-bus.ts';
import { openPortLink } from '../../../kit/bus/port-link.ts';
import { wallMs } from '../../../kit/clock.ts';
import type { Log } from '../../../kit/logger.ts';
import type { Broker } from '../../broker/broker.ts';
import type { DoorOptions, KafkaDoor } from '../../broker/kafka-door.ts';
import { DOOR_LINK, openDoor } from '../../broker/open-door.ts';
import { OwnerService } from '../../broker/owner-service.ts';
import { memoryFileSystem } from '../../storage/segments/memory-file-system.ts';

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
  openDoor(replica: number, port: KafkaPort): Link | null;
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
    openDoor: (replica, kafka) => {
      const port = ensemble.openOwnerPort(replica, kafka);
      return port === null ? null : openPortLink(port, DOOR_LINK);
    },
  };
}

/** What a test ensemble brings along. */
export interface MemoryParts extends Pick<DoorOptions, 'intercept'> {
  /** Default: an empty one. */
  readonly files?: FileSystem;
}

export function memoryHosts(ensemble: OwnerEnsemble, log: Log, parts: MemoryParts = {}): OwnerHosts {
  const { files = memoryFileSystem(), intercept } = parts;
  const services = new Map<number, OwnerService>();
  const doors = new Map<number, Promise<KafkaDoor | null>>();
  // A replica that looks for a leader still has its memory.
  const endDead = (): void => {
    const alive = new Set(ensemble.state.replicas.filter(({ isAlive }) => isAlive).map(({ id }) => id));
    for (const [replica, service] of services) {
      if (alive.has(replica)) continue;
      services.delete(replica);
      service.abandon();
      void doors.get(replica)?.then((door) => door?.close());
    }
  };
  return {
    live: () => liveOf(ensemble),
    onChange: (listener) =>
      ensemble.onChange(() => {
        endDead();
        listener();
      }),
    connect(replica) {
      if (!liveOf(ensemble).includes(replica)) return null;
      const { port1, port2 } = makeLinkPorts();
      const warn = (text: string): void => log('warn', text);
      const service = new OwnerService({ link: openPortLink(port2), directory: '/events', files, nowMs: wallMs, warn });
      services.set(replica, service);
      return openPortLink(port1);
    },
    openDoor(replica, port) {
      if (!liveOf(ensemble).includes(replica)) return null;
      const owner = (): Broker | null => services.get(replica)?.broker ?? null;
      const { port1, port2 } = makeLinkPorts();
      doors.set(replica, openDoor(port2, { port, owner, log, intercept }));
      return openPortLink(port1, DOOR_LINK);
    },
  };
}

function liveOf({ state }: OwnerEnsemble): readonly number[] {
  return state.replicas.filter(({ isAlive, role }) => isAlive && role.active).map(({ id }) => id);
}
