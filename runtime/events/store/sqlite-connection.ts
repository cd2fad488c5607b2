/**
 * Connects to SQLite: Node.js's own from 22.16 on, and otherwise the optional package `libsql`. Both use the same files.
 *
 * Neither needs a compiler. LevelDB (`classic-level`) aborts the process on damaged files, and takes 380 µs for an update instead
 * of 140 with its mapped files limited to 64 MiB. LMDB maps its whole file. SQLite's price is that saves run on the main thread,
 * in slices of 4 ms and one longer commit.
 */

import { createRequire } from 'node:module';
import { messageOf } from '../../../core/kit/errors.ts';

/** No engine loads on this platform. */
export class StoreEngineError extends Error {
  override readonly name = 'StoreEngineError';
}

export interface Statement {
  run(...values: unknown[]): { readonly changes: number };
  get(...values: unknown[]): unknown;
}

/** What both have for reading rows, and each one's names for two modes. */
interface Reading {
  columns(): readonly { readonly name: string }[];
  iterate(): Iterable<readonly unknown[]>;
  setReturnArrays?(isOn: boolean): void;
  setReadBigInts?(isOn: boolean): void;
  raw?(isOn: boolean): void;
  safeIntegers?(isOn: boolean): void;
}

/** What both have, and each one's name for an open transaction. */
export interface Database {
  readonly isTransaction?: boolean;
  readonly inTransaction?: boolean;
  exec(sql: string): void;
  prepare(sql: string): Statement & Reading;
  close(): void;
}

type DatabaseClass = new (path: string) => Database;

/** To a database in memory. @throws StoreEngineError */
export function connect(): Database {
  try {
    return connectBuiltIn() ?? new (loadLibsql())(':memory:');
  } catch (cause) {
    const [reason] = messageOf(cause).trim().split('\n');
    const fix = 'use Node.js 22.16 or newer, which needs no such package';
    throw new StoreEngineError(`the optional package libsql does not load (${reason}): ${fix}`, { cause });
  }
}

/** SQLite's primary result code; null for another error. */
export function resultCodeOf(error: unknown): number | null {
  const { errcode, rawCode = errcode } = error as { errcode?: number; rawCode?: number };
  return rawCode === undefined ? null : rawCode & 0xff;
}

export function columnsOf(statement: Reading): readonly string[] {
  return statement.columns().map(({ name }) => name);
}

/** Each row is a list, because two columns may have one name. Integers are bigints, because they may have 64 bits. */
export function* rowsOf(statement: Reading): Generator<readonly unknown[]> {
  (statement.setReturnArrays ?? statement.raw)?.call(statement, true);
  (statement.setReadBigInts ?? statement.safeIntegers)?.call(statement, true);
  yield* statement.iterate();
}

function connectBuiltIn(): Database | null {
  // Their modules of this name are other implementations.
  if ('bun' in process.versions || 'deno' in process.versions) return null;
  const { emitWarning } = process;
  // Node.js 22 warns that the module is experimental, and the host program can do nothing about that.
  process.emitWarning = () => {};
  try {
    const { DatabaseSync }: { DatabaseSync: DatabaseClass } = createRequire(import.meta.url)('node:sqlite');
    const database = new DatabaseSync(':memory:');
    if (database.isTransaction !== undefined) return database;
    database.close();
    return null;
  } catch {
    return null;
  } finally {
    process.emitWarning = emitWarning;
  }
}

/**
 * To tell glibc from musl, libsql first asks for a diagnostic report. That blocks until every thread has responded, and looks up
 * the host name of every socket. So it gets no report, and then finds the answer in the system's files.
 */
function loadLibsql(): DatabaseClass {
  const { report } = process;
  const { getReport } = report;
  const restore = (): void => void Object.assign(report, { getReport });
  Object.assign(report, { getReport: restore });
  try {
    return createRequire(import.meta.url)('libsql');
  } finally {
    restore();
  }
}
