import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Delivery } from '../../../../core/events/contracts.ts';
import { makeEmitId } from '../../../../core/events/envelope/emit-id.ts';
import type { CloudEvent, EventInit } from '../../../../core/events/envelope/envelope.ts';
import { recordOf } from '../../../../core/events/envelope/plain-record.ts';
import { UnavailableError } from '../../../../core/events/results/failure.ts';
import type { Handler } from '../../../../core/hooks/steps.ts';
import type { SqlDatabase } from '../../../../plugins/handlers/sql/connection.ts';
import { TIMED_MS, WINDOW } from '../../../../plugins/handlers/sql/handled-table.ts';
import sql from '../../../../plugins/handlers/sql/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { type Bench, makeBench, makeHandler } from '../../../support/plugin-bench.ts';
import { assert, suite } from '../../../support/suite.ts';
import { TableDatabase } from '../../../support/table-database.ts';
import { makeTemporaryDirectory } from '../../../support/temporary-directory.ts';

const handler = suite('plugins/handlers/sql');

const directory = makeTemporaryDirectory('sql');
handler.after(() => directory.remove());

writeFileSync(join(directory.path, 'driver.mjs'), 'export default ({ name }) => globalThis.testDatabases[name];\n');
writeFileSync(join(directory.path, 'no-driver.mjs'), 'export default () => ({ query() {} });\n');

writeFileSync(join(directory.path, 'given.mjs'), 'export default ({ open }) => open();\n');

const databases: Record<string, TableDatabase> = {};
Object.assign(globalThis, { testDatabases: databases });

const STATEMENT = 'INSERT INTO readings (id, celsius, tags, ok) VALUES (?, ?, ?, ?)';

async function open(
  name: string,
  options: Readonly<Record<string, unknown>> = {},
  bench: Bench = makeBench(directory.path),
): Promise<Handler> {
  databases[name] ??= new TableDatabase({ readings: ['id', 'celsius', 'tags', 'ok'] });
  const params = ['id', 'data.celsius', 'data.tags', 'data.ok'];
  const given = {
    driver: './driver.mjs',
    connection: { name },
    statement: STATEMENT,
    params,
    handled: null,
    ...options,
  };
  return await makeHandler(sql, given, bench);
}

type More = Partial<Omit<Delivery, 'event'>> & { readonly event?: Partial<EventInit>; readonly signal?: AbortSignal };

async function take(hook: Handler, offsets: readonly number[], partition = 0, more: More = {}): Promise<void> {
  const deliveries = offsets.map((offset) => {
    const event: CloudEvent = {
      specversion: '1.0',
      id: `${partition}-${offset}`,
      source: '/s',
      type: 't',
      data: { celsius: offset + 0.5, tags: ['a'], ok: true },
      ...more.event,
    };
    return {
      topic: 't',
      partition,
      offset,
      key: null,
      attempt: 1,
      record: recordOf(event),
      signal: new AbortController().signal,
      replyLater: () => null,
      ...more,
      event,
    };
  });
  await hook.handleBatch?.(
    deliveries.map(({ event }) => event),
    deliveries,
  );
}

const ids = (name: string): readonly unknown[] => (databases[name]?.rows('readings') ?? []).map(({ id }) => id);

handler('writes one row for each event, with the values of its parts', async () => {
  const hook = await open('rows');
  await take(hook, [0]);
  assert.equal(databases.rows?.rows('readings'), [{ id: '0-0', celsius: 0.5, tags: '["a"]', ok: 1 }]);
  await hook.close?.();
});

handler("a batch that the database refuses leaves nothing, and the error is the database's", async () => {
  const hook = await open('refused', { handled: 'handled' });
  const database = databases.refused;
  assert.ok(database);
  database.failure = new Error('disk full');
  await assert.rejects(take(hook, [0, 1]), /disk full/);
  assert.equal(ids('refused'), []);
  await take(hook, [0, 1]);
  assert.equal(ids('refused'), ['0-0', '0-1']);
});

handler('repeated events are handled once, even after later ones and in another process', async () => {
  const first = await open('again', { handled: 'handled' });
  await take(first, [0, 2, 5]);
  await take(first, [0], 1);
  const second = await open('again', { handled: 'handled' });
  await take(second, [0, 1, 2, 3, 4, 5, 6]);
  await take(second, [0, 1], 1);
  await take(second, [5, 6]);
  assert.equal(ids('again'), ['0-0', '0-2', '0-5', '1-0', '0-1', '0-3', '0-4', '0-6', '1-1']);
});

handler('without handled it does not start, because a repeat would be written twice', async () => {
  await assert.rejects(open('unsaid', { handled: undefined }), /handled.*a table.*or null/);
});

handler('the table of handled events does not grow beyond the window', async () => {
  const hook = await open('pruned', { handled: 'handled' });
  await take(hook, [0, 1, 2]);
  await take(hook, [WINDOW + 1000]);
  assert.equal(
    databases.pruned?.rows('handled').map(({ position }) => position),
    [WINDOW + 1000],
  );
});

const HANDLED = { handled: 'handled' };
const LONG_AGO = { time: '2020-01-01T00:00:00Z' };

handler('the same offsets of another topic id are new events, and a memory topic leaves no rows behind', async () => {
  for (const topicId of ['log', 'kafka', 'log', 'kafka', 'memory-1', 'memory-2', 'memory-2'])
    await take(await open('ids', HANDLED), [0], 0, { topicId, event: { id: topicId } });
  assert.equal(ids('ids'), ['log', 'kafka', 'memory-1', 'memory-2']);
  assert.is(databases.ids?.rows('handled').filter(({ topic }) => String(topic).includes('memory')).length, 1);
});

handler('rows of an earlier release count for the topic that continues them, and for no other', async () => {
  // Without a topic id the handler writes what earlier releases wrote.
  await take(await open('old', HANDLED), [0, 1]);
  assert.equal(databases.old?.rows('handled')[0], { pipeline: 'bench', topic: 'bench', part: 0, position: 0 });
  const bench = makeBench(directory.path);
  await take(await open('old', HANDLED, bench), [1, 2], 0, { topicId: 'same', event: LONG_AGO });
  assert.equal(bench.lines, ['sql: skipping events that handled lists as handled']);
  await take(await open('old', HANDLED), [1], 0, { topicId: 'moved', event: LONG_AGO });
  assert.equal(ids('old'), ['0-0', '0-1', '0-2', '0-1']);
});

handler('rows of an earlier release do not count for a topic that was replaced during the upgrade', async () => {
  await take(await open('replaced', HANDLED), [5]);
  const hook = await open('replaced', HANDLED);
  for (const offset of [0, 5])
    await take(hook, [offset], 0, { topicId: 'new', event: { time: new Date().toISOString() } });
  assert.equal(ids('replaced'), ['0-5', '0-0', '0-5']);
  await take(await open('was memory', HANDLED), [0]);
  for (const topicId of ['memory-1', 'log']) await take(await open('was memory', HANDLED), [0], 0, { topicId });
  assert.is(ids('was memory').length, 3);
});

handler('two threads that meet a topic at once agree on its rows', async () => {
  const threads = [await open('race', HANDLED), await open('race', HANDLED)];
  await Promise.all(threads.map((hook, offset) => take(hook, [offset], 0, { topicId: 'a' })));
  for (const hook of threads) await take(hook, [0, 1], 0, { topicId: 'a' });
  assert.equal([...ids('race')].sort(), ['0-0', '0-1']);
});

handler('events that operators make of one offset, or of none, are each written once', async () => {
  const bench = makeBench(directory.path);
  const hook = await open('made', HANDLED, bench);
  for (const _again of [1, 2]) {
    for (const outputIndex of [0, 1, 2])
      await take(hook, [7], 0, { topicId: 'a', outputIndex, event: { id: `item ${outputIndex}` } });
    for (const id of ['monday', 'tuesday']) await take(hook, [-1], 0, { event: { id } });
  }
  assert.equal(ids('made'), ['item 0', 'item 1', 'item 2', 'monday', 'tuesday']);
  await bench.clock.advance(TIMED_MS + 1);
  await take(hook, [-1], 0, { event: { id: 'next week' } });
  assert.is(databases.made?.rows('handled').filter(({ topic }) => String(topic).includes('~')).length, 1);
});

/** A server whose connections break when it stops, with an error that no list of codes knows. */
function makeServer() {
  const tables = new TableDatabase({ readings: [] });
  const server = { tables, run: 1, isUp: true, hangs: false, connections: 0, closed: 0, waiting: 0 };
  const connect = async (): Promise<SqlDatabase> => {
    if (!server.isUp) throw Object.assign(new Error('connect ECONNREFUSED'), { code: 'ECONNREFUSED' });
    server.connections += 1;
    const { run } = server;
    const reach = async (): Promise<TableDatabase> => {
      if (!server.isUp || server.run !== run) throw new Error('the line is dead');
      if (!server.hangs) return tables;
      server.waiting += 1;
      return await new Promise(() => {});
    };
    return {
      query: async (statement) => (await reach()).query(statement),
      transaction: async (statements) => (await reach()).transaction(statements),
      close: async () => {
        server.closed += 1;
        await reach();
      },
    };
  };
  return { server, options: { driver: './given.mjs', connection: { open: connect }, ...HANDLED } };
}

handler('a database that is away, at the start or later, is unavailable until it is back', async () => {
  const { server, options } = makeServer();
  const bench = makeBench(directory.path);
  server.isUp = false;
  const hook = await open('away', options, bench);
  assert.match(bench.lines.join(), /the database is unavailable: connect ECONNREFUSED; events wait/);
  await assert.rejects(take(hook, [0]), UnavailableError);
  server.isUp = true;
  await take(hook, [0]);
  server.run += 1;
  await assert.rejects(take(hook, [1]), UnavailableError);
  await take(hook, [1]);
  server.tables.failure = new Error('value too long');
  await assert.rejects(take(hook, [2]), (error: unknown) => String(error) === 'Error: value too long');
  assert.equal([server.tables.rows('readings').length, server.connections, server.closed], [2, 2, 1]);
});

handler('a connection that hangs is replaced once its batch has timed out', async () => {
  const { server, options } = makeServer();
  const hook = await open('hangs', options);
  server.hangs = true;
  const timeout = new AbortController();
  void take(hook, [0], 0, { signal: timeout.signal });
  await eventually(() => server.waiting > 0);
  timeout.abort();
  server.hangs = false;
  await take(hook, [0]);
  assert.equal([server.tables.rows('readings').length, server.connections], [1, 2]);
});

handler('refuses an invalid driver and table name with the reason', async () => {
  await assert.rejects(
    open('x', { driver: './no-driver.mjs' }),
    /expected an object with query, transaction and close/,
  );
  await assert.rejects(open('x', { handled: 'x; DROP TABLE readings' }), /handled: expected a table name of letters/);
});

const RESTORED = 1_800_000_000_000_000;

handler('after a restore, new events are written, and those that come again at any offset are not', async () => {
  const hook = await open('restored', { handled: 'handled' });
  const id = makeEmitId('a'.repeat(24), { topic: 't', source: '/s' });
  const forwarded = { timeMs: 1, event: { id: 'forwarded', data: {} } };
  await take(hook, [0], 0, { timeMs: 1 });
  await take(hook, [1], 0, { timeMs: 1, event: { id } });
  await take(hook, [2, 3], 0, forwarded);
  await take(hook, [RESTORED], 0, { timeMs: 2 });
  await take(hook, [0], 0, { timeMs: 1 });
  await take(hook, [RESTORED], 1, { timeMs: 2, event: { id } });
  await take(hook, [RESTORED + 1], 0, forwarded);
  assert.equal(ids('restored'), ['0-0', id, 'forwarded', 'forwarded', `0-${RESTORED}`]);
  await take(hook, [RESTORED + WINDOW + 1], 0, { timeMs: 3 });
  assert.is(databases.restored?.rows('handled').length, 2, 'old rows of both kinds go');
});

handler.run();
