/** Two ends for a link, apart from the link itself: the thread that starts others connects them, but does not use their links. */

import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { ownHandle } from '../own-handles.ts';

/** What every batch begins with: see port-link.ts. */
export const HEAD_SIZE = 4;

/**
 * The two ends of a new link, to be transferred to two threads. Each end has a batch queued from the start. Otherwise,
 * if its peer died before it had a listener, the event 'close' would be lost, and the link would seem up forever. With
 * a batch in the queue, 'close' waits until the port is read.
 */
export function makeLinkPorts(): { readonly port1: MessagePort; readonly port2: MessagePort } {
  const { port1, port2 } = new MessageChannel();
  port1.postMessage(Buffer.alloc(HEAD_SIZE));
  port2.postMessage(Buffer.alloc(HEAD_SIZE));
  return { port1: ownHandle(port1), port2: ownHandle(port2) };
}
