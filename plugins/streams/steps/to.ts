/** The step `to`: turns an item into an event of a topic. */

import { type CloudEvent, fields, flag, optional, type TopicRef, text } from 'threadkeeper/plugin';
import { isTombstone, withRecordOf } from '../../../core/events/envelope/forwarded-record.ts';
import { jsonLossIn } from '../../../core/events/envelope/json-change.ts';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { topicName, writeEvent } from '../../../core/hooks/topic-definition.ts';
import { eventOf, hasOnlyBytes, type Item, type OpenEvent } from '../item.ts';
import { type Step, type StepKind, synchronous, userFunction, validated } from '../step.ts';

const OPTIONS = fields({ type: optional(text()), tombstones: flag(false) });

export const to = {
  isEnd: true,
  keepsType: true,
  /** @param earlier  how many earlier steps write to the same topic */
  plan(topic: TopicRef, given: { readonly id?: unknown } | null | undefined, earlier: number) {
    const { id: givenId, ...options } = given ?? {};
    const { type, tombstones } = validated(OPTIONS, options);
    const name = topicName(topic);
    const idSuffix = earlier === 0 ? '' : `~to${earlier + 1}`;
    const idOf = givenId === undefined ? (item: Item) => item.id + idSuffix : ownIdBy(givenId);
    const eventFor = (item: Item, id: string): OpenEvent => {
      const event = eventOf(item);
      event.id = id;
      if (type !== null) event.type = type;
      return event;
    };
    const step: Step = {
      push(item, node) {
        const event = eventFor(item, idOf(item));
        const isDeletion = tombstones && item.value === null && !hasOnlyBytes(item);
        node.leave({ event: isDeletion ? asTombstone(event, item) : withData(event, item, topic), topic: name });
      },
      drop({ item }, node) {
        // The function `id` expects a value.
        if (!hasOnlyBytes(item))
          node.leave({ event: asTombstone(eventFor(item, item.id + idSuffix), item), topic: name });
      },
    };
    return {
      topic: name,
      type,
      idSuffix: givenId === undefined ? idSuffix : null,
      writesTombstones: tombstones,
      create: () => step,
    };
  },
} satisfies StepKind;

function withData(event: OpenEvent, item: Item, topic: TopicRef): CloudEvent {
  // Bytes stay in `data_base64`.
  const data = event.data_base64 === undefined ? copyOf(item.value) : undefined;
  // A topic's schema checks this too. The commit would only refuse it, and with it each event that closes the same window.
  const loss = typeof topic === 'string' ? jsonLossIn(data, 'data') : null;
  if (loss !== null) throw new TypeError(loss);
  event.data = data;
  const written = synchronous(writeEvent(topic, event), `the schema of topic ${topicName(topic)}`);
  return item.isOriginal ? withRecordOf(item.cause, written) : written;
}

/** It has no value for a schema to check. */
function asTombstone(event: CloudEvent, { cause, isOriginal }: Item): CloudEvent {
  const { data: _, ...empty } = event;
  return isOriginal && isTombstone(cause) ? withRecordOf(cause, empty as CloudEvent) : (empty as CloudEvent);
}

function ownIdBy(given: unknown): (item: Item) => string {
  const idOf = userFunction(given, 'id');
  return (item) => {
    const id = idOf(item.value, item);
    if ((typeof id === 'string' && id !== '') || Number.isFinite(id)) return String(id);
    throw new TypeError(`expected a non-empty string or a number as the id, found ${JSON.stringify(id)}`);
  };
}
