/** What a value becomes in a column of each type. Nothing is rounded or guessed: a value either fits, or it is `UNFIT`. */

import { isoTime } from '../../kit/iso-time.ts';
import { propertiesOf } from '../../kit/properties.ts';
import { type Cell, type ColumnType, jsonCell } from '../../kit/sql/columns.ts';

export const UNFIT = Symbol('unfit');
export type Fitted = Cell | typeof UNFIT;

const WHOLE = /^[-+]?\d{1,19}(?=(\.0*)?$)/;
const DECIMAL = /^[-+]?(\d+(\.\d*)?|\.\d+)(e[-+]?\d+)?$/i;
const RFC_3339 = /^(\d{4}-\d\d-\d\d)[t ]([01]\d|2[0-3]):\d\d:\d\d(\.\d+)?(z|[-+]\d\d:\d\d)$/i;
/** A time that is its own cell, on a day that each month has. */
const AS_STORED = /^\d{4}-(?:0[1-9]|1[0-2])-(?:0[1-9]|1\d|2[0-8])T(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d\.\d{3}Z$/;
/** The years 0 to 9999. */
const [OLDEST_MS, NEWEST_MS] = [-62_167_219_200_000, 253_402_300_799_999];
const BOOLEANS = new Map<unknown, number>([
  ...[true, 1, 1n, '1', 'true'].map((value) => [value, 1] as const),
  ...[false, 0, 0n, '0', 'false'].map((value) => [value, 0] as const),
]);

/** A whole number may stay a number, because the column's affinity makes it an integer. */
export function cellOf(type: ColumnType, value: unknown): Fitted {
  if (value === undefined || value === null || (value === '' && type !== 'text')) return null;
  switch (type) {
    case 'text':
      return textOf(value);
    case 'integer':
      return integerOf(value);
    case 'real':
      return realOf(value);
    case 'boolean':
      return BOOLEANS.get(typeof value === 'string' ? value.toLowerCase() : value) ?? UNFIT;
    case 'time':
      return timeOf(value);
    case 'json':
      return jsonOf(value);
  }
}

function textOf(value: unknown): Fitted {
  if (typeof value !== 'object') return String(value);
  // A topic's schema may give a `Date` or a `URL`.
  const { toJSON } = propertiesOf(value);
  const text: unknown = typeof toJSON === 'function' ? toJSON.call(value) : null;
  return typeof text === 'string' ? text : UNFIT;
}

function integerOf(value: unknown): Fitted {
  if (typeof value === 'number') return Number.isSafeInteger(value) ? value : UNFIT;
  const digits = typeof value === 'string' || typeof value === 'bigint' ? WHOLE.exec(String(value))?.[0] : undefined;
  const integer = digits === undefined ? null : BigInt(digits);
  return integer !== null && BigInt.asIntN(64, integer) === integer ? integer : UNFIT;
}

function realOf(value: unknown): Fitted {
  const isDigits = typeof value === 'bigint' || (typeof value === 'string' && DECIMAL.test(value));
  const real = isDigits ? Number(value) : value;
  return typeof real === 'number' && Number.isFinite(real) ? real : UNFIT;
}

function timeOf(value: unknown): Fitted {
  if (typeof value === 'string' && AS_STORED.test(value)) return value;
  const timeMs = msOf(value);
  return typeof timeMs === 'number' && timeMs >= OLDEST_MS && timeMs <= NEWEST_MS ? isoTime(timeMs) : UNFIT;
}

function msOf(value: unknown): unknown {
  if (typeof value === 'object') {
    const { epochMilliseconds, getTime } = propertiesOf(value);
    return typeof getTime === 'function' ? getTime.call(value) : epochMilliseconds;
  }
  const day = typeof value === 'string' ? RFC_3339.exec(value)?.[1] : undefined;
  if (day === undefined) return realOf(value);
  // `Date.parse` would move February 30 into March.
  return day.slice(-2) > '28' && !isoTime(Date.parse(day) || 0).startsWith(day) ? null : Date.parse(String(value));
}

function jsonOf(value: unknown): Fitted {
  try {
    return typeof value === 'bigint' ? integerOf(value) : jsonCell(value);
  } catch {
    return UNFIT;
  }
}
