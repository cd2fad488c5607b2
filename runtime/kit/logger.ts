/**
 * Writes log lines with time, level, source and message, as text or as JSON with pino's field names. Callers never pass
 * znode data or secrets.
 *
 * The format is that of the thread, because its output is: the main thread has it from the configuration, a replica's thread from
 * the main thread.
 */

import { hostname } from 'node:os';
import type { Readable, Writable } from 'node:stream';
import type { Worker } from 'node:worker_threads';
import { isError, messageOf } from '../../core/kit/errors.ts';
import { type LogFields, mergeFields, plainFields, type Repeating, textWithFields } from '../../core/kit/log-fields.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { wallMs } from './clock.ts';

export type LogLevel = 'info' | 'warn' | 'error';
/**
 * Receives log lines.
 * @param stack  the stack trace of the logged error, with its causes
 * @param fields  what your code has logged with the message, and its `pipeline`, `key` and `attempt`
 */
export type Log = (
  level: LogLevel,
  message: string,
  stack?: string,
  fields?: Readonly<Record<string, unknown>>,
) => void;

type LoggerMethod = (fields: Record<string, unknown>, message: string) => unknown;
/** A logger with pino's order of arguments. */
export type Logger = Record<LogLevel, LoggerMethod> & { debug?: LoggerMethod };

export const LOG_FORMATS = ['text', 'json'] as const;
export type LogFormat = (typeof LOG_FORMATS)[number];

export interface LogLine {
  readonly level: LogLevel | 'debug';
  /** The replica, or the pipeline and its step. */
  readonly source: string;
  readonly text: string;
  readonly stack?: string | undefined;
  readonly fields?: LogFields | undefined;
  readonly repeating?: Repeating | undefined;
  /** What a failure's line is about. Its source and text say so too, so only loggers and JSON get these fields. */
  readonly subject?: { readonly pipeline: string; readonly key?: string } | undefined;
  /** Set if an attempt has written it. `message` is the text without the key in front. */
  readonly work?:
    | { readonly pipeline: string; readonly key: string; readonly attempt: number; readonly message: string }
    | undefined;
}

/** How many lines of this thread are kept for the web page. */
const RECENT_MAX = 200;
const recent: { readonly line: RecentLine; readonly work: LogLine['work'] }[] = [];

/** It has no fields, because they may hold what a viewer of the page must not see. */
export interface RecentLine extends Pick<LogLine, 'source' | 'text'> {
  readonly level: LogLevel;
  /** Milliseconds since 1970. */
  readonly timeMs: number;
}

/** The last lines of this thread, oldest first. */
export function recentLines(): readonly RecentLine[] {
  return recent.map(({ line }) => line);
}

export interface RecentKeyLine extends RecentLine {
  readonly attempt: number;
}

/** Those of the last lines that the attempts of one key have written. */
export function recentLinesOf(pipeline: string, key: string): readonly RecentKeyLine[] {
  return recent.flatMap(({ line, work }) =>
    work?.pipeline === pipeline && work.key === key ? [{ ...line, text: work.message, attempt: work.attempt }] : [],
  );
}

const PINO_LEVELS = Object.freeze({ debug: 20, info: 30, warn: 40, error: 50 });

let format: LogFormat = 'text';

/** For all lines of this thread from now on. */
export function setLogFormat(wanted: LogFormat): void {
  format = wanted;
}

export function logFormat(): LogFormat {
  return format;
}

const consoleLogs = new WeakSet<Log>();

export function createLog(source: string): Log {
  const log: Log = (level, text, stack) => writeLog({ level, source, text, stack });
  consoleLogs.add(log);
  return log;
}

/** Whether it is a program's own function, which then gets the lines of all sources. */
export function isHostLog(log: Log): boolean {
  return !consoleLogs.has(log);
}

/** Global, because a development server may evaluate this library twice. */
const LOGGER = Symbol.for('threadkeeper.logger');

/** The runtime passes its log around as a function. This one carries a logger, to which `forwardLog` gives whole lines. */
export function logTo(logger: Logger): Log {
  const log: Log = (level, text, stack) => forwardLog(log, { level, source: 'runtime', text, stack });
  return Object.assign(log, { [LOGGER]: logger });
}

const relays = new WeakMap<Log, (line: LogLine) => void>();

/** Marks a log that stands for a program's own on another thread. `forwardLog` gives `relay` whole lines, to forward there. */
export function relayLog(log: Log, relay: (line: LogLine) => void): Log {
  relays.set(log, relay);
  return log;
}

/** Passes a line to a program's own function or logger. If that throws, the line goes to the console, and its writer continues. */
export function forwardLog(log: Log & { readonly [LOGGER]?: Logger }, line: LogLine): void {
  try {
    const logger = log[LOGGER];
    const relay = relays.get(log);
    if (relay !== undefined) relay(line);
    else if (logger === undefined) callFunction(log, line);
    else callLogger(logger, line);
    if (line.level !== 'info') remember(line);
  } catch {
    writeLog(line);
  }
}

function callFunction(log: Log, line: LogLine): void {
  if (line.level === 'debug') return;
  const message = `[${line.source}] ${line.text}`;
  const fields = fieldsOf(line);
  // A function such as `console.log` would print a fourth argument that is undefined.
  if (fields === undefined) log(line.level, message, line.stack);
  else log(line.level, message, line.stack, fields);
}

function callLogger(logger: Logger, line: LogLine): void {
  const { level, source, text, stack, work } = line;
  const fields = { ...mergeFields({ source, ...line.subject }, fieldsOf(line)) };
  if (isRemark(line)) fields.detail = stack;
  else if (stack !== undefined && !isError(fields.err)) {
    // Only a stack or a plain copy has come this far, but the serializers of loggers expect an Error.
    const { type: name, message } = errorIn(stack);
    fields.err = Object.assign(new Error(message), { name, stack }, fields.err);
  }
  logger[level]?.(fields, work?.message ?? text);
}

function fieldsOf({ work, fields }: LogLine): LogFields | undefined {
  if (work === undefined) return fields;
  return mergeFields({ pipeline: work.pipeline, key: work.key, attempt: work.attempt }, fields);
}

function remember({ level, source, text, work }: LogLine): void {
  if (level === 'debug') return;
  recent.push({ line: { timeMs: wallMs(), level, source, text }, work });
  if (recent.length > RECENT_MAX) recent.shift();
}

const guarded = new Set<string>();

/** Call it before you log to a stream. Without a listener, a closed pipe or a full disk ends the process, even through the console. */
export function guardOutput(name: 'stdout' | 'stderr'): void {
  if (guarded.has(name)) return;
  guarded.add(name);
  process[name].on('error', () => undefined);
  if (name === 'stderr') return;
  process.stdout.once('error', ({ message }: Error) =>
    writeLog({ level: 'warn', source: 'runtime', text: `stdout cannot be written, so its lines are lost: ${message}` }),
  );
}

const threadStreams = new WeakSet<Readable>();

/**
 * Node.js pipes a thread's stdout and stderr to those of the process, and unpipes them for good at the first failed write (a closed
 * pipe, a full disk). The thread would then keep all further output in its heap.
 */
export function keepOutputFlowing(thread: Worker): Worker {
  for (const name of ['stdout', 'stderr'] as const) {
    threadStreams.add(thread[name]);
    if (process[name].listenerCount('unpipe', forward) === 0) process[name].on('unpipe', forward);
  }
  return thread;
}

function forward(this: Writable, source: Readable): void {
  if (threadStreams.delete(source)) source.on('data', (chunk: Buffer) => this.write(chunk)).resume();
}

/** @param output  Default: stderr */
export function writeLog(line: LogLine, output: 'log' | 'error' = 'error'): void {
  if (line.level === 'debug') return;
  remember(line);
  guardOutput(output === 'log' ? 'stdout' : 'stderr');
  console[output](withoutEscapes(format === 'json' ? jsonLine(line) : textLine(line)));
}

/** Errors often quote an event's data, which must not control a terminal. Line feeds and tabs stay, and JSON keeps its meaning. */
function withoutEscapes(text: string): string {
  return text.replace(/[^\P{Cc}\n\t]/gu, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** The text and the fields. A stack follows on lines of its own, in place of the field `err`. */
export function bodyOf(line: LogLine): string {
  const { text, stack } = line;
  if (stack === undefined) return textWithFields(text, fieldsOf(line));
  return `${textWithFields(text, { ...fieldsOf(line), err: undefined })}\n${stack}`;
}

/** Further lines of an entry are indented, so that each entry begins with its time. */
function textLine(line: LogLine): string {
  const { level, source } = line;
  const head = `${new Date(wallMs()).toISOString()} ${level.toUpperCase().padEnd(5)} [${source}]`;
  return `${head} ${bodyOf(line).replace(/\r?\n(?!$)/g, '\n    ')}`;
}

function jsonLine(line: LogLine): string {
  const { level, source, text, stack } = line;
  const fields = { ...plainFields({ ...line.subject, ...fieldsOf(line) }) };
  if (isRemark(line)) fields.detail = stack;
  else if (stack !== undefined) fields.err = { ...propertiesOf(fields.err), ...errorIn(stack) };
  const origin = { pid: process.pid, hostname: hostname(), name: source };
  return JSON.stringify(mergeFields({ level: PINO_LEVELS[level], time: wallMs(), ...origin, msg: text }, fields));
}

/** Whether a user has passed a string that is no error in place of a stack, as in `log.warn('slow for', name)`. */
function isRemark({ stack, fields, repeating }: LogLine): boolean {
  if (stack === undefined || repeating !== undefined || fields?.err !== undefined) return false;
  return !/^[\w$.]*(Error|Exception)\b|\n +at /.test(stack);
}

/** Type and message as the stack's first line has them: `TypeError [CODE]: message`. */
function errorIn(stack: string): { readonly type: string; readonly message: string; readonly stack: string } {
  const [, type = 'Error', message = ''] = /^([\w$.]+)(?: \[\w+\])?(?:: (.*))?/.exec(stack) ?? [];
  return { type, message, stack };
}

/** An error as a log shows it: name and message; the stack only of an InvariantViolation, which is a bug. */
export function describeError(error: unknown): string {
  if (!isError(error)) return String(error);
  return error.name === 'InvariantViolation' ? (error.stack ?? error.message) : `${error.name}: ${messageOf(error)}`;
}
