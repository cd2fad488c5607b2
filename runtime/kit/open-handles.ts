/** Names what keeps the process alive, for a user who wonders why it does not end. */

import { Server, Socket } from 'node:net';
import { propertiesOf } from '../../core/kit/properties.ts';
import { activeHandles } from './own-handles.ts';

const STANDARD_STREAMS: readonly unknown[] = [0, 1, 2];
/** By class. */
const NAMES: Readonly<Record<string, string>> = {
  ChildProcess: 'a child process',
  FSWatcher: 'a file watcher',
  StatWatcher: 'a file watcher',
  MessagePort: 'a message port or a thread',
  Pipe: 'the channel to the parent process',
};

/** Node.js lists a standard stream even if it is idle, and then keeps nothing alive. */
export function openHandles(): readonly object[] {
  return activeHandles().filter((handle) => !STANDARD_STREAMS.includes(propertiesOf(handle).fd));
}

export function countTimers(): number {
  return process.getActiveResourcesInfo().filter((type) => type === 'Timeout').length;
}

/** For example: `a timer (2 times), a server on port 8080`. */
export function describeOpenHandles(): string {
  const counts = new Map([['a timer', countTimers()]]);
  for (const name of openHandles().map(nameOf)) counts.set(name, (counts.get(name) ?? 0) + 1);
  const names = [...counts]
    .filter(([, count]) => count > 0)
    .map(([name, count]) => (count === 1 ? name : `${name} (${count} times)`));
  return names.join(', ') || 'something that Node.js does not list, such as a thread or a read of stdin';
}

function nameOf(handle: object): string {
  if (handle instanceof Server) {
    const address = handle.address();
    return `a server on ${typeof address === 'string' ? address : `port ${address?.port}`}`;
  }
  if (handle instanceof Socket && handle.remotePort !== undefined)
    return `a connection to ${handle.remoteAddress}:${handle.remotePort}`;
  const { name } = handle.constructor;
  return NAMES[name] ?? `a ${name}`;
}
