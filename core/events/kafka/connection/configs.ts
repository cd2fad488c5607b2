/**
 * Kafka's configs of topics, and of brokers: all that Kafka 4 knows of a topic, with its defaults, as clients read, copy and compare them.
 *
 * Configs that map to one of our settings (`TopicSettings`) change and show that setting. The others are stored in
 * `kafkaConfigs`, and reported as they were set. Source: org.apache.kafka.storage.internals.log.LogConfig.
 */

import { readWords } from '../../../kit/zoo-key.ts';
import { TOPIC_DEFAULTS, type TopicSettings } from '../../topics/topic-settings.ts';

/** Numbers of DescribeConfigsResponse.ConfigType. */
export const ConfigType = { boolean: 1, string: 2, int: 3, long: 5, double: 6, list: 7 } as const;

/** Numbers of DescribeConfigsResponse.ConfigSource. */
export const ConfigSource = { topic: 1, allBrokers: 3, file: 4, default: 5 } as const;

interface ConfigKind {
  readonly type: number;
  readonly expected: string;
  readonly isValue: (text: string) => boolean;
}

/** The setting that a config maps to. */
interface Meaning {
  readonly show: (settings: TopicSettings) => string;
  readonly apply: (value: string) => Partial<TopicSettings>;
}

interface TopicConfigDefinition extends ConfigKind {
  readonly standard: string;
  readonly meaning?: Meaning;
}

export interface TopicConfig {
  readonly name: string;
  readonly value: string;
  readonly type: number;
  /**
   * Whether the value was set for this topic, is our default, or is also Apache Kafka's default. Tools that copy a topic copy the first
   * two, so that its events are not deleted sooner in the new place.
   */
  readonly source: number;
}

const LONG_MAX = '9223372036854775807';
const INT_MAX = 2 ** 31 - 1;

const boolean: ConfigKind = {
  type: ConfigType.boolean,
  expected: 'true or false',
  isValue: (text) => /^(true|false)$/i.test(text),
};
const int = (min: number, max = INT_MAX): ConfigKind => ({
  type: ConfigType.int,
  expected: `a whole number of ${min} to ${max}`,
  isValue: (text) => /^-?\d{1,10}$/.test(text) && Number(text) >= min && Number(text) <= max,
});
const long = (min: number): ConfigKind => ({
  type: ConfigType.long,
  expected: `a whole number of ${min} or more`,
  isValue: (text) => /^-?\d{1,19}$/.test(text) && BigInt(text) >= BigInt(min) && BigInt(text) <= BigInt(LONG_MAX),
});
const ratio: ConfigKind = {
  type: ConfigType.double,
  expected: 'a number of 0 to 1',
  isValue: (text) => /^\d*\.?\d+$/.test(text) && Number(text) <= 1,
};
const oneOf = (...choices: readonly string[]): ConfigKind => ({
  type: ConfigType.string,
  expected: `one of ${choices.join(', ')}`,
  isValue: (text) => choices.includes(text),
});
const listOf = (expected: string, pattern: RegExp): ConfigKind => ({
  type: ConfigType.list,
  expected,
  isValue: (text) => readWords(text).every((word) => pattern.test(word)),
});
const throttled = listOf('a list of partition:replica, or *', /^(\*|\d+:\d+)$/);

/** A number where -1 means no limit, which is null in our settings. */
const unlessNegative = (key: 'retentionMs' | 'retentionBytes'): Meaning => ({
  show: (settings) => String(settings[key] ?? -1),
  // Our settings start at 1, which is as good as zero milliseconds or bytes.
  apply: (value) => ({ [key]: Number(value) < 0 ? null : Math.max(1, safe(value)) }),
});

const CLEANUPS = { delete: 'delete', compact: 'compact', both: 'compact,delete' } as const;
const cleanup: Meaning = {
  show: (settings) => CLEANUPS[settings.cleanup],
  apply: (value) => {
    const words = readWords(value);
    if (words.length === 0) return { cleanup: 'delete', retentionMs: null, retentionBytes: null };
    return { cleanup: !words.includes('compact') ? 'delete' : words.includes('delete') ? 'both' : 'compact' };
  },
};

const compression: Meaning = {
  show: ({ compression: codec }) => (codec === 'none' ? 'producer' : codec),
  // Batches of clients are stored as they came. Our own are compressed with what every reader knows.
  apply: (value) => ({ compression: value === 'gzip' || value === 'snappy' ? value : 'none' }),
};

const segmentBytes: Meaning = {
  show: (settings) => String(settings.segmentBytes),
  apply: (value) => ({ segmentBytes: Number(value) }),
};

const segmentMs: Meaning = {
  show: (settings) => String(settings.segmentMs ?? LONG_MAX),
  apply: (value) => ({ segmentMs: value === LONG_MAX ? null : safe(value) }),
};

const define = (kind: ConfigKind, standard: string, meaning?: Meaning): TopicConfigDefinition => ({
  ...kind,
  standard,
  ...(meaning === undefined ? {} : { meaning }),
});

/** By name, as Kafka lists them. */
const DEFINITIONS: Readonly<Record<string, TopicConfigDefinition>> = {
  'cleanup.policy': define(listOf('a list of compact, delete', /^(compact|delete)$/), 'delete', cleanup),
  'compression.gzip.level': define(int(-1, 9), '-1'),
  'compression.lz4.level': define(int(1, 17), '9'),
  'compression.type': define(
    oneOf('uncompressed', 'zstd', 'lz4', 'snappy', 'gzip', 'producer'),
    'producer',
    compression,
  ),
  'compression.zstd.level': define(int(-131_072, 22), '3'),
  'delete.retention.ms': define(long(0), '86400000'),
  'file.delete.delay.ms': define(long(0), '60000'),
  'flush.messages': define(long(1), LONG_MAX),
  'flush.ms': define(long(0), LONG_MAX),
  'follower.replication.throttled.replicas': define(throttled, ''),
  'index.interval.bytes': define(int(0), '4096'),
  'leader.replication.throttled.replicas': define(throttled, ''),
  'max.compaction.lag.ms': define(long(1), LONG_MAX),
  'max.message.bytes': define(int(0), '1048588'),
  'message.timestamp.after.max.ms': define(long(0), '3600000'),
  'message.timestamp.before.max.ms': define(long(0), LONG_MAX),
  'message.timestamp.type': define(oneOf('CreateTime', 'LogAppendTime'), 'CreateTime'),
  'min.cleanable.dirty.ratio': define(ratio, '0.5'),
  'min.compaction.lag.ms': define(long(0), '0'),
  'min.insync.replicas': define(int(1), '1'),
  preallocate: define(boolean, 'false'),
  'remote.storage.enable': define(boolean, 'false'),
  'retention.bytes': define(long(-1), '-1', unlessNegative('retentionBytes')),
  'retention.ms': define(long(-1), '604800000', unlessNegative('retentionMs')),
  'segment.bytes': define(int(14), '1073741824', segmentBytes),
  'segment.index.bytes': define(int(4), '10485760'),
  'segment.jitter.ms': define(long(0), '0'),
  'segment.ms': define(long(1), '604800000', segmentMs),
  'unclean.leader.election.enable': define(boolean, 'false'),
};

export function topicConfigs(settings: TopicSettings): readonly TopicConfig[] {
  return Object.entries(DEFINITIONS).map(([name, { type, standard, meaning }]) => {
    const usual = meaning?.show(TOPIC_DEFAULTS) ?? standard;
    const written = settings.kafkaConfigs?.[name];
    const isCurrent = written !== undefined && (meaning === undefined || isApplied(meaning.apply(written), settings));
    const value = isCurrent ? written : (meaning?.show(settings) ?? standard);
    const usualSource = usual === standard ? ConfigSource.default : ConfigSource.allBrokers;
    return { name, value, type, source: value === usual ? usualSource : ConfigSource.topic };
  });
}

/** A setting may have changed in another way since. */
function isApplied(part: Partial<TopicSettings>, settings: TopicSettings): boolean {
  return Object.entries(part).every(([key, value]) => settings[key as keyof TopicSettings] === value);
}

/** Why a config cannot be set so; null: it can. */
export function topicConfigFault(name: string, value: string | null): string | null {
  const definition = Object.hasOwn(DEFINITIONS, name) ? DEFINITIONS[name] : undefined;
  if (definition === undefined) return `unknown topic config name: ${name}`;
  if (value !== null && definition.isValue(value.trim())) return null;
  return `invalid value ${value ?? 'null'} for configuration ${name}: expected ${definition.expected}`;
}

/** @param changes  checked by `topicConfigFault`; null sets a config back to its default */
export function changeTopicConfigs(
  settings: TopicSettings,
  changes: Iterable<readonly [name: string, value: string | null]>,
): TopicSettings {
  let changed = settings;
  const kept: Record<string, string> = { ...settings.kafkaConfigs };
  for (const [name, written] of changes) {
    const { meaning } = DEFINITIONS[name] ?? {};
    const value = written?.trim() ?? null;
    if (meaning !== undefined) changed = { ...changed, ...meaning.apply(value ?? meaning.show(TOPIC_DEFAULTS)) };
    // What the setting says by itself need not be kept.
    if (value === null || value === meaning?.show(changed)) delete kept[name];
    else kept[name] = value;
  }
  // Without a policy nothing is deleted, whatever the retention is.
  if (kept['cleanup.policy'] === '') changed = { ...changed, ...cleanup.apply('') };
  return { ...changed, kafkaConfigs: kept };
}

/** All configs back to their defaults. */
export function resetTopicConfigs(settings: TopicSettings): TopicSettings {
  return changeTopicConfigs(
    settings,
    Object.keys(DEFINITIONS).map((name) => [name, null]),
  );
}

/** Beyond the exact range of numbers, a time or size has no effect anyway. */
function safe(value: string): number {
  return Math.min(Number(value), Number.MAX_SAFE_INTEGER);
}

/**
 * The configs of a broker, as a Kafka broker with our behaviour would report them. They follow from the configuration of the ensemble, and
 * cannot be changed by clients.
 */
export function brokerConfigs({
  broker,
  createsTopics,
  partitions = TOPIC_DEFAULTS.partitions,
}: {
  readonly broker: number;
  readonly createsTopics: boolean;
  readonly partitions?: number;
}): readonly Omit<TopicConfig, 'source'>[] {
  const { boolean, int, long, string } = ConfigType;
  const configs: readonly (readonly [name: string, value: string | number | boolean, type: number])[] = [
    ['auto.create.topics.enable', createsTopics, boolean],
    ['broker.id', broker, int],
    ['default.replication.factor', 1, int],
    ['delete.topic.enable', true, boolean],
    // Consoles read Kafka's version from it, and hide features without it.
    ['inter.broker.protocol.version', '3.9-IV0', string],
    ['log.retention.hours', 168, int],
    ['log.retention.ms', TOPIC_DEFAULTS.retentionMs ?? -1, long],
    ['message.max.bytes', 1_048_588, int],
    ['min.insync.replicas', 1, int],
    ['node.id', broker, int],
    ['num.partitions', partitions, int],
    ['offsets.retention.minutes', 10_080, int],
    ['transaction.max.timeout.ms', 900_000, int],
  ];
  return configs.map(([name, value, type]) => ({ name, value: String(value), type }));
}
