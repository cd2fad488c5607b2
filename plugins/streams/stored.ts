/** What a step may store of a value, and how it gets that back. An entry of the state is JSON, and no function may change it in place. */

import { copyOf, unstorableIn } from '../../core/events/operators/state-values.ts';
import { changeOf, hasJsonForm, isPlainData } from '../../core/kit/plain-data.ts';

/** The names and indexes that lead to a part of a value. */
type Path = readonly string[];

/** A value that waits. */
export interface StoredValue {
  readonly value: unknown;
  /** Where it had a `Date`, an `Instant` or a `ZonedDateTime`, which is now a string. */
  readonly dates?: readonly Path[];
}

/** A cycle ends here, and is then refused. */
const DEPTH_MAX = 200;

/** A copy for the state. @throws TypeError if the step would get another value after a restart */
export function storable<Value>(value: Value, what: string): Value {
  // Most totals and parts are one of these.
  if (typeof value === 'string' || Number.isFinite(value)) return value;
  checkStorable(value, what);
  return copyOf(value);
}

/** @throws like `storable` */
export function checkStorable(value: unknown, what: string): void {
  if (value === undefined) throw new TypeError(`${what} is undefined. For no value, use null`);
  const problem = unstorableIn(value, what);
  if (problem === null) return;
  throw new TypeError(`${problem}. What a step stores has to be plain JSON`);
}

/** Like `storable`, but the value may have a `Date`, an `Instant` or a `ZonedDateTime`, as a topic's schema may give it. */
export function storedValue(given: unknown, what: string): StoredValue {
  if (isPlainData(given)) return { value: copyOf(given) };
  const { value, dates } = withoutDates(given);
  return { value: storable(value, what), ...(dates.length > 0 && { dates }) };
}

/** It checks nothing, and shares all that has no such time with the given value. */
export function withoutDates(given: unknown): Required<StoredValue> {
  const dates = isPlainData(given) ? [] : datesIn(given, [], new Set());
  return {
    value: dates.reduce((whole, path) => replaced(whole, path, textOfTime), given),
    dates,
  };
}

/** It shares objects with the entry, so copy it before a function gets it. */
export function valueIn({ value, dates }: StoredValue): unknown {
  return dates?.reduce((whole, path) => replaced(whole, path, timeOfText), value) ?? value;
}

/** The text tells its class: only that of an `Instant` has nine decimals, and only that of a `ZonedDateTime` ends in brackets. */
function textOfTime(time: unknown): string {
  if (time instanceof Date) return time.toISOString();
  return time instanceof Temporal.Instant ? time.toString({ fractionalSecondDigits: 9 }) : String(time);
}

function timeOfText(stored: unknown): unknown {
  const text = String(stored);
  if (text.endsWith(']')) return Temporal.ZonedDateTime.from(text);
  return /\.\d{9}Z$/.test(text) ? Temporal.Instant.from(text) : new Date(text);
}

function datesIn(value: unknown, path: Path, above: Set<object>): readonly Path[] {
  if (typeof value !== 'object' || value === null || path.length === DEPTH_MAX || above.has(value)) return [];
  // A subclass would not come back.
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Date.prototype) return Number.isNaN(Number(value)) ? [] : [path];
  if (prototype === Temporal.Instant.prototype || prototype === Temporal.ZonedDateTime.prototype) return [path];
  // Replacing a time inside an instance would turn that into a plain object, and hide it from the check.
  if (hasJsonForm(value) || changeOf(value) !== null) return [];
  above.add(value);
  const found = Object.entries(value).flatMap(([name, part]) => datesIn(part, [...path, name], above));
  above.delete(value);
  return found;
}

/** It copies only the objects on the path. */
function replaced(whole: unknown, [name, ...rest]: Path, replace: (part: unknown) => unknown): unknown {
  if (name === undefined) return replace(whole);
  const part = replaced((whole as Record<string, unknown>)[name], rest, replace);
  return Array.isArray(whole) ? whole.with(Number(name), part) : { ...(whole as object), [name]: part };
}
