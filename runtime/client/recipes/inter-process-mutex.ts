/**
 * InterProcessMutex: a lock with one holder at a time, in the order of the requests, across all processes that name the
 * same path. Re-entrant: a call inside `run` acquires it at once.
 *
 * Layout: `<path>/_c_<guid>-lock-<number>`, ephemeral, as in Curator, the Go client and (with
 * `extra_lock_patterns=["-lock-"]`) kazoo; their contenders can share one line. What must hold: R1 to R3 of
 * core/client/recipes/lock-rule.ts.
 */

import { checkOptionNames } from '../../../core/kit/option-names.ts';
import type { Client } from '../client.ts';
import { InterProcessLock, type LockOptions } from './inter-process-lock.ts';

/**
 * A fair, distributed lock with one holder at a time. It is re-entrant inside `run`.
 *
 *     const mutex = new InterProcessMutex(client, '/locks/ledger');
 *     await mutex.run(async (hold) => {
 *       await client.multi([hold.token.check(), { type: 'setData', path: '/ledger', data: 'mine' }]);
 *     });
 *
 * A hold alone does not protect data. Use its token: see `FencingToken`.
 */
export class InterProcessMutex extends InterProcessLock {
  /** Sends no requests. @param path  the lock's znode. It and any missing parents are created as containers. */
  constructor(client: Client, path: string, options: LockOptions = {}) {
    checkOptionNames('InterProcessMutex', options, ['data', 'acl']);
    super({ client, path, name: 'lock-', options });
  }
}
