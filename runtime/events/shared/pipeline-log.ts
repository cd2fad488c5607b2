/**
 * The log of pipelines: each line names its pipeline and step. `namedLog` adds a name.
 *
 * `info` texts of steps go to stdout without time and source, because they are the output of many pipelines and programs read them; only
 * JSON logs add those. Warnings go to stderr.
 */

import type { FailureCause } from '../../../core/events/contracts.ts';
import { type Failure, failureOf } from '../../../core/events/results/failure.ts';
import { LineLog, textWithKey, type WriteLine, type WrittenLine } from '../../../core/hooks/context-log.ts';
import type { PluginLog } from '../../../core/hooks/steps.ts';
import type { PluginError } from '../../../core/kit/errors.ts';
import { textWithFields } from '../../../core/kit/log-fields.ts';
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
  const { level, text, stack, fields, origin } = line;
  const work = origin && { pipeline: names[0] ?? '', key: origin.key, attempt: origin.attempt, message: text };
  return { level, source: names.join(' ') || 'pipelines', text: textWithKey(line), stack, fields, work };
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
  return (error) => log.warn(error.message, failureOf(error.cause).stack);
}

/** The same log with one more name. A log of another kind gets the name in front of its warnings. */
export function namedLog(log: PluginLog, name: string): PluginLog {
  if (log instanceof NamedLog) return new NamedLog(log.write, [...log.names, name]);
  const writeLine = writerOf(log);
  const write: Write = (line) =>
    writeLine(line.level === 'info' ? line : { ...line, text: `${line.source}: ${line.text}` });
  return new NamedLog(write, [name]);
}

/** The maximum number of causes counted separately. All others count as one. */
const CAUSES_MAX = 100;

/**
 * Logs the failures of events: each cause once, with its stack, and then only its count at 10, 100, 1000 …, so that many bad
 * events do not flood the log.
 *
 * Messages often name the event, so words with digits do not make a new cause. Status codes (404) do.
 */
export class CauseLog {
  readonly #log: PluginLog;
  readonly #counts = new Map<string, number>();

  constructor(log: PluginLog) {
    this.#log = log;
  }

  /** @param text  what happened to the event */
  warn(text: string, { message, stack }: FailureCause | Failure): void {
    const cause = message.replace(/[\w-]*\d[\w-]*/g, (word) => (/^\d{3}$/.test(word) ? word : '#'));
    const known = this.#counts.has(cause) || this.#counts.size < CAUSES_MAX ? cause : '';
    const count = (this.#counts.get(known) ?? 0) + 1;
    this.#counts.set(known, count);
    if (count === 1) this.#log.warn(`${text}: ${message}`, stack);
    else if (/^10+$/.test(String(count))) this.#log.warn(`${text}: ${message} (${count} times)`);
  }
}
