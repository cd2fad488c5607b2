/** Which errors of a database make events wait, and which make `sql` and `outbox` connect again. */

import { UnavailableError } from '../../../../core/events/results/failure.ts';
import { Connection, type SqlDatabase } from '../../../../plugins/handlers/sql/connection.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/handlers/sql: faults');

const errorOf = (message: string, fields: object = {}) => Object.assign(new Error(message), fields);
const pooler = (message: string) => errorOf(message, { code: '08P01', severity: 'FATAL' });
const mysql = (option: string) =>
  errorOf(`The MySQL server is running with the ${option} option so it cannot execute this statement`, {
    code: 'ER_OPTION_PREVENTS_STATEMENT',
    errno: 1290,
  });
const sqlite = (message: string, errcode: number) => errorOf(message, { code: 'ERR_SQLITE_ERROR', errcode });
const DEAD = errorOf('Client has encountered a connection error and is not queryable');

/** Its first connection fails with `error`, at a write or at its first query. Later ones work. */
function connectionTo(error: Error, { at = 'write', closes = false } = {}) {
  const seen = { opened: 0, isOver: false };
  const open = async (): Promise<SqlDatabase> => {
    const isFirst = ++seen.opened === 1;
    let isClosed = false;
    const reach = async (what: string) => {
      if (isClosed) throw DEAD;
      if (!isFirst || seen.isOver || what !== at) return [];
      isClosed = closes;
      throw error;
    };
    return { query: () => reach('query'), transaction: async () => void (await reach('write')), close: async () => {} };
  };
  const connection = new Connection(open, async () => {});
  return { seen, connection, write: () => connection.use((database) => database.transaction([])) };
}

// biome-ignore format: a table
const WRITES: readonly (readonly [Error, 'reconnects' | 'waits' | 'fails', closes?: true])[] = [
  [pooler('query_wait_timeout'), 'reconnects'],
  [pooler('a message of a later PgBouncer'), 'reconnects', true],
  [errorOf('bind message supplies 1 parameters, but requires 2', { code: '08P01', severity: 'ERROR' }), 'fails'],
  [errorOf('idle-in-transaction timeout', { code: '25P03', severity: 'FATAL' }), 'reconnects', true],
  [errorOf('cannot execute INSERT in a read-only transaction', { code: '25006' }), 'reconnects'],
  [errorOf('duplicate key', { code: '23505', severity: 'ERROR' }), 'fails'],
  [mysql('--read-only'), 'reconnects'],
  [mysql('--super-read-only'), 'reconnects'],
  [mysql('--secure-file-priv'), 'fails'],
  [errorOf('Running in read-only mode', { errno: 1836 }), 'reconnects'],
  [sqlite('database is locked', 5), 'waits'],
  [sqlite('database or disk is full', 13), 'waits'],
  [sqlite('UNIQUE constraint failed', 2067), 'fails'],
  [errorOf('the snapshot is old', { code: 'SQLITE_BUSY_SNAPSHOT' }), 'waits'],
];

for (const [error, outcome, closes = false] of WRITES)
  t(`a write ${outcome} after "${error.message}"`, async () => {
    const { seen, write } = connectionTo(error, { closes });
    await assert.rejects(write(), (found: unknown) =>
      outcome === 'fails' ? found === error : found instanceof UnavailableError,
    );
    seen.isOver = true;
    await write();
    assert.is(seen.opened, outcome === 'reconnects' ? 2 : 1);
  });

for (const error of [
  pooler('query timeout'),
  errorOf('terminating connection due to transaction timeout', { code: '25P04', severity: 'FATAL' }),
])
  t(`a slow write fails with "${error.message}", and its closed connection is replaced`, async () => {
    const { seen, write } = connectionTo(error, { closes: true });
    await assert.rejects(write(), (found: unknown) => found === error);
    await assert.rejects(write(), UnavailableError);
    await write();
    assert.is(seen.opened, 2);
  });

t('a write that exceeds the max_page_count of node:sqlite fails, but a full disk is an outage', async () => {
  const full = sqlite('database or disk is full', 13);
  const write = (pages: number | bigint) =>
    new Connection(
      async () => ({
        query: async ({ sql }) => (sql === 'PRAGMA max_page_count' ? [{ max_page_count: pages }] : []),
        transaction: () => Promise.reject(full),
        close: async () => {},
      }),
      async () => {},
    ).use((database) => database.transaction([]));
  for (const own of [50, 50n]) await assert.rejects(write(own), (found: unknown) => found === full);
  for (const usual of [1_073_741_823, 4_294_967_294]) await assert.rejects(write(usual), UnavailableError);
});

t('a connection that the pooler closes after its login is replaced', async () => {
  const error = pooler('server login has been failing, try again later (server_login_retry)');
  const { seen, connection, write } = connectionTo(error, { at: 'query', closes: true });
  await assert.rejects(connection.start(), UnavailableError);
  await write();
  assert.is(seen.opened, 2);
});

t('so is one that it closes with an unknown message', async () => {
  const { seen, connection, write } = connectionTo(pooler('something new'), { at: 'query', closes: true });
  await connection.start();
  await assert.rejects(write(), UnavailableError);
  await write();
  assert.is(seen.opened, 2);
});

t("the pooler's outage does not fail the start, but a wrong password does", async () => {
  const start = (error: Error) =>
    new Connection(
      () => Promise.reject(error),
      async () => {},
    ).start();
  const denied = pooler('SASL authentication failed');
  await assert.rejects(start(pooler('no more connections allowed (max_client_conn)')), UnavailableError);
  await assert.rejects(start(denied), (found: unknown) => found === denied);
});

t.run();
