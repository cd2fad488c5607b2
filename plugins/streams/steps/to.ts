/** The step `to`: turns an item into an event of a topic. */

import { fields, optional, type TopicRef, text } from 'threadkeeper/plugin';
import { jsonLossesIn } from '../../../core/events/envelope/json-change.ts';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { topicName, writeEvent } from '../../../core/hooks/topic-definition.ts';
import { eventOf } from '../item.ts';
import { leaving, type StepKind, synchronous, validated } from '../step.ts';
import { stateless } from './stateless.ts';

const OPTIONS = fields({ type: optional(text()) });

export const to = {
  isEnd: true,
  keepsType: true,
  /** @param earlier  how many earlier steps write to the same topic */
  plan(topic: TopicRef, options: unknown, earlier: number) {
    const { type } = validated(OPTIONS, options);
    const name = topicName(topic);
    const write = stateless((item) => {
      const event = eventOf(item);
      const id = earlier === 0 ? item.id : `${item.id}~to${earlier + 1}`;
      // Bytes stay in `data_base64`.
      const data = event.data_base64 === undefined ? copyOf(item.value) : undefined;
      // A topic's schema checks this too. The commit would only refuse it, and with it each event that closes the same window.
      const [loss] = typeof topic === 'string' ? jsonLossesIn(data, 'data') : [];
      if (loss !== undefined) throw new TypeError(loss[1]);
      const written = writeEvent(topic, Object.assign(event, { id, type: type ?? event.type, data }));
      return leaving({ event: synchronous(written, `the schema of topic ${name}`), topic: name });
    });
    return { ...write, topic: name, type };
  },
} satisfies StepKind;
