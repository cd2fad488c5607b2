/** The files that a Protobuf schema may import without a reference, because Confluent's clients never register them. */

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import protobuf from 'protobufjs';

/** protobufjs has these as files, and the other well-known types in `common`. */
const IN_LIBRARY = /^google\/protobuf\/(?:api|descriptor|source_context|type)\.proto$/;

const numbered = (words: string, first: number): string =>
  words
    .split(', ')
    .map((word, at) => `${word} = ${first + at};`)
    .join(' ');
const message = (name: string, fields: string): string => `message ${name} { ${numbered(fields, 1)} }`;
const choice = (name: string, values: string): string => `enum ${name} { ${numbered(values, 0)} }`;

/** Sources: github.com/googleapis/googleapis, google/type; github.com/confluentinc/schema-registry, confluent/type. */
const DEFINITIONS: Readonly<Record<string, string>> = {
  // It only declares options, which protobufjs does not look up.
  'confluent/meta': '',
  'confluent/type/decimal': message('Decimal', 'bytes value, uint32 precision, int32 scale'),
  'google/type/date': message('Date', 'int32 year, int32 month, int32 day'),
  'google/type/timeofday': message('TimeOfDay', 'int32 hours, int32 minutes, int32 seconds, int32 nanos'),
  'google/type/money': message('Money', 'string currency_code, int64 units, int32 nanos'),
  'google/type/latlng': message('LatLng', 'double latitude, double longitude'),
  'google/type/fraction': message('Fraction', 'int64 numerator, int64 denominator'),
  'google/type/decimal': message('Decimal', 'string value'),
  'google/type/quaternion': message('Quaternion', 'double x, double y, double z, double w'),
  'google/type/expr': message('Expr', 'string expression, string title, string description, string location'),
  'google/type/dayofweek': choice(
    'DayOfWeek',
    'DAY_OF_WEEK_UNSPECIFIED, MONDAY, TUESDAY, WEDNESDAY, THURSDAY, FRIDAY, SATURDAY, SUNDAY',
  ),
  'google/type/month': choice(
    'Month',
    'MONTH_UNSPECIFIED, JANUARY, FEBRUARY, MARCH, APRIL, MAY, JUNE, JULY, AUGUST, SEPTEMBER, OCTOBER, NOVEMBER, DECEMBER',
  ),
};

/** The text of a file, or its types; undefined: it is not built in. */
export function builtInFile(name: string): string | protobuf.INamespace | undefined {
  if (IN_LIBRARY.test(name)) return readFileSync(createRequire(import.meta.url).resolve(`protobufjs/${name}`), 'utf8');
  if (/^google\/protobuf\/\w+\.proto$/.test(name)) return protobuf.common.get(name) ?? undefined;
  const path = name.replace(/\.proto$/, '');
  if (!Object.hasOwn(DEFINITIONS, path)) return undefined;
  return `syntax = "proto3"; package ${path.split('/').slice(0, -1).join('.')}; ${DEFINITIONS[path]}`;
}
