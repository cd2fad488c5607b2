/**
 * The `log` that a user's code gets. It turns the arguments of a call, in pino's order or in winston's, into one line of data.
 * The runtime adds the pipeline, and decides where the line goes.
 */

import { failureOf, withCauses } from '../events/results/failure.ts';
import { isError, messageOf } from '../kit/errors.ts';
import { type LogFields, plainField, type Repeating } from '../kit/log-fields.ts';

interface LogMethod {
  (fieldsOrError: object, message?: string, ...values: unknown[]): void;
  /** @param detail  fields, an error, a stack trace as a string, or the first value for a placeholder such as `%s` */
  (message: string, detail?: unknown, ...values: unknown[]): void;
}

/**
 * The log of a job, a step, a task or a workflow's `run`. Each line gets its pipeline, key and attempt.
 *
 * Each method takes a message with fields or an error, in either order. An error becomes the field `err`. Further values fill
 * placeholders, as in `log.info('sent to %s', name)`. If you name a field `pipeline`, `key` or `attempt`, it gets an underscore,
 * as in `_key`. The console and worker threads copy fields as JSON, with up to 1,000 values and 10 levels in each. The web page
 * shows a run's recent warnings and errors, but never their fields.
 */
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
  readonly repeating?: Repeating | undefined;
}

/** A line of our own that many events or runs may cause. The log of their pipeline throttles it. */
export interface Notice {
  readonly level?: 'info' | 'warn';
  /** What has happened, without the key and the error. */
  readonly kind: string;
  readonly key?: string | null | undefined;
  readonly text: string;
}

/** Characters of a failure that tell its cause from others. */
const CAUSE_MAX = 1000;

export function noticeLine(
  { level = 'warn', kind, key, text }: Notice,
  failure?: { readonly message: string; readonly stack?: string | undefined },
): WrittenLine {
  const { message = '', stack } = failure ?? {};
  const cause = throttleCauseOf(message, stack);
  return { level, text: withCauses(text, stack), stack, repeating: { kind, cause, key: key ?? undefined } };
}

/** Messages often name the event, so words with digits do not make a new cause. Status codes, such as 404, do. */
export function throttleCauseOf(message: string, stack: string | undefined): string {
  return withCauses(message.slice(0, CAUSE_MAX), stack).replace(/[\w-]+/g, (word) =>
    /^(\D+|\d{3})$/.test(word) ? word : '#',
  );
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

  /** Writes a notice of a job or a workflow. */
  notice(notice: Notice, error?: unknown): void {
    this.#write(noticeLine(notice, error === undefined ? undefined : failureOf(error)));
  }

  /** Passes on a line from another log or thread. */
  writeLine(line: WrittenLine): void {
    this.#write(line);
  }

  #debug(first: unknown, ...rest: unknown[]): void {
    this.#log('debug', first, rest);
  }

  #info(first: unknown, ...rest: unknown[]): void {
    this.#log('info', first, rest);
  }

  #warn(first: unknown, ...rest: unknown[]): void {
    this.#log('warn', first, rest);
  }

  #error(first: unknown, ...rest: unknown[]): void {
    this.#log('error', first, rest);
  }

  #log(level: WrittenLine['level'], first: unknown, rest: readonly unknown[]): void {
    const key = this.#key;
    const origin = key === undefined ? undefined : { noun: this.#noun, key, attempt: this.#attempt };
    this.#write({ level, origin, ...contentOf(level, first, rest) });
  }
}

type Content = Pick<WrittenLine, 'text' | 'stack' | 'fields'>;

/** As in pino and the console. `%d0` and `%f0` are parts of an encoded URL. */
const PLACEHOLDERS = /%(?:[%sijoO]|[df](?![\da-f]))/g;
const STACK_FRAME = /\n +at /;

function contentOf(level: WrittenLine['level'], first: unknown, rest: readonly unknown[]): Content {
  const [second] = rest;
  if (isError(first) || isFields(first)) {
    const untitled = isError(first) ? messageOf(first) : '';
    const text = typeof second === 'string' ? fillIn(second, rest.slice(1)).text : untitled;
    return withStack(text, { ...fieldsIn(first), ...fieldsIn(second) });
  }
  if (second === undefined && rest.length <= 1) return { text: String(first) };
  if (typeof second === 'string' && STACK_FRAME.test(second)) return { text: String(first), stack: second };

  const { text, used } = fillIn(String(first), rest);
  const detail = rest[used] ?? rest.find(isError);
  if (typeof detail !== 'string') return withStack(text, fieldsIn(detail));
  // A plugin's `warn` takes any string as its stack.
  const isStack = used === 0 && (level === 'warn' || level === 'error');
  return isStack ? { text, stack: detail } : { text: `${text} ${detail}` };
}

/** Puts values into the placeholders of a message. */
function fillIn(message: string, values: readonly unknown[]): { readonly text: string; readonly used: number } {
  let used = 0;
  const text = message.replace(PLACEHOLDERS, (placeholder, at: number) => {
    if (placeholder === '%%') return '%';
    return used < values.length && takesValue(message, at, values[used]) ? textOf(values[used++]) : placeholder;
  });
  return { text: used === 0 ? message : text, used };
}

/** `5%off` and `LIKE '%size'` only seem to have a placeholder. `%dms` has one, but not for the line's fields or its error. */
function takesValue(message: string, at: number, value: unknown): boolean {
  const followsNumber = /\d/.test(message.charAt(at - 1));
  const beginsWord = /[\p{L}\d]/u.test(message.charAt(at + '%s'.length));
  if (isFields(value) || isError(value)) return !followsNumber && !beginsWord;
  return !(followsNumber && beginsWord);
}

function textOf(value: unknown): string {
  if (isError(value)) return failureOf(value).message;
  const plain = plainField(value);
  return typeof plain === 'object' ? JSON.stringify(plain) : String(plain);
}

function withStack(text: string, fields: LogFields | undefined): Content {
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
