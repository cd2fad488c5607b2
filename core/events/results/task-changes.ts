/** Checks the `tasks` of a handler's result, and what `runTask` returns or throws. Turns them into plain data. */

import { stringifyData } from '../../kit/deep-data.ts';
import { isError, messageOf } from '../../kit/errors.ts';
import {
  derived,
  type Field,
  flag,
  number,
  object,
  oneOf,
  optional,
  textLike,
  unknownKey,
  written,
} from '../../kit/fields.ts';
import { faultInJson } from '../../kit/lossless-json.ts';
import { propertiesOf } from '../../kit/properties.ts';
import type { StandardIssue } from '../../kit/standard-schema.ts';
import type { RunTaskSetting } from '../entries/run-kind.ts';
import { hasFields } from '../envelope/envelope.ts';
import { importedLineage, ORDER_DIGITS } from '../tasks/lineage.ts';
import { endText, type NewTask, type PlainError, TASK_VALUE_MAX, type TaskChange } from '../tasks/task-record.ts';
import { failureOf, RETRY_SETTINGS, RefusedError } from './failure.ts';

const TASKS_MAX = 1000;
const NAME_MAX = 1024;
/** Small enough that a task's first note is never split. */
const DATA_MAX = 200 * 1024;
const CAUSES_MAX = 5;
const ERROR_TEXT_MAX = 4000;

const NAMES = ['data', 'timeoutMs', 'retry', 'limiter', 'eager', 'request'];
const NAMES_OF_RUNS = ['resumes', 'sentBefore'];
const OPTIONS = written({
  limiter: derived(textLike({ expected: 'the name of a limiter', pattern: /^[\w.-]+$/ })),
  timeoutMs: number({ min: 1, max: 86_400_000, otherwise: 1 }),
  retry: written({
    ...RETRY_SETTINGS,
    attempts: number({ min: 1, whole: true, otherwise: 1 }),
    unavailableMs: number({ min: 0, whole: true, otherwise: 0 }),
  }),
});
const REQUEST_OPTIONS = written({ timeoutMs: number({ min: 1, max: 3650 * 86_400_000, otherwise: 1 }) });
const SENT_REQUEST = object({
  caller: textLike({ expected: "a pipeline's name", pattern: /^.{1,256}$/ }),
  pipeline: textLike({ expected: "a pipeline's name", pattern: /^.{1,256}$/ }),
  topic: textLike({ expected: "a topic's name", pattern: /^.{1,256}$/ }),
  key: optional(textLike({ expected: 'a key', pattern: /^.{0,4096}$/s })),
  sentMs: number({ min: 0, whole: true, otherwise: 0 }),
});
const ORDER = optional(textLike({ expected: "a task's order", pattern: new RegExp(`^[0-9a-z]{${ORDER_DIGITS}}$`) }));
const PROGRESS = object({
  id: textLike({ expected: "a task's id", pattern: /^[\w-]{1,128}$/ }),
  attempt: number({ min: 1, whole: true, otherwise: 1 }),
  dueMs: number({ min: 0, max: 253_402_300_799_999, whole: true, otherwise: 0 }),
  isAborted: flag(false),
  isUncertain: flag(false),
  end: optional(oneOf(['done', 'failed', 'cancelled'])),
});

/** It checks the `request` of a setting. */
type Identify = (name: string, request: unknown) => Pick<NewTask, 'id' | 'lineage' | 'order' | 'unsent'>;

/** @param from  only `setState` takes the settings of an export @throws RefusedError that names the task */
export function taskChangesOf(
  settings: unknown,
  from: 'handler' | 'setState',
  identify: Identify,
): readonly TaskChange[] {
  if (!hasFields(settings)) throw new RefusedError('tasks: expected an object with a setting or null for each name');
  const named = Object.keys(settings).filter((name) => settings[name] !== undefined);
  if (named.length > TASKS_MAX)
    throw new RefusedError(
      `tasks: one result names ${named.length}, more than ${TASKS_MAX}: start the rest from onTask`,
    );
  return named.map((name) => {
    const setting = settings[name];
    if (name.length > NAME_MAX)
      throw new RefusedError(`tasks: a name has ${name.length} characters, more than ${NAME_MAX}`);
    const at = `tasks.${name}`;
    if (setting === null) return { name, task: null };
    if (!hasFields(setting)) throw new RefusedError(`${at}: expected { ${NAMES.join(', ')} }, {} or null`);
    if (typeof setting.redrive === 'boolean' && Object.keys(setting).length === 1)
      return { name, task: null, redrives: setting.redrive };
    const ofRun: RunTaskSetting = setting;
    if (ofRun.endBackoff === true && from === 'handler') return { name, task: null, endsBackoff: true };
    if (ofRun.discard === true && from === 'handler') return { name, task: null, discards: true };
    checkNames(at, setting, from);
    const { progress, resumes, request, eager } = setting;
    const parsed = parseSetting(at, setting);
    if (progress === undefined) {
      const task = { ...parsed, ...identify(name, request) };
      if (resumes === true) return { name, task, resumes };
      return eager === true ? { name, task, isEager: true } : { name, task };
    }
    const sent = request !== undefined && { request: read(SENT_REQUEST, request, `${at}.request`) };
    const { origin, ...reached } = propertiesOf(progress);
    const task = { ...parsed, ...sent, ...identify(name, undefined), ...parseOrigin(`${at}.progress.origin`, origin) };
    return { name, task, imported: parseProgress(`${at}.progress`, reached) };
  });
}

function checkNames(at: string, setting: Readonly<Record<string, unknown>>, from: 'handler' | 'setState'): void {
  for (const name of Object.keys(setting)) {
    const isKnown =
      NAMES.includes(name) || NAMES_OF_RUNS.includes(name) || (name === 'progress' && from === 'setState');
    if (!isKnown && setting[name] !== undefined) throw new RefusedError(`${at}.${name}: ${unknownKey(name, NAMES)}`);
  }
}

function parseSetting(
  at: string,
  setting: Readonly<Record<string, unknown>>,
): Pick<NewTask, 'data' | 'timeoutMs' | 'retry' | 'limiter'> {
  const { data, timeoutMs, retry = {}, limiter, eager = false, request } = setting;
  if (typeof eager !== 'boolean') throw new RefusedError(`${at}.eager: expected true or false`);
  if (request !== undefined && eager) throw new RefusedError(`${at}.eager: a request is sent with its commit`);
  if (request !== undefined && setting.retry !== undefined)
    throw new RefusedError(`${at}.retry: a request is sent once, and the pipeline that replies retries its event`);
  if (request !== undefined && limiter !== undefined)
    throw new RefusedError(`${at}.limiter: a request is not limited: give the limiter to the handler that replies`);
  const options =
    request === undefined ? readOptions({ timeoutMs, retry, limiter }, at) : read(REQUEST_OPTIONS, { timeoutMs }, at);
  return { data: taskValueText(data, `${at}.data`, DATA_MAX), ...options };
}

type GivenOptions = Readonly<Record<'timeoutMs' | 'retry' | 'limiter', unknown>>;
type TaskOptions = Pick<NewTask, 'timeoutMs' | 'retry' | 'limiter'>;

/** The jobs of a burst all have the same options, so we check them once. */
let lastOptions: { readonly given: GivenOptions; readonly checked: TaskOptions } | null = null;

function readOptions(given: GivenOptions, at: string): TaskOptions {
  if (lastOptions !== null && areSame(given, lastOptions.given)) return lastOptions.checked;
  const checked = read(OPTIONS, given, at);
  // The handler may change its object later.
  lastOptions = { given: { ...given, retry: { ...propertiesOf(given.retry) } }, checked };
  return checked;
}

function areSame({ timeoutMs, limiter, retry }: GivenOptions, other: GivenOptions): boolean {
  if (timeoutMs !== other.timeoutMs || limiter !== other.limiter) return false;
  if (!hasFields(retry) || !hasFields(other.retry)) return false;
  for (const name in retry) if (retry[name] !== other.retry[name]) return false;
  for (const name in other.retry) if (retry[name] !== other.retry[name]) return false;
  return true;
}

/** Null for an earlier export, which has none. */
function parseOrigin(at: string, origin: unknown): Pick<NewTask, 'lineage' | 'order'> | null {
  const given = propertiesOf(origin);
  const order = read(ORDER, given.order, `${at}.order`);
  if (order === null) return null;
  return { order, lineage: importedLineage(given, read(ORDER, given.taskorder, `${at}.taskorder`) ?? order) };
}

function parseProgress(at: string, progress: unknown): NonNullable<TaskChange['imported']> {
  const { value, chunks = [], ...given } = propertiesOf(progress);
  const { end: type, ...fields } = read(PROGRESS, given, at);
  const text = taskValueText(value, `${at}.value`);
  if (!Array.isArray(chunks)) throw new RefusedError(`${at}.chunks: expected a list`);
  const lines = JSON.parse(taskValueText(chunks, `${at}.chunks`))
    .map((chunk: unknown) => stringifyData(chunk))
    .join('\n');
  if (type === null) return { ...fields, hasEnded: false, value: text, lines };
  const end = type === 'done' ? { type, result: text } : { type, error: plainErrorOf(value) };
  return { ...fields, hasEnded: true, value: endText(end) };
}

function read<Value>(field: Field<Value>, given: unknown, at: string): Value {
  const issues: StandardIssue[] = [];
  const value = field.read(given, [at], issues);
  if (value !== undefined && issues.length === 0) return value;
  throw new RefusedError(issues.map(({ path = [], message }) => `${path.join('.')}: ${message}`).join('; '));
}

/** @returns JSON, or '' for undefined @throws RefusedError if it is too large, or JSON cannot express it */
export function taskValueText(value: unknown, what: string, max = TASK_VALUE_MAX): string {
  let text: string | undefined;
  try {
    const fault = faultInJson(value);
    if (fault !== null) throw new TypeError(fault);
    text = JSON.stringify(value);
  } catch (error) {
    throw new RefusedError(`${what} is not JSON (${plainErrorOf(error).message})`);
  }
  if ((text?.length ?? 0) <= max) return text ?? '';
  throw new RefusedError(`${what} takes ${text.length} characters as JSON, more than ${max}`);
}

export function plainErrorOf(thrown: unknown, causesLeft = CAUSES_MAX): PlainError {
  try {
    return readError(thrown, causesLeft);
  } catch {
    // A getter has thrown.
    return { name: 'Error', message: failureOf(thrown).message.slice(0, ERROR_TEXT_MAX) };
  }
}

function readError(thrown: unknown, causesLeft: number): PlainError {
  const { name, stack, code, status, cause, errors } = propertiesOf(thrown);
  const message = isError(thrown) ? messageOf(thrown) : propertiesOf(thrown).message;
  const cut = (text: unknown): string => String(text).slice(0, ERROR_TEXT_MAX);
  const next: unknown = cause ?? (Array.isArray(errors) ? errors[0] : undefined);
  return {
    name: typeof name === 'string' ? cut(name) : 'Error',
    message: cut(typeof message === 'string' ? message : failureOf(thrown).message),
    ...(typeof code === 'string' ? { code: cut(code) } : typeof code === 'number' && { code }),
    ...(typeof status === 'number' && Number.isFinite(status) && { status }),
    ...(typeof stack === 'string' && { stack: cut(stack) }),
    ...(next !== undefined && causesLeft > 0 && { cause: plainErrorOf(next, causesLeft - 1) }),
  };
}

export function errorFrom({ message, cause, ...fields }: PlainError): Error {
  const error = new Error(message, cause && { cause: errorFrom(cause) });
  return Object.assign(error, { stack: `${fields.name}: ${message}` }, fields);
}
