/**
 * The owners of partitions for an ensemble in memory. All their logs are in this thread: a killed replica loses its memory, and the
 * events must survive that, as they would on a disk. Load this file only for such an ensemble, because it imports all of storage.
 */

import { makeLinkPorts } from '../../../kit/bus/link-ports.ts';
import { openPortLink } from '../../../kit/bus/port-link.ts';
import { wallMs } from '../../../kit/clock.ts';
import type { FileSystem } from '../../../kit/files/file-system.ts';
import type { Log } from '../../../kit/logger.ts';
import type { Broker } from '../../broker/broker.ts';
import type { KafkaService, KafkaServiceOptions } from '../../broker/kafka-service.ts';
import { LISTENER_LINK, openListener } from '../../broker/open-listener.ts';
import { OwnerService } from '../../broker/owner-service.ts';
import { memoryFileSystem } from '../../storage/segments/memory-file-system.ts';
import { liveOf, type OwnerEnsemble, type OwnerHosts } from './owner-hosts.ts';

/** What a test ensemble brings along. */
export interface MemoryParts extends Pick<KafkaServiceOptions, 'intercept'> {
  /** Default: an empty one. */
  readonly files?: FileSystem;
}

export function memoryHosts(ensemble: OwnerEnsemble, log: Log, parts: MemoryParts = {}): OwnerHosts {
  const { files = memoryFileSystem(), intercept } = parts;
  const services = new Map<number, OwnerService>();
  const listeners = new Map<number, Promise<KafkaService | null>>();
  // A replica that looks for a leader still has its memory.
  const endDead = (): void => {
    const alive = new Set(ensemble.state.replicas.filter(({ isAlive }) => isAlive).map(({ id }) => id));
    for (const [replica, service] of services) {
      if (alive.has(replica)) continue;
      services.delete(replica);
      service.abandon();
      void listeners.get(replica)?.then((listener) => listener?.close());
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
    openListener(replica, port) {
      if (!liveOf(ensemble).includes(replica)) return null;
      const owner = (): Broker | null => services.get(replica)?.broker ?? null;
      const { port1, port2 } = makeLinkPorts();
      listeners.set(replica, openListener(port2, { port, owner, log, intercept }));
      return openPortLink(port1, LISTENER_LINK);
    },
  };
}
