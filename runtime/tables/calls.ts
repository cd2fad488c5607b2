/** The caller's side of `query` and `query$`: their arguments become plain JSON, and an answer becomes rows. */

import { faultsOf, isSchema } from '../../core/hooks/topic-definition.ts';
import { checkOptionNames } from '../../core/kit/option-names.ts';
import { SerialQueue } from '../../core/kit/serial-queue.ts';
import { QueryError } from '../../core/kit/sql/query-error.ts';
import type { StandardSchema } from '../../core/kit/standard-schema.ts';
import { fromPlainError, type PlainError } from '../kit/bus/plain-error.ts';
import { Observable } from '../kit/rxjs.ts';
import { rowsOf, type SqlAnswer } from '../kit/sql/answers.ts';
import { isTemplate, requestOf, requestOfTemplate, type SqlParameters } from '../kit/sql/requests.ts';
import type { Query } from './live-queries.ts';

export const QUERY_TIMEOUT_MS = { default: 30_000, max: 2 ** 31 - 1 };

/** The options of `query` and `query$`. */
export interface QueryOptions<Row = unknown> {
  /** A Standard Schema for one row. You get its output, and a row that it refuses fails the query. Default: none. */
  readonly schema?: StandardSchema<unknown, Row> | undefined;
  /**
   * How long the statement may run. Waiting for a table's build does not count. SQLite cannot be interrupted, so a statement that is
   * overdue keeps its thread until it ends, and is refused meanwhile. Default 30,000.
   */
  readonly timeoutMs?: number | undefined;
}

/** A remote subscription would retry after an error, so a live query sends its failure as a value. */
export type LiveAnswer = SqlAnswer | { readonly failure: PlainError };

export interface QueryCall<Row> {
  readonly query: Query;
  readonly schema: QueryOptions<Row>['schema'];
}

/** @throws QueryError for a wrong parameter; TypeError for a wrong option */
export function callOf<Row>(
  name: string,
  sql: string | TemplateStringsArray,
  rest: readonly unknown[],
): QueryCall<Row> {
  // The overloads say what follows a string, and both are checked.
  const [params, options] = (isTemplate(sql) ? [] : rest) as [SqlParameters?, QueryOptions<Row>?];
  checkOptionNames(name, options, ['schema', 'timeoutMs']);
  const { schema, timeoutMs = QUERY_TIMEOUT_MS.default } = options ?? {};
  if (schema !== undefined && !isSchema(schema)) throw new TypeError(`${name}: expected a Standard Schema as schema`);
  if (!(typeof timeoutMs === 'number' && timeoutMs >= 1 && timeoutMs <= QUERY_TIMEOUT_MS.max))
    throw new TypeError(`${name}: expected 1 to ${QUERY_TIMEOUT_MS.max} as timeoutMs, found ${timeoutMs}`);
  const request = isTemplate(sql) ? requestOfTemplate(sql, rest) : requestOf(sql, params);
  return { query: { request, timeoutMs }, schema };
}

/** @throws QueryError for a row that the schema refuses */
export async function typedRows<Row>(answer: SqlAnswer, { schema }: QueryCall<Row>): Promise<Row[]> {
  // Without a schema, the type is the caller's claim.
  if (schema === undefined) return rowsOf(answer) as Row[];
  const rows: Row[] = [];
  for (const [at, row] of rowsOf(answer).entries()) {
    const checked = await schema['~standard'].validate(row);
    if (checked.issues !== undefined)
      throw new QueryError(`a row does not match the schema: ${faultsOf(`rows.${at}`, checked.issues).join('; ')}`);
    rows.push(checked.value);
  }
  return rows;
}

export function liveRows<Row>(answers: Observable<LiveAnswer>, call: QueryCall<Row>): Observable<Row[]> {
  return new Observable((subscriber) => {
    // A schema may be asynchronous.
    const inOrder = new SerialQueue();
    const fail = (error: unknown): void => subscriber.error(error);
    const send = async (answer: LiveAnswer): Promise<void> => {
      if (typeof answer !== 'string') throw fromPlainError(answer.failure);
      subscriber.next(await typedRows(answer, call));
    };
    return answers.subscribe({
      next: (answer) => void inOrder.run(() => send(answer)).catch(fail),
      error: (error: unknown) => void inOrder.run(() => fail(error)),
      complete: () => void inOrder.run(() => subscriber.complete()),
    });
  });
}
