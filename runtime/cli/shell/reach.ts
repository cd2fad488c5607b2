/**
 * Waits until a client is connected, for a few seconds per server and not for the whole session timeout, because a person is
 * waiting. That is long enough for a server that is starting.
 */

import type { Client } from '../../client/client.ts';
import { parseConnectString } from '../../client/connection/connect-string.ts';
import { preciseMs } from '../../kit/clock.ts';
import { ExitCode } from '../base/exit-code.ts';
import { CommandError } from './command-error.ts';

export interface ReachOptions {
  readonly server: string;
  readonly timeoutMs: number;
  /** Wait for the whole timeout, not just a few seconds per server. */
  readonly waitsForConnection: boolean;
}

const PER_SERVER_MS = 2000;

/** How long one attempt with one server may take. */
export function attemptTimeoutMs(timeoutMs: number): number {
  return Math.min(PER_SERVER_MS, timeoutMs);
}

/** @throws CommandError with exit code 3 that says why each server could not be reached */
export async function reach(client: Client, { server, timeoutMs, waitsForConnection }: ReachOptions): Promise<void> {
  const serverCount = parseConnectString(server).servers.length;
  const startedMs = preciseMs();
  const patienceMs = waitsForConnection ? timeoutMs : Math.min(timeoutMs, PER_SERVER_MS);
  for (;;) {
    try {
      await client.connected({ signal: AbortSignal.timeout(patienceMs) });
      return;
    } catch (error) {
      if (client.state === 'lost' || client.state === 'closed') throw error;
    }
    // A server that accepts connections but never answers uses up one round; the others still get their turn.
    const waitedMs = preciseMs() - startedMs;
    const isEachTried = client.failures.size >= serverCount;
    if (isEachTried || waitedMs >= Math.min(timeoutMs, PER_SERVER_MS * (serverCount + 1))) break;
  }
  throw new CommandError(describeUnreachable(client, server), {
    exitCode: ExitCode.cannotConnect,
    code: 'CANNOT_CONNECT',
  });
}

function describeUnreachable(client: Client, server: string): string {
  const causes = [...client.failures].map(([address, cause]) => `\n  ${address}: ${cause}`);
  return `cannot connect to ${server}${causes.join('')}`;
}
