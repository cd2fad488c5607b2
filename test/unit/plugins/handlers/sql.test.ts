import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { Handler } from '../../../../core/hooks/steps.ts';
import sql, { WINDOW } from '../../../../plugins/handlers/sql.ts';
import { makeBench, makeHandler } from '../../../support/plugin-bench.ts';
import { assert, suite } from '../../../support/suite.ts';
import { TableDatabase } from '../../../support/table-database.ts';
import { makeTemporaryDirectory } from '../../../support/temporary-directory.ts';

const handler = suite('plugins/handlers/sql');

const directory = makeTemporaryDirectory('sql');
handler.after(() => directory.remove());

writeFileSync(join(directory.path, 'driver.mjs'), 'export default ({ name }) => globalThis.testDatabases[name];\n');
writeFileSync(join(directory.path, 'no-driver.mjs'), 'export default () => ({ query() {} });\n');

const databases: Record<string, TableDatabase> = {};
Object.assign(globalThis, { testDatabases: databases });

const STATEMENT = 'INSERT INTO readings (id, celsius, tags, ok) VALUES (?, ?, ?, ?)';

async function open(name: string, options: Readonly<Record<string, unknown>> = {}): Promise<Handler> {
  databases[name] ??= new TableDatabase({ readings: ['id', 'celsius', 'tags', 'ok'] });
  const params = ['id', 'data.celsius', 'data.tags', 'data.ok'];
  const given = { driver: './driver.mjs', connection: { name }, statement: STATEMENT, params, ...options };
  return await makeHandler(sql, given, makeBench(directory.path));
}

async function take(hook: Handler, offsets: readonly number[], partition = 0): Promise<void> {
  const deliveries = offsets.map((offset) => {
    const event: CloudEvent = {
      specversion: '1.0',
      id: `${partition}-${offset}`,
      source: '/s',
      type: 't',
      data: { celsius: offset + 0.5, tags: ['a'], ok: true },
    };
    return { topic: 't', partition, offset, key: null, event };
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

handler('the table of handled events does not grow beyond the window', async () => {
  const hook = await open('pruned', { handled: 'handled' });
  await take(hook, [0, 1, 2]);
  await take(hook, [WINDOW + 1000]);
  assert.equal(
    databases.pruned?.rows('handled').map(({ position }) => position),
    [WINDOW + 1000],
  );
});

handler('refuses an invalid driver and table name with the reason', async () => {
  await assert.rejects(
    open('x', { driver: './no-driver.mjs' }),
    /expected an object with query, transaction and close/,
  );
  await assert.rejects(open('x', { handled: 'x; DROP TABLE readings' }), /handled: expected a table name of letters/);
});

handler.run();
