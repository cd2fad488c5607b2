/** A propagator of your own: a bounded queue in memory for each consumer group. See docs/writing-plugins.md#write-a-propagator. */

import { EventEmitter, once } from 'node:events';
import { definePropagator, keyOf } from 'threadkeeper/plugin';

const WAITING_MAX = 1000;

export default definePropagator({
  name: 'queue',
  inMemory: true,
  create(_options, { topic }) {
    const groups = new Map();
    const changes = new EventEmitter();
    const change = async (signal) => {
      await once(changes, 'change', { signal }).catch(() => {});
      signal?.throwIfAborted();
    };
    let offset = 0;

    function subscribe(name) {
      if (groups.has(name)) throw new Error(`group ${name} has a member, and can have only one`);
      const group = { waiting: [], out: 0, isOpen: true, close };
      groups.set(name, group);
      return { pull, settle, close };

      async function pull(max) {
        while (group.isOpen && group.waiting.length === 0) await change();
        if (!group.isOpen) return null;
        const pulled = group.waiting.splice(0, max);
        group.out += pulled.length;
        return pulled;
      }
      async function settle(deliveries) {
        group.out -= deliveries.length;
        changes.emit('change');
      }
      async function close() {
        if (group.isOpen) groups.delete(name);
        group.isOpen = false;
        changes.emit('change');
      }
    }

    return {
      guarantee: 'at-most-once',
      batchMax: WAITING_MAX,
      unsettledMax: WAITING_MAX,
      async publish(events, signal) {
        signal.throwIfAborted();
        const isFull = ({ waiting, out }) => waiting.length + out + events.length > WAITING_MAX;
        while ([...groups.values()].some(isFull)) await change(signal);
        const deliveries = events.map((event) => ({ topic, partition: 0, offset: offset++, key: keyOf(event), event }));
        for (const { waiting } of groups.values()) waiting.push(...deliveries);
        changes.emit('change');
      },
      subscribe,
      close: async () => void (await Promise.all([...groups.values()].map((group) => group.close()))),
    };
  },
});
