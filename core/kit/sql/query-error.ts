/** The error for a mistake in a statement or its parameters. Faults of a disk or a file stay SQLite's own errors. */

/** A statement is refused. The message says how to write it. */
export class QueryError extends Error {
  override readonly name = 'QueryError';
  readonly code = 'QUERY_REFUSED';
  /** @internal The name that means no table, so that a caller can add its advice. */
  readonly missingTable: string | undefined;

  constructor(message: string, options: ErrorOptions & { readonly missingTable?: string | undefined } = {}) {
    super(message, options);
    this.missingTable = options.missingTable;
  }
}

export function missingTable(name: string): QueryError {
  return new QueryError(`no such table: ${name}`, { missingTable: name });
}
