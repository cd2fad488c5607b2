/** Errors as a run stores them, and as it throws them again. */

import { isError, messageOf as messageOfError, NonRetryableError, RequestError } from '../../core/hooks/index.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import type { ErrorRecord, StepRecord } from './run-state.ts';

const ERROR_MAX = 500;
const STACK_MAX = 2000;
const CAUSES_MAX = 5;
const USAGE_CODE = 'invalid-use';
/** As a task has it. */
export const RESULT_CODE = 'invalid-result';
export const NO_REPLY_CODE = 'no-room-for-reply';

/** A workflow or a job is used wrongly, so a retry cannot help. */
export class UsageError extends NonRetryableError {
  readonly code: string = USAGE_CODE;
}

/** A job or a step has done its work, but its result cannot be stored. */
export class ResultError extends UsageError {
  override readonly code = RESULT_CODE;
}

/** Whether the code is that of a `UsageError`. */
export function isUsageCode(code: unknown): boolean {
  return code === USAGE_CODE || code === RESULT_CODE;
}

/** Whether a retry would repeat work that has succeeded. A workflow has the failure of its job as the cause. */
export function hasLostResult({ code, cause }: { readonly code?: unknown; readonly cause?: unknown }): boolean {
  return code === RESULT_CODE || propertiesOf(cause).code === RESULT_CODE;
}

/** Whether your code has said that this error is final. */
export function isFinal(error: unknown): boolean {
  // Clients set `retryable: false` also for an expired session or token. The name covers another copy of the class.
  const isOfClass = error instanceof NonRetryableError || propertiesOf(error).name === 'NonRetryableError';
  return isOfClass && !(error instanceof UsageError) && propertiesOf(error).isFromRuntime !== true;
}

/**
 * The error for a caller that gets no reply, although the run has not failed. A parent workflow recognizes it by its cause, and is
 * then held instead of undone.
 */
export function noReplyError(message: string): RequestError {
  return Object.assign(new RequestError('failed', message), {
    cause: errorOf({ name: 'Error', message, code: NO_REPLY_CODE }),
  });
}

/** An error in the record of a step or a job. */
export interface StoredFailure extends Pick<StepRecord, 'error' | 'code' | 'cause' | 'stack'> {
  /** Absent for a plain Error. */
  thrown?: Pick<ErrorRecord, 'name' | 'status'> | undefined;
}

export function failureOf(error: unknown): StoredFailure {
  const { name, status, code, cause } = recordOf(error);
  const thrown = name === 'Error' && status === undefined ? undefined : { name, status };
  return { error: messageOf(error), code, cause, stack: stackOf(error), thrown };
}

/** The reverse of `failureOf`. */
export function recordIn({ error = 'failed', code, cause, thrown }: StoredFailure): ErrorRecord {
  const prefix = `${thrown?.name}: `;
  const message = thrown !== undefined && error.startsWith(prefix) ? error.slice(prefix.length) : error;
  return { name: 'Error', ...thrown, message, code, cause };
}

export function stackOf(error: unknown): string | undefined {
  const { stack } = propertiesOf(error);
  return typeof stack === 'string' && stack.includes('\n') ? stack.slice(0, STACK_MAX) : undefined;
}

export function recordOf(error: unknown, causesLeft = CAUSES_MAX): ErrorRecord {
  const { name = 'Error', code, status, errors } = propertiesOf(error);
  const { cause = Array.isArray(errors) ? errors.find(isError) : undefined } = propertiesOf(error);
  return {
    name: String(name),
    message: messageOf(ownMessageOf(error) ?? error),
    code: typeof code === 'string' || typeof code === 'number' ? code : undefined,
    ...(typeof status === 'number' && Number.isFinite(status) && { status }),
    cause: cause === undefined || causesLeft === 0 ? undefined : recordOf(cause, causesLeft - 1),
  };
}

export function errorOf({ name, message, code, status, cause }: ErrorRecord, stack = `${name}: ${message}`): Error {
  const error = new Error(message, cause && { cause: errorOf(cause) });
  return Object.assign(error, { name, stack }, code !== undefined && { code }, status !== undefined && { status });
}

export { propertiesOf };

/** A message that is short enough to store. */
export function messageOf(error: unknown): string {
  let text = wholeMessageOf(error);
  for (let length = ERROR_MAX; JSON.stringify(text).length > ERROR_MAX + 50; length >>= 1)
    text = `${text.slice(0, length)}…`;
  return text;
}

function ownMessageOf(error: unknown): unknown {
  return isError(error) ? messageOfError(error) : propertiesOf(error).message;
}

function wholeMessageOf(error: unknown): string {
  const { name } = propertiesOf(error);
  const message = ownMessageOf(error);
  if (typeof message !== 'string') return contentOf(error);
  const isPlain = typeof name !== 'string' || ['Error', 'NonRetryableError', 'StepError'].includes(name);
  return isPlain ? message : `${name}: ${message}`;
}

/** For a task's error whose record holds only a text. "fetch failed" alone does not say what to repair. */
export function messageWithCauses(error: unknown): string {
  const { code, cause } = propertiesOf(error);
  const text = messageOf(error);
  const own =
    code === undefined || text.toLowerCase().includes(String(code).toLowerCase()) ? text : `${text} (code ${code})`;
  return messageOf(cause === undefined ? own : `${own}, caused by ${messageWithCauses(cause)}`);
}

function contentOf(thrown: unknown): string {
  try {
    return typeof thrown === 'object' ? JSON.stringify(thrown) : String(thrown);
  } catch {
    return 'an object that cannot be shown';
  }
}
