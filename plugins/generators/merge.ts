/**
 * The `merge` generator: follows topics, and yields their events in the order of their times, each under a new key if you ask for one.
 *
 *     { "use": "merge", "options": { "inputs": [{ "topic": "persons" }, { "topic": "auctions", "key": "data.seller" }] } }
 *
 * Use it to bring topics together, or to change their key, before `window`, `join` or `lookup`. It starts with the oldest stored events.
 * Each partition keeps its order, and equal times go by the order of `inputs`. Each event comes once, also through crashes. For that, the
 * inputs and the pipeline's own topic must be on `log` or `kafka`, and `overflow` must be `wait`.
 *
 * `time` is a date or a Unix time, as in `map`, and the merge sorts by it. An event that lacks it keeps its own time, and one that lacks
 * the part `key` gets no key. The log warns once of each. [The guide](joins.md) has examples, and [the reference](windows.md#events-from-your-own-pipelines) says what `merge`
 * waits for.
 *
 * It waits for a silent input for its own `idleMs`, or else for the longest `idleMs` of the operators after it, or else
 * for five seconds. It does not sort within a partition, so if `lookup` or your own operator follows, give each writer
 * a topic of its own.
 *
 * Lag, `catchUp` and erasing include the inputs. To erase an event that got a new key, name both keys. `dedupeMs` on
 * the merged topic applies across the inputs. A Kafka record without CloudEvents headers is passed on byte for byte, so
 * don't give the merged topic `LogAppendTime`.
 *
 * A new input is read from its start. If you move a single topic with `events move`, pause the merge before the last
 * copy, or its later events may come twice.
 */

import {
  type CloudEvent,
  defineGenerator,
  fields,
  keyAt,
  list,
  NonRetryableError,
  number,
  object,
  optional,
  parseTime,
  partOf,
  text,
  warnOnce,
} from 'threadkeeper/plugin';

const shape = {
  /** The topics to follow, each as `{ "topic": … }`. Add `key` or `time` to name the part of an event that becomes its key or its time. */
  inputs: list(object({ topic: text(), key: optional(text()), time: optional(text()) })),
  /** How long a source that has just started or come back must be silent before the merge continues without it. By default, the longest `idleMs` of the operators that read the merged topic, or else 5000. */
  idleMs: optional(number({ min: 1, max: 1e12, whole: true })),
};

export default defineGenerator({
  name: 'merge',
  options: fields(shape, ({ inputs }) => {
    if (inputs.length === 0) return 'at least one topic in inputs';
    return new Set(inputs.map(({ topic }) => topic)).size === inputs.length ? null : 'each topic only once in inputs';
  }),
  restart: true,
  flow: ({ inputs }) => ({ merges: inputs }),
  generate({ inputs, idleMs }, { mergeTopics, checkpoint, signal, log }) {
    if (mergeTopics === undefined) throw new NonRetryableError('the merge generator runs only in a pipeline');
    const converted = inputs.map(({ topic, key, time }) => {
      const warn = warnOnce(log);
      const convert = (event: CloudEvent): CloudEvent => {
        if (key === null) return event;
        const partitionkey = keyAt(event, key);
        if (partitionkey !== null) return Object.assign({}, event, { partitionkey });
        warn(`merge: event ${event.id} of topic ${topic} has no ${key}. Such events get no key`);
        // Its old key means something else, and could match a wrong partner.
        const { partitionkey: _, ...withoutKey } = event;
        return withoutKey;
      };
      return { topic, convert, retime: time === null ? undefined : retimer(topic, time, warnOnce(log)) };
    });
    return mergeTopics({ inputs: converted, idleMs, checkpoint, signal });
  },
});

function retimer(topic: string, part: string, warn: (text: string) => void): (event: CloudEvent) => CloudEvent {
  return (event) => {
    const time = timeIn(partOf(event, part));
    if (time !== null) return Object.assign({}, event, { time });
    warn(`merge: event ${event.id} of topic ${topic} has no time in ${part}. Such events keep their own time`);
    return event;
  };
}

function timeIn(given: unknown): string | null {
  try {
    // A Date or a Temporal value counts as the string that a durable topic has for it.
    const value: unknown = typeof given === 'object' ? JSON.parse(JSON.stringify(given)) : given;
    return typeof value === 'string' || typeof value === 'number'
      ? new Date(parseTime(String(value))).toISOString()
      : null;
  } catch {
    return null;
  }
}
