/** The `sql` handler against PostgreSQL, with the driver that its documentation shows: every event becomes exactly one row. */

import { join } from 'node:path';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { type Postgresql, startPostgresql, writeDocumentedDriver } from './postgresql.ts';

const t = suite('interop/sql with PostgreSQL');

const directory = makeTemporaryDirectory('sql-postgresql');
const driver = writeDocumentedDriver(directory.path);
const NOTES = 'pipeline VARCHAR(255), topic VARCHAR(255), part INTEGER, position BIGINT';

let database: Postgresql;
let runtime: Runtime | null = null;
let tests = 0;

t.before(async () => {
  database = await startPostgresql();
  await database.query('CREATE USER clerk; REVOKE CREATE ON SCHEMA public FROM PUBLIC');
});
t.before.each(async () => {
  tests += 1;
  await database.query('DROP TABLE IF EXISTS orders, handled; CREATE TABLE orders (n INTEGER NOT NULL)');
});
t.after.each(close);
t.after(async () => {
  await database.remove();
  directory.remove();
});

async function close(): Promise<void> {
  await runtime?.close();
  runtime = null;
}

interface Setup {
  readonly propagator?: { readonly use: string; readonly options?: object };
  readonly operators?: readonly { readonly use: string; readonly options: object }[];
  readonly param?: string;
  readonly threads?: number;
  readonly user?: string;
  readonly kafkaPort?: number;
}

/** Starts the pipeline, or starts it again on the same data directory. */
async function run(setup: Setup = {}): Promise<Runtime> {
  const { propagator = { use: 'log' }, operators = [], param = 'data', threads = 0, user = 'admin', kafkaPort } = setup;
  await close();
  const connection = { ...database.connection, user };
  const options = {
    driver,
    connection,
    statement: 'INSERT INTO orders VALUES (?)',
    params: [param],
    handled: 'handled',
  };
  const handler = { use: 'sql', options, threads, retry: { attempts: 2 } };
  const dataDir = join(directory.path, `data-${tests}`);
  const ensemble = { replicas: 1, clientPort: 0, host: '127.0.0.1', dataDir, ...(kafkaPort && { kafkaPort }) };
  const pipelines = [{ name: 'shop', topic: 'orders', propagator, operators, handler }];
  runtime = await start({ config: { ensemble, pipelines }, log: () => undefined });
  return runtime;
}

const range = (from: number, until: number): number[] => Array.from({ length: until - from }, (_, at) => from + at);

async function publish(values: readonly unknown[], time = new Date().toISOString()): Promise<void> {
  const events = values.map((data, at) => ({ type: 'order', data, time, partitionkey: `customer ${at % 7}` }));
  await runtime?.publish('orders', events);
}

async function rows(): Promise<readonly unknown[]> {
  return (await database.query('SELECT n FROM orders ORDER BY n')).map(({ n }) => n);
}

/** Waits until this run has handled so many events. */
async function handled(count: number): Promise<void> {
  await eventually(() => (runtime?.pipelines.status().pipelines[0]?.handled ?? 0) >= count);
}

t('events at old offsets are stored after a restart over memory, a new topic, and a move to Kafka', async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const kafka = { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 1 } };
  const log = { use: 'log', options: { partitions: 1 } };
  const elsewhere = await start({
    config: { ensemble: { replicas: 1, clientPort: 0, host: '127.0.0.1', inMemory: true, kafkaPort } },
    log: () => undefined,
  });
  try {
    const stations = [{ use: 'memory' }, { use: 'memory' }, log, log, kafka];
    for (const [index, propagator] of stations.entries()) {
      // Another data directory: the topic is created again.
      tests += 1;
      await run({ propagator });
      await publish(range(10 * index, 10 * index + 10));
      await handled(10);
    }
    assert.equal(await rows(), range(0, 50));
  } finally {
    await close();
    await elsewhere.close();
  }
});

t('events wait for a database that is down at the start, restarts and crashes, and each is stored once', async () => {
  await database.stop('SIGINT');
  const { pipelines } = await run({ propagator: { use: 'log', options: { partitions: 3 } }, threads: 2 });
  for (const [round, signal] of (['SIGINT', 'SIGQUIT'] as const).entries()) {
    await publish(range(600 * round, 600 * round + 300));
    await database.start();
    await handled(600 * round + 300);
    await Promise.all([publish(range(600 * round + 300, 600 * round + 600)), database.stop(signal)]);
  }
  await database.start();
  await handled(1200);
  assert.equal(await rows(), range(0, 1200));
  assert.equal(pipelines.deadLetters('shop'), []);
});

t('an event that the database refuses is a dead letter with its reason, and holds no other back', async () => {
  const { pipelines } = await run();
  await publish([1, 'two', null, 4]);
  await handled(2);
  await eventually(() => pipelines.deadLetters('shop').length === 2);
  const reasons = pipelines.deadLetters('shop').map(({ cause }) => cause.message);
  assert.match(reasons.sort().join('\n'), /invalid input syntax for type integer.*\n.*not-null constraint/);
  assert.equal(await rows(), [1, 4]);
});

t('a table of an earlier release keeps working, for a user who may not create or alter tables', async () => {
  await assert.rejects(run({ user: 'clerk' }), /cannot be created \(permission denied.*create it with: CREATE TABLE/);
  await assert.rejects(run({ user: 'nobody' }), /role "nobody" does not exist/);
  // It had stored the first two events when it crashed.
  await database.query(`CREATE TABLE handled (${NOTES}, PRIMARY KEY (pipeline, topic, part, position));
    INSERT INTO handled VALUES ('shop', 'orders', 0, 0), ('shop', 'orders', 0, 1); INSERT INTO orders VALUES (0), (1);
    GRANT SELECT, INSERT, DELETE ON handled TO clerk; GRANT INSERT ON orders TO clerk`);
  await run({ user: 'clerk', propagator: { use: 'log', options: { partitions: 1 } } });
  await publish(range(0, 5), '2020-01-01T00:00:00Z');
  await handled(5);
  assert.equal(await rows(), range(0, 5));
});

t('all events that an operator makes of one are stored, also after a restart over memory', async () => {
  for (const items of [range(0, 3), range(3, 6)]) {
    await run({ propagator: { use: 'memory' }, operators: [{ use: 'split', options: { part: 'data' } }] });
    await publish([items]);
    await handled(1);
  }
  assert.equal(await rows(), range(0, 6));
});

t('all windows that close because time has passed are stored', async () => {
  const window = { use: 'window', options: { tumbling: { sizeMs: 10 }, by: 'data', idleMs: 10 } };
  await run({ propagator: { use: 'memory' }, operators: [window], param: 'data.count' });
  await publish(['a', 'b', 'b', 'c', 'c', 'c']);
  await eventually(async () => (await rows()).length === 3);
  assert.equal(await rows(), [1, 2, 3]);
});

t.run();
