/** Consumer groups for Kafka clients over znodes in a Map, in virtual time, asked by whole frames. */

import type { Api } from '../../core/events/kafka/api.ts';
import type { Fields, ReadOf, WrittenOf } from '../../core/events/kafka/field.ts';
import { decodeRequestHeader, decodeResponse, encodeRequest } from '../../core/events/kafka/frames.ts';
import { TOPIC_DEFAULTS } from '../../core/events/topics/topic-settings.ts';
import { MapZnodes, VirtualClock } from '../../runtime/app/testing.ts';
import { KafkaGroups } from '../../runtime/events/kafka-api/groups/kafka-groups.ts';
import { serversOf, wholeAnswer } from '../../runtime/events/shared/api-handlers.ts';
import { EventZnodes } from '../../runtime/events/shared/event-znodes.ts';
import type { EventLog } from '../../runtime/events/topics/event-log.ts';
import { GroupCoordinator } from '../../runtime/events/topics/groups/group-coordinator.ts';
import { OffsetsOfGroups } from '../../runtime/events/topics/groups/group-offsets.ts';
import { withChildren } from './map-tree.ts';
import { assert } from './suite.ts';

/** Default: a tree and groups of its own. */
interface GroupsParts {
  readonly znodes: MapZnodes;
  readonly log?: Pick<EventLog, 'groupServices'>;
}

export class GroupsWorld {
  readonly znodes: MapZnodes;
  readonly clock = new VirtualClock();
  readonly groups: KafkaGroups;
  readonly coordinator: GroupCoordinator;
  /** Number of partitions by topic. */
  readonly topics = new Map([
    ['t', 4],
    ['u', 2],
  ]);
  /** By group. */
  readonly pending = new Map<string, readonly { readonly topic: string; readonly partition: number }[]>();
  /** The broker that is asked; the first one coordinates. */
  broker = 2;
  readonly lines: string[] = [];
  readonly #closing = new AbortController();
  readonly #servers: ReturnType<typeof serversOf>;

  constructor(parts?: GroupsParts) {
    const { topics } = this;
    this.znodes = parts?.znodes ?? new MapZnodes();
    const warn = (text: string): void => void this.lines.push(text);
    const startTimer = (ms: number, onTime: () => void) => this.clock.startTimer(ms, onTime);
    const seams = { clock: this.clock, random: Math.random, log: { info: warn, warn }, startTimer };
    const { signal } = this.#closing;
    const znodes = new EventZnodes(withChildren(this.znodes), seams, signal);
    this.coordinator = parts?.log?.groupServices.coordinator ?? new GroupCoordinator({ seams, signal });
    const partitions = (count: number) => Array.from({ length: count }, (_, index) => ({ index, leader: 1, epoch: 1 }));
    this.groups = new KafkaGroups({
      services: {
        coordinator: this.coordinator,
        offsets: parts?.log?.groupServices.offsets ?? new OffsetsOfGroups(znodes),
        znodes,
        seams,
        signal,
      },
      definitionsOf: () => null,
      cluster: { brokers: () => [1, 2].map((id) => ({ id, host: 'here', port: 9091 + id })) },
      pendingOffsets: async (group) => this.pending.get(group) ?? [],
      topics: {
        get revision() {
          return [...topics.values()].reduce((sum, count) => sum + count, 0);
        },
        topicViews: async () =>
          Array.from(this.topics, ([name, count]) => {
            return { name, id: idOf(name), settings: TOPIC_DEFAULTS, partitions: partitions(count) };
          }),
      },
    });
    this.#servers = serversOf(this.groups.apis);
  }

  /** As a client asks: through the bytes of its version. */
  async ask<Request extends Fields, Response extends Fields>(
    api: Api<Request, Response>,
    version: number,
    body: WrittenOf<Request>,
    signal: AbortSignal = this.#closing.signal,
  ): Promise<ReadOf<Response>> {
    const bytes = encodeRequest(api, { version, correlationId: 7, clientId: 'c' }, body);
    const context = {
      clientId: 'c',
      principal: null,
      clientHost: 'there',
      broker: this.broker,
      brokerHost: 'here',
      signal,
    };
    const request = { header: decodeRequestHeader(bytes, 0, bytes.length), bytes, start: 0, end: bytes.length };
    const answer = await this.#servers.get(api.key)?.(request, context);
    assert.ok(answer, `an answer to ${api.name}`);
    return decodeResponse(api, version, wholeAnswer(answer), 0).body;
  }

  close(): void {
    this.#closing.abort(new Error('the test has ended'));
  }
}

/** Of a topic in `GroupsWorld`. */
export function idOf(topic: string): string {
  return topic.padEnd(21, '0').concat('A');
}
