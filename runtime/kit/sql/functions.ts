/** The SQL functions that we add to SQLite's. All are deterministic, so SQLite calls one with constant arguments only once. */

import type { DatabaseSync, SQLOutputValue } from 'node:sqlite';
import { checkedInstant, INSTANT_FUNCTIONS, instantOf, isBeginning } from '../../../core/kit/sql/instants.ts';
import { QueryError } from '../../../core/kit/sql/query-error.ts';

export function addFunctions(database: DatabaseSync): void {
  const options = { deterministic: true, useBigIntArguments: true };
  database.function(INSTANT_FUNCTIONS.strict, options, (time) => (time === null ? null : checkedInstant(time)));
  database.function(INSTANT_FUNCTIONS.upperBound, options, (time) => {
    const instant = time === null ? null : checkedInstant(time);
    return typeof time === 'string' && isBeginning(time) ? time : instant;
  });
  database.function(INSTANT_FUNCTIONS.lenient, options, (value) =>
    typeof value === 'string' ? (instantOf(value) ?? value) : value,
  );
  database.function('local_date', options, (time, zone) => localTime(time, zone)?.toPlainDate().toString() ?? null);
  database.function(
    'local_time',
    options,
    (time, zone) => localTime(time, zone)?.toPlainTime().toString({ smallestUnit: 'second' }) ?? null,
  );
}

function localTime(time: SQLOutputValue, zone: SQLOutputValue): Temporal.ZonedDateTime | null {
  if (time === null || zone === null) return null;
  const instant = time === 'now' ? Temporal.Now.instant() : Temporal.Instant.from(checkedInstant(time));
  try {
    return instant.toZonedDateTimeISO(String(zone));
  } catch (cause) {
    const found = JSON.stringify(String(zone).slice(0, 80));
    throw new QueryError(`expected a time zone such as 'Europe/Berlin', found ${found}`, { cause });
  }
}
