/** What Kafka's topic configs promise about data holds in a partition. */

import { changeTopicConfigs } from '../../../../../../core/events/kafka/connection/configs.ts';
import { TOPIC_DEFAULTS } from '../../../../../../core/events/topics/topic-settings.ts';
import type { PartitionLog } from '../../../../../../runtime/events/storage/partition/partition-log.ts';
import { segmentSettingsOf } from '../../../../../../runtime/events/storage/partition/segment-settings.ts';
import { batch, contentOf, openLog, store, TIME_MS } from '../../../../../support/partition-records.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/storage/partition: configs of Kafka');
let nowMs = TIME_MS;

function logWith(configs: Readonly<Record<string, string>>): Promise<PartitionLog> {
  nowMs = TIME_MS;
  const settings = segmentSettingsOf(changeTopicConfigs(TOPIC_DEFAULTS, Object.entries(configs)));
  return openLog({ settings, nowMs: () => nowMs });
}

function write(log: PartitionLog, value: string, key = 'k'): Promise<void> {
  return store(log, batch([{ key, value, timeMs: nowMs }]));
}

async function cleanAfter(log: PartitionLog, ms: number): Promise<string[]> {
  nowMs += ms;
  while (log.clean().hasMore) await new Promise((resolve) => setImmediate(resolve));
  return contentOf(log);
}

t('retention.bytes removes a segment only if that many bytes stay', async () => {
  const log = await logWith({ 'retention.bytes': '1000', 'segment.bytes': '1200' });
  for (let count = 0; count < 7; count += 1) await write(log, 'x'.repeat(100));
  await write(log, 'x'.repeat(100));
  await cleanAfter(log, 0);
  assert.equal([log.segmentCount, log.startOffset], [2, 0]);
  for (let count = 0; count < 10; count += 1) await write(log, 'x'.repeat(100));
  await cleanAfter(log, 0);
  assert.ok(log.startOffset > 0 && log.bytes >= 1000, `${log.bytes} bytes from offset ${log.startOffset}`);
  await log.close();
});

t('retention.ms expires the active segment once its last record is old', async () => {
  const log = await logWith({ 'retention.ms': '1000' });
  await write(log, 'a');
  nowMs += 800;
  await write(log, 'b');
  assert.equal(await cleanAfter(log, 800), ['0 a', '1 b']);
  assert.equal(await cleanAfter(log, 300), []);
  await write(log, 'c');
  assert.equal(contentOf(log), ['2 c']);
  await log.close();
});

t('min.compaction.lag.ms protects the history for that long', async () => {
  const log = await logWith({ 'cleanup.policy': 'compact', 'segment.ms': '10', 'min.compaction.lag.ms': '5000' });
  await write(log, 'a');
  await write(log, 'b');
  assert.equal(await cleanAfter(log, 4000), ['0 a', '1 b']);
  assert.equal(await cleanAfter(log, 1001), ['1 b']);
  await log.close();
});

t('max.compaction.lag.ms removes a replaced record in time, however little is dirty', async () => {
  const configs = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.99', 'max.compaction.lag.ms': '1000' };
  const log = await logWith(configs);
  await write(log, 'secret');
  await write(log, 'stays', 'other');
  await cleanAfter(log, 1000);
  await write(log, 'erased');
  await cleanAfter(log, 501);
  assert.equal(await cleanAfter(log, 499), ['1 stays', '2 erased']);
  await log.close();
});

t('an empty cleanup.policy keeps everything, whatever retention follows it', async () => {
  const log = await logWith({ 'cleanup.policy': '', 'retention.ms': '10' });
  await write(log, 'a');
  assert.equal(await cleanAfter(log, 1000), ['0 a']);
  await log.close();
});

t('flush.messages and flush.ms sync a topic whose fsync is off', () => {
  const isSynced = (kafkaConfigs: Record<string, string>): boolean =>
    segmentSettingsOf({ ...TOPIC_DEFAULTS, fsync: false, kafkaConfigs }).forceSync;
  const never = { 'flush.ms': '9223372036854775807' };
  assert.equal([{}, never, { 'flush.messages': '1' }, { 'flush.ms': '50' }].map(isSynced), [false, false, true, true]);
});

t('a read near the end returns all that is there', async () => {
  const log = await logWith({});
  for (let count = 0; count < 30; count += 1) await write(log, 'x'.repeat(300));
  assert.is(log.read(0, { bytesMax: 1 << 20, isolation: 'committed' }).next, 30);
  const { batches } = log.read(0, { bytesMax: 5000, isolation: 'committed' });
  assert.ok(Buffer.concat(batches).length <= 5000);
  await log.close();
});

t.run();
