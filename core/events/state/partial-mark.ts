/**
 * How the store of keys says that a kept value may lack events. The mark is in the value's own record, so both change together.
 *
 *     a key's value      its record has the label `partial`. So `where` and `countStates` find it without reading the values
 *     a window's entry   its JSON is wrapped in an object with one reserved field
 */

import { propertiesOf } from '../../kit/properties.ts';
import { labelsTextOf } from './key-record.ts';

export const PARTIAL_LABELS = { partial: 'true' } as const;

const WRAPPER = '\uffffpartial';

/** A value of a table or of a history, as a reader gets it. */
export interface MarkedValue {
  readonly value: unknown;
  /** Only if the value may lack events. */
  readonly partial?: true;
}

/** @param record  of a kept key. It has no other label, whatever value this one has */
export function isPartialRecord(record: string | null): boolean {
  return labelsTextOf(record) !== '';
}

/** The text of a window's entry in a history. */
export function windowText({ value, partial }: { readonly value: unknown; readonly partial?: boolean }): string {
  return JSON.stringify(partial === true ? { [WRAPPER]: value } : value);
}

/** Undoes `windowText`, for the parsed text. */
export function windowIn(entry: unknown): MarkedValue {
  const wrapped = propertiesOf(entry)[WRAPPER];
  return wrapped === undefined ? { value: entry } : { value: wrapped, partial: true };
}

/** The same entry with the mark. */
export function asPartialWindow(text: string): string {
  return windowText({ value: withPartialField(windowIn(JSON.parse(text)).value), partial: true });
}

/**
 * Gives a step's result the field `partial`. A value that `map` has made of it stays as it is.
 * @param isResult  that of a `groupBy` or a sliding window cannot be told by its fields
 */
export function withPartialField(value: unknown, isResult = false): unknown {
  const fields = propertiesOf(value);
  return isResult || ['key', 'start', 'end', 'final'].every((name) => name in fields)
    ? { ...fields, partial: true }
    : value;
}
