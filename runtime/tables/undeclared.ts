/** The error for a statement that names no declared table. */

import { nearestName } from '../../core/kit/nearest-name.ts';
import { QueryError } from '../../core/kit/sql/query-error.ts';

/** @param declared  the names of the tables and summaries */
export function undeclared(name: string, declared: readonly string[]): QueryError {
  const near = nearestName(name, declared);
  const known = near === null ? `tables: ${declared.join(', ') || 'none'}` : `did you mean ${near}?`;
  const definition = `defineTable('${name}', { rows: 'latest', columns: { … } })`;
  return new QueryError(
    `there is no table ${name} (${known}). To query the topic ${name}, add ${definition} to the tables of defineApp, in each process`,
  );
}
