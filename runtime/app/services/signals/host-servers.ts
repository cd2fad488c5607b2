/** What the host's servers show of its plans after a signal. */

import { Server } from 'node:net';

/** The public ways would cost something for each request, long before any signal. */
export function activeHandles(): readonly unknown[] {
  return Reflect.get(process, '_getActiveHandles')?.call(process) ?? [];
}

/** @returns a function that tells whether a port has closed since this call */
export function watchPorts(): () => boolean {
  // A path may be one of our own sockets, which close at each handover.
  const servers = activeHandles()
    .filter((handle) => handle instanceof Server)
    .filter((server) => typeof server.address() !== 'string');
  return () => servers.some(({ listening }) => !listening);
}
