/** The hold judges the feeders of another pool by what their process reports. A second ensemble of ours is Kafka. */

import type { CloudEvent } from 'threadkeeper';
import { eventually } from '../support/eventually.ts';
import { type KafkaSite, openKafkaSite } from '../support/kafka-site.ts';
import { suite } from '../support/suite.ts';

const t = suite('scenario/hold-pools', { timeoutMs: 120_000 });
const PATIENCE = { withinMs: 45_000, everyMs: 100 };

let site: KafkaSite;
t.before.each(async () => {
  site = await openKafkaSite(1);
});
t.after.each(() => site.close());

function start(name: string, pipelines: readonly object[]) {
  const options = site.optionsOf(name);
  const flow: object = { topics: { mails: {}, orders: {}, a: {} }, pipelines };
  return site.startApp(name, { ...options, config: { ...options.config, ...flow } });
}

const is = (type: string) => ({ part: 'type', is: type });

t('neither its open join nor its handler that reads the clock holds a live window', async () => {
  const done = new AbortController();
  const mail = async ({ type }: CloudEvent) => {
    if (type === 'hangs') await new Promise((resolve) => done.signal.addEventListener('abort', resolve));
    return { events: [{ topic: 'a', event: { type: 'live', time: new Date().toISOString() } }] };
  };
  const join = { left: is('order'), right: is('payment'), withinMs: 3_600_000, unmatched: 'left', idleMs: 1000 };
  const feeding = await start('feeding', [
    { name: 'mails', topic: 'mails', handler: { use: mail, timeoutMs: 600_000 } },
    { name: 'orders', topic: 'orders', operators: [{ use: 'join', options: join }], to: 'a' },
  ]);
  await feeding.publish('orders', { type: 'order', partitionkey: 'ada' });
  await feeding.publish('mails', { type: 'mail' });
  await feeding.catchUp('mails');
  await feeding.publish('mails', { type: 'hangs' });
  let closed = 0;
  const operators = [
    { use: 'filter', options: { where: is('live') } },
    { use: 'window', options: { tumbling: { sizeMs: 500 }, by: 'type' } },
  ];
  const handler = () => {
    closed += 1;
  };
  const counting = await start('counting', [{ name: 'w', topic: 'a', operators, handler }]);
  await eventually(async () => {
    await counting.publish('a', { type: 'live' });
    return closed >= 4;
  }, PATIENCE).finally(() => done.abort());
});

t.run();
