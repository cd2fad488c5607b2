/**
 * The `log` that a user's code gets. It turns the arguments of a call, in pino's order or in winston's, into one line of data.
 * The runtime adds the pipeline, and decides where the line goes.
 */

import { failureOf } from '../events/results/failure.ts';
import { isError, messageOf } from '../kit/errors.ts';
import type { LogFields } from '../kit/log-fields.ts';

interface LogMethod {
  (fieldsOrError: object, message?: string): void;
  /** @param detail  fields, an error, or a stack trace as a string */
  (message: string, detail?: unknown): void;
}

/** The log of a job, a step, a task or a workflow's `run`. Each line gets its pipeline, key and attempt. */
export interface ContextLog {
  /** Only a logger that you pass to `defineApp` gets these lines. */
  debug: LogMethod;
  info: LogMethod;
  warn: LogMethod;
  error: LogMethod;
  /** @internal See `LineLog`. */
  assignToRun?(attempt: number): void;
}

export interface WrittenLine {
  readonly level: 'debug' | 'info' | 'warn' | 'error';
  readonly text: string;
  readonly stack?: string | undefined;
  /** An error that was passed by itself is the field `err`, as in pino. */
  readonly fields?: LogFields | undefined;
  readonly origin?: LineOrigin | undefined;
}

/** The attempt that has written a line. */
interface LineOrigin {
  readonly noun: 'run' | 'key';
  readonly key: string;
  readonly attempt: number;
}

export type WriteLine = (line: WrittenLine) => void;

/** Every task gets one, and few use it. So it does no work before its first line. */
export class LineLog implements ContextLog {
  // Programs destructure and spread a log, so these are its own properties. A bound method is smaller than a closure.
  readonly debug = this.#debug.bind(this);
  readonly info = this.#info.bind(this);
  readonly warn = this.#warn.bind(this);
  readonly error = this.#error.bind(this);
  readonly #write: WriteLine;
  readonly #key: string | undefined;
  #attempt: number;
  #noun: LineOrigin['noun'] = 'key';

  constructor(write: WriteLine, key?: string, attempt = 1) {
    this.#write = write;
    this.#key = key;
    this.#attempt = attempt;
  }

  /** Makes a task's log that of its job or step, whose attempts include those of earlier tasks. */
  assignToRun(attempt: number): void {
    this.#noun = 'run';
    this.#attempt = attempt;
  }

  /** A log for a workflow's `run`. @param attemptNow  returns null while the run has to be quiet */
  ofRun(key: string, attemptNow: () => number | null): ContextLog {
    return new LineLog((line) => {
      const attempt = attemptNow();
      if (attempt !== null) this.#write({ ...line, origin: { noun: 'run', key, attempt } });
    });
  }

  /** Passes on a line from another log or thread. */
  writeLine(line: WrittenLine): void {
    this.#write(line);
  }

  #debug(first: unknown, second?: unknown): void {
    this.#log('debug', first, second);
  }

  #info(first: unknown, second?: unknown): void {
    this.#log('info', first, second);
  }

  #warn(first: unknown, second?: unknown): void {
    this.#log('warn', first, second);
  }

  #error(first: unknown, second?: unknown): void {
    this.#log('error', first, second);
  }

  #log(level: WrittenLine['level'], first: unknown, second: unknown): void {
    const key = this.#key;
    const origin = key === undefined ? undefined : { noun: this.#noun, key, attempt: this.#attempt };
    this.#write({ level, origin, ...contentOf(first, second) });
  }
}

function contentOf(first: unknown, second: unknown): Pick<WrittenLine, 'text' | 'stack' | 'fields'> {
  if (isError(first) || isFields(first)) {
    const untitled = isError(first) ? messageOf(first) : '';
    const text = typeof second === 'string' ? second : untitled;
    return withStack(text, { ...fieldsIn(first), ...fieldsIn(second) });
  }
  if (typeof second === 'string') return { text: String(first), stack: second };
  return withStack(String(first), fieldsIn(second));
}

function withStack(text: string, fields: LogFields | undefined): Pick<WrittenLine, 'text' | 'stack' | 'fields'> {
  return { text, fields, stack: isError(fields?.err) ? failureOf(fields.err).stack : undefined };
}

/** An object with a text of its own, such as a URL or a Buffer, is a value. */
function isFields(value: unknown): value is object {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return false;
  try {
    return String(value) === '[object Object]';
  } catch {
    return true;
  }
}

function fieldsIn(value: unknown): LogFields | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  if (isError(value)) return { err: value };
  try {
    return isFields(value) ? { ...value } : { value };
  } catch (error) {
    // A getter has thrown. A log line must not fail the work that it describes.
    return { unreadable: messageOf(error) };
  }
}

/** The message for a reader who sees no fields. */
export function textWithKey({ text, origin }: WrittenLine): string {
  return origin === undefined ? text : `${origin.noun} ${JSON.stringify(origin.key)}: ${text}`;
}
