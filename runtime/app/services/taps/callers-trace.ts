/**
 * Puts the caller's active span into an event that the hook `publishing` will not see in the caller's context: one that goes to another
 * process, or to a topic without a pipeline. A web process loads no plugins for its calls, and may not know those of its worker.
 *
 * All copies of `@opentelemetry/api` 1.x share their state through these two symbols. So we need not import it, and a process without
 * an SDK pays one lookup.
 */

import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import { traceOf } from '../../../../core/events/envelope/trace-context.ts';

const API = Symbol.for('opentelemetry.js.api.1');
const SPAN = Symbol.for('OpenTelemetry Context Key SPAN');

interface Span {
  spanContext(): { traceId: string; spanId: string; traceFlags: number; traceState?: { serialize(): string } };
}

interface Api {
  readonly context?: { active(): { getValue(key: symbol): Span | undefined } };
}

/** An event that has a trace keeps it. */
export function withCallersTrace(events: readonly EventInit[]): readonly EventInit[] {
  const api: Api | undefined = Reflect.get(globalThis, API);
  const span = api?.context?.active().getValue(SPAN);
  if (span === undefined) return events;
  const { traceId, spanId, traceFlags, traceState } = span.spanContext();
  const traceparent = `00-${traceId}-${spanId}-${traceFlags & 1 ? '01' : '00'}`;
  const trace = traceOf({ traceparent, tracestate: traceState?.serialize() });
  // An invalid event stays as it is, for the message of its refusal.
  return events.map((event) => (event?.type && event.traceparent === undefined ? { ...event, ...trace } : event));
}
