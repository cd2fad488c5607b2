/** Tells from a driver's error whether the database has refused a statement, or could not run it. The first row that fits decides. */

import { isError, UnavailableError } from 'threadkeeper/plugin';

export type Fault =
  /** Events wait for a new connection. */
  | 'away'
  /** Events wait, and the connection stays. */
  | 'busy'
  /** Like `busy` if the disk is full. But a limit of your own may only be too low for one event. */
  | 'full'
  /** The database has rejected the statement, so it is there. */
  | 'refused'
  /** A `SELECT 1` on the same connection decides. */
  | 'unclear';

/** Each pattern has to match the error's property of that name. */
type Signs = Readonly<Partial<Record<'code' | 'errno' | 'errcode' | 'message' | 'syscall', RegExp>>>;

const NETWORK_CODE = /^E(?:CONN\w+|PIPE|TIMEDOUT|NOTFOUND|AI_AGAIN|(?:HOST|NET)(?:UNREACH|DOWN))$/;
const POOLER_OUTAGE =
  /server login has been failing|cannot connect|no more connections|(?:query_wait|client_login)_timeout|server conn crashed|shutting down|database .*(?:disabled|does not allow connections)/i;

const FAULTS: readonly (readonly [Fault, Signs])[] = [
  // Node.js. ENOENT is a missing socket file only where `connect` reports it.
  ['away', { code: NETWORK_CODE }],
  ['away', { syscall: /^connect$/ }],

  // PgBouncer has one code for all its errors, also for a wrong password. PostgreSQL uses it for a wrong number of parameters.
  ['away', { code: /^08P01$/, message: POOLER_OUTAGE }],
  // A server has run the statement for too long, which an event can cause. With an underscore, it has waited for a server.
  ['refused', { code: /^08P01$/, message: /^(?:query|transaction) timeout$/ }],
  ['unclear', { code: /^08P01$/ }],
  // SQLSTATE: connection exceptions, insufficient resources, a shutdown or start, and a server that a failover has made read-only.
  ['away', { code: /^(?:08\w{3}|53[13]00|57P0[1235]|25006)$/ }],
  // node-postgres gives these no code.
  ['away', { message: /^(?:connection terminated|timeout expired|timeout exceeded when trying to connect)/i }],
  ['away', { message: /^Client .* is not queryable/ }],
  // PostgreSQL has closed a connection that was idle in a transaction. An event can cause other fatal errors, such as a timeout.
  ['unclear', { code: /^25P03$/ }],

  // MySQL and MariaDB. Error 1290 also names other options, such as --secure-file-priv.
  ['away', { code: /^(?:PROTOCOL_CONNECTION_LOST|ER_SERVER_SHUTDOWN|ER_CON_COUNT_ERROR)$/ }],
  ['away', { errno: /^1290$/, message: /read.only/i }],
  ['away', { errno: /^(?:1792|1836)$/, message: /read.only/i }],

  // SQL Server.
  ['away', { code: /^ESOCKET$/ }],

  // better-sqlite3 and sqlite3.
  ['away', { code: /^SQLITE_(?:BUSY|FULL)$/ }],
  ['busy', { code: /^SQLITE_BUSY_\w+$/ }],
  // node:sqlite has numbers: SQLITE_BUSY with its three variants, and SQLITE_FULL.
  ['busy', { code: /^ERR_SQLITE_ERROR$/, errcode: /^(?:5|261|517|773)$/ }],
  ['full', { code: /^ERR_SQLITE_ERROR$/, errcode: /^13$/ }],

  // Any other SQLSTATE.
  ['refused', { code: /^\d[\dA-Z]{4}$/ }],
];

export function faultOf(error: unknown): Fault {
  if (error instanceof UnavailableError) return 'away';
  if (isError(error) && isError(error.cause) && NETWORK_CODE.test(propertyOf(error.cause, 'code'))) return 'away';
  const fits = (signs: Signs) => Object.entries(signs).every(([name, sign]) => sign.test(propertyOf(error, name)));
  return FAULTS.find(([, signs]) => fits(signs))?.[0] ?? 'unclear';
}

/** Whether waiting may fix it. */
export function isOutage(error: unknown): boolean {
  const fault = faultOf(error);
  return fault === 'away' || fault === 'busy' || fault === 'full';
}

export function reasonOf(error: unknown): string {
  // A host with several addresses fails with a code and no message.
  return propertyOf(error, 'message') || propertyOf(error, 'code') || String(error);
}

function propertyOf(error: unknown, name: string): string {
  return String((error as Record<string, unknown> | null)?.[name] ?? '');
}
