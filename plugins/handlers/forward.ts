/**
 * The `forward` handler: sends each event, or a part of it, to another topic.
 *
 *     { "use": "forward", "options": { "topic": "shipments", "type": "shipped" } }
 *
 * Between `log` topics, forwarding is exactly once: the new event and the offset are committed in one transaction. A
 * [record](reference/kafka.md#forwarded-records) keeps its key, value and headers, unless the options change them.
 */

import {
  type CloudEvent,
  defineHandler,
  type EventInit,
  fields,
  keyAt,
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
  return {
    ...event,
    ...(type === null ? {} : { type }),
    ...(data === null || event.data_base64 === undefined ? {} : { data_base64: undefined, datacontenttype: undefined }),
    ...(data === null ? {} : { data: partOf(event, data) }),
    ...(keyValue === null ? {} : { partitionkey: keyValue }),
  };
}
