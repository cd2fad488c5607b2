/** What an expression gives, as far as the rules of comparisons have to know. */

import { type ColumnType, isLargeInteger, STRING_FIELD, typeDeclaredAs } from './columns.ts';
import { instantOf } from './instants.ts';

export type Kind =
  | 'time' // In our form: a column, or a Date as a parameter.
  | 'datetime' // A time in any form, as from `datetime()`.
  | 'date' // As from `date()`.
  | 'timeText' // A string with a date and a time of day, or one that may be.
  | 'digits' // One number as text, as from `strftime('%H')`.
  | 'json' // A column of JSON.
  | 'jsonText' // A string that is JSON, and no number.
  | 'largeInteger' // As a number or a string.
  | 'text' // A column of text, such as `key`.
  | 'string'
  | 'number'
  | 'boolean'
  | 'null'
  | 'any'; // Such as a field of JSON.

export function kindOfType(type: ColumnType): Kind {
  return type === 'integer' || type === 'real' ? 'number' : type;
}

export function kindDeclaredAs(declared: string): Kind {
  const type = typeDeclaredAs(declared);
  if (type !== null) return kindOfType(type);
  return declared.toLowerCase() === STRING_FIELD ? 'string' : 'any';
}

/** Of a literal or a parameter. */
export function kindOfString(text: string): Kind {
  if (/^\d{4}-\d\d-\d\d[t ]\d\d/i.test(text) && instantOf(text) !== null) return 'timeText';
  if (isLargeInteger(text)) return 'largeInteger';
  return /^(?:true|false|".*"|\[.*\]|\{.*\})$/s.test(text) ? 'jsonText' : 'string';
}

/** Of an expression that gives one of several values. */
export function commonKind(kinds: readonly Kind[]): Kind {
  const [first = 'null', ...others] = new Set(kinds.filter((kind) => kind !== 'null'));
  if (others.length === 0) return first;
  if (!kinds.some(isTime)) return 'any';
  // As in `coalesce(time, 'never')`.
  return kinds.includes('string') ? 'timeText' : 'datetime';
}

export function isTime(kind: Kind): boolean {
  return kind === 'time' || kind === 'datetime';
}

const CALL_KINDS = new Map<string, Kind>([
  ...callsOf('datetime', 'datetime current_timestamp'),
  ...callsOf('date', 'date current_date local_date'),
  ...callsOf('number', 'unixepoch julianday count sum total avg median length round abs floor ceil'),
  ...callsOf('string', 'time current_time local_time lower upper trim substr substring replace printf format concat'),
]);

function callsOf(kind: Kind, names: string): [string, Kind][] {
  return names.split(' ').map((name) => [name, kind]);
}

/** @param format  the first argument, if that is a string */
export function kindOfCall(name: string, args: readonly Kind[], format = ''): Kind {
  switch (name) {
    case 'min':
    case 'max':
    case 'coalesce':
    case 'ifnull':
      return commonKind(args);
    case 'nullif':
    case 'first_value':
    case 'last_value':
    case 'nth_value':
      return args[0] ?? 'any';
    case 'lag':
    case 'lead':
      return commonKind(args.toSpliced(1, 1));
    case 'if':
    case 'iif':
      return commonKind(args.filter((_, at) => at % 2 === 1 || at === args.length - 1));
    case 'strftime':
      return kindOfFormat(format);
    default:
      return CALL_KINDS.get(name) ?? 'any';
  }
}

function kindOfFormat(format: string): Kind {
  if (/^(?:%Y-%m-%d|%F)[ T]%[HRT](?::(?:%[MSf]|\d\d))*(?:\.000)?Z?$/.test(format)) return 'datetime';
  if (/^(?:%Y-%m(?:-%d)?|%F)$/.test(format)) return 'date';
  return /^%[deGgHIJjklMmSfsUuVWwY]$/.test(format) ? 'digits' : 'string';
}
