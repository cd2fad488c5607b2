/** `query` and `read` for topics on Kafka, through processes that run no pipeline. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineHandler } from '../../../core/hooks/index.ts';
import { type App, NonRetryableError } from '../../../runtime/app/index.ts';
import { collect } from '../../support/collect.ts';
import { type KafkaSite, openKafkaSite } from '../../support/kafka-site.ts';
import { assert, suite } from '../../support/suite.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../../support/threadkeeper-process.ts';
import { commandsFor, meter, READINGS, sumOf } from './support.ts';

const t = suite('scenario/query/kafka', { timeoutMs: 120_000 });
let site: KafkaSite;
let worker: App;
let web: App;
let asked: ThreadkeeperProcess;
const { rows } = commandsFor(() => ['--pid', `${asked.pid}`]);

const refuse = (): never => {
  throw new NonRetryableError('refused');
};
const handlers = [meter, defineHandler({ name: 'mail', create: () => ({ handle: refuse }) })];

t.before(async () => {
  site = await openKafkaSite(2);
  worker = await site.startApp('worker', { handlers });
  web = await site.startApp('web', { handlers, pipelines: false });
  await web.publish('readings', READINGS);
  await worker.catchUp('meter');
  const config = { ...site.optionsOf('asked').config, topics: { readings: {} } };
  writeFileSync(join(site.path, '.threadkeeperrc.json'), JSON.stringify(config));
  asked = await startThreadkeeper([], { cwd: site.path });
});

t.after(async () => {
  await asked.kill9();
  await site.close();
});

t("it reads a topic, and another process's tables and histories", async () => {
  const sums = `select (select sum(data->>'wh') from readings), (select sum(value) from "meter/totals"), sum(wh) from "meter/days/history"`;
  assert.equal(await rows(sums), [Array(3).fill(sumOf(READINGS))]);
  const hour = await collect(web.read('readings', { from: '2024-01-02T03:00', to: '2024-01-02T04:00' }));
  assert.equal(
    hour.map(({ id }) => id),
    ['r108', 'r109', 'r110', 'r111'],
  );
  const [largest] = await collect(web.states(meter.kept('totals'), { orderBy: true, reverse: true, limit: 1 }));
  assert.equal(await rows('select key, max(value) from "meter/totals"'), [[largest?.key, largest?.state]]);
});

t('an erased key is in no result, although Kafka keeps its records, and later events of that key are', async () => {
  const counts = () => rows('select key, count(*) from readings group by key order by key');
  await worker.publish(
    'mail',
    ['hall', 'ada'].map((partitionkey) => ({ type: 'mail', partitionkey })),
  );
  await worker.catchUp('mail');
  await worker.erase('hall');
  assert.equal(await collect(web.read('readings', { key: 'hall' })), []);
  const letters = JSON.stringify(await collect(worker.read('mail.dead-letters')));
  assert.equal([letters.includes('hall'), letters.includes('ada')], [false, true]);
  assert.is((await counts()).length, 3);

  await worker.erase({ prefix: "o'" });
  await web.publish('readings', { type: 'reading', partitionkey: 'hall', data: { wh: 1 } });
  assert.equal(await counts(), [
    ['=1+1', 60],
    ['hall', 1],
    ['Żuraw', 60],
  ]);
});

t.run();
