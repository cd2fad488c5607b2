/**
 * SharedCount: an integer that every client can set and observe. For concurrent increments, use DistributedAtomicLong.
 *
 * Layout: four bytes, big-endian, as in Curator. Each change is applied exactly once (protected-value.ts).
 */

import type { Observable } from 'rxjs';
import { EnsembleError } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { filter, map } from '../../kit/rxjs.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';
import type { Client } from '../client.ts';
import { isClosing } from '../session/session-states.ts';
import type { WatchListener } from '../watches/watches.ts';
import type { AtomicOptions } from './distributed-atomic-value.ts';
import { Latest } from './latest.ts';
import { ProtectedValue } from './protected-value.ts';
import { readOnChange, type WaitOptions } from './wakeup.ts';

/** A count with its version, for `trySetCount`. */
export interface VersionedCount {
  readonly count: number;
  /** The znode's version. */
  readonly version: number;
}

const SIZE = 4;

/**
 * A 32-bit integer that every client can set and observe. For concurrent increments, use `DistributedAtomicLong`.
 *
 *     const limit = new SharedCount(client, '/limits/workers', 4);
 *     await limit.start();
 *     limit.count$.subscribe((count) => resize(count));
 *     await limit.setCount(8);
 *     await limit.close();
 */
export class SharedCount {
  readonly path: string;
  readonly #client: Client;
  readonly #value: ProtectedValue;
  readonly #latest = new Latest<VersionedCount | null>(null);
  readonly #closing = sharedAbort();
  #following: Promise<void> | null = null;

  /** Sends no requests. @param seedValue  the initial count, from -2147483648 to 2147483647 */
  constructor(client: Client, path: string, seedValue: number, options: AtomicOptions = {}) {
    checkOptionNames('SharedCount', options, ['acl']);
    const { acl } = options;
    this.path = path;
    this.#client = client;
    this.#value = new ProtectedValue(client, path, { initial: encode(path, seedValue), acl });
  }

  /**
   * Creates the znode if it is missing, and watches it. Resolves when the count is known. Idempotent.
   * @example
   * const limit = new SharedCount(client, '/limits/workers', 4);
   * await limit.start();
   * limit.count; // → 4
   * await limit.close();
   */
  async start(options: WaitOptions = {}): Promise<void> {
    checkOptionNames('start', options, ['signal']);
    this.#following ??= this.#follow();
    const ended = (): Error => new EnsembleError('SESSION_EXPIRED', this.path, 'the count was closed');
    await this.#latest.until((count) => count !== null, { signal: options.signal, ended });
  }

  /**
   * The count as last read. @throws EnsembleError BAD_ARGUMENTS before `start` has resolved
   * @example
   * const limit = new SharedCount(client, '/limits/workers', 4);
   * await limit.start();
   * limit.count; // → 4
   * await limit.close();
   */
  get count(): number {
    return this.versionedCount.count;
  }

  /**
   * The count as last read, with its version.
   * @example
   * const limit = new SharedCount(client, '/limits/workers', 4);
   * await limit.start();
   * limit.versionedCount; // → { count: 4, version: 0 }
   * await limit.close();
   */
  get versionedCount(): VersionedCount {
    const { value } = this.#latest;
    if (value === null) throw new EnsembleError('BAD_ARGUMENTS', this.path, 'no count is known: await start() first');
    return value;
  }

  /**
   * Emits the current count, then each change. Hot. Rapid changes may be skipped, but the latest value always arrives.
   * Completes when the count or its client is closed. Errors with SESSION_EXPIRED if the session is lost, NO_NODE if
   * the znode is deleted, or BAD_ARGUMENTS if it does not hold a count.
   * @example
   * import { filter, firstValueFrom } from 'rxjs';
   * const limit = new SharedCount(client, '/limits/workers', 4);
   * await limit.start();
   * await limit.setCount(8);
   * await firstValueFrom(limit.count$.pipe(filter((count) => count > 4))); // → 8
   * await limit.close();
   */
  get count$(): Observable<number> {
    return this.#latest.asObservable().pipe(
      filter((value) => value !== null),
      map(({ count }) => count),
    );
  }

  /**
   * Sets the count unconditionally.
   * @throws EnsembleError BAD_ARGUMENTS if the number does not fit into 32 bits, or another error such as
   * SESSION_EXPIRED
   * @example
   * const limit = new SharedCount(client, '/limits/workers', 4);
   * await limit.start();
   * await limit.setCount(8);
   * (await client.getData('/limits/workers')).data?.readInt32BE(); // → 8
   * await limit.close();
   */
  async setCount(count: number, options: WaitOptions = {}): Promise<void> {
    checkOptionNames('setCount', options, ['signal']);
    const bytes = encode(this.path, count);
    await this.#value.update(() => bytes, options);
  }

  /**
   * Sets the count unless it was written after `previous` was read. @returns whether it was set
   * @example
   * const limit = new SharedCount(client, '/limits/workers', 4);
   * await limit.start();
   * const before = limit.versionedCount;
   * await limit.trySetCount(before, 8); // → true
   * await limit.trySetCount(before, 16); // → false
   * await limit.close();
   */
  async trySetCount(previous: VersionedCount, count: number): Promise<boolean> {
    return (await this.#value.compareAndSet(previous.version, encode(this.path, count))) !== null;
  }

  /**
   * Stops watching. The znode stays. Idempotent; never rejects.
   * @example
   * const limit = new SharedCount(client, '/limits/workers', 4);
   * await limit.start();
   * await limit.close();
   * (await client.getData('/limits/workers')).data?.readInt32BE(); // → 4
   */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#following;
    this.#latest.complete();
    await this.#value.close();
  }

  async #follow(): Promise<void> {
    const { signal } = this.#closing;
    try {
      await this.#value.initialize();
      const unwatch = (watch: WatchListener): void => this.#client.removeWatch(this.path, watch);
      await readOnChange(this.#client, { read: (watch) => this.#read(watch), unwatch }, signal);
    } catch (error) {
      if (isClosing(this.#client, error)) this.#latest.complete();
      else if (!signal.aborted) this.#latest.fail(error);
    }
  }

  async #read(watch: WatchListener): Promise<void> {
    const { data, stat } = await this.#client.getData(this.path, { watch, signal: this.#closing.signal });
    if (data?.length !== SIZE) {
      throw new EnsembleError(
        'BAD_ARGUMENTS',
        this.path,
        `a count has ${SIZE} bytes, the znode holds ${data?.length ?? 0}`,
      );
    }
    if (stat.version !== this.#latest.value?.version)
      this.#latest.set({ count: data.readInt32BE(), version: stat.version });
  }
}

function encode(path: string, count: number): Uint8Array {
  if (count !== (count | 0)) throw new EnsembleError('BAD_ARGUMENTS', path, `${count} is not an integer of 32 bits`);
  const data = Buffer.alloc(SIZE);
  data.writeInt32BE(count);
  return data;
}
