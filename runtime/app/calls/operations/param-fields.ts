/**
 * Parameters of several requests: positions in a topic, filters for dead letters, events.
 */

import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import { EventFormatError } from '../../../../core/events/envelope/envelope.ts';
import { withRecordsJson } from '../../../../core/events/envelope/record-json.ts';
import type { RedriveFilter } from '../../../../core/events/results/redrive.ts';
import { derived, type Field, list, number, object, optional, text } from '../../../../core/kit/fields.ts';
import { isWhole } from '../../../../core/kit/properties.ts';
import type { StartPosition } from '../../../events/topics.ts';

export const COUNT_MAX = Number.MAX_SAFE_INTEGER;

const BATCH_MAX = 100_000;

/** A list whose items succeed or fail one by one. Each costs an outcome, which is far larger than a wrong item. */
export function batchOf<Item>(item: Field<Item>): Field<readonly Item[]> {
  const items = list(item);
  return {
    ...items,
    read(value, path, issues) {
      if (!Array.isArray(value) || value.length <= BATCH_MAX) return items.read(value, path, issues);
      issues.push({ message: `expected up to ${BATCH_MAX} items, found ${value.length}`, path });
      return undefined;
    },
  };
}

export function count(otherwise?: number): Field<number> {
  return number({ min: 0, max: COUNT_MAX, whole: true, ...(otherwise === undefined ? {} : { otherwise }) });
}

/** `start`, `end`, `{ offset }` or `{ timeMs }`. */
export const place: Field<StartPosition> = {
  expected: 'start, end, { offset } or { timeMs }',
  schema: () => ({
    anyOf: [
      { enum: ['start', 'end'] },
      { type: 'object', properties: { offset: { type: 'integer' } }, required: ['offset'] },
      { type: 'object', properties: { timeMs: { type: 'integer' } }, required: ['timeMs'] },
    ],
  }),
  read(value, path, issues) {
    if (value === 'start' || value === 'end') return value;
    if (
      typeof value === 'object' &&
      value !== null &&
      Object.values(value).filter((one) => one !== undefined).length === 1
    ) {
      if ('offset' in value && isWhole(value.offset)) return { offset: value.offset };
      if ('timeMs' in value && isWhole(value.timeMs)) return { timeMs: value.timeMs };
    }
    issues.push({ message: `expected ${place.expected}, found ${JSON.stringify(value)}`, path });
    return undefined;
  },
};

export const orderBy: Field<string | true> = {
  expected: 'the name of a field, or true',
  schema: () => ({ anyOf: [{ type: 'string' }, { enum: [true] }] }),
  read(value, path, issues) {
    if (value === true || typeof value === 'string') return value;
    issues.push({ message: `expected ${orderBy.expected}, found ${JSON.stringify(value)}`, path });
    return undefined;
  },
};

export const partition: Field<number | null> = optional(number({ min: 0, max: 65_535, whole: true }));

const words = {
  type: optional(text()),
  id: optional(text()),
  plugin: optional(text()),
  cause: optional(text()),
  since: optional(text()),
  until: optional(text()),
};

/** A filter for dead letters: all fields must match. `key: null` selects events without a key. */
export const letterFilter: Field<RedriveFilter> = {
  expected: `an object with some of key, ${Object.keys(words).join(', ')}`,
  otherwise: { value: {} },
  schema: (annotate) => object({ ...words, key: optional(text()) }).schema?.(annotate) ?? {},
  read(value, path, issues) {
    const isObject = typeof value === 'object' && value !== null;
    const { key, ...rest }: Partial<Record<string, unknown>> = isObject ? { ...value } : {};
    const read = object(words).read(isObject ? rest : value, path, issues);
    if (key !== undefined && key !== null && typeof key !== 'string')
      issues.push({ message: `expected a string or null, found ${JSON.stringify(key)}`, path: [...path, 'key'] });
    if (read === undefined) return undefined;
    const given = Object.entries(read).filter(([, wanted]) => wanted !== null);
    return { ...Object.fromEntries(given), ...(key === null || typeof key === 'string' ? { key } : {}) };
  },
};

export const eventInit: Field<EventInit> = {
  expected: 'an event with a type',
  schema: () => ({ type: 'object', properties: { type: { type: 'string' } }, required: ['type'] }),
  read(value, path, issues) {
    if (isEventInit(value)) return value;
    issues.push({ message: `expected ${eventInit.expected}, found ${JSON.stringify(value)}`, path });
    return undefined;
  },
};

/** Publishing completes the events and checks the rest. */
export const events = list(eventInit);

export function isEventInit(value: unknown): value is EventInit {
  return typeof value === 'object' && value !== null && 'type' in value && typeof value.type === 'string';
}

export const letterLimit = number({ min: 1, max: 1_000_000_000, whole: true });

/** A parameter that callers may leave out. */
export function maybe<Value>(inner: Field<Value>): Field<Value | undefined> {
  return derived(inner);
}

type Given<Values> = { readonly [Name in keyof Values]?: NonNullable<Values[Name]> };

/** Drops the parameters that were not given. */
export function given<Values extends object>(values: Values): Given<Values> {
  const entries = Object.entries(values).filter(([, value]) => value !== null && value !== undefined);
  return Object.fromEntries(entries) as Given<Values>;
}

/** Checked for each call, so that one wrong event does not fail the calls that came with it. */
export function eventsIn(call: unknown, records: unknown): readonly EventInit[] {
  if (!Array.isArray(call) || !call.every(isEventInit)) throw new EventFormatError(['expected an object with a type']);
  return withRecordsJson(call, records);
}
