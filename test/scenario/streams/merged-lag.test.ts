/** The lag of a definition that merges, as its metrics and Kafka's tools show it. */

import { Kafka, logLevel } from 'kafkajs';
import { definePipeline } from '../../../plugins/streams/index.ts';
import { defineApp } from '../../../runtime/app/index.ts';
import { eventually } from '../../support/eventually.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { parsePrometheusText } from '../../support/prometheus-text.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { add, at, numbers, topicOf } from './support.ts';

const t = suite('scenario/streams/merged lag', { timeoutMs: 120_000 });
/** More than the steps take from the merge at once, so some events are with them, and some still in the inputs. */
const BACKLOG = 25_000;

const totals = definePipeline('totals', (from) =>
  from(numbers)
    .merge(from(topicOf<number>('more')))
    .map((value) => {
      if (value < 0) throw new Error('negative');
      return value;
    })
    .keyBy(() => 'all')
    .scan(add, 0)
    .to('sums'),
);

t('each event that the steps have not handled counts once, in its input', async () => {
  const directory = makeTemporaryDirectory('merged-lag');
  const config = {
    ensemble: { metricsPort: 0 },
    pipelines: [{ name: 'totals', handling: { onPoison: 'stop' } }],
  } as const;
  const app = defineApp({ handlers: [totals], cwd: directory.path, config, log() {} });
  try {
    const url = `http://127.0.0.1:${(await app.status()).replicas[0]?.metricsPort}/metrics`;
    const untilLagIs = (lags: Record<'numbers' | 'more', number>) =>
      eventually(async () => {
        const { samples } = parsePrometheusText(await (await fetch(url)).text()).get('threadkeeper_group_lag') ?? {};
        const lagIn = (topic: string) => samples?.get(`threadkeeper_group_lag{group="totals",topic="${topic}"}`);
        assert.equal({ numbers: lagIn('numbers'), more: lagIn('more') }, lags);
        return true;
      });
    await app.publish('more', [at(1, 'a', 1), at(2, 'a', 1)]);
    await app.catchUp('totals');
    await untilLagIs({ numbers: 0, more: 0 });

    await app.publish('more', [at(3, 'a', -1), at(4, 'a', 1), at(5, 'a', 1)]);
    await untilLagIs({ numbers: 0, more: 3 });

    const backlog = Array.from({ length: BACKLOG }, (_, n) => at(6 + n, `key-${n % 7}`, 1));
    await app.publish(numbers, backlog);
    await untilLagIs({ numbers: BACKLOG, more: 3 });
    const { work, signs } = await app.statusOf('totals');
    assert.ok((signs?.merge?.waiting ?? 0) > 0, JSON.stringify(work));
  } finally {
    await app.stop();
    directory.remove();
  }
});

t(
  "Kafka's tools see its position as a group that they cannot delete, and a consumer with its name skips nothing",
  async () => {
    const directory = makeTemporaryDirectory('merged-lag');
    const [kafkaPort = 0] = await findFreePorts(1);
    const config = {
      ensemble: { kafkaPort, replicas: 1, kafkaInitialRebalanceDelayMs: 0 },
      topics: { more: { partitions: 1 } },
    };
    const app = defineApp({ handlers: [totals], cwd: directory.path, config, log() {} });
    const kafka = new Kafka({ brokers: [`127.0.0.1:${kafkaPort}`], logLevel: logLevel.NOTHING });
    const [admin, consumer] = [kafka.admin(), kafka.consumer({ groupId: 'totals' })];
    try {
      await app.publish('more', [at(1, 'a', 1), at(2, 'a', 1)]);
      await app.catchUp('totals');
      await app.pause('totals');
      await app.publish('more', at(3, 'a', 1));
      await admin.connect();
      await eventually(async () => {
        const ofMore = (await admin.fetchOffsets({ groupId: 'totals' })).find(({ topic }) => topic === 'more');
        return ofMore?.partitions[0]?.offset === '2';
      });
      assert.ok((await admin.listGroups()).groups.some(({ groupId }) => groupId === 'totals'));
      assert.is((await admin.describeGroups(['totals'])).groups[0]?.state, 'Stable');
      assert.is(
        await admin.deleteGroups(['totals']).then(
          () => 'deleted',
          () => 'refused',
        ),
        'refused',
      );

      await consumer.subscribe({ topic: 'more', fromBeginning: true });
      const first = new Promise<string>((resolve, reject) => {
        consumer.run({ eachMessage: async ({ message }) => resolve(message.offset) }).catch(reject);
      });
      assert.is(await first, '0');
    } finally {
      await Promise.all([admin.disconnect(), consumer.disconnect()]);
      await app.stop();
      directory.remove();
    }
  },
);

t('a definition that you have removed is no group, so a script can delete all that are listed', async () => {
  const directory = makeTemporaryDirectory('merged-lag');
  const [kafkaPort = 0] = await findFreePorts(1);
  const options = { cwd: directory.path, config: { strict: false, ensemble: { kafkaPort, replicas: 1 } }, log() {} };
  let app = defineApp({ ...options, handlers: [totals] });
  const kept = definePipeline('kept', (from) => from('more').to('copies'));
  const admin = new Kafka({ brokers: [`127.0.0.1:${kafkaPort}`], logLevel: logLevel.NOTHING }).admin();
  const isListed = async () => (await admin.listGroups()).groups.some(({ groupId }) => groupId === 'totals');
  try {
    await app.publish('more', at(1, 'a', 1));
    await admin.connect();
    await eventually(isListed);
    await admin.disconnect();
    await app.stop();

    app = defineApp({ ...options, handlers: [kept] });
    await app.start();
    await app.catchUp('kept');
    await admin.connect();
    assert.is(await isListed(), false);
  } finally {
    await admin.disconnect();
    await app.stop();
    directory.remove();
  }
});

t.run();
