/** A driver for the `sql` handler: a SQLite file that outlives the bank's disk. */

import { DatabaseSync, type SQLInputValue } from 'node:sqlite';
import type { SqlDatabase, SqlStatement } from '../../plugins/handlers/sql/connection.ts';

export default function openDatabase({ file }: { readonly file: string }): SqlDatabase {
  const database = new DatabaseSync(file);
  database.exec('PRAGMA busy_timeout = 30000; PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF');
  const query = ({ sql, params }: SqlStatement) => database.prepare(sql).all(...(params as SQLInputValue[]));
  return {
    query: async (statement) => query(statement).map((row) => ({ ...row })),
    async transaction(statements) {
      database.exec('BEGIN');
      try {
        for (const statement of statements) query(statement);
        database.exec('COMMIT');
      } finally {
        if (database.isTransaction) database.exec('ROLLBACK');
      }
    },
    close: async () => void database.close(),
  };
}
