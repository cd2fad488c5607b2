/**
 * The errors that callers can get. Each has a stable `code`, ZooKeeper's number (`zkCode`), whether a retry can help
 * (`retryable`), and whether the write may have happened (`applied`): a lost connection is not a failed write.
 *
 * Errors cross threads as plain objects (`toPlain`, `fromPlain`), because structured clone keeps a message and loses
 * class, code and fields.
 */

import type { InternalCode } from './error-codes.ts';
import { formatZxid } from './zxid.ts';

/**
 * 'no': nothing was written. 'unknown': the write may have happened, as when the connection drops before the response.
 */
export type Applied = 'no' | 'unknown';

interface OutcomeDefinition {
  readonly code: string;
  readonly zkCode: number;
  readonly retryable: boolean;
  readonly applied: Applied;
  readonly text: string;
}

const OUTCOMES = {
  SYSTEM_ERROR: { zkCode: -1, retryable: false, applied: 'unknown', text: 'the server failed' },
  RUNTIME_INCONSISTENCY: { zkCode: -2, retryable: false, applied: 'no', text: 'not tried: an earlier op failed' },
  CONNECTION_LOSS: { zkCode: -4, retryable: true, applied: 'unknown', text: 'the connection was lost' },
  MARSHALLING_ERROR: { zkCode: -5, retryable: false, applied: 'no', text: 'the request does not decode' },
  UNIMPLEMENTED: { zkCode: -6, retryable: false, applied: 'no', text: 'the server does not know this operation' },
  OPERATION_TIMEOUT: { zkCode: -7, retryable: true, applied: 'unknown', text: 'no answer in time' },
  BAD_ARGUMENTS: { zkCode: -8, retryable: false, applied: 'no', text: 'the arguments are not valid' },
  UNKNOWN_SESSION: { zkCode: -12, retryable: false, applied: 'no', text: 'the session is not known' },
  NEW_CONFIG_NO_QUORUM: {
    zkCode: -13,
    retryable: true,
    applied: 'no',
    text: 'no quorum of the new members is up to date',
  },
  RECONFIG_IN_PROGRESS: { zkCode: -14, retryable: true, applied: 'no', text: 'another reconfiguration is in progress' },
  NO_NODE: { zkCode: -101, retryable: false, applied: 'no', text: 'no znode' },
  NO_AUTH: { zkCode: -102, retryable: false, applied: 'no', text: 'the ACL does not permit this' },
  BAD_VERSION: { zkCode: -103, retryable: false, applied: 'no', text: 'the version does not match' },
  NO_CHILDREN_FOR_EPHEMERALS: {
    zkCode: -108,
    retryable: false,
    applied: 'no',
    text: 'an ephemeral znode cannot have children',
  },
  NODE_EXISTS: { zkCode: -110, retryable: false, applied: 'no', text: 'the znode already exists' },
  NOT_EMPTY: { zkCode: -111, retryable: false, applied: 'no', text: 'the znode has children' },
  SESSION_EXPIRED: { zkCode: -112, retryable: false, applied: 'no', text: 'the session has expired' },
  INVALID_ACL: { zkCode: -114, retryable: false, applied: 'no', text: 'the ACL is not valid' },
  AUTH_FAILED: { zkCode: -115, retryable: false, applied: 'no', text: 'the authentication was refused' },
  SESSION_MOVED: { zkCode: -118, retryable: true, applied: 'no', text: 'the session has moved to another server' },
  NOT_READ_ONLY: { zkCode: -119, retryable: true, applied: 'no', text: 'the server accepts no writes at the moment' },
  EPHEMERAL_ON_LOCAL_SESSION: {
    zkCode: -120,
    retryable: false,
    applied: 'no',
    text: 'a local session cannot have ephemerals',
  },
  NO_WATCHER: { zkCode: -121, retryable: false, applied: 'no', text: 'there is no such watch' },
  RECONFIG_DISABLED: { zkCode: -123, retryable: false, applied: 'no', text: 'reconfiguration is switched off' },
  SESSION_CLOSED_REQUIRE_SASL_AUTH: {
    zkCode: -124,
    retryable: false,
    applied: 'no',
    text: 'authentication is required',
  },
  QUOTA_EXCEEDED: { zkCode: -125, retryable: false, applied: 'no', text: 'the quota would be exceeded' },
  THROTTLED_OP: { zkCode: -127, retryable: true, applied: 'no', text: 'too many requests are already waiting' },
  // Threadkeeper only: Apache ZooKeeper never sends it.
  COMPACTED: { zkCode: -1000, retryable: false, applied: 'no', text: 'the history does not go back that far' },
  REPLY_TOO_LARGE: { zkCode: -1001, retryable: false, applied: 'unknown', text: 'the reply is too large' },
} as const satisfies Record<string, Omit<OutcomeDefinition, 'code'>>;

/** The `code` of an error that the client reports. */
export type OutcomeCode = keyof typeof OUTCOMES;

/** All error codes of `EnsembleError`. */
export const OUTCOME_CODES: readonly OutcomeCode[] = Object.keys(OUTCOMES) as OutcomeCode[];

const CODE_BY_NUMBER = new Map<number, OutcomeCode>(OUTCOME_CODES.map((code) => [OUTCOMES[code].zkCode, code]));

/** ZooKeeper's number for an error code. */
export function zkCodeOf(code: OutcomeCode): number {
  return OUTCOMES[code].zkCode;
}

/**
 * An operation failed. `code` says why.
 *
 * @example
 * const error = await client.getData('/none').catch((thrown) => thrown);
 * error instanceof EnsembleError; // → true
 * [error.code, error.zkCode, error.retryable, error.applied]; // → ['NO_NODE', -101, false, 'no']
 */
export class EnsembleError extends Error {
  readonly code: OutcomeCode;
  /** ZooKeeper's error number (`KeeperException.Code`), always negative. */
  readonly zkCode: number;
  /** Whether a retry may succeed. */
  readonly retryable: boolean;
  /** Whether the write may have been applied. Irrelevant for reads. */
  readonly applied: Applied;
  /** The path of the affected znode, or null. */
  readonly path: string | null;
  /** Additional detail, or null. The message includes it. */
  readonly detail: string | null;

  /** @param applied  overrides the code's default */
  constructor(
    code: OutcomeCode,
    path: string | null = null,
    detail: string | null = null,
    applied: Applied = OUTCOMES[code].applied,
  ) {
    const { zkCode, retryable, text } = OUTCOMES[code];
    super(`${text}${path === null ? '' : ` at ${path}`}${detail === null ? '' : `: ${detail}`}`);
    this.name = 'EnsembleError';
    this.code = code;
    this.zkCode = zkCode;
    this.retryable = retryable;
    this.applied = applied;
    this.path = path;
    this.detail = detail;
  }
}

/** Whether an error has one of these codes. */
export function isOutcome(error: unknown, ...codes: readonly OutcomeCode[]): error is EnsembleError {
  return error instanceof EnsembleError && codes.includes(error.code);
}

/** Like `instanceof Error`, but also true across realms: in Jest's sandbox, Node.js's own errors come from another one. */
export function isError(value: unknown): value is Error {
  // `Error.isError` alone misses a proxy, and the errors of libraries that only inherit from `Error.prototype`.
  return value instanceof Error || Error.isError(value);
}

/** Shared with other copies of this package. */
const CODE = Symbol.for('threadkeeper.errorCode');

export function withCode<Thrown extends Error>(code: InternalCode | undefined, error: Thrown): Thrown {
  if (code !== undefined) Reflect.defineProperty(error, CODE, { value: code });
  return error;
}

export function internalCodeOf(error: Error): InternalCode | undefined {
  return Reflect.get(error, CODE);
}

export function unknownTopic(message: string): RangeError {
  return withCode('UNKNOWN_TOPIC', new RangeError(message));
}

/** Whether a thrown value is an error with this `code`, such as `ENOENT`. */
export function hasCode(error: unknown, code: string): boolean {
  return isError(error) && (('code' in error && error.code === code) || internalCodeOf(error) === code);
}

/** Whether a call to the operating system has failed. */
export function isSystemError(error: unknown): error is Error & { readonly syscall: unknown } {
  return isError(error) && 'syscall' in error;
}

export function asError(thrown: unknown): Error {
  return isError(thrown) ? thrown : new Error(String(thrown));
}

/** How many errors of an AggregateError make its message. */
const JOINED_ERRORS_MAX = 4;

/**
 * The message of any thrown value, even if it is not an Error. An AggregateError without a message gets those of its errors:
 * Node.js throws one if it cannot connect to a host with several addresses, such as `localhost`.
 */
export function messageOf(error: unknown): string {
  if (!isError(error)) return String(error);
  if (error.message !== '' || !('errors' in error) || !Array.isArray(error.errors)) return error.message;
  const messages = error.errors.slice(0, JOINED_ERRORS_MAX).map((one) => (isError(one) ? one.message : String(one)));
  return [...new Set(messages)].join(', ');
}

/** The connection was lost, and the same call may succeed on the next one. */
export function isPassingLoss(error: unknown): boolean {
  return isOutcome(error, 'CONNECTION_LOSS') && error.retryable;
}

/** The requested point in time is older than the history that the replica keeps in memory or on disk. */
export class CompactedError extends EnsembleError {
  /** The oldest zxid that the replica could have served. Later ones remain available for a while. */
  readonly oldestZxid: number;
  /** Its time on the leader's clock, in milliseconds since 1970. Null if unknown. */
  readonly oldestTime: number | null;

  constructor(path: string | null, { since, oldestZxid, oldestTime = null }: CompactedAt) {
    const oldest = `the oldest available is ${formatZxid(oldestZxid)}`;
    const followed = `since ${formatZxid(since ?? 0)}, ${oldest}: read the current state, and continue from there`;
    super('COMPACTED', path, since === undefined ? oldest : followed);
    this.name = 'CompactedError';
    this.oldestZxid = oldestZxid;
    this.oldestTime = oldestTime;
  }
}

export interface CompactedAt {
  /** Where the requested commits begin. Absent if the request was for a state. */
  readonly since?: number;
  readonly oldestZxid: number;
  readonly oldestTime?: number | null;
}

/** The error for a number that a server sent. Unknown numbers become SYSTEM_ERROR, with the number in the message. */
export function errorFromZkCode(zkCode: number, path: string | null, detail: string | null = null): EnsembleError {
  const code = CODE_BY_NUMBER.get(zkCode);
  return code === undefined
    ? new EnsembleError('SYSTEM_ERROR', path, `the server answered with error ${zkCode}`)
    : new EnsembleError(code, path, detail);
}

/**
 * The configuration is invalid. `problems` lists everything that is wrong.
 *
 * @example
 * try {
 *   connect('localhost:0');
 * } catch (error) {
 *   error.problems.map(({ origin, key }) => `${origin}: ${key}`); // → ['connect string: servers']
 * }
 */
export class ConfigError extends Error {
  readonly problems: readonly ConfigProblem[];

  constructor(problems: readonly ConfigProblem[]) {
    super(problems.map(formatProblem).join('\n'));
    this.name = 'ConfigError';
    this.problems = problems;
  }
}

export interface ConfigProblem {
  /** The file, environment variable or flag that set the value. */
  readonly origin: string;
  /** The dotted path of the key, such as `ensemble.replicas`. */
  readonly key: string;
  readonly expected: string;
  readonly found: string | null;
}

function formatProblem({ origin, key, expected, found }: ConfigProblem): string {
  return `${origin}: ${key}: expected ${expected}${found === null ? '' : `, found ${found}`}`;
}

/** A plugin failed. The error names the plugin and the hook. */
export class PluginError extends Error {
  readonly plugin: string;
  readonly hook: string;

  constructor(plugin: string, hook: string, cause: unknown) {
    super(prefixOf({ plugin, hook }) + messageOf(cause), { cause });
    this.name = 'PluginError';
    this.plugin = plugin;
    this.hook = hook;
  }
}

/** What the plugin itself has said. A dead letter stores only the whole message of its `PluginError`. */
export function pluginMessageOf(cause: Pick<PluginError, 'plugin' | 'hook' | 'message'>): string {
  return cause.message.replace(prefixOf(cause), '');
}

function prefixOf({ plugin, hook }: Pick<PluginError, 'plugin' | 'hook'>): string {
  return `plugin ${plugin} failed in ${hook}: `;
}
