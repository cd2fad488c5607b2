/** Checks whether this machine can listen on an address, by listening there for a moment. */

import { createServer } from 'node:net';

/** @param port  0: any free port @returns the system's error; null: it works */
export function listenError(host: string, port: number): Promise<NodeJS.ErrnoException | null> {
  return new Promise((resolve) => {
    // The clients of the last process may be trying that port already.
    const probe = createServer((socket) => socket.destroy());
    probe.once('error', resolve);
    probe.listen({ host, port, exclusive: true }, () => probe.close(() => resolve(null)));
  });
}
