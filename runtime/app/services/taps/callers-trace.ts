/**
 * Puts the caller's active span and baggage into an event that the hook `publishing` will not see in the caller's context: one that goes to another
 * process, or to a topic without a pipeline. A web process loads no plugins for its calls, and may not know those of its worker.
 */

import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import { keepingText } from '../../../../core/events/envelope/text-data.ts';
import { traceOf } from '../../../../core/events/envelope/trace-context.ts';
import { activeBaggage, activeSpan } from '../../../kit/active-span.ts';

/** An event that has a trace keeps it. */
export function withCallersTrace(events: readonly EventInit[]): readonly EventInit[] {
  const [span, baggage] = [activeSpan(), activeBaggage()];
  if (span === undefined && baggage === undefined) return events;
  const traceparent = span && `00-${span.traceId}-${span.spanId}-${span.traceFlags & 1 ? '01' : '00'}`;
  const trace = traceOf({ traceparent, tracestate: span?.tracestate });
  const traced = (event: EventInit): EventInit => ({
    ...event,
    ...trace,
    ...(baggage && { baggage: event.baggage ?? baggage }),
  });
  // An invalid event stays as it is, for the message of its refusal.
  return events.map((event) => (event?.type && event.traceparent === undefined ? keepingText(event, traced) : event));
}
