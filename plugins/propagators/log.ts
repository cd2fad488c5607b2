/**
 * The `log` propagator: a durable, partitioned log on this machine, with consumer groups.
 *
 *     { "use": "log", "options": { "partitions": 8, "retentionMs": 604800000, "compression": "gzip" } }
 *
 * A published event is on disk before its publisher gets an answer, and survives the process. Order holds within a partition, and so for
 * each key. Readers get events at least once; a handler's znodes, the events that it emits to other `log` topics and its offsets are one
 * transaction, and so exactly once. An option that you leave out stays as the topic has it; its default is for a new topic. Topics, their marks and offsets are znodes below `/threadkeeper`.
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
  TOPIC_PARTITIONS_MAX,
} from 'threadkeeper/plugin';

const count = { min: 1, whole: true };

/** A setting of the topic, which others may have chosen: it has no default here. */
function setting<Value>(field: Field<Value>): Field<Value | undefined> {
  return { ...field, otherwise: { value: undefined } };
}

const options = fields({
  /** Fixed once the topic exists; `growTopic` adds more. A new topic has 1. */
  partitions: setting(number({ ...count, max: TOPIC_PARTITIONS_MAX })),
  /** Which replica owns which partition: by a hash `ring`, as in a new topic, or by partition `modulo` replicas. */
  placement: setting(oneOf(['ring', 'modulo'])),
  /** Sync the disk before answering, as a new topic does; without it, a crash of the machine may lose answered events. */
  fsync: setting(flag()),
  /** Remove events older than this many milliseconds. `null`: never, as in a new topic. */
  retentionMs: setting(optional(number(count))),
  /** Remove the oldest events of a partition as long as this many bytes stay. `null`: never, as in a new topic. */
  retentionBytes: setting(optional(number(count))),
  /** `delete` old events, as a new topic does, `compact` to the last event of each key, or `both`. */
  cleanup: setting(oneOf(['delete', 'compact', 'both'])),
  /** Of the segment files. A new topic has `none`. */
  compression: setting(oneOf(['none', 'gzip', 'snappy'])),
  /** Size in bytes at which a new segment file begins; cleanup removes whole files. A new topic has 64 MiB. */
  segmentBytes: setting(number({ ...count, min: 4096 })),
  /** Age in milliseconds at which a new segment file begins. A new topic has 7 days. */
  segmentMs: setting(number(count)),
  /** Drop an event whose `source` and `id` came within this many milliseconds before. 0: keep all, as a new topic does. */
  dedupeMs: setting(number({ min: 0, whole: true })),
  /** Ids that each partition remembers for that. A new topic has 100,000. */
  dedupeCount: setting(number({ ...count, max: 1_000_000 })),
  /** Where a new consumer group begins. */
  from: oneOf(['start', 'end'], 'start'),
  /** Bytes to read ahead for each member of a group. */
  prefetchBytes: number({ ...count, min: 64 << 10, max: 64 << 20, otherwise: 1 << 20 }),
  /** Unpacked bytes of the events that a pipeline has read and not finished, at which it stops reading. */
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
  dedupeMs: 0,
} as const;

/** Dead letters have the keys of their events, so compaction would keep only the last one of each key. */
const LETTERS = { cleanup: 'delete' } as const;

/** A reply is read at once, or never. */
const REPLIES = { partitions: 1, cleanup: 'delete', retentionMs: 3_600_000, segmentMs: 600_000, dedupeMs: 0 } as const;

const KEPT = { replies: REPLIES, events: {}, letters: LETTERS, state: CHANGE_LOG };

type Options = NonNullable<(typeof options)['~standard']['types']>['output'];

async function open(
  { from, prefetchBytes, unsettledBytesMax, ...settings }: Options,
  { topic, eventLog, purpose = 'events' }: StepContext,
): Promise<Propagator> {
  if (eventLog === undefined)
    throw new Error('the log propagator needs the runtime with its ensemble: use memory here');
  const opened = await eventLog.topic(topic, { ...settings, ...KEPT[purpose] }, { from, prefetchBytes });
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
  // Settings hold from each partition's next opening on, those for reading for the groups that join later.
  change: async (changed, context) => {
    const again = await open(changed, context);
    await again.close();
  },
});
