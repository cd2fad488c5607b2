/**
 * What carries the API's calls between two threads of one process. Routes, bodies and statuses are those of HTTP.
 *
 *     frame   byte type · int call's id · string head · string body
 *
 * A caller that gives up has to know whether its call may run. HTTP finds that out with a round trip (`expect: 100-continue`).
 * Here the caller writes the call's id into shared memory, and the first thread to erase it decides: the owner runs the call, or
 * the caller has taken it back.
 */

import type { MessagePort } from 'node:worker_threads';
import { JuteReader } from '../../../../core/kit/jute-reader.ts';
import { LINK_DEFAULTS, type Link } from '../../../kit/bus/message-bus.ts';
import { openPortLink } from '../../../kit/bus/port-link.ts';

export const FRAME = {
  /** To the owner. The head is the route. */
  call: 0,
  /** To the owner: the caller no longer waits. */
  cancel: 1,
  /** To the owner, which sends it back. */
  ping: 2,
  /** The change is stored, and its response waits for the backup. */
  stored: 3,
  /** One line of a stream. */
  line: 4,
  /** It ends a call or a stream. The head is the status. */
  response: 5,
  /** The owner's last frame. The caller then closes the link. */
  end: 6,
} as const;

export interface Frame {
  readonly type: number;
  readonly id: number;
  readonly head: string;
  readonly body: string;
}

/** One end of the connection, in a form that can be posted to another thread. */
export interface CallPort {
  readonly port: MessagePort;
  /** The ids of the calls that neither thread has claimed. */
  readonly unclaimed: Int32Array;
}

/** Calls are sent only while the link is writable, and a frame has more than 16 bytes. So no two unread calls share a slot. */
const SLOTS = LINK_DEFAULTS.writableBytes / 16;

export function makeSlots(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(SLOTS * Int32Array.BYTES_PER_ELEMENT));
}

export class PortFrames {
  readonly link: Link;
  readonly #unclaimed: Int32Array;

  constructor({ port, unclaimed }: CallPort, onFrame: (frame: Frame) => void) {
    const reader = new JuteReader();
    const text = (): string => reader.readString() ?? '';
    this.#unclaimed = unclaimed;
    // Calls and streams wait until the link is writable. A response may have any size, and must not break the other calls.
    this.link = openPortLink(port, { queueBytesMax: Infinity });
    this.link.onFrames((bytes, start, end) => {
      reader.reset(bytes, start, end);
      onFrame({ type: reader.readByte(), id: reader.readInt(), head: text(), body: text() });
    });
  }

  send(type: number, id = 0, head = '', body = ''): void {
    const writer = this.link.beginFrame();
    writer.writeByte(type);
    writer.writeInt(id);
    writer.writeString(head);
    writer.writeString(body);
    this.link.endFrame();
  }

  /** @param id  above 0 */
  sendCall(id: number, route: string, body: string): void {
    Atomics.store(this.#unclaimed, id % SLOTS, id);
    this.send(FRAME.call, id, route, body);
  }

  /** @returns false if the other thread has claimed this call first */
  claim(id: number): boolean {
    return Atomics.compareExchange(this.#unclaimed, id % SLOTS, id, 0) === id;
  }
}
