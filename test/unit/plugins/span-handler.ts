/** Waits, so that calls overlap, and then emits the id of the active span to the topic `seen`, under its event's id. */

import { setTimeout as delay } from 'node:timers/promises';
import { trace } from '@opentelemetry/api';
import { defineHandler } from '../../../core/hooks/index.ts';

export default defineHandler({
  name: 'span',
  concurrency: 4,
  create: () => ({
    async handle({ id }) {
      await delay(2);
      const span = trace.getActiveSpan()?.setAttribute('shop.seen', true);
      return { events: [{ topic: 'seen', event: { type: 'seen', subject: id, data: span?.spanContext().spanId } }] };
    },
  }),
});
