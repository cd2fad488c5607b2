/**
 * Keeps the connection to a database that the user's driver opens, and opens it again after it is lost.
 *
 * It distinguishes two kinds of failure. If the database is unavailable, the error becomes an `UnavailableError`. If
 * the database rejects a statement, its error is passed on unchanged. Drivers report a lost connection in many ways, so
 * a `SELECT 1` decides the cases that faults.ts leaves unclear.
 */

import { isAbsolute, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { UnavailableError } from 'threadkeeper/plugin';
import { type Fault, faultOf, isOutage, reasonOf } from './faults.ts';

export type SqlValue = string | number | null;

export interface SqlStatement {
  readonly sql: string;
  /** In the order of the question marks. */
  readonly params: readonly SqlValue[];
}

/** What a driver module provides for a database. Methods reject with the database's error, having changed nothing. */
export interface SqlDatabase {
  /** Rows as objects, column to value. */
  query(statement: SqlStatement): Promise<readonly Readonly<Record<string, unknown>>[]>;
  /** All statements or none. */
  transaction(statements: readonly SqlStatement[]): Promise<void>;
  close(): Promise<void>;
}

interface Opened {
  readonly database: SqlDatabase;
  /** Not every driver answers `SELECT 1`, and then its failure proves nothing. */
  readonly canPing: boolean;
}

const PING: SqlStatement = { sql: 'SELECT 1', params: [] };
const PAGE_LIMIT: SqlStatement = { sql: 'PRAGMA max_page_count', params: [] };
/** SQLite's default. Since 3.45, it is even higher. */
const USUAL_PAGE_LIMIT = 1_073_741_823;

/** @param driver  a path (beginning with a dot or a slash) or a package @throws Error that names what the module lacks */
export async function loadDriver(driver: string, directory: string) {
  const isPath = driver.startsWith('.') || isAbsolute(driver);
  const module: unknown = await import(isPath ? pathToFileURL(resolve(directory, driver)).href : driver);
  const open = typeof module === 'object' && module !== null && 'default' in module ? module.default : undefined;
  if (typeof open !== 'function') throw new Error(`driver ${driver}: expected a function as its default export`);
  return async (options: unknown): Promise<SqlDatabase> => {
    const database: unknown = await open(options);
    if (isDatabase(database)) return database;
    throw new Error(`driver ${driver}: expected an object with query, transaction and close from its function`);
  };
}

function isDatabase(value: unknown): value is SqlDatabase {
  if (typeof value !== 'object' || value === null) return false;
  return ['query', 'transaction', 'close'].every((name) => typeof Reflect.get(value, name) === 'function');
}

export class Connection {
  readonly #open: () => Promise<SqlDatabase>;
  readonly #prepare: (database: SqlDatabase) => Promise<void>;
  #current: Promise<Opened> | null = null;

  /** @param prepare  runs on each new connection before it is used */
  constructor(open: () => Promise<SqlDatabase>, prepare: (database: SqlDatabase) => Promise<void>) {
    this.#open = open;
    this.#prepare = prepare;
  }

  /** Connects ahead of the first event. @throws UnavailableError, or an error that waiting does not fix, such as a wrong password */
  async start(): Promise<void> {
    try {
      await this.#connect();
    } catch (error) {
      throw isOutage(error) ? unavailable(error) : error;
    }
  }

  /** @param signal  gives up on the connection, which may hang @throws UnavailableError, or the database's error */
  async use<Result>(work: (database: SqlDatabase) => Promise<Result>, signal?: AbortSignal): Promise<Result> {
    const current = this.#connect();
    const drop = (): void => this.#drop(current);
    signal?.addEventListener('abort', drop, { once: true });
    try {
      // A failure to connect is never the event's fault, whatever the cause.
      const opened = await current.catch((error: unknown) => Promise.reject(unavailable(error)));
      return await work(opened.database).catch(async (error: unknown) => {
        const fault = await faultOn(opened, error);
        if (fault === 'refused') throw error;
        if (fault === 'away') drop();
        throw unavailable(error);
      });
    } finally {
      signal?.removeEventListener('abort', drop);
    }
  }

  /** Does not wait for a connection that is still being opened. */
  async close(): Promise<void> {
    const current = this.#current;
    if (current === null) return;
    const opened = await Promise.race([current, null]).catch(() => null);
    if (opened === null) return this.#drop(current);
    this.#current = null;
    await opened.database.close();
  }

  #connect(): Promise<Opened> {
    if (this.#current !== null) return this.#current;
    const current = this.#openPrepared();
    this.#current = current;
    current.catch(() => this.#drop(current));
    return current;
  }

  async #openPrepared(): Promise<Opened> {
    const database = await this.#open();
    try {
      // A pool connects at its first query.
      const failure = await pingFailure(database);
      if (faultOf(failure) === 'away') throw failure;
      await this.#prepare(database);
      return { database, canPing: failure === null };
    } catch (error) {
      void closeLost(database);
      throw error;
    }
  }

  #drop(current: Promise<Opened>): void {
    if (this.#current !== current) return;
    this.#current = null;
    current.then(
      ({ database }) => closeLost(database),
      () => {},
    );
  }
}

/** Closing a broken connection may fail or never end, and nothing depends on it. */
async function closeLost(database: SqlDatabase): Promise<void> {
  try {
    await database.close();
  } catch {}
}

async function pingFailure(database: SqlDatabase): Promise<unknown> {
  try {
    await database.query(PING);
    return null;
  } catch (error) {
    return error;
  }
}

async function faultOn({ database, canPing }: Opened, error: unknown): Promise<Exclude<Fault, 'full' | 'unclear'>> {
  const fault = faultOf(error);
  if (fault === 'full') return (await hasOwnPageLimit(database)) ? 'refused' : 'busy';
  if (fault !== 'unclear') return fault;
  const failure = canPing ? await pingFailure(database) : null;
  if (failure === null) return 'refused';
  return faultOf(failure) === 'busy' ? 'busy' : 'away';
}

async function hasOwnPageLimit(database: SqlDatabase): Promise<boolean> {
  try {
    const [row] = await database.query(PAGE_LIMIT);
    return Number(row?.max_page_count) < USUAL_PAGE_LIMIT;
  } catch {
    return false;
  }
}

function unavailable(cause: unknown): UnavailableError {
  if (cause instanceof UnavailableError) return cause;
  return new UnavailableError(`the database is unavailable: ${reasonOf(cause)}`, { cause });
}
