/**
 * One key of a ConfigMap, typed by its schema: its valid value, compare-and-set, and its history. Created by
 * `ConfigMap.node`. Values are JSON, checked by a Standard Schema before they are written and after they were read.
 */

import type { Observable } from 'rxjs';
import type { Acl } from '../../../core/ensemble/jute/acl.ts';
import { EnsembleError, isOutcome, messageOf } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import type { StandardIssue, StandardSchema } from '../../../core/kit/standard-schema.ts';
import type { Client } from '../client.ts';
import type { CallOptions } from '../requests/call-options.ts';
import type { ZnodeData } from '../requests/replies.ts';
import { unlessAbsent } from '../requests/unless-absent.ts';
import type { PastView } from '../watches/past.ts';
import { compareAndSet, removeReceipts } from './compare-and-set.ts';
import type { Latest } from './latest.ts';
import { contend, persist } from './persist.ts';

/** A key as last read. */
export interface ConfigEntry<Value> {
  /** The last value that passed the schema. Undefined if the znode does not exist or has never had a valid value. */
  readonly value: Value | undefined;
  /** The znode's version, for `set`. It is -1 if the znode does not exist. */
  readonly version: number;
  /** Why the znode's current data is invalid, or null if it is valid. */
  readonly problem: string | null;
}

/** Options for setting the value of a `ConfigNode`. */
export interface SetOptions extends CallOptions {
  /** The expected version of the znode, or -1 if it must not exist. Default: any version. */
  readonly version?: number | undefined;
}

/** An earlier value of a key. */
export interface PastValue<Value> {
  readonly value: Value;
  readonly version: number;
  /** The transaction that wrote it. */
  readonly zxid: number;
  /** When it was written, in milliseconds since 1970 on the leader's clock. */
  readonly time: number;
}

/** Options for reading the earlier values of a `ConfigNode`. */
export interface ConfigHistoryOptions extends CallOptions {
  /** The maximum number of versions to return, including the current one. Default 100. */
  readonly limit?: number | undefined;
}

interface ConfigNodeParts<Value> {
  readonly key: string;
  readonly path: string;
  readonly schema: StandardSchema<unknown, Value>;
  readonly acl: readonly Acl[] | undefined;
  /** The entry that the map keeps up to date. */
  readonly entry: Latest<ConfigEntry<Value>>;
}

const HISTORY_LIMIT = 100;

/** One configuration value in a znode, checked by a schema. */
export class ConfigNode<Value> {
  readonly key: string;
  readonly path: string;
  readonly #client: Client;
  readonly #schema: StandardSchema<unknown, Value>;
  readonly #acl: readonly Acl[] | undefined;
  readonly #entry: Latest<ConfigEntry<Value>>;

  /** Use `ConfigMap.node`. */
  constructor(client: Client, { key, path, schema, acl, entry }: ConfigNodeParts<Value>) {
    this.#client = client;
    this.key = key;
    this.path = path;
    this.#schema = schema;
    this.#acl = acl;
    this.#entry = entry;
  }

  /**
   * The current valid value. Undefined without a valid value, or before the map has started.
   * @example
   * const isNumber = (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'expected a number' }] });
   * const schema = { '~standard': { version: 1, vendor: 'own', validate: isNumber } }; // or a Zod, Valibot or ArkType schema
   * const config = new ConfigMap(client, '/config');
   * const poolSize = config.node('poolSize', schema);
   * await poolSize.set(10);
   * poolSize.value; // → undefined
   * await config.start();
   * poolSize.value; // → 10
   * await config.close();
   */
  get value(): Value | undefined {
    return this.#entry.value.value;
  }

  /**
   * The current valid value, the version for `set`, and the reason if the znode's data is invalid.
   * @example
   * const isNumber = (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'expected a number' }] });
   * const schema = { '~standard': { version: 1, vendor: 'own', validate: isNumber } }; // or a Zod, Valibot or ArkType schema
   * const config = new ConfigMap(client, '/config');
   * const poolSize = config.node('poolSize', schema);
   * await client.create('/config');
   * await client.create('/config/poolSize', '"ten"');
   * await config.start();
   * poolSize.entry; // → { value: undefined, version: 0, problem: 'expected a number' }
   * await config.close();
   */
  get entry(): ConfigEntry<Value> {
    return this.#entry.value;
  }

  /**
   * Emits the current entry, then each change. Hot; ends with the map.
   * @example
   * const isNumber = (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'expected a number' }] });
   * const schema = { '~standard': { version: 1, vendor: 'own', validate: isNumber } }; // or a Zod, Valibot or ArkType schema
   * const config = new ConfigMap(client, '/config');
   * const poolSize = config.node('poolSize', schema);
   * await config.start();
   * const log = [];
   * poolSize.entry$.subscribe(({ value, version }) => log.push([value, version]));
   * await config.close();
   * log; // → [[undefined, -1]]
   */
  get entry$(): Observable<ConfigEntry<Value>> {
    return this.#entry.asObservable();
  }

  /**
   * Writes the key. With `version`, it writes only if the version matches. The outcome is known even if the connection
   * drops; for that, a write with `version` needs permission to create children of the key.
   * @returns the new version
   * @throws EnsembleError BAD_VERSION, NODE_EXISTS (for -1), NO_NODE; BAD_ARGUMENTS for a value that the schema rejects
   * @example
   * const isNumber = (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'expected a number' }] });
   * const schema = { '~standard': { version: 1, vendor: 'own', validate: isNumber } }; // or a Zod, Valibot or ArkType schema
   * const config = new ConfigMap(client, '/config');
   * const poolSize = config.node('poolSize', schema);
   * await poolSize.set(10, { version: -1 }); // → 0
   * await poolSize.set(20, { version: 0 }); // → 1
   * (await poolSize.set(30, { version: 0 }).catch((error) => error)).code; // → 'BAD_VERSION'
   */
  async set(value: Value, options: SetOptions = {}): Promise<number> {
    checkOptionNames('set', options, ['version', 'signal']);
    const { version, signal } = options;
    const data = await encodeValue(this.#schema, value, this.path);
    return await compareAndSet(this.#client, { path: this.path, data, version, acl: this.#acl, signal });
  }

  /**
   * Reads the key, and writes what `change` returns. Retries if another client writes first.
   * @param change  gets undefined if there is no valid value
   * @returns the value written
   * @throws the errors of `set`; BAD_VERSION after 1000 conflicts
   * @example
   * const isNumber = (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'expected a number' }] });
   * const schema = { '~standard': { version: 1, vendor: 'own', validate: isNumber } }; // or a Zod, Valibot or ArkType schema
   * const config = new ConfigMap(client, '/config');
   * const poolSize = config.node('poolSize', schema);
   * await poolSize.update((size = 10) => size + 5); // → 15
   * await poolSize.update((size = 10) => size + 5); // → 20
   */
  async update(change: (value: Value | undefined) => Value, options: CallOptions = {}): Promise<Value> {
    checkOptionNames('update', options, ['signal']);
    const { signal } = options;
    const attempt = async (): Promise<Value> => {
      const present = await this.#read(signal);
      const decoded = present === null ? null : await decodeValue(this.#schema, present.data);
      const value = change(decoded !== null && 'value' in decoded ? decoded.value : undefined);
      await this.set(value, { version: present?.stat.version ?? -1, signal });
      return value;
    };
    return await contend(this.#client, attempt, signal);
  }

  /**
   * Deletes the key. With `version`, it deletes only if the version matches. Does nothing if the key does not exist.
   * @throws EnsembleError BAD_VERSION, NO_AUTH
   * @example
   * const isNumber = (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'expected a number' }] });
   * const schema = { '~standard': { version: 1, vendor: 'own', validate: isNumber } }; // or a Zod, Valibot or ArkType schema
   * const config = new ConfigMap(client, '/config');
   * const poolSize = config.node('poolSize', schema);
   * await poolSize.set(10);
   * await poolSize.delete({ version: 0 });
   * await client.exists('/config/poolSize'); // → null
   */
  async delete(options: SetOptions = {}): Promise<void> {
    checkOptionNames('delete', options, ['version', 'signal']);
    const { version, signal } = options;
    for (;;) {
      try {
        await unlessAbsent(persist(this.#client, () => this.#client.delete(this.path, { version, signal }), signal));
        return;
      } catch (error) {
        // Another client is writing it, or its process ended while it did.
        if (!isOutcome(error, 'NOT_EMPTY') || !(await removeReceipts(this.#client, this.path))) throw error;
      }
    }
  }

  /**
   * Returns the values since the znode was created, newest first, as far back as the ensemble's history goes (see
   * `client.at`). Values that fail the schema are omitted.
   * @throws EnsembleError UNIMPLEMENTED if the servers keep no readable history
   * @example
   * const isNumber = (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'expected a number' }] });
   * const schema = { '~standard': { version: 1, vendor: 'own', validate: isNumber } }; // or a Zod, Valibot or ArkType schema
   * const config = new ConfigMap(client, '/config');
   * const poolSize = config.node('poolSize', schema);
   * for (const size of [10, 20, 30]) await poolSize.set(size);
   * (await poolSize.history({ limit: 2 })).map(({ value, version }) => [value, version]); // → [[30, 2], [20, 1]]
   */
  async history(options: ConfigHistoryOptions = {}): Promise<readonly PastValue<Value>[]> {
    checkOptionNames('history', options, ['limit', 'signal']);
    const { limit = HISTORY_LIMIT, signal } = options;
    const values: PastValue<Value>[] = [];
    let step = await this.#read(signal);
    for (let count = 0; step !== null && count < limit; count++) {
      const { mzxid: zxid, czxid, mtime: time, version } = step.stat;
      const decoded = await decodeValue(this.#schema, step.data);
      if ('value' in decoded) values.push({ value: decoded.value, version, zxid, time });
      step = zxid === czxid ? null : await this.#before(zxid, signal);
    }
    return values;
  }

  #read(signal: AbortSignal | undefined, from: Pick<PastView, 'getData'> = this.#client): Promise<ZnodeData | null> {
    return unlessAbsent(persist(this.#client, () => from.getData(this.path, { signal }), signal));
  }

  async #before(zxid: number, signal: AbortSignal | undefined): Promise<ZnodeData | null> {
    try {
      return await this.#read(signal, this.#client.at(zxid - 1));
    } catch (error) {
      if (isOutcome(error, 'COMPACTED')) return null;
      throw error;
    }
  }
}

type Decoded<Value> = { readonly value: Value } | { readonly problem: string };

/** @throws EnsembleError BAD_ARGUMENTS for a value that the schema refuses */
async function encodeValue<Value>(schema: StandardSchema<unknown, Value>, value: Value, path: string): Promise<string> {
  const result = await schema['~standard'].validate(value);
  if (result.issues === undefined) return JSON.stringify(value) ?? 'null';
  throw new EnsembleError('BAD_ARGUMENTS', path, describeIssues(result.issues));
}

/** Never rejects for invalid bytes: it returns what is wrong with them. */
export async function decodeValue<Value>(
  schema: StandardSchema<unknown, Value>,
  data: Uint8Array | null,
): Promise<Decoded<Value>> {
  let json: unknown;
  try {
    json = JSON.parse(Buffer.from(data ?? []).toString('utf8'));
  } catch (error) {
    return { problem: `it is not JSON: ${messageOf(error)}` };
  }
  const result = await schema['~standard'].validate(json);
  return result.issues === undefined ? { value: result.value } : { problem: describeIssues(result.issues) };
}

function describeIssues(issues: readonly StandardIssue[]): string {
  return issues.map(({ message, path = [] }) => [...path.map(describeStep), message].join(': ')).join('; ');
}

function describeStep(step: PropertyKey | { readonly key: PropertyKey }): string {
  return String(typeof step === 'object' ? step.key : step);
}
