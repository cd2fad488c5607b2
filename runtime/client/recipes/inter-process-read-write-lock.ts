/**
 * InterProcessReadWriteLock: any number of readers or one writer at a time, in the order in which they asked. A writer
 * may also acquire the read lock, and keep it after it has released the write lock. A reader may not acquire the write
 * lock, because two readers that tried would wait for each other.
 *
 * Layout: `<path>/_c_<guid>-__READ__<number>` and `-__WRIT__`, ephemeral, as in Curator; kazoo's `__rlock__` and `__lock__`
 * are understood. What must hold: R1 to R3 of core/client/recipes/lock-rule.ts.
 */

import { EnsembleError } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import type { Client } from '../client.ts';
import { InterProcessLock, type LockOptions } from './inter-process-lock.ts';

/**
 * A fair lock for many readers or one writer. A writer can also take the read lock, but a reader cannot upgrade.
 *
 *     const lock = new InterProcessReadWriteLock(client, '/locks/catalogue');
 *     await lock.readLock.run(() => readCatalogue());
 *     await lock.writeLock.run((hold) => client.multi([hold.token.check(), ...changes]));
 */
export class InterProcessReadWriteLock {
  readonly readLock: InterProcessLock;
  readonly writeLock: InterProcessLock;

  /** Sends no requests. @param path  the lock's znode. It and any missing parents are created as containers. */
  constructor(client: Client, path: string, options: LockOptions = {}) {
    checkOptionNames('InterProcessReadWriteLock', options, ['data', 'acl']);
    const writeLock: InterProcessLock = new InterProcessLock({
      client,
      path,
      name: '__WRIT__',
      options,
      check: () => {
        if (this.readLock.held === null || this.writeLock.held !== null) return;
        throw new EnsembleError('BAD_ARGUMENTS', path, 'a reader cannot become a writer: release the read lock first');
      },
    });
    this.writeLock = writeLock;
    const beside = (): string | undefined => writeLock.held?.token.path;
    this.readLock = new InterProcessLock({ client, path, name: '__READ__', options, beside });
  }

  /**
   * Closes both locks. Idempotent, and never rejects.
   * @example
   * const lock = new InterProcessReadWriteLock(client, '/locks/catalogue');
   * await lock.readLock.acquire();
   * await lock.close();
   * await lock.readLock.participants(); // → []
   */
  async close(): Promise<void> {
    await Promise.all([this.readLock.close(), this.writeLock.close()]);
  }
}
