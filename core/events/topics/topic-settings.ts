/**
 * The settings of a topic, kept in its znode: partitions, log, deduplication.
 *
 * The number of partitions can only grow, and only where no pipeline loses state or order (runtime/events/topics/admin/topic-growth.ts),
 * because keys then change partitions. All other settings can change at any time, and apply when a partition is next opened.
 */

import { EventZnodeError, type JsonFields, jsonBytes, parseJsonZnode, wholeNumber } from './json-znode.ts';

export interface TopicSettings {
  /** From 1 to 1,024. Default 1. */
  readonly partitions: number;
  /**
   * How partitions are assigned to replicas: by a hash `ring`, or by `modulo`, h(x) = (x mod p) + 1. Default `ring`.
   */
  readonly placement: 'ring' | 'modulo';
  /**
   * Whether events are synced to disk before they are acknowledged. If false, a machine crash can lose events. Default
   * true.
   */
  readonly fsync: boolean;
  /** The age after which events are deleted, a segment at a time. Default null: never. */
  readonly retentionMs: number | null;
  /** The partition size above which the oldest segments are deleted. Default null: no limit. */
  readonly retentionBytes: number | null;
  /** The age after which events are deleted if every consumer group has handled them. Absent or null: never. */
  readonly keepHandledMs?: number | null;
  /**
   * `delete` removes events by age and size, `compact` keeps only the last event of each key, and `both` does both.
   * Default `delete`.
   */
  readonly cleanup: 'delete' | 'compact' | 'both';
  /** Default `none`. */
  readonly compression: 'none' | 'gzip' | 'snappy';
  /** The size at which a new segment file starts. Default 64 MiB. */
  readonly segmentBytes: number;
  /** The age at which a new segment file starts, or null for never. Default 7 days. */
  readonly segmentMs: number | null;
  /** How long events with the same source and id count as duplicates. Default 0: no deduplication. */
  readonly dedupeMs: number;
  /** Forget ids early, beyond this number per partition. The default, 100,000, forgets none: older ids are kept as fingerprints. */
  readonly dedupeCount: number;
  /** @internal Every topic stores a `dedupeCount`. This says that the configuration asks for the default's number as a bound. */
  readonly isDedupeCountSet?: boolean;
  /**
   * Kafka topic configs that have no equivalent setting, by their Kafka names. Clients can read them back (see
   * core/events/kafka/connection/configs.ts). If omitted, the topic keeps the ones that it has.
   */
  readonly kafkaConfigs?: Readonly<Record<string, string>>;
}

/** Topic settings to change. Omitted settings keep their values, or get their defaults in a new topic. */
export type NamedSettings = { readonly [Key in keyof TopicSettings]?: TopicSettings[Key] | undefined };

export function withNamed(settings: TopicSettings, named: NamedSettings): TopicSettings {
  return { ...settings, ...Object.fromEntries(Object.entries(named).filter(([, value]) => value !== undefined)) };
}

/** The maximum number of partitions of one topic. */
export const TOPIC_PARTITIONS_MAX = 1024;

/** The default settings of a topic in the event log. */
export const TOPIC_DEFAULTS: TopicSettings = Object.freeze({
  partitions: 1,
  placement: 'ring',
  fsync: true,
  retentionMs: null,
  retentionBytes: null,
  cleanup: 'delete',
  compression: 'none',
  segmentBytes: 64 << 20,
  segmentMs: 7 * 24 * 3_600_000,
  dedupeMs: 0,
  dedupeCount: 100_000,
});

/** What a topic's znode says. */
export interface TopicContent {
  readonly settings: TopicSettings;
  /** Unlike the name, no later topic has it: 16 bytes in base64url, as Kafka shows them. Null: it was made before topics had one. */
  readonly id: string | null;
}

export function encodeTopic({ settings, id }: TopicContent): Uint8Array {
  return jsonBytes(id === null ? settings : { ...settings, id });
}

/** @throws EventZnodeError */
export function parseTopic(path: string, data: Uint8Array): TopicContent {
  const { id } = parseJsonZnode(path, data);
  return { settings: parseSettings(path, data), id: typeof id === 'string' ? id : null };
}

/**
 * Applies defaults and checks the settings before they are written.
 * @throws RangeError for what `parseSettings` would refuse: written, it would make the topic unusable
 */
export function checkSettings(topic: string, settings: TopicSettings): TopicSettings {
  try {
    return parseSettings(topic, jsonBytes(settings));
  } catch (error) {
    throw error instanceof EventZnodeError ? new RangeError(`topic ${topic}: ${error.problem}`) : error;
  }
}

/** The content of a topic's znode from the decision to delete it until it is gone. */
export function encodeDeletion(settings: TopicSettings): Uint8Array {
  return jsonBytes({ ...settings, isBeingDeleted: true });
}

/** @throws EventZnodeError */
export function isBeingDeleted(path: string, data: Uint8Array): boolean {
  return data.length > 0 && parseJsonZnode(path, data).isBeingDeleted === true;
}

/** Applies defaults to missing keys, so that later versions can read older znodes. @throws EventZnodeError */
export function parseSettings(path: string, data: Uint8Array): TopicSettings {
  const fields: JsonFields = { ...TOPIC_DEFAULTS, ...parseJsonZnode(path, data) };
  const partitions = wholeNumber(path, fields, 'partitions', 1);
  if (partitions > TOPIC_PARTITIONS_MAX) {
    throw new EventZnodeError(path, `${partitions} partitions are more than ${TOPIC_PARTITIONS_MAX}`);
  }
  return {
    partitions,
    placement: oneOf(path, fields, 'placement', ['ring', 'modulo']),
    fsync: oneOf(path, fields, 'fsync', [true, false]),
    retentionMs: optionalNumber(path, fields, 'retentionMs'),
    retentionBytes: optionalNumber(path, fields, 'retentionBytes'),
    ...(fields.keepHandledMs === undefined ? {} : { keepHandledMs: optionalNumber(path, fields, 'keepHandledMs') }),
    cleanup: oneOf(path, fields, 'cleanup', ['delete', 'compact', 'both']),
    compression: oneOf(path, fields, 'compression', ['none', 'gzip', 'snappy']),
    segmentBytes: wholeNumber(path, fields, 'segmentBytes', 1),
    segmentMs: optionalNumber(path, fields, 'segmentMs'),
    dedupeMs: wholeNumber(path, fields, 'dedupeMs'),
    dedupeCount: wholeNumber(path, fields, 'dedupeCount', 1),
    ...(fields.isDedupeCountSet === true && { isDedupeCountSet: true }),
    ...(fields.kafkaConfigs === undefined ? {} : { kafkaConfigs: texts(path, fields, 'kafkaConfigs') }),
  };
}

function texts(path: string, fields: JsonFields, key: string): Readonly<Record<string, string>> {
  const value = fields[key];
  const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
  if (isObject && Object.values(value).every((text) => typeof text === 'string')) return { ...value };
  throw new EventZnodeError(path, `${key} is ${JSON.stringify(value)}, not an object of strings`);
}

function optionalNumber(path: string, fields: JsonFields, key: string): number | null {
  return fields[key] === null ? null : wholeNumber(path, fields, key, 1);
}

function oneOf<const Choice>(path: string, fields: JsonFields, key: string, choices: readonly Choice[]): Choice {
  const value = choices.find((choice) => choice === fields[key]);
  if (value !== undefined) return value;
  throw new EventZnodeError(path, `${key} is ${JSON.stringify(fields[key])}, not one of ${choices.join(', ')}`);
}
