/**
 * W3C Trace Context on events: the attributes `traceparent`, `tracestate` and `baggage` are copied from a handled event to the
 * events that result from it, so that one trace covers several topics.
 *
 * No trace is created here, and an event that has its own keeps it.
 * Source: W3C Trace Context (Recommendation, 2021), section 3; W3C Baggage; CloudEvents "Distributed Tracing" extension.
 */

import type { CloudEvent, EventInit } from './envelope.ts';

/** Version 00: trace id, parent id, flags. Ids of only zeros are invalid. */
const TRACE_PARENT = /^(?!ff)[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}(-.*)?$/;
const TRACE_STATE_LENGTH_MAX = 512;
/** Each timer and task stores a copy. */
const BAGGAGE_LENGTH_MAX = 2048;

/** The event's trace attributes, or null if they are missing or invalid. */
export function traceOf(
  event: Readonly<Record<string, unknown>>,
): { readonly traceparent: string; readonly tracestate?: string; readonly baggage?: string } | null {
  const { traceparent, tracestate, baggage } = event;
  if (typeof traceparent !== 'string' || !TRACE_PARENT.test(traceparent)) return null;
  // What is oversized is dropped; the trace is still valid without it.
  const trace = fits(tracestate, TRACE_STATE_LENGTH_MAX) ? { traceparent, tracestate } : { traceparent };
  return fits(baggage, BAGGAGE_LENGTH_MAX) ? { ...trace, baggage } : trace;
}

function fits(value: unknown, lengthMax: number): value is string {
  return typeof value === 'string' && value !== '' && value.length <= lengthMax;
}

/** Returns the event with the trace context of `cause`, unless it already has one. */
export function withTraceOf(cause: CloudEvent | Readonly<Record<string, unknown>>, event: EventInit): EventInit {
  if (event.traceparent !== undefined) return event;
  const trace = traceOf(cause);
  if (trace === null) return event;
  return { ...event, ...trace, ...(event.baggage !== undefined && { baggage: event.baggage }) };
}
