/**
 * The event log of test topologies: topics in memory, with high watermarks and offsets in znodes below /model. As in the durable log, a
 * handler's znodes, events and offsets are one transaction. A later topology on the same znodes continues with the same topics. A topic
 * keeps at most 1,000,000 events and refuses more.
 *
 * Of a topic's settings it uses `partitions`. It ignores those that do not change the flow of events (`fsync`, retention, segments,
 * compression), and refuses the others.
 */

import type { TopicSettings } from '../../../core/events/topics/topic-settings.ts';
import type { Clock, EventLogAccess, Propagator, TopicReading } from '../../../core/hooks/steps.ts';
import type { RecordedEvent, RecordedEvents, TopicPlace, TopicReader } from '../../../core/hooks/topic-access.ts';
import type { MapZnodes } from './map-znodes.ts';
import { type ModelDisk, ModelTopic } from './model-topic.ts';

/** The events belong to the znodes with their high watermarks, so both live equally long. */
const disks = new WeakMap<MapZnodes, Map<string, ModelDisk>>();

export class MemoryEventLog implements EventLogAccess {
  readonly #znodes: MapZnodes;
  readonly #clock: Clock;
  readonly #disks: Map<string, ModelDisk>;
  readonly #topics = new Map<string, ModelTopic>();

  constructor(znodes: MapZnodes, clock: Clock) {
    this.#znodes = znodes;
    this.#clock = clock;
    this.#disks = disks.get(znodes) ?? new Map();
    disks.set(znodes, this.#disks);
  }

  /** @throws RangeError for unsupported settings, or another number of partitions than the topic has */
  async topic(name: string, settings: TopicSettings, { from }: TopicReading): Promise<Propagator> {
    const unsupported = unsupportedSetting(settings, from);
    if (unsupported !== null) {
      throw new RangeError(
        `the log of a test topology does not support ${unsupported}: test topic ${name} with startTestEnsemble`,
      );
    }
    const disk = this.#disks.get(name) ?? [];
    const { partitions } = settings;
    if (disk.length > 0 && disk.length !== partitions) {
      throw new RangeError(`topic ${name} has ${disk.length} partitions, not ${partitions}: they cannot change`);
    }
    this.#disks.set(name, disk);
    return this.#open(name, disk, partitions);
  }

  async reader(name: string): Promise<TopicReader> {
    const disk = this.#disks.get(name);
    if (disk === undefined) throw new RangeError(`there is no topic ${name}`);
    return modelReader(this.#topics.get(name) ?? this.#open(name, disk, disk.length));
  }

  #open(name: string, disk: ModelDisk, partitions: number): ModelTopic {
    const time = { clock: this.#clock, random: () => 0 };
    const topic = new ModelTopic({ topic: name, znodes: this.#znodes, disk, partitions, time });
    this.#topics.set(name, topic);
    return topic;
  }
}

function unsupportedSetting({ placement, dedupeMs }: TopicSettings, from: TopicReading['from']): string | null {
  if (placement !== 'ring') return `placement ${placement}`;
  if (dedupeMs > 0) return 'dedupeMs';
  return from === 'end' ? 'from: end' : null;
}

/** Events per read, regardless of their size. */
const READ_MAX = 64;

/** Reads a topic without a consumer group. The model stores no time of appending, so it uses the time of the event. */
function modelReader(topic: ModelTopic): TopicReader {
  const visible = (partition: number): readonly RecordedEvent[] => {
    const events = topic.disk[partition];
    if (events === undefined) throw new RangeError(`topic ${topic.topic} has no partition ${partition}`);
    return events.slice(0, topic.highWater(partition)).map((event, offset) => {
      return { offset, timeMs: Date.parse(event.time ?? '') || 0, event };
    });
  };
  return {
    partitions: topic.partitions,
    offsetAt: async (partition, place) => offsetIn(visible(partition), place),
    read: async (partition, from): Promise<RecordedEvents> => {
      const events = visible(partition).slice(from, from + READ_MAX);
      return { events, next: from + events.length, problems: [] };
    },
  };
}

function offsetIn(events: readonly RecordedEvent[], place: TopicPlace): number {
  if (place === 'start') return 0;
  if (place === 'end') return events.length;
  if ('offset' in place) return Math.min(place.offset, events.length);
  return events.find(({ timeMs }) => timeMs >= place.timeMs)?.offset ?? events.length;
}
