/** The arguments of a handle's methods, and their checks. A mistake is refused before anything is stored. */

import { isEnd } from '../../core/events/entries/run-listing.ts';
import { faultInOptions } from './options.ts';
import { promiseIn } from './plain-json.ts';
import { PHASES, type RunPhase } from './run-state.ts';

const STATUSES: readonly unknown[] = ['running', 'held', 'done', 'failed', 'cancelled'];
const START_OPTIONS = ['key', 'delayMs', 'priority', 'id'];
const JOB_START_OPTIONS = [...START_OPTIONS, 'attempts', 'ifOpen'];
const ID_CHARS_MAX = 500;
/** What a worker can store for a run. The start's event needs some of the room. */
const START_MAX = { keyChars: 65_536, dataBytes: 4_499_000 };

/** The options of `start`. */
export interface StartOptions {
  /** Default: a digest of `id`, or without one a new key, which sorts by time. */
  readonly key?: string | undefined;
  /** An idempotency key, of up to 500 characters. Another start with the same `key` and `id` changes nothing. Default: a new id. */
  readonly id?: string | undefined;
  /** The run begins so long after its start was stored. */
  readonly delayMs?: number | undefined;
  /** From 1 (first) to 5. Default 3. */
  readonly priority?: number | undefined;
  /** For a job: replaces `retry.attempts`. */
  readonly attempts?: number | undefined;
  /** For a job: what this start does if the key's job is waiting, delayed or running. Default: the definition's `ifOpen`. */
  readonly ifOpen?: 'update' | 'reschedule' | 'ignore' | undefined;
}

/** The options of `send`. `Data` is what the workflow starts with. */
export interface SendOptions<Data = unknown> {
  /** An idempotency key, of up to 500 characters. Another event with the same key, type and `id` changes nothing. Default: a new id. */
  readonly id?: string | undefined;
  /** If the key has no open run, the event starts one with this data and these options, and that run gets it. */
  readonly start?: (Pick<StartOptions, 'delayMs' | 'priority'> & { readonly data: Data }) | undefined;
}

/** Selects runs. The status `running` includes those that are waiting, delayed or suspended. */
export interface RunSelection {
  /** `cancel`, `retry` and `remove` refuse `prefix: undefined`, which would select every key. */
  readonly prefix?: string | undefined;
  readonly status?: 'running' | 'held' | 'done' | 'failed' | 'cancelled' | undefined;
  readonly phase?: RunPhase | undefined;
}

/** The argument of `list`. */
export interface ListOptions extends RunSelection {
  /** Continues after this key: the last one of the previous page. */
  readonly after?: string | undefined;
  /** Lists in descending order of keys. Starts without a `key` or an `id` then come newest first. Default false. */
  readonly reverse?: boolean | undefined;
}

/** The options of `stream` and `streamResponse`. */
export interface RunStreamOptions {
  /** Adds the chunks `held` and `resumed`. Default false. */
  readonly holds?: boolean | undefined;
}

/** The options of `cancel`. */
export interface CancelOptions {
  /** Spares the runs that are in a step. Default false. */
  readonly keepRunning?: boolean | undefined;
  /** With false, the run and its children end without further undos, also if they are being undone. Default true. */
  readonly undo?: boolean | undefined;
}

/** The options of `retry`. */
export interface RetryRunOptions {
  /** Repairs a deploy that forgot to raise it. An open run gets it if its steps fit, and in a selection only if they don't fit its own. */
  readonly version?: number | undefined;
}

export function check(method: string, options: unknown, known: readonly string[]): void {
  const fault = faultInOptions(options, known);
  if (fault !== null) throw new TypeError(`${method} ${fault}`);
}

/**
 * Checks a cancel's option `undo`, which is a boolean, and then removes it. `check` knows `undo` only as a step's function, and would
 * refuse it.
 */
export function withoutUndo<Options extends CancelOptions>(options: Options): Options {
  if (options?.undo === undefined) return options;
  if (typeof options.undo !== 'boolean') throw new TypeError('cancel needs true or false for undo');
  return { ...options, undo: undefined };
}

/** A misspelled filter would select everything. */
function checkSelection(method: string, which: RunSelection, more: readonly string[]): void {
  if (typeof which !== 'object' || which === null || Array.isArray(which))
    throw new TypeError(`${method} needs ${method === 'list' ? '' : 'a key, or '}{ prefix, status, phase }`);
  check(method, which, ['prefix', 'status', 'phase', ...more]);
  if (which.phase !== undefined && !PHASES.includes(which.phase))
    throw new RangeError(`${method} has no phase ${which.phase}: use ${PHASES.join(', ')}`);
  if (which.status !== undefined && !STATUSES.includes(which.status))
    throw new RangeError(
      `${method} has no status ${which.status}: use ${STATUSES.join(', ')}. For runs that are waiting or delayed, use phase`,
    );
}

export function checkListOptions(options: ListOptions): void {
  checkSelection('list', options, ['after', 'reverse']);
  const { prefix = '', after, reverse = false } = options;
  if (typeof prefix !== 'string' || typeof (after ?? '') !== 'string')
    throw new TypeError('prefix and after are strings');
  if (typeof reverse !== 'boolean') throw new TypeError('list needs true or false for reverse');
}

/** A command's prefix often comes from a variable, such as a tenant's id. If that is missing, the command must not hit all tenants. */
export function checkCommand(method: 'cancel' | 'retry' | 'remove', which: RunSelection): void {
  checkSelection(method, which, method === 'cancel' ? ['keepRunning', 'undo'] : []);
  if ('prefix' in which && typeof which.prefix !== 'string')
    throw new TypeError(
      `${method} needs a string as its prefix, found ${which.prefix}: to ${method} the runs of all keys, leave it out`,
    );
}

export function checkStartOptions(options: StartOptions, isJob: boolean | undefined): void {
  check('start', options, isJob ? JOB_START_OPTIONS : START_OPTIONS);
  const { key, priority, ifOpen } = options;
  if (priority !== undefined && ![1, 2, 3, 4, 5].includes(priority))
    throw new RangeError(`start needs a priority from 1 (first) to 5, found ${priority}`);
  if (ifOpen !== undefined && !['update', 'reschedule', 'ignore'].includes(ifOpen))
    throw new RangeError(`start needs update, reschedule or ignore for ifOpen, found ${JSON.stringify(ifOpen)}`);
  if (key === undefined) return;
  checkKey(key);
  if (key.length > START_MAX.keyChars)
    throw new RangeError(`start needs a key of up to ${START_MAX.keyChars} characters, found ${key.length}`);
}

/** @returns the id as a topic stores it. UTF-8 replaces half of a surrogate pair */
export function checkedId(method: string, id: unknown): string | undefined {
  if (id === undefined) return undefined;
  if (typeof id !== 'string' || id === '')
    throw new TypeError(`${method} needs a string as its id, found ${id === '' ? 'an empty one' : String(id)}`);
  if (id.length > ID_CHARS_MAX)
    throw new RangeError(`${method} needs an id of up to ${ID_CHARS_MAX} characters, found ${id.length}`);
  return Buffer.from(id).toString();
}

export function checkStartSize(json: string | undefined): void {
  // A character takes at most three bytes, so most data needs no count.
  if (json === undefined || 3 * json.length <= START_MAX.dataBytes) return;
  const bytes = Buffer.byteLength(json);
  if (bytes > START_MAX.dataBytes)
    throw new RangeError(
      `start needs data of up to ${START_MAX.dataBytes} bytes as JSON, found ${bytes}: store it elsewhere, and pass its address`,
    );
}

export function refusePromise(method: string, data: unknown): void {
  const path = promiseIn(data, 'data');
  if (path !== null)
    throw new TypeError(`${method} has a promise as ${path}, and cannot store its value: await it first`);
}

export function jsonOf(data: unknown): string | undefined {
  try {
    return JSON.stringify(data);
  } catch {
    // `publish` says what is wrong with it, unless the schema of `input` turns it into JSON.
    return undefined;
  }
}

export function checkKey(key: string): void {
  if (typeof key !== 'string' || key === '')
    throw new TypeError(`expected a run's key as a string, found ${JSON.stringify(key)}`);
}

export function checkRemoval(which: RunSelection): void {
  checkCommand('remove', which);
  const open = [which.status, which.phase].find((one) => one && !isEnd(one));
  if (open !== undefined)
    throw new RangeError(`remove deletes only ended runs, and not those that are ${open}: cancel them first`);
}
