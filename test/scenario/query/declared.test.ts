/** `threadkeeper query` over declared tables and summaries. */

import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import type { Runtime } from '../../../runtime/app/index.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { commandsFor } from './support.ts';

const t = suite('scenario/query/declared', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('query-declared');
let [app, clientPort]: [Runtime, number] = [null as never, 0];
const { rows, refusal } = commandsFor(() => ['--client-port', `${clientPort}`]);
const row = (partitionkey: string, data: unknown) => ({ type: 'row', partitionkey, data });

t.before(async () => {
  [clientPort = 0] = await findFreePorts(1);
  // A URI has to escape these characters.
  const ensemble = { clientPort, replicas: 1, dataDir: join(directory.path, 'da?ta #%41'), forceSync: false };
  const columns = { plane: 'text', delay: 'integer', sched: 'time' } as const;
  const flights = { rows: 'latest', columns, summaries: { by_plane: { by: ['plane'], sum: ['delay'] } } } as const;
  app = await start({ config: { ensemble, propagator: 'log', topics: { planes: {} }, tables: { flights } }, log() {} });
  await app.publish('planes', row('N1', { maker: 'Airbus' }));
  await app.publish('flights', [
    row('a', { plane: 'N1', delay: 5, sched: '2024-01-01T10:00:00+01:00' }),
    row('b', { plane: 'N1', delay: 9 }),
    row('c', { plane: 'N2', delay: 1 }),
    row('c', null),
  ]);
});

t.after(async () => {
  await app.close();
  directory.remove();
});

t('a statement gives what it gives in the app, with every earlier write', async () => {
  await app.publish('flights', row('b', { plane: 'N1', delay: 20 }));
  assert.equal(await rows('select plane, count, delay from By_Plane'), [['N1', 2, 25]]);
  for (const sql of ["select * from flights where sched = '2024-01-01T09'", 'select median(delay) from flights'])
    assert.equal(await rows(sql), (await app.query(sql)).map(Object.values));
});

t("a table's name hides its topic, and you can join tables with topics", async () => {
  assert.equal(
    (await rows()).map(([name, kind]) => `${name} ${kind}`),
    ['flights SQL table', 'by_plane summary', 'flights:topic topic', 'planes topic'],
  );
  assert.equal(await rows(`select count(*) from "flights:topic" where key = 'c'`), [[2]]);
  const joined = `select data->>'maker', count from planes p join by_plane s on s.plane = p.key join flights f on f.key = 'a'`;
  assert.equal(await rows(joined), [['Airbus', 2]]);
});

t("the file's own tables are hidden, and a mistake gets advice", async () => {
  for (const sql of ['select * from flights, _tables', 'select 1 from flights natural join tables._tables'])
    assert.match(await refusal(sql), 'there is no topic or table _tables');
  assert.match(await refusal('select dely from flights'), 'Did you mean delay?');
  assert.match(await refusal('select data from flights'), 'The columns are key, plane');
  assert.match(await refusal('--since', '1h', 'select * from flights'), 'only to topics and histories');
});

t('--into copies tables and summaries beside topics', async () => {
  const file = join(directory.path, 'copy.sqlite');
  assert.equal(await rows('--into', file, 'planes', 'flights', 'by_plane'), [
    ['planes', 1],
    ['flights', 2],
    ['by_plane', 1],
  ]);
  using copy = new DatabaseSync(file);
  assert.is(copy.prepare('select sum(f.delay) - max(s.delay) rest from flights f, by_plane s').get()?.rest, 0);
});

t.run();
