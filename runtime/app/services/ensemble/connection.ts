/**
 * A process's connection to an external ensemble, for the log, `status` and `/readyz`.
 */

import type { SessionState } from '../../../client/session/session-states.ts';

export interface Connection {
  /** As configured. */
  readonly connectString: string;
  readonly state: SessionState;
  /** The connected server's `host:port`, or null while disconnected. */
  readonly server: string | null;
  /** Why each server could not be reached since the last connection. */
  readonly failures: Readonly<Record<string, string>>;
}

export function describeConnection({ connectString, server, failures }: Connection): string {
  if (server !== null) return `connected to ${server} of ${connectString}`;
  const causes = Object.entries(failures).map(([address, cause]) => `${address}: ${cause}`);
  return `waits for the ensemble at ${connectString}${causes.length === 0 ? '' : ` (${causes.join('; ')})`}`;
}
