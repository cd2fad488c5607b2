/** Turns a row of an outbox table into an event: which column has what, and how drivers return it. */

import { isUtf8 } from 'node:buffer';
import { type EventInit, parseJson } from 'threadkeeper/plugin';
import { reasonOf } from '../../handlers/sql/faults.ts';

export type Row = Readonly<Record<string, unknown>>;

const TIMES = ['time', 'notbefore', 'expiresat'];
const ATTRIBUTES = ['type', 'partitionkey', 'subject', 'priority', 'traceparent', ...TIMES];
/** Case and underscores do not count. */
const OTHER_NAMES: Readonly<Record<string, readonly string[]>> = {
  type: ['eventtype'],
  partitionkey: ['aggregateid'],
  data: ['payload', 'eventdata'],
};
/** As seconds, this is the year 5138. As milliseconds, it is 1973. */
export const SECONDS_MAX = 1e11;

export class Columns {
  /** The columns that are neither an attribute nor the data. */
  readonly others: readonly string[];
  /** By attribute. */
  readonly #attributes: ReadonlyMap<string, string>;
  /** The first of them with a value has the data. */
  readonly #data: readonly string[];
  /** The columns that form the data of a table without such a column. */
  readonly fields: readonly string[];

  /** @param sentColumn  belongs to no event */
  constructor(row: Row, sentColumn = '') {
    const names = Object.keys(row).filter((name) => name.toLowerCase() !== sentColumn.toLowerCase());
    const found = ATTRIBUTES.map((name) => [name, spellingsOf(name, names)[0]] as const);
    this.#attributes = new Map(found.flatMap(([name, column]) => (column === undefined ? [] : [[name, column]])));
    this.#data = spellingsOf('data', names);
    const used = ['id', this.#data[0], ...this.#attributes.values()];
    const others = names.filter((name) => !used.includes(name));
    [this.others, this.fields] = this.#data.length === 0 ? [[], others] : [others, []];
  }

  /** What tells a row from another one with its id. */
  contentOf(row: Row): readonly unknown[] {
    const attributes = ['type', 'partitionkey'].map((name) => row[this.#attributes.get(name) ?? name]);
    return [...attributes, this.#dataOf(row)];
  }

  hasKey(row: Row): boolean {
    return plain(row[this.#attributes.get('partitionkey') ?? '']) !== null;
  }

  /** With a `fault`, the event has the data as it is in the row. */
  eventOf(row: Row): { readonly event: EventInit; readonly fault: string | null } {
    const given = [...this.#attributes].filter(([, column]) => plain(row[column]) !== null);
    const attributes = given.map(([name, column]) => [name, attributeOf(name, plain(row[column]))]);
    const event: EventInit = { ...Object.fromEntries(attributes), ...this.#othersOf(row), id: idOf(row) };
    const raw = this.#dataOf(row);
    const data = plain(raw);
    const notJson = `the data of row ${event.id} is not JSON`;
    if (isBinary(raw)) return { event: { ...event, data_base64: base64Of(raw) }, fault: `${notJson}, but binary` };
    if (data === null) return { event, fault: null };
    try {
      return { event: { ...event, data: typeof data === 'string' ? parseJson(data) : data }, fault: null };
    } catch (error) {
      return { event: { ...event, data }, fault: `${notJson}: ${reasonOf(error)}` };
    }
  }

  /** The row is deleted, so the event must have all of it. An attribute is a string without control characters. */
  #othersOf(row: Row): { readonly columns?: string } {
    const filled = this.others.filter((column) => plain(row[column]) !== null);
    if (filled.length === 0) return {};
    const escaped = (char: string): string => `\\u00${char.charCodeAt(0).toString(16)}`;
    return { columns: JSON.stringify(valuesOf(row, filled)).replace(/[\x7f-\x9f]/g, escaped) };
  }

  #dataOf(row: Row): unknown {
    if (this.fields.length > 0) return valuesOf(row, this.fields);
    return this.#data.map((column) => row[column] ?? null).find((value) => value !== null);
  }
}

/** The best comes first. */
function spellingsOf(name: string, columns: readonly string[]): readonly string[] {
  const like = (wanted: string) => columns.filter((column) => column.toLowerCase().replaceAll('_', '') === wanted);
  return [...columns.filter((column) => column === name), ...[name, ...(OTHER_NAMES[name] ?? [])].flatMap(like)];
}

function attributeOf(name: string, value: unknown): unknown {
  if (name === 'priority' && !Number.isNaN(Number(value))) return Number(value);
  const text = typeof value === 'object' ? JSON.stringify(value) : String(value);
  return TIMES.includes(name) ? timeOf(text) : text;
}

/** Reads SQL's forms, in UTC unless they have a zone, and seconds or milliseconds since 1970. Anything else stays as it is. */
function timeOf(text: string): string {
  if (/^\d{9,13}$/.test(text)) return new Date(Number(text) * (Number(text) < SECONDS_MAX ? 1000 : 1)).toJSON();
  if (/^\d{4}-\d\d-\d\d$/.test(text)) return `${text}T00:00:00Z`;
  const [, day, time, hours, minutes = '00'] = /^([\d-]{10})[ T]([\d:.]+) ?(?:([+-]\d\d):?(\d\d)?)?$/.exec(text) ?? [];
  return day === undefined ? text : `${day}T${time}${hours === undefined ? 'Z' : `${hours}:${minutes}`}`;
}

function valuesOf(row: Row, columns: readonly string[]): Row {
  const kept = (value: unknown): unknown => (isBinary(value) ? base64Of(value) : plain(value));
  return Object.fromEntries(columns.map((column) => [column, kept(row[column])]));
}

/** An id that a driver has rounded would delete another row. */
export function idOf({ id }: Row): string {
  if (typeof id === 'string' || typeof id === 'bigint' || Number.isSafeInteger(id)) return String(id);
  throw new Error(`the driver must return the column id as a string or an exact integer, found ${String(id)}`);
}

/** Drivers return some column types as values that JSON lacks. */
export function plain(value: unknown): unknown {
  if (value instanceof Date || value instanceof Temporal.Instant) return value.toJSON();
  if (value instanceof Temporal.ZonedDateTime) return value.toString({ timeZoneName: 'never', calendarName: 'never' });
  if (isBytes(value)) return new TextDecoder().decode(value);
  return typeof value === 'bigint' ? String(value) : (value ?? null);
}

type Bytes = Uint8Array | ArrayBuffer;

function isBytes(value: unknown): value is Bytes {
  return value instanceof Uint8Array || value instanceof ArrayBuffer;
}

function isBinary(value: unknown): value is Bytes {
  return isBytes(value) && !isUtf8(value);
}

function base64Of(bytes: Bytes): string {
  return Buffer.from(new Uint8Array(bytes)).toString('base64');
}
