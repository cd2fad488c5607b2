/**
 * `threadkeeper propagate`: runs a propagator by itself, P = T(E). Prints each event with its partition and offset, and for propagator
 * `log` with the replica that would own the partition. Nothing is stored.
 */

import type { Delivery } from '../../../core/events/contracts.ts';
import { type CloudEvent, keyOf } from '../../../core/events/envelope/envelope.ts';
import { Partitioner } from '../../../core/events/envelope/partitioner.ts';
import { type NamedSettings, TOPIC_DEFAULTS, withNamed } from '../../../core/events/topics/topic-settings.ts';
import type { EventLogAccess, Propagator, Subscription } from '../../../core/hooks/steps.ts';
import type { TopicReader } from '../../../core/hooks/topic-access.ts';
import { PluginError } from '../../../core/kit/errors.ts';
import { planOwners } from '../../../core/kit/placement/partition-owners.ts';
import { untilAborted } from '../../kit/race-abort.ts';
import { ExitCode } from '../base/exit-code.ts';
import { readCompletedEvents } from '../base/input-events.ts';
import { printLine } from '../base/printing.ts';
import { type StandaloneStep, withStep } from './standalone-step.ts';

/** How long the delivery of published events may take. */
const DELIVERY_MS_MAX = 5000;
/**
 * The maximum number of events published at once. A full propagator would wait for a subscriber, which only pulls
 * afterwards.
 */
const SLICE_MAX = 500;

interface PropagateFlags {
  readonly options?: Readonly<Record<string, unknown>>;
  readonly topic: string;
  /** Overrides the option; so does `placement`. */
  readonly partitions?: number;
  readonly placement?: string;
  readonly replicas: number;
  readonly type: string;
  readonly key?: string;
}

export async function propagateEvents(use: string, data: readonly string[], flags: PropagateFlags): Promise<number> {
  const { topic, replicas, key, type } = flags;
  const eventLog = new DryEventLog(replicas);
  const request = { use, options: optionsOf(flags), topic, eventLog };
  return await withStep<Propagator>({ table: (hooks) => hooks.propagator, ...request }, async (made) => {
    const subscription = made.step.subscribe('command-line');
    try {
      for await (const batch of readCompletedEvents(data, { key, type, source: '/propagate' })) {
        const events = batch.map(({ event }) => event);
        const sliceMax = Math.min(SLICE_MAX, made.step.batchMax);
        for (let at = 0; at < events.length; at += sliceMax) {
          for (const delivery of await deliver(made, subscription, events.slice(at, at + sliceMax))) {
            const { partition, offset, key: by, event } = delivery;
            const owner = eventLog.ownerOf(delivery.topic, partition);
            await printLine(JSON.stringify({ topic: delivery.topic, partition, offset, key: by, owner, event }));
          }
        }
      }
      return ExitCode.ok;
    } finally {
      await subscription.close();
      await made.step.close();
    }
  });
}

/** Undefined without any option, because some propagators accept none. */
function optionsOf({ options, partitions, placement }: PropagateFlags): unknown {
  const flags = {
    ...(partitions === undefined ? {} : { partitions }),
    ...(placement === undefined ? {} : { placement }),
  };
  return options === undefined && Object.keys(flags).length === 0 ? undefined : { ...options, ...flags };
}

/** Publishes events and waits until all are delivered. @throws PluginError */
async function deliver(
  { step, plugin, context: { clock, signal } }: StandaloneStep<Propagator>,
  subscription: Subscription,
  events: readonly CloudEvent[],
): Promise<readonly Delivery[]> {
  const late = new AbortController();
  const inTime = new AbortController();
  clock.wait(DELIVERY_MS_MAX, AbortSignal.any([inTime.signal, signal])).then(
    () => late.abort(),
    () => undefined, // delivered in time
  );
  try {
    await step.publish(events, signal);
    const deliveries: Delivery[] = [];
    while (deliveries.length < events.length) {
      const pulled = await Promise.race([
        subscription.pull(events.length - deliveries.length),
        untilAborted(late.signal).then(() => null),
      ]);
      if (pulled === null) throw new Error(`${deliveries.length} of ${events.length} events were delivered`);
      deliveries.push(...pulled);
      await subscription.settle(pulled);
    }
    return deliveries;
  } catch (cause) {
    throw new PluginError(plugin, 'propagator', cause);
  } finally {
    inTime.abort();
  }
}

/**
 * Stands in for the event log, so that propagator `log` works without an ensemble: it computes where events go and keeps none. Keys
 * are assigned to partitions, and partitions to replicas, by the runtime's own functions.
 */
export class DryEventLog implements EventLogAccess {
  readonly #replicas: readonly string[];
  readonly #owners = new Map<string, readonly (string | null)[]>();

  /** @param replicas  their number; ids start at 1 */
  constructor(replicas: number) {
    this.#replicas = Array.from({ length: replicas }, (_, index) => String(index + 1));
  }

  async topic(topic: string, named: NamedSettings): Promise<Propagator> {
    const { partitions, placement } = withNamed(TOPIC_DEFAULTS, named);
    const propagator = new DryTopic(topic, partitions);
    const noOwners = new Array<null>(partitions).fill(null);
    const live = this.#replicas;
    this.#owners.set(topic, planOwners({ placement, topic, owners: noOwners, live, returning: new Set() }));
    return propagator;
  }

  reader(topic: string): Promise<TopicReader> {
    return Promise.reject(new Error(`topic ${topic} keeps no past events to read`));
  }

  /** The replica that would own the partition; null for an unknown topic. */
  ownerOf(topic: string, partition: number): number | null {
    const owner = this.#owners.get(topic)?.[partition] ?? null;
    return owner === null ? null : Number(owner);
  }
}

/** A topic with one subscriber, which pulls every batch before the next one is published. */
class DryTopic implements Propagator, Subscription {
  readonly guarantee = 'at-most-once';
  readonly batchMax = 1000;
  readonly #topic: string;
  readonly #partitioner: Partitioner;
  readonly #offsets: number[];
  #waiting: Delivery[] = [];

  constructor(topic: string, partitions: number) {
    this.#topic = topic;
    this.#partitioner = new Partitioner(partitions);
    this.#offsets = new Array<number>(partitions).fill(0);
  }

  async publish(events: readonly CloudEvent[]): Promise<void> {
    for (const event of events) {
      const key = keyOf(event);
      const partition = this.#partitioner.partitionOf(key);
      const offset = this.#offsets[partition] ?? 0;
      this.#offsets[partition] = offset + 1;
      this.#waiting.push({ topic: this.#topic, partition, offset, key, event });
    }
  }

  subscribe(): Subscription {
    return this;
  }

  async pull(max: number): Promise<readonly Delivery[]> {
    return this.#waiting.splice(0, max);
  }

  async settle(): Promise<void> {
    // Nothing is stored.
  }

  async close(): Promise<void> {
    this.#waiting = [];
  }
}
