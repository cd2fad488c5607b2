/**
 * The `log` propagator: a durable, partitioned log on this machine, with consumer groups.
 *
 *     { "use": "log", "options": { "partitions": 8, "retentionMs": 604800000, "compression": "gzip" } }
 *
 * If you remove `fsync`, or an option that deletes or drops events, its default applies again. For any other topic option, an existing topic
 * keeps its value. [The reference](events.md#topics) explains partitions and retention.
 */

import {
  definePropagator,
  type Field,
  fields,
  flag,
  number,
  oneOf,
  optional,
  type Propagator,
  type StepContext,
  TOPIC_DEFAULTS,
  TOPIC_PARTITIONS_MAX,
} from 'threadkeeper/plugin';

const count = { min: 1, whole: true };

/** A setting of the topic, which others may have chosen: it has no default here. */
function setting<Value>(field: Field<Value>): Field<Value | undefined> {
  return { ...field, otherwise: { value: undefined } };
}

const options = fields({
  /** Number of partitions (default 1). To add more, first run `threadkeeper events grow`. */
  partitions: setting(number({ ...count, max: TOPIC_PARTITIONS_MAX })),
  /** How partitions are assigned to replicas: by a hash `ring` (default), or by partition `modulo` replicas. */
  placement: setting(oneOf(['ring', 'modulo'])),
  /** Sync to disk before acknowledging (default). If false, a machine crash may lose acknowledged events. */
  fsync: flag(true),
  /** Delete events older than this. `null`: no limit (default). */
  retentionMs: setting(optional(number(count))),
  /** Delete a partition's oldest events as long as this many bytes remain. `null`: no limit (default). */
  retentionBytes: setting(optional(number(count))),
  /** Delete events of this age once every consumer group has handled them. `null`: keep them (default, except for a job's topic). */
  keepHandledMs: setting(optional(number(count))),
  /** `delete` old events (default), `compact` to the last event of each key, or `both`. */
  cleanup: setting(oneOf(['delete', 'compact', 'both'])),
  /** Compression of the segment files, by default `none`, and `gzip` for dead letters. */
  compression: setting(oneOf(['none', 'gzip', 'snappy'])),
  /** Start a new segment file at this size (default 64 MiB). Retention deletes whole files. */
  segmentBytes: setting(number({ ...count, min: 4096 })),
  /** Start a new segment file at this age (default 7 days). */
  segmentMs: setting(number(count)),
  /** Drop duplicates: events whose `source` and `id` were seen within this many milliseconds. 0: off (default). */
  dedupeMs: setting(number({ min: 0, whole: true })),
  /** Forget ids before `dedupeMs` is over, beyond this number per partition. Default: none is forgotten. */
  dedupeCount: setting(number({ ...count, max: 1_000_000 })),
  /** Where a new consumer group starts. */
  from: oneOf(['start', 'end'], 'start'),
  /** Bytes to read ahead for each member of a group. */
  prefetchBytes: number({ ...count, min: 64 << 10, max: 64 << 20, otherwise: 1 << 20 }),
  /** A pipeline stops reading when its unfinished events reach this many bytes, decompressed. */
  unsettledBytesMax: number({ ...count, min: 64 << 10, otherwise: 16 << 20 }),
});

/**
 * Settings for the change log of operators, independent of those of the pipeline's topic. It has one partition, because each
 * transaction writes to it once and it is read as a whole.
 */
const CHANGE_LOG = {
  partitions: 1,
  cleanup: 'compact',
  retentionMs: null,
  retentionBytes: null,
  keepHandledMs: undefined,
  dedupeMs: 0,
} as const;

/** Dead letters have the keys of their events, so compaction would keep only the last one of each key. */
const LETTERS = { cleanup: 'delete' } as const;

/** They wait for a person, so the retention of their pipeline's topic does not apply. One that was set for their own topic does. */
function retentionOfLetters({ retentionMs, retentionBytes, keepHandledMs }: Partial<Options>) {
  return {
    retentionMs: retentionMs && null,
    retentionBytes: retentionBytes && null,
    keepHandledMs: keepHandledMs && null,
  };
}

/** A reply is read at once, or never. */
const REPLIES = {
  partitions: 1,
  cleanup: 'delete',
  retentionMs: 3_600_000,
  segmentMs: 600_000,
  keepHandledMs: undefined,
  dedupeMs: 0,
} as const;

const KEPT = { replies: REPLIES, events: {}, letters: LETTERS, state: CHANGE_LOG };

type Options = NonNullable<(typeof options)['~standard']['types']>['output'];

/** A stored bound on ids ends once the options have `dedupeMs` without it. */
function boundOnIds({ dedupeMs, dedupeCount }: Partial<Options>) {
  if (dedupeMs === undefined && dedupeCount === undefined) return {};
  const usual = TOPIC_DEFAULTS.dedupeCount;
  return { dedupeCount: dedupeCount ?? usual, isDedupeCountSet: dedupeCount === usual };
}

async function open(
  { from, prefetchBytes, unsettledBytesMax, ...settings }: Options,
  { topic, eventLog, purpose = 'events' }: StepContext,
): Promise<Propagator> {
  if (eventLog === undefined)
    throw new Error('the log propagator needs the runtime with its ensemble: use memory here');
  const retention = purpose === 'letters' ? retentionOfLetters(settings) : {};
  // The letters of an import that is late differ in little but their events.
  const packing = purpose === 'letters' && { compression: settings.compression ?? 'gzip' };
  const wanted = { ...settings, ...boundOnIds(settings), ...KEPT[purpose], ...retention, ...packing };
  const opened = await eventLog.topic(topic, wanted, { from, prefetchBytes }).catch((error: unknown) => {
    if (purpose !== 'letters' || !(error instanceof RangeError)) throw error;
    // A dead-letter topic inherits the options of its pipeline's topic, but does not grow with it.
    return eventLog.topic(topic, { ...wanted, partitions: undefined }, { from, prefetchBytes });
  });
  const subscribe = opened.subscribe.bind(opened);
  // In place, because a copy would lose the methods of a class.
  opened.subscribe = (...member) => {
    const subscription = subscribe(...member);
    subscription.limitUnsettled?.(unsettledBytesMax);
    return subscription;
  };
  return opened;
}

export default definePropagator({
  name: 'log',
  options,
  create: open,
  // Topic settings apply when each partition is next opened. Read settings apply to groups that join later.
  change: async (changed, context) => {
    const again = await open(changed, context);
    await again.close();
  },
});
