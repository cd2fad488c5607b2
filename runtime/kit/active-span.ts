/**
 * Reads and sets OpenTelemetry's active span, and reads its baggage.
 *
 * All copies of `@opentelemetry/api` 1.x share their state through these two symbols. So we need not import it, and a process without
 * an SDK pays one lookup.
 */

const API = Symbol.for('opentelemetry.js.api.1');
const SPAN = Symbol.for('OpenTelemetry Context Key SPAN');
const SPAN_SETTERS = 'setAttribute setAttributes addEvent addLink addLinks setStatus updateName recordException end';

/** Plain data, which can cross threads. */
export interface SpanIds {
  readonly traceId: string;
  readonly spanId: string;
  readonly traceFlags: number;
  readonly tracestate: string | undefined;
}

interface Span {
  spanContext(): Omit<SpanIds, 'tracestate'> & { readonly traceState?: { serialize(): string } };
  isRecording(): boolean;
}

interface Context {
  getValue(key: symbol): Span | undefined;
  setValue(key: symbol, span: Span): Context;
}

function contextManager(): { active(): Context; with(context: Context, call: () => void): void } | undefined {
  return Reflect.get(globalThis, API)?.context;
}

export function activeSpan(): SpanIds | undefined {
  const span = contextManager()?.active().getValue(SPAN);
  if (span === undefined) return undefined;
  const { traceId, spanId, traceFlags, traceState } = span.spanContext();
  return { traceId, spanId, traceFlags, tracestate: traceState?.serialize() };
}

/** The active baggage, as the SDK's propagator would send it. Undefined without baggage to send. */
export function activeBaggage(): string | undefined {
  const [context, headers] = [contextManager()?.active(), new Map<string, string>()];
  const setter = { set: (_: unknown, name: string, value: string) => headers.set(name, value) };
  if (context !== undefined) Reflect.get(globalThis, API).propagation?.inject(context, {}, setter);
  return headers.get('baggage');
}

/** Makes the span of another thread the active one during a call. The call can read its ids, and cannot change it. */
export function inSpan(ids: SpanIds | undefined, call: () => void): void {
  const manager = contextManager();
  if (ids === undefined || manager === undefined) return call();
  const span: Span = {
    ...Object.fromEntries(SPAN_SETTERS.split(' ').map((name) => [name, () => span])),
    spanContext: () => ids,
    // Some loggers add the ids only if this is true.
    isRecording: () => (ids.traceFlags & 1) === 1,
  };
  manager.with(manager.active().setValue(SPAN, span), call);
}
