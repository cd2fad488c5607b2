/** What `status` says of SQL tables and their statements, and which findings follow from that. */

import { type Finding, finding, spanText } from '../../kit/findings/finding.ts';
import type { TableColumn } from './spec.ts';

/** The status of a SQL table in the process that responds. */
export interface TableStatus {
  readonly name: string;
  /** Its topic, pipeline, kept table or history. */
  readonly from: string;
  /**
   * Queries wait while it is `building`, and fail while it is `stopped`. With an external ensemble, it is `unused` until this process
   * gets its first query.
   */
  readonly state: 'unused' | 'building' | 'ready' | 'stopped';
  /** Why it is stopped. It continues by itself once the cause is gone. */
  readonly problem?: string;
  readonly columns: readonly TableColumn[];
  readonly summaries: readonly { readonly name: string; readonly columns: readonly TableColumn[] }[];
  readonly rows: number;
  /** With its indexes and summaries. A large table is measured only now and then. */
  readonly bytes: number;
  /** The offsets of its topic, or the changed keys, that it has yet to read. */
  readonly lag: number;
  /** While it is built from a topic, in offsets. */
  readonly progress?: { readonly done: number; readonly total: number };
  /** One of the rows that have a value which does not fit its column. */
  readonly invalid?: { readonly key: string | null; readonly columns: string };
}

/** What one statement has cost since the start of the process. Its parameters are never shown. */
export interface StatementStatus {
  readonly sql: string;
  readonly runs: number;
  readonly totalMs: number;
  readonly maxMs: number;
  /** For how long it has been running, if that is longer than its `timeoutMs`. */
  readonly overdueMs?: number;
}

export interface TablesStatus {
  readonly tables?: readonly TableStatus[];
  readonly statements?: readonly StatementStatus[];
}

export function* findingsOfTables({ tables = [], statements = [] }: TablesStatus): Iterable<Finding> {
  for (const { name, problem, invalid } of tables) {
    if (problem !== undefined) yield finding('table-stopped', `table ${name} is stopped: ${problem}`);
    if (invalid === undefined) continue;
    const row = invalid.key === null ? 'a row without a key' : `key ${JSON.stringify(invalid.key.slice(0, 200))}`;
    yield finding('invalid-rows', `table ${name} has values that do not fit: ${invalid.columns} of ${row}`);
  }
  for (const { sql, overdueMs } of statements)
    if (overdueMs !== undefined)
      yield finding('statement-overdue', `a statement has been running for ${spanText(overdueMs)}: ${sql}`);
}
