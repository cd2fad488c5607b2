/**
 * The session through which generators read the tree; a new one replaces it when it expires. A new session must not see
 * older state than the last one, so its replica first catches up with the leader.
 *
 * Calls are retried while the ensemble is unavailable, until the signal is aborted. Permanent errors are thrown.
 */

import type { Clock } from '../../../../core/hooks/steps.ts';
import type { Client } from '../../../client/client.ts';
import { checkPath } from '../../../client/requests/path.ts';
import { isRetryable, retry } from '../../../kit/retry.ts';

export type TreeClient = Pick<
  Client,
  'getData' | 'getChildren' | 'sync' | 'followCommits' | 'connected' | 'state' | 'lastZxid'
>;

export interface TreeSessionsOptions {
  /** Makes a client with a new session. The caller closes the clients. */
  readonly connect: () => TreeClient;
  readonly clock: Clock;
  readonly random: () => number;
}

export class TreeSessions {
  readonly clock: Clock;
  readonly #options: TreeSessionsOptions;
  #client: TreeClient | null = null;
  #isCurrent = false;

  constructor(options: TreeSessionsOptions) {
    this.#options = options;
    this.clock = options.clock;
  }

  /** Calls with a client that knows everything earlier clients knew. @throws the signal's reason; any permanent error */
  async with<Result>(call: (client: TreeClient) => Promise<Result> | Result, signal: AbortSignal): Promise<Result> {
    const attempt = async (): Promise<Result> => {
      signal.throwIfAborted();
      const client = this.#alive();
      if (!this.#isCurrent) await client.sync('/', { signal });
      if (client === this.#client) this.#isCurrent = true;
      return await call(client);
    };
    // A closed client reports an expired session too, and is not to be replaced.
    const passes = (error: unknown): boolean => isRetryable(error) && this.#client?.state !== 'closed';
    return await retry(attempt, { time: this.#options, signal, passes });
  }

  #alive(): TreeClient {
    if (this.#client !== null && this.#client.state !== 'lost') return this.#client;
    this.#isCurrent = false;
    this.#client = this.#options.connect();
    return this.#client;
  }
}

/** Generators do not see these parts of the tree. */
const SYSTEM = ['/zookeeper', '/threadkeeper'];

export function isSystemPath(path: string): boolean {
  return SYSTEM.some((own) => path === own || path.startsWith(`${own}/`));
}

/** @throws EnsembleError BAD_ARGUMENTS for an invalid path; RangeError for a reserved one */
export function checkTreePath(path: string): void {
  checkPath(path);
  if (isSystemPath(path)) throw new RangeError(`${path} is reserved and cannot be watched: choose another path`);
}
