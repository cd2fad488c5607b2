/**
 * DistributedAtomicLong: a counter for many clients. No increment is lost or applied twice, even if its response is
 * lost (protected-value.ts).
 *
 * Layout: eight bytes, big-endian, as in Curator; no data means 0. A change that would exceed 64 bits is refused; the
 * number never overflows.
 */

import { EnsembleError } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import type { Client } from '../client.ts';
import type { AtomicChange, AtomicOptions } from './distributed-atomic-value.ts';
import { ProtectedValue } from './protected-value.ts';
import type { WaitOptions } from './wakeup.ts';

const SIZE = 8;

/**
 * A 64-bit counter that many clients can update. No change is lost or applied twice.
 *
 *     const counter = new DistributedAtomicLong(client, '/orders/count');
 *     const { postValue } = await counter.increment();
 *     await counter.close();
 */
export class DistributedAtomicLong {
  readonly path: string;
  readonly #value: ProtectedValue;

  /** Sends no requests. The first change creates the znode with the value 0. */
  constructor(client: Client, path: string, options: AtomicOptions = {}) {
    checkOptionNames('DistributedAtomicLong', options, ['acl']);
    const { acl } = options;
    this.path = path;
    this.#value = new ProtectedValue(client, path, { initial: new Uint8Array(SIZE), acl });
  }

  /**
   * Returns the current value, or 0 if the znode does not exist.
   * @throws EnsembleError BAD_ARGUMENTS if the znode does not hold a number
   * @example
   * const counter = new DistributedAtomicLong(client, '/orders/count');
   * await counter.get(); // → 0n
   */
  async get(options: WaitOptions = {}): Promise<bigint> {
    checkOptionNames('get', options, ['signal']);
    const state = await this.#value.read(options);
    return state === null ? 0n : decode(this.path, state.data);
  }

  /**
   * Adds 1. Throws like `add`.
   * @example
   * const counter = new DistributedAtomicLong(client, '/orders/count');
   * await counter.increment(); // → { preValue: 0n, postValue: 1n }
   */
  async increment(options: WaitOptions = {}): Promise<AtomicChange<bigint>> {
    checkOptionNames('increment', options, ['signal']);
    return this.add(1n, options);
  }

  /**
   * Subtracts 1. Throws like `add`.
   * @example
   * const counter = new DistributedAtomicLong(client, '/orders/count');
   * await counter.decrement(); // → { preValue: 0n, postValue: -1n }
   */
  async decrement(options: WaitOptions = {}): Promise<AtomicChange<bigint>> {
    checkOptionNames('decrement', options, ['signal']);
    return this.add(-1n, options);
  }

  /**
   * Adds an integer, which can be negative.
   * @throws EnsembleError BAD_ARGUMENTS if the sum exceeds 64 bits or the znode does not hold a number; BAD_VERSION
   * after 1000 conflicts; SESSION_EXPIRED if the session ends first, in which case the outcome is unknown
   * @example
   * const counter = new DistributedAtomicLong(client, '/orders/count');
   * await counter.add(40n); // → { preValue: 0n, postValue: 40n }
   * await counter.add(2n); // → { preValue: 40n, postValue: 42n }
   */
  async add(delta: bigint, options: WaitOptions = {}): Promise<AtomicChange<bigint>> {
    checkOptionNames('add', options, ['signal']);
    return this.#update((value) => value + delta, options);
  }

  /**
   * Sets the value unconditionally. Throws like `add`.
   * @example
   * const counter = new DistributedAtomicLong(client, '/orders/count');
   * await counter.set(42n); // → { preValue: 0n, postValue: 42n }
   */
  async set(value: bigint, options: WaitOptions = {}): Promise<AtomicChange<bigint>> {
    checkOptionNames('set', options, ['signal']);
    return this.#update(() => value, options);
  }

  /**
   * Sets the value if it equals `expected`. @returns whether it was set
   * @example
   * const counter = new DistributedAtomicLong(client, '/orders/count');
   * await counter.compareAndSet(0n, 1n); // → true
   * await counter.compareAndSet(0n, 2n); // → false
   */
  async compareAndSet(expected: bigint, value: bigint, options: WaitOptions = {}): Promise<boolean> {
    checkOptionNames('compareAndSet', options, ['signal']);
    const bytes = encode(this.path, value);
    for (;;) {
      const state = await this.#value.read(options);
      if (state !== null) {
        if (decode(this.path, state.data) !== expected) return false;
        return (await this.#value.compareAndSet(state.version, bytes)) !== null;
      }
      if (expected !== 0n) return false;
      await this.#value.initialize();
    }
  }

  /**
   * Waits for pending changes, and removes the helper znodes. The value stays. Idempotent, and never rejects.
   * @example
   * const counter = new DistributedAtomicLong(client, '/orders/count');
   * await counter.increment();
   * await counter.close();
   * (await client.getChildren('/orders/count')).children; // → []
   */
  close(): Promise<void> {
    return this.#value.close();
  }

  async #update(compute: (value: bigint) => bigint, options: WaitOptions): Promise<AtomicChange<bigint>> {
    const bytesOf = (data: Buffer): Uint8Array => encode(this.path, compute(decode(this.path, data)));
    const { before, after } = await this.#value.update(bytesOf, options);
    return { preValue: decode(this.path, before), postValue: decode(this.path, Buffer.from(after)) };
  }
}

function decode(path: string, data: Buffer): bigint {
  if (data.length === 0) return 0n;
  if (data.length === SIZE) return data.readBigInt64BE();
  throw new EnsembleError('BAD_ARGUMENTS', path, `a number has ${SIZE} bytes, the znode holds ${data.length}`);
}

function encode(path: string, value: bigint): Uint8Array {
  if (BigInt.asIntN(64, value) !== value) throw new EnsembleError('BAD_ARGUMENTS', path, `${value} leaves 64 bits`);
  const data = Buffer.alloc(SIZE);
  data.writeBigInt64BE(value);
  return data;
}
