/** A propagator that keeps each topic in a Redis stream. An entry has its event as JSON in the field `event`. */

import { once } from 'node:events';
import { Redis } from 'ioredis';
import {
  definePropagator,
  fields,
  keyOf,
  parseEvent,
  parseJson,
  secret,
  text,
  UnavailableError,
} from 'threadkeeper/plugin';

export default definePropagator({
  name: 'redis-streams',
  options: fields({ url: secret(text()), prefix: text('threadkeeper:') }),
  create({ url, prefix }, { topic }) {
    const stream = { url, topic, key: prefix + topic, writer: connect(url), members: new Map() };
    return {
      guarantee: 'at-least-once',
      batchMax: 1000,
      async publish(events, signal) {
        const commands = events.map((event) => ['xadd', stream.key, '*', 'event', JSON.stringify(event)]);
        await call(stream.writer, signal, async (redis) => {
          for (const [error] of await redis.multi(commands).exec()) if (error) throw error;
        });
      },
      subscribe: (group) => subscribe(stream, group),
      async close() {
        for (const member of stream.members.values()) await member.close();
        stream.writer.disconnect();
      },
    };
  },
});

function subscribe({ url, topic, key, writer, members }, group) {
  if (members.has(group)) throw new Error(`group ${group} can have only one member, to keep the order of its events`);
  const reader = connect(url); // a read that waits blocks its connection
  const closing = new AbortController();
  const { signal } = closing;
  const unsettledIds = new Map(); // by offset
  let lastId = '0';
  let lastOffset = 0;

  async function read(max, after) {
    const found = await reader.xreadgroup('GROUP', group, 'only', 'COUNT', max, 'BLOCK', 5000, 'STREAMS', key, after);
    return found?.[0][1] ?? [];
  }

  async function next(max) {
    // First what Redis has sent before, to an earlier process or into a broken connection.
    let entries = await read(max, lastId).catch(createGroup);
    while (entries.length === 0) entries = await read(max, '>');
    const deliveries = entries.map(([id, values]) => {
      lastOffset = offsetOf(id, lastOffset);
      unsettledIds.set(lastOffset, id);
      return { topic, partition: 0, offset: lastOffset, ...readEntry(key, id, values) };
    });
    lastId = entries.at(-1)[0];
    return deliveries;
  }

  /** The first read fails for lack of the group. If that exists, the read had another fault. */
  async function createGroup(readError) {
    await reader.xgroup('CREATE', key, group, '0', 'MKSTREAM').catch(() => Promise.reject(readError));
    return [];
  }

  members.set(group, {
    pull: (max) =>
      call(reader, signal, () => next(max)).catch((error) => (signal.aborted ? null : Promise.reject(error))),
    async settle(deliveries) {
      const ids = deliveries.flatMap(({ offset }) => unsettledIds.get(offset) ?? []);
      if (ids.length > 0) await call(writer, signal, (redis) => redis.xack(key, group, ids));
      for (const { offset } of deliveries) unsettledIds.delete(offset);
    },
    async close() {
      if (!signal.aborted) members.delete(group);
      closing.abort();
      reader.disconnect();
    },
  });
  return members.get(group);
}

/** Offsets must grow, and may have gaps. An id has 128 bits, so one that does not fit gets the next free offset. */
function offsetOf(id, lastOffset) {
  const [ms, sequence] = id.split('-').map(Number);
  const offset = ms * 2000 + sequence;
  return Number.isSafeInteger(offset) && offset > lastOffset ? offset : lastOffset + 1;
}

/** An entry without an event gets a `schemaFault`, which makes it a dead letter. An error would block all later entries. */
function readEntry(key, id, values) {
  const data = {};
  for (let at = 0; at < (values?.length ?? 0); at += 2) data[values[at]] = values[at + 1];
  const refuse = (why) => ({
    key: null,
    event: { specversion: '1.0', id, source: `/redis/${encodeURIComponent(key)}`, type: 'redis.entry', data },
    schemaFault: `entry ${id} of ${key} ${why}`,
  });
  if (values === null) return refuse('was trimmed or deleted before it was handled');
  if (data.event === undefined) return refuse('has no field "event"');
  try {
    const event = parseEvent(parseJson(data.event));
    return { key: keyOf(event), event };
  } catch (error) {
    return refuse(`has an invalid event: ${error.message}`);
  }
}

/** The client reconnects by itself, but keeps no commands meanwhile: the runtime repeats them. */
function connect(url) {
  const redis = new Redis(url, { enableOfflineQueue: false, maxRetriesPerRequest: 0, commandTimeout: 15_000 });
  return redis.setMaxListeners(0).on('error', () => {}); // `call` reports it
}

async function call(redis, signal, command) {
  try {
    signal.throwIfAborted();
    if (redis.status !== 'ready') await once(redis, 'ready', { signal });
    return await command(redis);
  } catch (cause) {
    signal.throwIfAborted();
    throw new UnavailableError(`Redis: ${cause.message || cause.code}`, { cause });
  }
}
