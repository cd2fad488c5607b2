/** Checks the names and options that a workflow passes. Each check returns what is wrong, or null. */

import { faultInOptionNames } from '../../core/kit/option-names.ts';

const RETRY_NUMBERS = ['attempts', 'delayMs', 'maxDelayMs', 'jitter', 'unavailableMs', 'timeoutMs', 'thenEveryMs'];
export const RETRY_OPTIONS = [...RETRY_NUMBERS, 'onExhausted'];
const NUMBERS = [...RETRY_NUMBERS, 'ms', 'keepMs', 'time'];
/** A thousand years: a timer's time must have a year of four digits. */
const DURATION_MAX_MS = 1000 * 365 * 86_400_000;
const NAME_MAX = 200;

export function faultInName(name: unknown): string | null {
  if (typeof name === 'string' && name !== '' && name.length <= NAME_MAX) return null;
  return `needs a name of 1 to ${NAME_MAX} characters as its first argument`;
}

/** A misspelled option would otherwise show only in production, as a missing undo or a wait without end. */
export function faultInOptions(options: unknown, known: readonly string[]): string | null {
  if (typeof options !== 'object' || options === null) return 'needs an object for its options, as in { timeoutMs }';
  const unknown = faultInOptionNames(options, known);
  if (unknown !== null) return unknown;
  if ('undo' in options && options.undo !== undefined && typeof options.undo !== 'function')
    return 'needs a function for undo: write () => work(), not work()';
  if ('onExhausted' in options && ![undefined, 'hold', 'throw'].some((one) => one === options.onExhausted))
    return "needs 'hold' or 'throw' for onExhausted";
  return faultInNumbers(options);
}

/** A negative duration is over at once, so a deadline that has passed needs no special case. */
export function faultInNumbers(options: object): string | null {
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || !NUMBERS.includes(name)) continue;
    const fault = faultInNumber(name, value);
    if (fault !== null) return fault;
  }
  return null;
}

function faultInNumber(name: string, value: number): string | null {
  if (name === 'attempts' && !(value >= 1)) return `needs at least 1 for attempts, found ${value}`;
  if (name === 'thenEveryMs' && !(value > 0)) return `needs a thenEveryMs above 0, found ${value}`;
  if (name === 'jitter' && !(value >= 0 && value <= 1)) return `needs a jitter from 0 to 1, found ${value}`;
  if (typeof value !== 'number') return `needs a finite number for ${name}, found a ${typeof value}`;
  const max = name === 'attempts' ? Infinity : DURATION_MAX_MS;
  return Math.abs(value) <= max ? null : `needs a finite number for ${name}, found ${value}`;
}
