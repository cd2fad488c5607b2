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
import { isError } from '../../core/kit/errors.ts';
import { wallMs } from './clock.ts';

export type LogLevel = 'info' | 'warn' | 'error';
/**
 * Receives log lines.
 * @param stack  the stack trace of the logged error, with its causes
 */
export type Log = (level: LogLevel, message: string, stack?: string) => void;

export const LOG_FORMATS = ['text', 'json'] as const;
export type LogFormat = (typeof LOG_FORMATS)[number];

export interface LogLine {
  readonly level: LogLevel;
  /** The replica, or the pipeline and its step. */
  readonly source: string;
  readonly text: string;
  readonly stack?: string | undefined;
}

/** How many lines of this thread are kept for the web page. */
const RECENT_MAX = 200;
const recent: RecentLine[] = [];

export interface RecentLine extends Omit<LogLine, 'stack'> {
  /** Milliseconds since 1970. */
  readonly timeMs: number;
}

/** The last lines of this thread, oldest first. */
export function recentLines(): readonly RecentLine[] {
  return recent;
}

const PINO_LEVELS: Readonly<Record<LogLevel, number>> = Object.freeze({ info: 30, warn: 40, error: 50 });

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

/** Passes a line to a program's own function. If that throws, the line goes to the console, and its writer continues. */
export function forwardLog(log: Log, line: LogLine): void {
  try {
    log(line.level, `[${line.source}] ${line.text}`, line.stack);
    if (line.level !== 'info') remember(line);
  } catch {
    writeLog(line);
  }
}

function remember({ level, source, text }: LogLine): void {
  recent.push({ timeMs: wallMs(), level, source, text });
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
  remember(line);
  guardOutput(output === 'log' ? 'stdout' : 'stderr');
  console[output](withoutEscapes(format === 'json' ? jsonLine(line) : textLine(line)));
}

/** Errors often quote an event's data, which must not control a terminal. Line feeds and tabs stay, and JSON keeps its meaning. */
function withoutEscapes(text: string): string {
  return text.replace(/[^\P{Cc}\n\t]/gu, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Further lines of an entry are indented, so that each entry begins with its time. */
function textLine({ level, source, text, stack }: LogLine): string {
  const what = stack === undefined ? text : `${text}\n${stack}`;
  const head = `${new Date(wallMs()).toISOString()} ${level.toUpperCase().padEnd(5)} [${source}]`;
  return `${head} ${what.replace(/\r?\n(?!$)/g, '\n    ')}`;
}

function jsonLine({ level, source, text, stack }: LogLine): string {
  const err = stack === undefined ? undefined : errorIn(stack);
  const origin = { pid: process.pid, hostname: hostname(), name: source };
  return JSON.stringify({ level: PINO_LEVELS[level], time: wallMs(), ...origin, msg: text, err });
}

/** Type and message as the stack's first line has them: `TypeError [CODE]: message`. */
function errorIn(stack: string): { readonly type: string; readonly message: string; readonly stack: string } {
  const [, type = 'Error', message = ''] = /^([\w$.]+)(?: \[\w+\])?(?:: (.*))?/.exec(stack) ?? [];
  return { type, message, stack };
}

/** An error as a log shows it: name and message; the stack only of an InvariantViolation, which is a bug. */
export function describeError(error: unknown): string {
  if (!isError(error)) return String(error);
  return error.name === 'InvariantViolation' ? (error.stack ?? error.message) : `${error.name}: ${error.message}`;
}
