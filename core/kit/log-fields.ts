/** The fields of a log line. A user's code may put anything there, so they are made plain before they are printed or leave a thread. */

import { isError, messageOf } from './errors.ts';
import { propertiesOf } from './properties.ts';

export type LogFields = Readonly<Record<string, unknown>>;

/** Marks a line for the throttle: what has happened, why, and to which key. */
export interface Repeating {
  readonly kind: string;
  readonly cause: string;
  readonly key: string | undefined;
}

/** Limits for each field. A logged socket or request leads to much of the heap. */
const DEPTH_MAX = 10;
const VALUES_MAX = 1000;

/** Merges both. If a user's field has the name of one of ours, it gets an underscore in front. */
export function mergeFields(ours: LogFields, users: LogFields = {}): LogFields {
  const isTaken = (name: string): boolean => Object.hasOwn(ours, name) && ours[name] !== users[name];
  const renamed = Object.entries(users).map(([name, value]) => [isTaken(name) ? `_${name}` : name, value]);
  return { ...ours, ...Object.fromEntries(renamed) };
}

/** A copy that is JSON. What cannot be copied is replaced by a note in brackets. Never throws. */
export function plainFields(fields: LogFields): LogFields {
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, plainField(value)]));
}

export function textWithFields(text: string, fields: LogFields = {}): string {
  const json = JSON.stringify(plainFields(fields));
  if (json === '{}') return text;
  return text === '' ? json : `${text} ${json}`;
}

export function plainField(field: unknown): unknown {
  let valuesLeft = VALUES_MAX;
  const copy = (value: unknown, parents: readonly unknown[]): unknown => {
    if (parents.includes(value)) return '[circular]';
    const shown = shownOf(value);
    if (typeof shown === 'function') return undefined;
    if (typeof shown === 'bigint' || typeof shown === 'symbol') return String(shown);
    if (typeof shown !== 'object' || shown === null) return shown;

    const size = Array.isArray(shown) ? shown.length : Object.keys(shown).length;
    if (size > valuesLeft || parents.length >= DEPTH_MAX) return '[too large]';
    valuesLeft -= size;
    const path = [...parents, value];
    if (Array.isArray(shown)) return Array.from(shown, (item) => copy(item, path));
    const entries = Object.entries(shown).filter(([, item]) => item !== undefined);
    return Object.fromEntries(entries.map(([name, item]) => [name, copy(item, path)]));
  };
  try {
    return copy(field, []);
  } catch {
    return '[unreadable]';
  }
}

function shownOf(value: unknown): unknown {
  if (ArrayBuffer.isView(value)) return `[${value.byteLength} bytes]`;
  if (value instanceof Map || value instanceof Set) return [...value];
  if (isError(value)) {
    // An error's other properties often hold secrets, such as the headers of a request.
    const { name, stack, code, status, cause } = propertiesOf(value);
    const message = messageOf(value);
    return { name, message, stack, code, status: typeof status === 'number' ? status : undefined, cause };
  }
  const { toJSON } = propertiesOf(value);
  return typeof toJSON === 'function' ? toJSON.call(value) : value;
}
