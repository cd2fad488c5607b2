/**
 * The log of pipelines: each line names its pipeline and step. `namedLog` adds a name.
 *
 * `info` texts of steps go to stdout without time and source, because they are the output of many pipelines and programs read them; only
 * JSON logs add those. Warnings go to stderr.
 */

import { failureOf } from '../../../core/events/results/failure.ts';
import {
  LineLog,
  type Notice,
  noticeLine,
  textWithKey,
  type WriteLine,
  type WrittenLine,
} from '../../../core/hooks/context-log.ts';
import type { PluginLog } from '../../../core/hooks/steps.ts';
import type { PluginError } from '../../../core/kit/errors.ts';
import { textWithFields } from '../../../core/kit/log-fields.ts';
import { monotonicMs } from '../../kit/clock.ts';
import { LogThrottle } from '../../kit/log-throttle.ts';
import { bodyOf, forwardLog, guardOutput, type Log, type LogLine, logFormat, writeLog } from '../../kit/logger.ts';

type Write = (line: LogLine) => void;

class NamedLog extends LineLog {
  readonly write: Write;
  readonly names: readonly string[];

  constructor(write: Write, names: readonly string[]) {
    super((line) => write(namedLine(line, names)));
    this.write = write;
    this.names = names;
  }
}

/** @param names  for a line of an attempt, the first is its pipeline's */
function namedLine(line: WrittenLine, names: readonly string[]): LogLine {
  const { level, text, stack, fields, origin, repeating } = line;
  const work = origin && { pipeline: names[0] ?? '', key: origin.key, attempt: origin.attempt, message: text };
  return { level, source: names.join(' ') || 'pipelines', text: textWithKey(line), stack, fields, work, repeating };
}

/** Writes whole lines to any log. One that has only `info` and `warn` gets the fields in its text. */
export function writerOf(log: PluginLog): WriteLine {
  if (log instanceof LineLog) return (line) => log.writeLine(line);
  return (line) => {
    if (line.level === 'debug') return;
    const text = textWithFields(textWithKey(line), line.fields);
    if (line.level === 'info') log.info(text);
    else log.warn(text, line.stack);
  };
}

export const consoleLog: PluginLog = new NamedLog((line) => {
  if (line.level === 'info') guardOutput('stdout');
  if (line.level === 'info' && logFormat() === 'text') console.log(bodyOf(line));
  else writeLog(line, line.level === 'info' ? 'log' : 'error');
}, []);

export function hostLog(log: Log): PluginLog {
  return new NamedLog((line) => forwardLog(log, line), []);
}

/** Logs the failures of plugins' hooks, with the stack of the original error. */
export function logPluginErrors(log: PluginLog): (error: PluginError) => void {
  // A hook may throw for each event.
  const write = writerOf(throttledLog(log, new LogThrottle({ elapsedMs: monotonicMs })));
  return ({ plugin, hook, message, cause }) =>
    write(noticeLine({ kind: `${plugin} ${hook}`, text: message }, failureOf(cause)));
}

/** The same log with one more name. A log of another kind gets the name in front of its warnings. */
export function namedLog(log: PluginLog, name: string): PluginLog {
  return withName(log, name);
}

function withName(log: PluginLog, name: string): NamedLog {
  if (log instanceof NamedLog) return new NamedLog(log.write, [...log.names, name]);
  const writeLine = writerOf(log);
  const write: Write = (line) =>
    writeLine(line.level === 'info' ? line : { ...line, text: `${line.source}: ${line.text}` });
  return new NamedLog(write, [name]);
}

/** The log of one pipeline. It throttles the notices of all its parts and threads, and never a user's own lines. */
export function pipelineLog(log: PluginLog, pipeline: string, throttle: LogThrottle): PluginLog {
  const { write, names } = withName(log, pipeline);
  return new NamedLog((line) => {
    if (line.repeating === undefined) return write(line);
    const { key } = line.repeating;
    offer(throttle, { ...line, subject: { pipeline, ...(key !== undefined && { key }) } }, write);
  }, names);
}

/** Throttles notices that belong to no pipeline. */
export function throttledLog(log: PluginLog, throttle: LogThrottle): PluginLog {
  const write = (line: WrittenLine): void => writerOf(log)({ ...line, repeating: undefined });
  return new LineLog((line) => offer(throttle, line, write));
}

function offer<Line extends WrittenLine>(throttle: LogThrottle, line: Line, write: (line: Line) => void): void {
  if (line.repeating === undefined) return write(line);
  throttle.offer(line.repeating.kind, line.repeating.cause, (summary) =>
    write(summary === '' ? line : { ...line, text: line.text + summary, stack: undefined }),
  );
}

/** Logs a failure that many events or tasks may share, with its causes and its stack. The notice's text says what follows from it. */
export function logFailure(
  log: PluginLog,
  notice: Notice,
  failure: { readonly message: string; readonly stack?: string | undefined },
): void {
  writerOf(log)(noticeLine({ ...notice, text: `${notice.text}: ${failure.message}` }, failure));
}
