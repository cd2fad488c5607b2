/**
 * The `forward` handler: sends each event, or a part of it, to another topic.
 *
 *     { "use": "forward", "options": { "topic": "shipments", "type": "shipped" } }
 *
 * Between `log` topics, forwarding is exactly once: the new event and the offset are committed in one transaction. A
 * [record](kafka-clients.md#records-and-events) keeps its key, value and headers, unless the options change them. An event that has data,
 * but lacks the part that `key` or `data` names, becomes a dead letter. One without data, such as a tombstone, is forwarded.
 */

import {
  type CloudEvent,
  defineHandler,
  type EventInit,
  fields,
  keyAt,
  NonRetryableError,
  optional,
  partOf,
  text,
} from 'threadkeeper/plugin';

const options = fields({
  /** The target topic. */
  topic: text(),
  /** New type. */
  type: optional(text()),
  /** Part of the event to use as the key. */
  key: optional(text()),
  /** Part of the event to use as the data. */
  data: optional(text()),
});

type Options = NonNullable<(typeof options)['~standard']['types']>['output'];

export default defineHandler({
  name: 'forward',
  options,
  create: ({ topic, type, key, data }) => ({
    handle: (event) => ({ events: [{ topic, event: forwarded(event, { type, key, data }) }] }),
  }),
});

/** The spread also copies the record that the event was read from. */
function forwarded(event: CloudEvent, { type, key, data }: Omit<Options, 'topic'>): EventInit {
  const keyValue = key === null ? null : keyAt(event, key);
  const value = data === null ? undefined : partOf(event, data);
  const lacking = (keyValue === null ? key : null) ?? (value === undefined ? data : null);
  // It would lose its data, or keep a key that means something else.
  if (lacking !== null && (event.data ?? event.data_base64) !== undefined)
    throw new NonRetryableError(`event ${event.id} has no ${lacking} to forward`);
  return {
    ...event,
    ...(type === null ? {} : { type }),
    ...(data === null || event.data_base64 === undefined ? {} : { data_base64: undefined, datacontenttype: undefined }),
    ...(data === null ? {} : { data: value }),
    ...(keyValue === null ? {} : { partitionkey: keyValue }),
  };
}
