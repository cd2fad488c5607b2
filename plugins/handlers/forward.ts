/**
 * The `forward` handler: sends each event, or a part of it, to another topic.
 *
 *     { "use": "forward", "options": { "topic": "shipments", "type": "shipped" } }
 *
 * From `log` topic to `log` topic exactly once: the event there and the offset here are one transaction. A
 * [record](records.md#forwarded-records) keeps its key, value and headers, except for what the options change.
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
  /** Where to. */
  topic: text(),
  /** New type; without it, the old one. */
  type: optional(text()),
  /** Part of the event whose text becomes the key; without it, the old one. */
  key: optional(text()),
  /** Part of the event that becomes the data; without it, the old data. */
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

/** The spread also takes along the record that the event was read from. */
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
