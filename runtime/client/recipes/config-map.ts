/**
 * ConfigMap: the configuration of programs, with a znode for each key. Each key has a type, and a Standard Schema
 * checks its values before they are written and after they are read. An invalid value, for example from another
 * program, is reported, and the last valid one stays in effect.
 *
 * Layout: `<path>/<key>`, persistent, JSON. Other znodes below the path are ignored.
 */

import type { Observable } from 'rxjs';
import type { Acl } from '../../../core/ensemble/jute/acl.ts';
import { EnsembleError } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { baseName } from '../../../core/kit/path.ts';
import { SerialQueue } from '../../../core/kit/serial-queue.ts';
import type { StandardSchema } from '../../../core/kit/standard-schema.ts';
import type { Client } from '../client.ts';
import { childOf } from '../requests/path.ts';
import { ChildrenCache } from './children-cache.ts';
import { type ConfigEntry, ConfigNode, decodeValue } from './config-node.ts';
import { Latest } from './latest.ts';
import type { AclOptions } from './parents.ts';
import type { CachedZnode, CacheEvent } from './znode-mirror.ts';

/** The options of a configuration map. */
export type ConfigMapOptions = AclOptions;

/** The entries of a configuration map, by key. */
export type ConfigEntries = ReadonlyMap<string, ConfigEntry<unknown>>;

/** A key without its type, as the map uses it. */
type AnyEntry = Pick<FollowedEntry<unknown>, 'onRead' | 'onEnd'> & {
  readonly latest: { readonly value: ConfigEntry<unknown> };
};

/**
 * Typed, validated configuration, with one znode per key.
 *
 *     const config = new ConfigMap(client, '/config/app');
 *     const poolSize = config.node('poolSize', z.number().int()); // any Standard Schema
 *     await config.start();
 *     poolSize.entry$.subscribe(({ value }) => resize(value ?? 10));
 *     await poolSize.set(20, { version: poolSize.entry.version });
 */
export class ConfigMap {
  readonly path: string;
  readonly #client: Client;
  readonly #acl: readonly Acl[] | undefined;
  readonly #cache: ChildrenCache;
  readonly #followed = new Map<string, AnyEntry>();
  readonly #entries = new Latest<ConfigEntries>(new Map());
  /** Checks run one after the other, because schemas may be asynchronous. */
  readonly #checks = new SerialQueue();
  #starting: Promise<void> | null = null;

  /** Reads nothing until `start`. */
  constructor(client: Client, path: string, options: ConfigMapOptions = {}) {
    checkOptionNames('ConfigMap', options, ['acl']);
    const { acl } = options;
    this.path = path;
    this.#client = client;
    this.#acl = acl;
    this.#cache = new ChildrenCache(client, path);
  }

  /**
   * Declares a key with its type. Call it before `start`, once for each key.
   * @throws EnsembleError BAD_ARGUMENTS if the key is invalid or already declared, or the map has started
   * @example
   * const isNumber = (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'expected a number' }] });
   * const schema = { '~standard': { version: 1, vendor: 'own', validate: isNumber } }; // or a Zod, Valibot or ArkType schema
   * const config = new ConfigMap(client, '/config');
   * const poolSize = config.node('poolSize', schema);
   * await poolSize.set(10); // → 0
   * await poolSize.update((size) => size + 5); // → 15
   * (await poolSize.history()).map(({ value }) => value); // → [15, 10]
   */
  node<Value>(key: string, schema: StandardSchema<unknown, Value>): ConfigNode<Value> {
    const problem = this.#problemWith(key);
    if (problem !== null) throw new EnsembleError('BAD_ARGUMENTS', this.path, `key "${key}": ${problem}`);
    const followed = new FollowedEntry(schema);
    this.#followed.set(key, followed);
    const path = childOf(this.path, key);
    return new ConfigNode(this.#client, { key, path, schema, acl: this.#acl, entry: followed.latest });
  }

  /**
   * Resolves once all keys have been read and validated. Idempotent. Throws like `ChildrenCache.start`.
   * @example
   * const isNumber = (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'expected a number' }] });
   * const schema = { '~standard': { version: 1, vendor: 'own', validate: isNumber } }; // or a Zod, Valibot or ArkType schema
   * const config = new ConfigMap(client, '/config');
   * const poolSize = config.node('poolSize', schema);
   * await poolSize.set(10);
   * await config.start();
   * poolSize.value; // → 10
   * await config.close();
   */
  start(): Promise<void> {
    this.#starting ??= this.#start();
    return this.#starting;
  }

  /**
   * Emits all keys with their valid values, once they have been read and after each change. Hot, and replays the
   * current state. Completes on `close`, and errors with SESSION_EXPIRED if the session is lost.
   * @example
   * import { firstValueFrom } from 'rxjs';
   * const isNumber = (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'expected a number' }] });
   * const schema = { '~standard': { version: 1, vendor: 'own', validate: isNumber } }; // or a Zod, Valibot or ArkType schema
   * const config = new ConfigMap(client, '/config');
   * const poolSize = config.node('poolSize', schema);
   * await config.start();
   * (await firstValueFrom(config.config$)).get('poolSize').version; // → -1
   * await config.close();
   */
  get config$(): Observable<ConfigEntries> {
    return this.#entries.asObservable();
  }

  /**
   * Removes the watches. The last values stay readable. Idempotent.
   * @example
   * const isNumber = (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'expected a number' }] });
   * const schema = { '~standard': { version: 1, vendor: 'own', validate: isNumber } }; // or a Zod, Valibot or ArkType schema
   * const config = new ConfigMap(client, '/config');
   * const poolSize = config.node('poolSize', schema);
   * await config.start();
   * await config.close();
   */
  async close(): Promise<void> {
    await this.#cache.close();
    await this.#checks.settled();
  }

  #problemWith(key: string): string | null {
    if (this.#starting !== null) return 'declare keys before you start the map';
    if (this.#followed.has(key)) return 'it is already declared';
    return key === '' || key.includes('/') ? 'give a name without slashes' : null;
  }

  async #start(): Promise<void> {
    this.#cache.events$.subscribe({
      next: (event) => this.#check(() => this.#onEvent(event)),
      error: (error: unknown) => this.#check(() => this.#onEnd(error)),
      complete: () => this.#check(() => this.#onEnd(null)),
    });
    await this.#cache.start();
    await this.#checks.settled();
  }

  #check(step: () => Promise<void> | void): void {
    // A schema that throws is a bug in the program, so the map ends with its error.
    void this.#checks.run(step).catch((error: unknown) => this.#onEnd(error));
  }

  async #onEvent(event: CacheEvent): Promise<void> {
    if (event.type !== 'initialized') {
      const followed = this.#followed.get(baseName(event.znode.path));
      await followed?.onRead(event.type === 'removed' ? null : event.znode);
    }
    this.#entries.set(new Map([...this.#followed].map(([key, { latest }]) => [key, latest.value])));
  }

  #onEnd(error: unknown): void {
    for (const followed of this.#followed.values()) followed.onEnd(error);
    if (error === null) this.#entries.complete();
    else this.#entries.fail(error);
  }
}

const ABSENT = { value: undefined, version: -1, problem: null } as const;

/** A key as the map reads it. A value that fails the schema is reported, and the last valid one stays in effect. */
class FollowedEntry<Value> {
  readonly latest = new Latest<ConfigEntry<Value>>(ABSENT);
  readonly #schema: StandardSchema<unknown, Value>;

  constructor(schema: StandardSchema<unknown, Value>) {
    this.#schema = schema;
  }

  /** What the map's cache has read; null if there is no znode. */
  async onRead(znode: CachedZnode | null): Promise<void> {
    if (znode === null) return this.latest.set(ABSENT);
    const { version } = znode.stat;
    const decoded = await decodeValue(this.#schema, znode.data);
    if ('value' in decoded) this.latest.set({ value: decoded.value, version, problem: null });
    else this.latest.set({ value: this.latest.value.value, version, problem: decoded.problem });
  }

  /** The map has ended. @param error  null: it was closed */
  onEnd(error: unknown): void {
    if (error === null) this.latest.complete();
    else this.latest.fail(error);
  }
}
