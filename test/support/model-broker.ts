/**
 * A broker like Kafka on a virtual clock, for pipelines in several simulated processes. Its requests take a seeded time, and each process
 * learns of assignments and of new partitions at its own moment.
 */

import { type CloudEvent, keyOf } from '../../core/events/envelope/envelope.ts';
import { partitionOfKey } from '../../core/events/envelope/partitioner.ts';
import { type Assignment, assignPartitions } from '../../core/events/groups/assignment.ts';
import { definePropagator } from '../../core/hooks/define.ts';
import type { BrokerGroups, BrokerMember, Clock, Propagator } from '../../core/hooks/steps.ts';
import { sharedAbort } from '../../runtime/kit/shared-abort.ts';
import { assert } from './suite.ts';

const NEVER = sharedAbort().signal;
const HEARTBEAT_MS = 2000;
const FETCH_MAX = 20;

class ModelTopic {
  readonly partitions: CloudEvent[][] = [[]];
  /** Each member's heartbeat. */
  readonly members = new Map<string, () => Promise<void>>();
  readonly readers = new Set<() => void>();
  assignment: Assignment = new Map();

  /** @param count  the partitions that the producer knows of */
  append(events: readonly CloudEvent[], count = this.partitions.length): void {
    for (const event of events) this.partitions[partitionOfKey(keyOf(event) ?? '', count)]?.push(event);
    for (const read of this.readers) read();
  }

  grow(count: number): void {
    while (this.partitions.length < count) this.partitions.push([]);
    this.rebalance();
  }

  rebalance(): void {
    const members = [...this.members.keys()];
    this.assignment = assignPartitions({ partitions: this.partitions.length, members, previous: this.assignment });
    for (const heartbeat of this.members.values()) heartbeat().catch(() => {}); // it has closed
  }

  read(partition: number, from: number, max = Infinity) {
    const events = (this.partitions[partition] ?? []).slice(from, from + max);
    const next = from + events.length;
    return { partition, from, next, events: events.map((event, at) => ({ event, offset: from + at, timeMs: 0 })) };
  }
}

export class ModelBroker {
  readonly plugin = definePropagator({
    name: 'model',
    create: async (_, { topic, brokerGroups }) => {
      assert.ok(brokerGroups);
      return this.#open(topic, await brokerGroups());
    },
  });
  /** What its members report as their problem. */
  problem: string | null = null;
  readonly #topics = new Map<string, ModelTopic>();
  readonly #wait: (maxMs: number) => Promise<void>;
  #members = 0;

  constructor(clock: Clock, chance: () => number) {
    this.#wait = (maxMs) => clock.wait(Math.floor(chance() * maxMs), NEVER);
  }

  topic(name: string): ModelTopic {
    const topic = this.#topics.get(name) ?? new ModelTopic();
    this.#topics.set(name, topic);
    return topic;
  }

  #open(name: string, groups: BrokerGroups): Propagator {
    const topic = this.topic(name);
    let known = topic.partitions.length;
    const learn = (): number => (known = topic.partitions.length);
    const unused = (): never => assert.unreachable('the model has no subscribers') as never;
    async function* scanPartition(partition: number, from: number) {
      const read = topic.read(partition, from);
      if (read.events.length > 0) yield { ...read, end: read.next };
    }
    return {
      guarantee: 'at-least-once',
      batchMax: 40,
      external: {
        end: async () => ({ topicId: name, offsets: topic.partitions.map(({ length }) => length) }),
        layout: () => this.#wait(20).then(() => ({ topicId: name, partitions: learn() })),
        grow: async (partitions) => topic.grow(partitions),
        follow: unused,
        join: unused,
      },
      partitionCount: () => known,
      publish: async (events) => topic.append(events, known),
      prepare: (events) =>
        this.#wait(40).then(() => ({ ops: [], committed: () => topic.append(events), aborted() {} })),
      async *scan() {
        yield topic.partitions.flat();
      },
      scanFrom: async ({ offset }) =>
        scanPartition(0, Math.max(0, offset < 0 ? topic.read(0, 0).next + offset : offset)),
      scanPartition,
      subscribe: (group) => this.#join(name, group, groups, learn),
      close: async () => {},
    };
  }

  #join(name: string, group: string, groups: BrokerGroups, learn: () => void): BrokerMember {
    const [topic, id] = [this.topic(name), `member ${++this.#members}`];
    const member = groups.join({
      broker: () => name,
      topic: name,
      group,
      setElsewhere: async () => new Map(),
      confirm: async () => {},
      begin: async (partitions) => new Map(partitions.map((one) => [one, 0])),
      ends: async (partitions) => new Map(partitions.map((one) => [one, topic.partitions[one]?.length ?? 0])),
      onCommitted() {},
      async onClose() {
        topic.members.delete(id);
        topic.readers.delete(fetch);
        topic.rebalance();
      },
    });
    member.problem = () => this.problem;
    const fetch = (): void => {
      for (const [partition, from] of member.wanted()) {
        const read = topic.read(partition, from, FETCH_MAX);
        if (read.next > from) void this.#wait(30).then(() => member.offer(read));
      }
    };
    const keepFetching = async (): Promise<void> => {
      for (; topic.members.has(id); fetch()) await member.change().then(() => this.#wait(5));
    };
    topic.readers.add(fetch);
    topic.members.set(id, async () => {
      await this.#wait(HEARTBEAT_MS);
      learn();
      await member.assign([...topic.assignment].flatMap(([partition, owner]) => (owner === id ? partition : [])));
    });
    topic.rebalance();
    void keepFetching();
    return member;
  }
}
