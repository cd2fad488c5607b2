/** Warnings about runs. An outage fails many runs in the same way, so the pipeline's log throttles them, by kind and error. */

import type { ContextLog, HandlerContext, PluginLog } from '../../core/hooks/index.ts';
import { stackOf } from './errors.ts';

export type WarnOfKey = (key: string | null, kind: string, text: string, error?: unknown) => void;

export function warningsOf({ log }: Pick<HandlerContext, 'log'>, level: 'warn' | 'info' = 'warn'): WarnOfKey {
  return (key, kind, what, error) => {
    const text = `run ${JSON.stringify(key)}: ${what}`;
    if (log.notice === undefined) log[level](text, stackOf(error));
    else log.notice({ level, kind, key, text }, error);
  };
}

/**
 * The log of a run. A program's test may create the handler with a log of its own, which takes only a text and a stack.
 * @param attemptNow  returns null while the run has to be quiet
 */
export function runLogOf(log: PluginLog, key: string, attemptNow: () => number | null): ContextLog {
  if (log.ofRun !== undefined) return log.ofRun(key, attemptNow);
  const methodFor = (level: 'info' | 'warn') => (first: unknown, second?: unknown) => {
    if (attemptNow() === null) return;
    const [text = '', stack] = [first, second].filter((one) => typeof one === 'string');
    const line = `run ${JSON.stringify(key)}: ${text}`;
    if (level === 'info') log.info(line);
    else log.warn(line, stack);
  };
  return { debug() {}, info: methodFor('info'), warn: methodFor('warn'), error: methodFor('warn') };
}
