/**
 * Typed znodes: one definition gives the compiler the type of a znode's value, and checks that value at run time.
 *
 * Like a topic, a znode stores the schema's input, as JSON. Each reader validates it again and gets the schema's output. The default
 * takes the same path, so no reader shares an object with another.
 */

import type { Observable } from 'rxjs';
import { jsonChangeIn } from '../events/envelope/json-change.ts';
import { messageOf } from '../kit/errors.ts';
import { parseJson } from '../kit/json-text.ts';
import { checkOptionNames } from '../kit/option-names.ts';
import { validatePath } from '../kit/path.ts';
import { propertiesOf } from '../kit/properties.ts';
import { decodeText } from '../kit/saved-text.ts';
import type { StandardSchema } from '../kit/standard-schema.ts';
import { type Accepted, andThen, faultsOf, isSchema, type Maybe } from './topic-definition.ts';
import type { WatchedZnode } from './tree-access.ts';

/** A znode's path, schema and default, as `defineZnode` returns them. */
export interface ZnodeDefinition<Input = unknown, Value = Input> {
  readonly path: string;
  readonly schema: StandardSchema<Input, Value>;
  /** The default as JSON. Null without a default. */
  readonly defaultJson: string | null;
}

/** Reads live configuration, on any thread. A handler's `create` gets both functions. Tasks, jobs and steps get `get`. */
export interface ZnodeReader {
  /**
   * Resolves with the current value, which reflects every `set` that has resolved. For an invalid value, it resolves with the last
   * good one, or the default. With a path, it resolves with the znode's string, or null if the znode is missing.
   */
  readonly get: {
    <Value>(znode: ZnodeDefinition<unknown, Value>): Promise<Value>;
    (path: string): Promise<string | null>;
  };
  /**
   * Emits the current value, then its changes, and skips invalid values. No event is handled until every subscription that you
   * start in `create` has its first value. A subscriber that throws is logged, and gets the later values.
   */
  readonly watch: {
    <Value>(znode: ZnodeDefinition<unknown, Value>): Observable<Value>;
    (path: string): Observable<WatchedZnode>;
  };
}

/** A znode's data that a reader's schema refuses. */
export interface InvalidZnode {
  readonly path: string;
  readonly problem: string;
}

/** @internal What `ZnodeReader` needs from the runtime beside `watch`. */
export interface ZnodeSource {
  /** Reflects every write that was committed before the call. */
  read(path: string): Promise<WatchedZnode>;
  /** Logs the invalid value, and shows it in `status` for as long as the znode has this version. */
  report(invalid: InvalidZnode & { readonly version: number }): Promise<void>;
}

/**
 * Defines a typed znode from a path and a Standard Schema (Zod, Valibot, ArkType and others). Its value is stored as JSON. While
 * the znode is missing or empty, readers get the default, or `undefined` without one.
 *
 *     export const discount = defineZnode('/flags/discount', z.number(), { default: 0 });
 *
 * While its value is invalid, readers get the last good one. For that, writers keep up to five earlier values under
 * `/threadkeeper/last-good`, until the znode is deleted. A plain ZooKeeper client keeps none.
 *
 * @throws RangeError for an invalid path; TypeError for a default that the schema refuses
 */
export function defineZnode<Input, Output>(
  path: string,
  schema: StandardSchema<Input, Output>,
  options: { readonly default: NoInfer<Accepted<Input, Output>> },
): ZnodeDefinition<Accepted<Input, Output>, Output>;
export function defineZnode<Input, Output>(
  path: string,
  schema: StandardSchema<Input, Output>,
): ZnodeDefinition<Accepted<Input, Output>, Output | undefined>;
export function defineZnode(
  path: string,
  schema: StandardSchema,
  options: { readonly default?: unknown } = {},
): ZnodeDefinition {
  checkOptionNames('defineZnode', options, ['default']);
  checkPath(path);
  if (!isSchema(schema))
    throw new TypeError(`znode ${path}: expected a Standard Schema, such as one of Zod, Valibot or ArkType`);
  const defaultJson = options.default === undefined ? null : jsonOf(options.default, `the default of znode ${path}`);
  const znode = Object.freeze({ path, schema, defaultJson });
  const checking = defaultOf(znode);
  // An asynchronous schema refuses the default when a reader needs it.
  if (checking instanceof Promise) checking.catch(() => {});
  return znode;
}

/** @throws RangeError */
export function checkPath(path: string): string {
  const problem = typeof path === 'string' ? validatePath(path) : 'expected a string';
  if (problem !== null) throw new RangeError(`invalid znode path ${JSON.stringify(path)}: ${problem}`);
  return path;
}

/** @throws TypeError if it is neither a path nor a definition; RangeError for an invalid path */
export function pathOf(znode: string | ZnodeDefinition): string {
  if (typeof znode === 'string') return checkPath(znode);
  const { path, schema } = propertiesOf(znode);
  if (typeof path === 'string' && isSchema(schema)) return path;
  throw new TypeError(`expected a path, or what defineZnode returns, found ${String(znode)}`);
}

export interface ValidValue<Value> {
  /** The JSON. Empty for the default. */
  readonly text: string;
  readonly value: Value;
}

type Decoded<Value> = ValidValue<Value> | { readonly problem: string };

/** Reads a znode's data, without the byte order mark and the white space that an editor or `echo` may have added. */
export async function decodeData<Value>(
  znode: ZnodeDefinition<unknown, Value>,
  data: Uint8Array | null,
): Promise<Decoded<Value>> {
  let text: string;
  try {
    text = data === null ? '' : decodeText(data).trim();
  } catch (error) {
    return { problem: messageOf(error) };
  }
  return text === '' ? { text, value: await defaultOf(znode) } : await validate(znode.schema, text);
}

/** @throws TypeError if the schema refuses the default */
export function defaultOf<Value>({ path, schema, defaultJson }: ZnodeDefinition<unknown, Value>): Maybe<Value> {
  // Without a default, `defineZnode` has added `undefined` to the type.
  if (defaultJson === null) return undefined as Value;
  return andThen(validate(schema, defaultJson), (decoded) => valueIn(decoded, `the default of znode ${path}`));
}

/** Validates what readers will get, which is the value after a trip through JSON. @throws TypeError */
export async function encodeValue<Value>(
  { path, schema }: ZnodeDefinition<unknown, Value>,
  input: unknown,
): Promise<ValidValue<Value>> {
  const subject = `the value for znode ${path}`;
  const text = jsonOf(input, subject);
  return { text, value: valueIn(await validate(schema, text), subject) };
}

/** @throws TypeError if JSON would lose a part of the value */
export function jsonOf(value: unknown, subject: string): string {
  const change = jsonChangeIn(value, 'value');
  const text: string | undefined = change?.isLoss === true ? undefined : JSON.stringify(value);
  if (text === undefined) throw new TypeError(`${subject} is not JSON: ${change?.text ?? `it is ${typeof value}`}`);
  return text;
}

function valueIn<Value>(decoded: Decoded<Value>, subject: string): Value {
  if ('problem' in decoded) throw new TypeError(`${subject} is invalid: ${decoded.problem}`);
  return decoded.value;
}

/** A schema that throws has refused the value. */
function validate<Value>(schema: StandardSchema<unknown, Value>, text: string): Maybe<Decoded<Value>> {
  let json: unknown;
  try {
    json = parseJson(text);
  } catch (error) {
    return { problem: `it is not JSON: ${messageOf(error)}` };
  }
  const refused = (error: unknown): Decoded<Value> => ({ problem: messageOf(error) });
  try {
    const decoded = andThen(schema['~standard'].validate(json), (checked): Decoded<Value> => {
      if (checked.issues === undefined) return { text, value: checked.value };
      return { problem: faultsOf('value', checked.issues).join('; ') };
    });
    return decoded instanceof Promise ? decoded.catch(refused) : decoded;
  } catch (error) {
    return refused(error);
  }
}
