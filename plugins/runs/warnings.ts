/** Warnings about runs. An outage fails many runs in the same way, so each kind is logged only now and then. */

import type { ContextLog, HandlerContext, PluginLog } from '../../core/hooks/index.ts';
import { propertiesOf } from './errors.ts';

const WARN_EVERY_MS = 10_000;
const WARN_KINDS_MAX = 1000;

export type WarnOfKey = (key: string | null, kind: string, text: string, error?: unknown) => void;

export function warningsOf(
  { clock, log }: Pick<HandlerContext, 'clock' | 'log'>,
  level: 'warn' | 'info' = 'warn',
): WarnOfKey {
  /** By kind: the elapsed time of the last warning, and how many were left out since. */
  const warned = new Map<string, { readonly atMs: number; more: number }>();
  return (key, kind, text, error) => {
    const last = warned.get(kind);
    if (last !== undefined && clock.elapsedMs() - last.atMs < WARN_EVERY_MS) {
      last.more += 1;
      return;
    }
    if (warned.size >= WARN_KINDS_MAX) warned.clear();
    warned.set(kind, { atMs: clock.elapsedMs(), more: 0 });
    const more = last?.more ? ` (and ${last.more} more like this)` : '';
    const { stack } = propertiesOf(error);
    log[level](`run ${JSON.stringify(key)}: ${text}${more}`, typeof stack === 'string' ? stack : undefined);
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
