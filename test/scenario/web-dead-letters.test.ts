/** A web process on Kafka lists the dead letters of all pipelines. */

import { defineHandler, NonRetryableError } from '../../core/hooks/index.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import { openKafkaSite } from '../support/kafka-site.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/web dead letters', { timeoutMs: 120_000 });

function refuse(): never {
  throw new NonRetryableError('refused');
}

const billing = defineHandler({ name: 'billing', create: () => ({ handle: refuse }) });
const totals = definePipeline('totals', (from) => from('orders').map(refuse).keep());

t('from the workers of all pools, and from Kafka if a pool has none', async () => {
  const site = await openKafkaSite(2);
  try {
    const web = await site.startApp('web', { handlers: [billing, totals], pipelines: false });
    const listed = async () =>
      (await web.deadLetters()).map(({ pipeline, event }) => `${pipeline} ${propertiesOf(event).id}`).sort();
    assert.equal(await listed(), []);
    const first = await site.startApp('a', { handlers: [billing] });
    const second = await site.startApp('b', { handlers: [totals] });
    await web.publish('billing', { type: 'bill', id: 'one' });
    await web.publish('orders', { type: 'order', id: 'two', partitionkey: 'ada' });
    await Promise.all([web.catchUp('billing'), web.catchUp('totals')]);
    const all = ['billing one', 'totals two'];
    assert.equal(await listed(), all);
    const fromWorkers = await web.deadLetters();
    await first.stop();
    assert.equal(await listed(), all);
    await second.stop();
    assert.equal(await web.deadLetters(), fromWorkers);
  } finally {
    await site.close();
  }
});

t.run();
