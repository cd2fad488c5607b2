/**
 * The event log of test topologies: topics in memory, with high watermarks and offsets in znodes below /model. As in the durable log, a
 * handler's znodes, events and offsets are one transaction. A later topology on the same znodes continues with the same topics. A topic
 * keeps at most 1,000,000 events and refuses more.
 *
 * Events are encoded and decoded as in the durable log, so readers get copies with what JSON keeps. Of a topic's settings it uses
 * `partitions`, and those for deduplication, retention and compaction.
 */

import type { Delivery } from '../../core/events/contracts.ts';
import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { eventSelector } from '../../core/events/erase/erased-records.ts';
import { unsettledIn } from '../../core/events/groups/merge-position.ts';
import { ForgottenIds } from '../../core/events/notices/forgotten-ids.ts';
import { DedupeWindow } from '../../core/events/topics/dedupe-window.ts';
import { checkName } from '../../core/events/topics/names.ts';
import {
  type NamedSettings,
  TOPIC_DEFAULTS,
  type TopicSettings,
  withNamed,
} from '../../core/events/topics/topic-settings.ts';
import type { Clock, EventLogAccess, PluginLog, Propagator, TopicReading } from '../../core/hooks/steps.ts';
import type { RecordedEvent, RecordedEvents, TopicReader } from '../../core/hooks/topic-access.ts';
import { unknownTopic } from '../../core/kit/errors.ts';
import { segmentSettingsOf } from '../events/files.ts';
import { NoticeBoard } from '../events/shared/notice-board.ts';
import type { ConsumerOptions, DefinitionsOf } from '../events/topics.ts';
import {
  type Decode,
  encodeEvents,
  eventBytes,
  eventFault,
  MemberSource,
  PUBLISH_EVENTS_MAX,
  readEvents,
  windowBoundsOf,
} from '../events/topics.ts';
import { checkpointPath } from '../pipelines/event-path/source/checkpoint.ts';
import type { LocalTopics } from '../pipelines/operations/maintenance/erase.ts';
import type { MapZnodes } from './map-znodes.ts';
import { PartitionCleanup } from './model-cleanup.ts';
import { type ModelDisk, ModelTopic } from './model-topic.ts';

/** What a topic keeps from one topology to the next. */
interface KeptTopic {
  readonly disk: ModelDisk;
  readonly cleanups: readonly PartitionCleanup[];
  settings: TopicSettings;
  windows: readonly DedupeWindow<true>[] | null;
}

/** The events belong to the znodes with their high watermarks, so both live equally long. */
const keptTopics = new WeakMap<MapZnodes, Map<string, KeptTopic>>();

export class MemoryEventLog implements EventLogAccess {
  readonly notices = new NoticeBoard((text) => this.#log.warn(text));
  definitionsOf: DefinitionsOf = () => null;
  readonly #forgotten = new Map<string, ForgottenIds>();
  readonly #znodes: MapZnodes;
  readonly #clock: Clock;
  readonly #log: Pick<PluginLog, 'warn'>;
  readonly #kept: Map<string, KeptTopic>;
  readonly #topics = new Map<string, ModelTopic>();

  constructor(znodes: MapZnodes, clock: Clock, log: Pick<PluginLog, 'warn'> = { warn: () => {} }) {
    this.#log = log;
    this.#znodes = znodes;
    this.#clock = clock;
    this.#kept = keptTopics.get(znodes) ?? new Map();
    keptTopics.set(znodes, this.#kept);
  }

  /** @throws RangeError for another number of partitions than the topic has */
  async topic(name: string, named: NamedSettings, { from }: Pick<TopicReading, 'from'>): Promise<Propagator> {
    const kept = this.#kept.get(name) ?? newTopic(withNamed(TOPIC_DEFAULTS, named));
    const { length } = kept.disk;
    const settings = withNamed(kept.settings, named);
    if (length !== settings.partitions) {
      const message = `topic ${name} has ${length} partitions, not ${settings.partitions}: they cannot change`;
      throw new RangeError(message);
    }
    this.#kept.set(name, kept);
    kept.settings = settings;
    return this.#open(name, kept, from);
  }

  async reader(name: string): Promise<TopicReader> {
    const kept = this.#kept.get(name);
    if (kept === undefined) throw unknownTopic(`there is no topic ${name}`);
    return modelReader(this.#topics.get(name) ?? this.#open(name, kept, 'start'));
  }

  /** The events of each partition. It does not open the topic. */
  stored(name: string): readonly (readonly CloudEvent[])[] {
    // `flat` skips holes.
    return this.#kept.get(name)?.disk.map((events) => events.flat()) ?? [];
  }

  /** For `consume`. A group has one member here, so no partition ever moves. */
  async join(name: string, { group, from = 'start' }: ConsumerOptions, decode: Decode): Promise<MemberSource> {
    const topic = this.#topics.get(name);
    if (topic === undefined) throw unknownTopic(`there is no topic ${name} with the propagator log or kafka`);
    const partitions = [...topic.disk.keys()];
    const reader = modelReader(topic);
    const offsets = await Promise.all(partitions.map((partition) => reader.offsetAt(partition, from)));
    const subscription = topic.subscribe(checkName('group', group), offsets);
    const member = {
      partitions,
      pull: (max: number) => subscription.pull(max),
      settle: (deliveries: readonly Delivery[]) => subscription.settle(deliveries),
      isOut: () => !subscription.isClosed,
      hurry: () => {},
    };
    return new MemberSource({
      member,
      decode,
      lag: () => subscription.lag(),
      seek: () => Promise.reject(new Error('a test topology cannot seek')),
      close: () => subscription.close(),
      onLeaving: () => {},
    });
  }

  /** For `erase`. A topology cannot crash in the middle of one, so it keeps no intent. */
  localTopics(): LocalTopics {
    return {
      names: async () => [...this.#kept.keys()],
      endsOf: async (name) => this.#kept.get(name)?.disk.map(({ length }) => length) ?? [],
      erase: async (name, { rule, ends, isDryRun }) => {
        const { disk = [], cleanups = [] } = this.#kept.get(name) ?? {};
        const keys = new Set<string>();
        const isErased = eventSelector(rule, keys);
        let records = 0;
        for (const [partition, events] of disk.entries()) {
          // `flatMap` skips holes.
          const offsets = events.slice(0, ends[partition] ?? 0).flatMap((event, at) => (isErased(event) ? at : []));
          if (!isDryRun) for (const offset of offsets) cleanups[partition]?.erase(offset);
          records += offsets.length;
        }
        return { records, keys: [...keys], left: [] };
      },
      clearUnusedStores: async () => {},
      copiesLeft: async () => [],
      readIntent: () => null,
      writeIntent: () => {},
    };
  }

  /** Topics are never removed here, so nothing ends the watch. */
  #forgottenIn(topic: string): ForgottenIds {
    const follow = this.notices.until(new AbortController().signal);
    const forgotten = this.#forgotten.getOrInsertComputed(
      topic,
      () => new ForgottenIds(topic, () => this.#clock.now(), follow),
    );
    return forgotten;
  }

  #keptFrom(topic: string, partition: number): number {
    const known = this.definitionsOf(topic)?.map((pipeline) => checkpointPath(pipeline));
    const paths =
      known ?? this.#znodes.paths.filter((path) => /^\/threadkeeper\/pipelines\/[^/]+\/checkpoint$/.test(path));
    const positions = unsettledIn(
      topic,
      paths.map((path) => this.#znodes.json(path)),
      known ? 'readers' : 'all',
    );
    return Math.min(...positions.map((offsets) => offsets[partition] ?? 0));
  }

  #open(name: string, kept: KeptTopic, from: TopicReading['from']): ModelTopic {
    const { settings, cleanups } = kept;
    const { partitions, dedupeMs: windowMs } = settings;
    const clock = this.#clock;
    const windows = () => {
      kept.windows ??= Array.from({ length: partitions }, () => new DedupeWindow<true>(windowBoundsOf(settings)));
      for (const window of kept.windows) window.onForgotten = this.#forgottenIn(name).onForgotten;
      return kept.windows;
    };
    const topic = new ModelTopic({
      topic: name,
      znodes: this.#znodes,
      disk: kept.disk,
      partitions,
      from,
      batchMax: PUBLISH_EVENTS_MAX,
      time: { clock, random: () => 0 },
      dedupe: windowMs > 0 ? { windowMs, windows: windows(), clock } : undefined,
      faultOf: eventFault,
      cleanup: {
        partitions: cleanups,
        keptFrom: (partition) => this.#keptFrom(name, partition),
        settings: segmentSettingsOf(settings),
        clock,
        warn: (text) => this.#log.warn(text),
      },
      stored: (given, partition, offset) => {
        const timeMs = Math.floor(clock.now());
        return asStored(given, { topic: name, partition, offset, timeMs }).map(({ event, bytes }, at) => {
          cleanups[partition]?.note(offset + at, { timeMs, bytes });
          return event;
        });
      },
    });
    this.#topics.set(name, topic);
    return topic;
  }
}

function newTopic(settings: TopicSettings): KeptTopic {
  const disk: ModelDisk = Array.from({ length: settings.partitions }, () => []);
  return { disk, cleanups: disk.map((events) => new PartitionCleanup(events)), settings, windows: null };
}

interface EventLocation {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly timeMs: number;
}

const NO_PRODUCER = { producerId: -1, producerEpoch: -1, baseSequence: -1, isTransactional: false };
const BATCH_BYTES = 1 << 20;

/** What a reader of the durable log would get, and each event's share of its batch. @throws EventFormatError */
function asStored(given: readonly CloudEvent[], place: EventLocation): { event: CloudEvent; bytes: number }[] {
  const { topic, partition, offset, timeMs: nowMs } = place;
  if (given.length > 1 && given.reduce((sum, event) => sum + eventBytes(event), 0) > BATCH_BYTES) {
    const half = given.length >>> 1;
    const later = { ...place, offset: offset + half };
    return [...asStored(given.slice(0, half), place), ...asStored(given.slice(half), later)];
  }
  const bytes = Buffer.from(encodeEvents(given, { stamp: NO_PRODUCER, nowMs }));
  // A batch begins with its first offset.
  bytes.writeBigInt64BE(BigInt(offset));
  const onProblem = (text: string): never => {
    throw new Error(text);
  };
  const share = Math.ceil(bytes.length / given.length);
  return readEvents({ bytes, aborted: [] }, { topic, partition, from: 0, onProblem })
    .map((logged) => ({ event: logged.event(), bytes: share }))
    .toArray();
}

/** Events per read, regardless of their size. */
const READ_MAX = 64;

/** Reads a topic without a consumer group. The model stores no time of appending, so it uses the time of the event. */
function modelReader(topic: ModelTopic): TopicReader {
  const visible = (partition: number, from: number, count: number): readonly RecordedEvent[] => {
    const events = topic.disk[partition];
    if (events === undefined) throw new RangeError(`topic ${topic.topic} has no partition ${partition}`);
    topic.clean(partition);
    // `flatMap` skips holes.
    return events.slice(from, Math.min(from + count, topic.highWater(partition))).flatMap((event, index) => {
      return { offset: from + index, timeMs: Date.parse(event.time ?? '') || 0, event };
    });
  };
  return {
    partitions: topic.partitions,
    offsetAt: async (partition, place) => topic.offsetAt(partition, place),
    read: async (partition, from): Promise<RecordedEvents> => {
      const first = Math.max(from, topic.clean(partition));
      const events = visible(partition, first, READ_MAX);
      return { events, next: Math.max(from, Math.min(first + READ_MAX, topic.highWater(partition))), problems: [] };
    },
  };
}
