/**
 * DistributedAtomicValue: bytes that many clients can change without losing each other's changes. Each change is
 * applied exactly once, even if its response is lost (protected-value.ts).
 *
 * Layout: the bytes are the znode's data, as in Curator. While an object of this class is in use, the znode has an
 * ephemeral child `_receipt_<guid>`.
 */

import { checkOptionNames } from '../../../core/kit/option-names.ts';
import type { Client } from '../client.ts';
import { type Data, toBytes } from '../requests/data.ts';
import type { AclOptions } from './parents.ts';
import { ProtectedValue } from './protected-value.ts';
import type { WaitOptions } from './wakeup.ts';

/** The options of an atomic value or counter. */
export type AtomicOptions = AclOptions;

/** The value before and after a change. */
export interface AtomicChange<Value> {
  readonly preValue: Value;
  readonly postValue: Value;
}

/**
 * Bytes that many clients can update atomically. Each change is applied exactly once.
 *
 *     const value = new DistributedAtomicValue(client, '/motd');
 *     await value.update((text) => `${text}!`);
 *     await value.close();
 */
export class DistributedAtomicValue {
  readonly path: string;
  readonly #value: ProtectedValue;

  /** Sends no requests. The first change creates the znode with empty data. */
  constructor(client: Client, path: string, options: AtomicOptions = {}) {
    checkOptionNames('DistributedAtomicValue', options, ['acl']);
    const { acl } = options;
    this.path = path;
    this.#value = new ProtectedValue(client, path, { initial: new Uint8Array(0), acl });
  }

  /**
   * Returns the current bytes, or null if the znode does not exist.
   * @example
   * const value = new DistributedAtomicValue(client, '/motd');
   * await value.get(); // → null
   */
  async get(options: WaitOptions = {}): Promise<Buffer | null> {
    checkOptionNames('get', options, ['signal']);
    return (await this.#value.read(options))?.data ?? null;
  }

  /**
   * Creates the znode with these bytes if it does not exist.
   * @returns true if this call created it; false if it already existed, or the response was lost
   * @example
   * const value = new DistributedAtomicValue(client, '/motd');
   * await value.initialize('hello'); // → true
   * await value.initialize('good evening'); // → false
   * (await value.get())?.toString(); // → 'hello'
   */
  initialize(data: Data): Promise<boolean> {
    return this.#value.initialize(toBytes(data) ?? new Uint8Array(0));
  }

  /**
   * Writes `data` if the current bytes equal `expected`. @returns whether it was written
   * @example
   * const value = new DistributedAtomicValue(client, '/motd');
   * await value.initialize('hello');
   * await value.compareAndSet('hello', 'good evening'); // → true
   * await value.compareAndSet('hello', 'good night'); // → false
   */
  async compareAndSet(expected: Data, data: Data, options: WaitOptions = {}): Promise<boolean> {
    checkOptionNames('compareAndSet', options, ['signal']);
    const state = await this.#value.read(options);
    if (state === null || !state.data.equals(toBytes(expected) ?? new Uint8Array(0))) return false;
    return (await this.#value.compareAndSet(state.version, toBytes(data) ?? new Uint8Array(0))) !== null;
  }

  /**
   * Writes what `compute` returns for the current bytes. Calls it again if another client writes first.
   * @throws EnsembleError BAD_VERSION after 1000 conflicts; any error from `compute`; the signal's reason
   * @example
   * const value = new DistributedAtomicValue(client, '/motd');
   * await value.initialize('hello');
   * const { preValue, postValue } = await value.update((data) => `${data}!`);
   * preValue.toString(); // → 'hello'
   * postValue.toString(); // → 'hello!'
   */
  async update(compute: (data: Buffer) => Data, options: WaitOptions = {}): Promise<AtomicChange<Buffer>> {
    checkOptionNames('update', options, ['signal']);
    const bytesOf = (data: Buffer): Uint8Array => toBytes(compute(data)) ?? new Uint8Array(0);
    const { before, after } = await this.#value.update(bytesOf, options);
    return { preValue: before, postValue: Buffer.from(after) };
  }

  /**
   * Waits for pending changes, and removes the helper znodes. The value stays. Idempotent, and never rejects.
   * @example
   * const value = new DistributedAtomicValue(client, '/motd');
   * await value.update(() => 'hello');
   * await value.close();
   * (await client.getChildren('/motd')).children; // → []
   */
  close(): Promise<void> {
    return this.#value.close();
  }
}
