/** A driver for the `sql` handler: a SQLite file that outlives the bank's disk. */

import Database from 'libsql';
import type { SqlDatabase, SqlStatement } from '../../plugins/handlers/sql/connection.ts';

export default function openDatabase({ file }: { readonly file: string }): SqlDatabase {
  const database = new Database(file);
  database.exec('PRAGMA busy_timeout = 30000; PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF');
  const run = database.transaction((statements: readonly SqlStatement[]) => {
    for (const { sql, params } of statements) database.prepare(sql).run([...params]);
  });
  return {
    query: async ({ sql, params }) => database.prepare(sql).all([...params]) as Record<string, unknown>[],
    transaction: async (statements) => run(statements),
    close: async () => void database.close(),
  };
}
