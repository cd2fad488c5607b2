/**
 * Keeps the process alive if a module that a reload has evaluated again starts its server in a later callback. The earlier instance
 * still has the port, and an `error` event without a listener would end the process. A server that has a listener gets its error.
 */

import { subscribe } from 'node:diagnostics_channel';
import { Server } from 'node:net';
import { propertiesOf } from '../../../../core/kit/properties.ts';

type Warn = (text: string) => void;

/** Ends an import, whose top level may be waiting for that server. */
export class PortTakenError extends Error {}

let servers: readonly Server[] | null = null;
/** Null until the first reload. */
let warn: Warn | null = null;
const imports = new Set<(error: PortTakenError) => void>();

/** Call it before a module is evaluated again. */
export function guardTakenPorts(onTaken: Warn): void {
  warn = onTaken;
}

/** Settles like `load`. @throws PortTakenError if a server meets a port of this process meanwhile */
export function unlessPortIsTaken<Result>(load: () => Promise<Result>): Promise<Result> {
  if (servers === null) {
    servers = [];
    subscribe('tracing:net.server.listen:asyncEnd', onListening);
    subscribe('tracing:net.server.listen:error', onListenError);
  }
  return new Promise((resolve, reject) => {
    imports.add(reject);
    void load()
      .then(resolve, reject)
      .finally(() => imports.delete(reject));
  });
}

function onListening(message: unknown): void {
  const { server } = propertiesOf(message);
  if (server instanceof Server) servers = [...(servers ?? []).filter(({ listening }) => listening), server];
}

/** Node.js emits the error a tick later. */
function onListenError(message: unknown): void {
  const { server, error } = propertiesOf(message);
  if (warn === null || !(server instanceof Server) || !isOwnPort(error)) return;
  server.prependOnceListener('error', (cause) => {
    if (server.listenerCount('error') > 0) return;
    const text = `a server cannot start again after a reload, and the earlier one keeps running with its old code (${cause.message}): restart the process`;
    if (imports.size === 0) warn?.(text);
    for (const reject of imports) reject(new PortTakenError(text, { cause }));
    imports.clear();
  });
}

function isOwnPort(error: unknown): boolean {
  const { code, port, address } = propertiesOf(error);
  const owns = (own: ReturnType<Server['address']>) => (typeof own === 'string' ? own === address : own?.port === port);
  return code === 'EADDRINUSE' && (servers ?? []).some((one) => one.listening && owns(one.address()));
}
