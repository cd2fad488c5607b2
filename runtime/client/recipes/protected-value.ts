/**
 * The data of a znode, changed by compare-and-set, each change exactly once (requests/exactly-once.ts). The znode itself
 * does not show who changed it, because another client may have written the same bytes, or later ones. So each
 * transaction also writes a receipt: an ephemeral child that holds the number of our last change.
 *
 * Each object makes one change at a time; other calls wait. The receipt is created before the first change, and again if
 * it was removed. `close` removes it, as does the end of the session. If the session ends before the outcome of a change
 * is known, the call fails with CONNECTION_LOSS or SESSION_EXPIRED.
 */

import type { Acl } from '../../../core/ensemble/jute/acl.ts';
import { EnsembleError, isOutcome } from '../../../core/kit/errors.ts';
import { SerialQueue } from '../../../core/kit/serial-queue.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import type { Client } from '../client.ts';
import { writeOnce } from '../requests/exactly-once.ts';
import { childOf } from '../requests/path.ts';
import { TransactionError } from '../requests/transaction.ts';
import { unlessAbsent } from '../requests/unless-absent.ts';
import { createMissing } from './parents.ts';
import { removeZnode } from './pending-work.ts';
import { contend, persist } from './persist.ts';
import { makeGuid } from './protected-create.ts';
import type { WaitOptions } from './wakeup.ts';

interface ProtectedValueOptions {
  /** The initial data of the znode. */
  readonly initial: Uint8Array;
  readonly acl?: readonly Acl[] | undefined;
}

interface VersionedData {
  readonly data: Buffer;
  /** The znode's version. */
  readonly version: number;
}

export class ProtectedValue {
  readonly path: string;
  readonly #client: Client;
  readonly #options: ProtectedValueOptions;
  readonly #receiptPath: string;
  #changeCount = 0;
  #hasReceipt = false;
  readonly #changes = new SerialQueue();

  constructor(client: Client, path: string, options: ProtectedValueOptions) {
    this.path = path;
    this.#client = client;
    this.#options = options;
    this.#receiptPath = childOf(path, `_receipt_${makeGuid(client.clock)}`);
  }

  /** @returns null if there is no znode */
  async read({ signal }: WaitOptions = {}): Promise<VersionedData | null> {
    const read = () => this.#client.getData(this.path, { signal });
    const found = await unlessAbsent(persist(this.#client, read, signal));
    return found === null ? null : { data: found.data ?? Buffer.alloc(0), version: found.stat.version };
  }

  /** Creates the znode if it is missing. @returns whether this call certainly created it */
  initialize(data = this.#options.initial): Promise<boolean> {
    return createMissing(this.#client, this.path, { data: () => Buffer.from(data), acl: this.#options.acl });
  }

  /** Writes if the version is still this one. @returns the new version; null, and nothing was written, if it is not */
  compareAndSet(version: number, data: Uint8Array): Promise<number | null> {
    return this.#changes.run(() => this.#change(version, data));
  }

  /**
   * Reads, computes and writes, and starts again if another client was faster.
   * @returns the data before and after
   * @throws EnsembleError BAD_VERSION after a thousand attempts; what `compute` throws; the signal's reason: then the
   *   last change may still be applied
   */
  async update(
    compute: (data: Buffer) => Uint8Array,
    { signal }: WaitOptions = {},
  ): Promise<{ readonly before: Buffer; readonly after: Uint8Array }> {
    const attempt = async () => {
      signal?.throwIfAborted();
      let state = await this.read({ signal });
      for (; state === null; state = await this.read({ signal })) await this.initialize();
      const after = compute(state.data);
      const version = await raceAbort(this.compareAndSet(state.version, after), signal);
      if (version === null) throw new TransactionError('BAD_VERSION', this.path, 0);
      return { before: state.data, after };
    };
    return await contend(this.#client, attempt, signal);
  }

  /** Removes the receipt. Idempotent; never rejects. The next change creates it again. */
  async close(): Promise<void> {
    await this.#changes.settled();
    if (!this.#hasReceipt) return;
    this.#hasReceipt = false;
    await removeZnode(this.#client, this.#receiptPath).catch(() => undefined);
  }

  async #change(version: number, data: Uint8Array): Promise<number | null> {
    this.#changeCount += 1;
    const receipt = String(this.#changeCount);
    const send = async (): Promise<number> => {
      await this.#client.multi([
        { type: 'setData', path: this.path, data, version },
        { type: 'setData', path: this.#receiptPath, data: receipt },
      ]);
      return version + 1;
    };
    const find = async (): Promise<number | null> => ((await this.#readReceipt()) === receipt ? version + 1 : null);
    while (this.#hasReceipt || (await this.#makeReceipt())) {
      try {
        return await writeOnce({ send, find }, (call) => persist(this.#client, call));
      } catch (error) {
        if (!(error instanceof TransactionError) || !isOutcome(error, 'BAD_VERSION', 'NO_NODE')) throw error;
        // The value has another version, or was removed.
        if (error.index === 0) return null;
        this.#hasReceipt = false;
      }
    }
    return null;
  }

  /** @returns false if there is no value */
  async #makeReceipt(): Promise<boolean> {
    const create = () => this.#client.create(this.#receiptPath, '0', { mode: 'ephemeral', acl: this.#options.acl });
    try {
      await persist(this.#client, create);
    } catch (error) {
      if (isOutcome(error, 'NO_NODE')) return false;
      // Its name is a GUID, so we created it, and the answer was lost.
      if (!isOutcome(error, 'NODE_EXISTS')) throw error;
    }
    this.#hasReceipt = true;
    return true;
  }

  async #readReceipt(): Promise<string | undefined> {
    const path = this.#receiptPath;
    await this.#client.sync(path);
    try {
      return (await this.#client.getData(path)).data?.toString();
    } catch (error) {
      if (!isOutcome(error, 'NO_NODE')) throw error;
      throw new EnsembleError(
        'SYSTEM_ERROR',
        path,
        'another client removed the receipt, so the outcome of the change is unknown',
      );
    }
  }
}
