/** An event log over znodes in a Map and owners in this thread, on a file system that fails when told to. */

import { randomUUID } from 'node:crypto';
import type { Clock } from '../../core/hooks/steps.ts';
import { MapZnodes } from '../../runtime/app/testing.ts';
import { OwnerService } from '../../runtime/events/broker/owner-service.ts';
import { systemClock } from '../../runtime/events/shared/seams.ts';
import { EventLog } from '../../runtime/events/topics/event-log.ts';
import { makeLinkPorts } from '../../runtime/kit/bus/link-ports.ts';
import type { Link } from '../../runtime/kit/bus/message-bus.ts';
import { openPortLink } from '../../runtime/kit/bus/port-link.ts';
import type { FileSystem } from '../../runtime/kit/files/file-system.ts';
import { withChildren } from './map-tree.ts';

export interface EventLogParts {
  readonly files: FileSystem;
  readonly directory: string;
  /** Default: an empty tree. */
  readonly znodes?: MapZnodes;
  /** Default: that of the machine. */
  readonly clock?: Clock;
}

export class EventLogWorld {
  readonly znodes: MapZnodes;
  readonly log: EventLog;
  readonly lines: string[] = [];
  /** The owners' ends of the links, by replica. */
  readonly #owners = new Map<number, Link>();
  readonly #live = new Set([1, 2]);
  #onChange: () => void = () => undefined;

  constructor({ files, directory, znodes, clock = systemClock }: EventLogParts) {
    this.znodes = znodes ?? new MapZnodes();
    const warn = (text: string): void => void this.lines.push(text);
    this.log = new EventLog({
      znodes: withChildren(this.znodes),
      hosts: {
        live: () => [...this.#live],
        onChange: (listener) => {
          this.#onChange = listener;
          return () => undefined;
        },
        connect: (replica) => {
          const { port1, port2 } = makeLinkPorts();
          const link = openPortLink(port2);
          this.#owners.set(replica, link);
          new OwnerService({ link, directory, files, nowMs: Date.now, warn, journal: `${replica}.${randomUUID()}` });
          return openPortLink(port1);
        },
        openListener: () => null,
      },
      seams: { clock, random: Math.random, log: { info: warn, warn } },
      run: 'test',
    });
  }

  /** The thread of a replica ends, and with it its owner. */
  kill(replica: number): void {
    this.#live.delete(replica);
    this.#owners.get(replica)?.close();
    this.#onChange();
  }

  revive(replica: number): void {
    this.#live.add(replica);
    this.#onChange();
  }
}
