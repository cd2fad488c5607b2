/** Fetches the partitions of a group member. Each broker has its own request, and a partition that fails holds up no other. */

import type { BrokerMember } from 'threadkeeper/plugin';
import { type KafkaCluster, kafkaCode, leadersOf, silence, type TopicLayout } from './cluster.ts';
import { eventsIn, fetchPacked, offsetsAt } from './reading.ts';

/** How long a broker may wait for the first event; shorter while a partition is left out that may have room again soon. */
const WAIT_MS = 250;
const SHORT_WAIT_MS = 20;
const RETRY_MS = 400;
/** In place of the time of a request whose response waits for room. */
const RESPONDED = Number.POSITIVE_INFINITY;
/** Shorter failures are not reported: a leader that moves is ordinary. */
const REPORT_MS = 1000;
/** A request without a response is reported after this time. A join may wait for a rebalance, which waits for a dead member's session. */
export const SILENT_MS = 20_000;

interface Failure {
  readonly reason: string;
  readonly sinceMs: number;
  readonly retryAtMs: number;
  readonly isReported: boolean;
}

interface ReaderOptions {
  readonly bytesMax: number;
  /** Aborted when the member leaves. */
  readonly signal: AbortSignal;
  /** A request has ended, so `fetch` may have more to do. */
  readonly onFetched: () => void;
}

export class PartitionReader {
  readonly #cluster: KafkaCluster;
  readonly #member: BrokerMember;
  readonly #options: ReaderOptions;
  /** Brokers with a request under way, and since when. */
  readonly #busy = new Map<number, number>();
  readonly #failures = new Map<number, Failure>();

  constructor(cluster: KafkaCluster, member: BrokerMember, options: ReaderOptions) {
    this.#cluster = cluster;
    this.#member = member;
    this.#options = options;
  }

  /** Why a partition cannot be read; null: all can. */
  problem(): string | null {
    const assigned = this.#member.assignments?.();
    const failed = [...this.#failures].filter(([partition, { isReported }]) => isReported && assigned?.has(partition));
    const [first] = failed;
    if (first === undefined) return this.#silence();
    const others = failed.length === 1 ? '' : ` and ${failed.length - 1} more`;
    return `partition ${first[0]}${others}: ${first[1].reason}`;
  }

  #silence(): string | null {
    const nowMs = this.#cluster.context.clock.elapsedMs();
    const [[broker, sinceMs] = [-1, nowMs]] = [...this.#busy].filter(([, ms]) => ms !== RESPONDED);
    return nowMs - sinceMs < SILENT_MS ? null : `broker ${broker}: ${silence(nowMs - sinceMs)}`;
  }

  /** Starts a request to each idle broker that leads a partition with room. */
  fetch(layout: TopicLayout): void {
    const wanted = this.#member.wanted();
    const maxWaitMs = wanted.size === this.#member.assignments?.().size ? WAIT_MS : SHORT_WAIT_MS;
    const nowMs = this.#cluster.context.clock.elapsedMs();
    const due = [...wanted.keys()].filter((partition) => (this.#failures.get(partition)?.retryAtMs ?? nowMs) <= nowMs);
    for (const [leader, partitions] of leadersOf(layout, due)) {
      if (this.#busy.has(leader)) continue;
      this.#busy.set(leader, nowMs);
      const offsets = new Map(partitions.map((partition) => [partition, wanted.get(partition) ?? 0]));
      const bytesMax = Math.ceil((this.#options.bytesMax * partitions.length) / due.length);
      this.#fetchFrom(layout, offsets, { leader, maxWaitMs, bytesMax })
        .catch((error: unknown) => {
          for (const partition of partitions) this.#fail(partition, error);
        })
        .finally(() => {
          this.#busy.delete(leader);
          this.#options.onFetched();
        });
    }
  }

  async #fetchFrom(
    layout: TopicLayout,
    offsets: ReadonlyMap<number, number>,
    { leader, ...limits }: { readonly leader: number; readonly maxWaitMs: number; readonly bytesMax: number },
  ): Promise<void> {
    const { topic, context, unpacking } = this.#cluster;
    const errors = new Map<number, unknown>();
    const unpack = await fetchPacked(this.#cluster, layout, offsets, { ...limits, unpacking, errors });
    if (this.#options.signal.aborted) return;
    this.#busy.set(leader, RESPONDED);
    // Another broker's response may have taken the room. This one stays packed until it is its turn.
    while (this.#member.wanted().size === 0) {
      await this.#member.change();
      if (this.#options.signal.aborted) return;
    }
    // What was read from a topic that has been created again since must not count for the new one.
    if (layout.topicId !== this.#cluster.topicId) return;
    for (const read of unpack()) {
      this.#member.offer(eventsIn(context.topic, read));
      if (this.#failures.get(read.partition)?.isReported) context.log.info(`${topic}/${read.partition} is read again`);
      this.#failures.delete(read.partition);
    }
    for (const [partition, error] of errors) {
      if (kafkaCode(error) !== 'OFFSET_OUT_OF_RANGE') this.#fail(partition, error);
      else await this.#skipRemoved(partition, offsets.get(partition) ?? 0).catch((why) => this.#fail(partition, why));
    }
  }

  /** Skips what retention removed before it was read. @throws Error for an offset beyond the end */
  async #skipRemoved(partition: number, from: number): Promise<void> {
    const next = (await offsetsAt(this.#cluster, [partition], 'start')).get(partition) ?? from;
    if (next <= from) {
      throw new Error(`the group's offset ${from} is beyond the end: stop the pipeline and reset the group's offsets`);
    }
    this.#cluster.reportLoss(partition, `offsets ${from} to ${next - 1} were removed before they were read`);
    this.#member.offer({ partition, from, events: [], next, isRemoved: true });
  }

  #fail(partition: number, error: unknown): void {
    if (this.#options.signal.aborted) return;
    const { topic, context } = this.#cluster;
    const nowMs = context.clock.elapsedMs();
    const before = this.#failures.get(partition);
    const sinceMs = before?.sinceMs ?? nowMs;
    const reason = this.#cluster.explain(error);
    const isReported = nowMs - sinceMs >= REPORT_MS;
    if (isReported && !before?.isReported) context.log.warn(`${topic}/${partition} cannot be read for now: ${reason}`);
    this.#failures.set(partition, { reason, sinceMs, retryAtMs: nowMs + RETRY_MS, isReported });
    this.#cluster.forgetLeaders();
  }
}
