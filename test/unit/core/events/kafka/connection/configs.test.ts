/** Kafka's configs of a topic, and the settings of ours that they mean. */

import {
  ConfigSource,
  changeTopicConfigs,
  resetTopicConfigs,
  topicConfigFault,
  topicConfigs,
} from '../../../../../../core/events/kafka/connection/configs.ts';
import {
  encodeTopic,
  parseSettings,
  TOPIC_DEFAULTS,
  type TopicSettings,
} from '../../../../../../core/events/topics/topic-settings.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('kafka/topic configs');

function shown(settings: TopicSettings, name: string): string | undefined {
  return topicConfigs(settings).find((config) => config.name === name)?.value;
}

t('every config of Kafka 4 is reported, with what holds here', () => {
  const configs = topicConfigs(TOPIC_DEFAULTS);
  assert.is(configs.length, 29);
  const ours = configs.filter(({ source }) => source !== ConfigSource.default);
  assert.equal(
    ours.map(({ name, source }) => [name, source]),
    [
      ['retention.ms', ConfigSource.allBrokers],
      ['segment.bytes', ConfigSource.allBrokers],
    ],
    'what differs from Apache Kafka is no default of its own',
  );
  assert.equal(
    ['cleanup.policy', 'retention.ms', 'segment.bytes', 'max.message.bytes'].map((name) => shown(TOPIC_DEFAULTS, name)),
    ['delete', '-1', '67108864', '1048588'],
  );
});

t('a config changes the setting that it means; the others are kept as they were written', () => {
  const changed = changeTopicConfigs(TOPIC_DEFAULTS, [
    ['cleanup.policy', 'delete, compact'],
    ['retention.ms', '1000'],
    ['compression.type', 'lz4'],
    ['min.insync.replicas', '2'],
    ['segment.ms', '9223372036854775807'],
  ]);
  assert.equal(
    [changed.cleanup, changed.retentionMs, changed.compression, changed.segmentMs],
    ['both', 1000, 'none', null],
  );
  assert.equal(
    ['cleanup.policy', 'retention.ms', 'compression.type', 'min.insync.replicas', 'segment.ms'].map((name) =>
      shown(changed, name),
    ),
    ['delete, compact', '1000', 'lz4', '2', '9223372036854775807'],
  );
  // In between, the configuration file may have changed the setting.
  assert.is(shown({ ...changed, compression: 'gzip' }, 'compression.type'), 'gzip');
  const stored = parseSettings('/t', encodeTopic({ settings: changed, id: null }));
  assert.equal(topicConfigs(stored), topicConfigs(changed));
  assert.equal(topicConfigs(resetTopicConfigs(changed)), topicConfigs(TOPIC_DEFAULTS));
  const asApache = topicConfigs(changeTopicConfigs(TOPIC_DEFAULTS, [['retention.ms', '604800000']]));
  assert.is(asApache.find(({ name }) => name === 'retention.ms')?.source, ConfigSource.topic);
});

t('unknown names and wrong values are named', () => {
  assert.match(topicConfigFault('retention', '1') ?? '', /unknown topic config name: retention/);
  assert.match(topicConfigFault('retention.ms', 'long') ?? '', /invalid value long .* a whole number of -1 or more/);
  for (const [name, value] of [
    ['retention.ms', '-2'],
    ['retention.ms', '9223372036854775808'],
    ['retention.ms', null],
    ['cleanup.policy', 'archive'],
    ['preallocate', 'yes'],
    ['min.cleanable.dirty.ratio', '1.5'],
    ['constructor', 'x'],
  ] as const) {
    assert.ok(topicConfigFault(name, value), `${name}=${value}`);
  }
  for (const { name, value } of topicConfigs(TOPIC_DEFAULTS)) assert.is(topicConfigFault(name, value), null, name);
});

t.run();
