/** A broker that outlives its clients, and an `at-least-once` propagator for it that has only the required methods. */

import { EventEmitter, once } from 'node:events';
import {
  type CloudEvent,
  definePropagator,
  keyOf,
  type Propagator,
  type Subscription,
  UnavailableError,
} from 'threadkeeper/plugin';

/** What `publish` does while the broker is down. Only the first is right. */
type InOutage = 'unavailable' | 'fails' | 'forgets' | 'buffers';

export class SmallBroker {
  /** A topic that has had this many events stays full. */
  capacity = Infinity;
  readonly #topics = new Map<string, CloudEvent[]>();
  readonly #settled = new Set<string>();
  readonly #changes = new EventEmitter();
  #isDown = false;

  stop(): void {
    this.#isDown = true;
  }

  start(): void {
    this.#isDown = false;
  }

  eventsOf(topic: string): CloudEvent[] {
    const events = this.#topics.get(topic) ?? [];
    this.#topics.set(topic, events);
    return events;
  }

  plugin(inOutage: InOutage = 'unavailable', more: Partial<Propagator> = {}) {
    return definePropagator({ name: 'small', create: (_, { topic }) => ({ ...this.#open(topic, inOutage), ...more }) });
  }

  #open(topic: string, inOutage: InOutage): Propagator {
    const buffer: CloudEvent[] = [];
    return {
      guarantee: 'at-least-once',
      batchMax: 100,
      publish: async (events, signal) => {
        while (this.eventsOf(topic).length >= this.capacity) await once(this.#changes, 'change', { signal });
        if (!this.#isDown) this.eventsOf(topic).push(...buffer.splice(0), ...events);
        else if (inOutage === 'unavailable') throw new UnavailableError('the broker is down');
        else if (inOutage === 'fails') throw new Error('no connection');
        else if (inOutage === 'buffers') buffer.push(...events);
        this.#changes.emit('change');
      },
      subscribe: (group) => this.#subscribe(topic, group),
      close: async () => {},
    };
  }

  #subscribe(topic: string, group: string): Subscription {
    let [next, isOpen] = [0, true];
    return {
      pull: async () => {
        while (isOpen) {
          const event = this.eventsOf(topic)[next];
          if (event === undefined) await once(this.#changes, 'change');
          else if (this.#settled.has(`${topic}/${group}/${next}`)) next += 1;
          else return [{ topic, partition: 0, offset: next++, key: keyOf(event), event }];
        }
        return null;
      },
      settle: async (deliveries) => {
        for (const { offset } of deliveries) this.#settled.add(`${topic}/${group}/${offset}`);
      },
      close: async () => {
        isOpen = false;
        this.#changes.emit('change');
      },
    };
  }
}
