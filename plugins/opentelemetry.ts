/**
 * Traces and metrics of events, jobs, steps and consumers, through the `@opentelemetry/api` that your program or `--import` has set up.
 *
 *     { "plugins": ["threadkeeper/opentelemetry"] }
 *
 * Each generated event gets a span `send TOPIC`; each handled one gets a span `process TOPIC`, also in the topics to which handlers emit.
 * All of them are one trace. It travels in the event's `traceparent`, so spans of senders and receivers belong to the same trace. Names
 * follow OpenTelemetry's semantic conventions for messaging. The span `process TOPIC` is the active one in `handle` and `onTimer`.
 * An event that you publish without a `traceparent` gets a span `send TOPIC` too. It is a child of your active span.
 * Each other attempt gets a span with its error, which is active in your code: `job NAME`, `consume TOPIC`, or the name of a step.
 * That span has the attributes `threadkeeper.pipeline`, `.kind`, `.attempt` and `.outcome`. No span is active in `handleBatch`.
 * A key may be personal data, so spans have `threadkeeper.key` only with the option `keys: true`.
 * Code on a worker thread cannot add to its span.
 * The baggage of your `publish`, `request` or `start` travels in the attribute `baggage`, and is active beside each of these spans. Your
 * SDK's propagators decide whether it does. With more than 2,048 characters, it reaches only its first event.
 * Kafka clients must set `traceparent`, or their event's timers, tasks and steps don't share a trace.
 *
 * The metrics are `threadkeeper.attempt.duration`, `messaging.process.duration`, `messaging.client.sent.messages` and
 * `messaging.client.consumed.messages`. They leave out timers and cancels, and count the start of a job or a run when that ends.
 * `messaging.client.operation.duration` measures each call or batch that stores events, in the process that runs the pipelines. Their
 * `error.type` is `dead_letter`, `failed` for a job or a run, or the name of an error.
 */

import { createRequire } from 'node:module';
import type * as Api from '@opentelemetry/api';
import {
  type AttemptInfo,
  type BatchInfo,
  type CloudEvent,
  type DeadLetter,
  definePlugin,
  type EndedAttempt,
  fields,
  flag,
  isError,
  messageOf,
} from 'threadkeeper/plugin';
import { attributesOf, labelsOf, Metrics } from './opentelemetry-metrics.ts';

const API = '@opentelemetry/api';
const SCOPE = 'threadkeeper';

export default definePlugin({
  name: 'opentelemetry',
  options: fields({
    /** Whether spans have the attribute `threadkeeper.key`. */
    keys: flag(false),
  }),
  apply({ hooks }, options) {
    let telemetry: Telemetry | null = null;
    const context = import.meta.url.endsWith('.ts') ? './opentelemetry-context.ts' : './opentelemetry-context.js';
    const module = (): string => new URL(context, import.meta.url).href;
    hooks.init.tap(async () => {
      const api = await loadApi();
      telemetry ??= new Telemetry(api, options);
    });
    hooks.generated.tap((events, info) => telemetry?.send(events, info) ?? events);
    hooks.publishing.tap((event, topic) => telemetry?.publish(event, topic) ?? event);
    hooks.handling.tap((events, info) => telemetry?.begin(events, info));
    hooks.handled.tap((events) => telemetry?.end(events));
    hooks.deadLettered.tap((letter) => telemetry?.fail(letter));
    hooks.callContext.tap(() => ({
      module: module(),
      valueFor: (event, thread) => telemetry?.carry(event, thread),
    }));
    // A test's own host may have only the hooks above.
    if (!hooks.attempted) return;
    hooks.attempting.tap((attempt, event) => telemetry?.beginAttempt(attempt, event));
    hooks.attempted.tap((attempt, event) => telemetry?.endAttempt(attempt, event));
    hooks.runEnded?.tap((pipeline, status) => telemetry?.metrics.onRunEnded(pipeline, status));
    hooks.storing?.tap((topic, stored) => telemetry?.timeStoring(topic, stored));
    hooks.attemptContext.tap(() => {
      // A process that only consumes calls no `init`, and an import could finish after its first attempt has begun.
      telemetry ??= requireTelemetry(options);
      return { module: module(), valueFor: (attempt, thread) => telemetry?.carryAttempt(attempt, thread) };
    });
  },
});

async function loadApi(): Promise<typeof Api> {
  try {
    return await import('@opentelemetry/api');
  } catch (cause) {
    throw new Error(`the package ${API} is missing: npm install ${API}@1`, { cause });
  }
}

function requireTelemetry(options: Options): Telemetry | null {
  try {
    return new Telemetry(createRequire(import.meta.url)(API), options);
  } catch {
    return null; // the context's module fails too, and that is logged
  }
}

interface Options {
  readonly keys: boolean;
}

interface Processing {
  /** Null after an attempt that has not succeeded. */
  span: Api.Span | null;
  readonly type: string;
  readonly pipeline: string;
  readonly startedAtMs: number;
}

class Telemetry {
  readonly metrics: Metrics;
  readonly #api: typeof Api;
  readonly #options: Options;
  readonly #tracer: Api.Tracer;
  /** The spans of running attempts, by id. An event's attempt uses the span in `#processing` instead. */
  readonly #attempts = new Map<string, { readonly span: Api.Span; readonly parent: Api.Context }>();
  /** What handlers are working on. */
  readonly #processing = new WeakMap<object, Processing>();

  constructor(api: typeof Api, options: Options) {
    this.#options = options;
    this.#api = api;
    this.#tracer = api.trace.getTracer(SCOPE);
    this.metrics = new Metrics(api.metrics.getMeter(SCOPE));
  }

  /** @returns the events with their traces */
  send(events: readonly CloudEvent[], { topic }: BatchInfo): readonly CloudEvent[] {
    this.metrics.onSent(events, topic);
    return events.map((event) => this.#traced(event, topic, this.#traceOf(event)));
  }

  /** Without a trace in the event, each of its timers, tasks and emitted events would begin its own. */
  publish(event: CloudEvent, topic: string): CloudEvent {
    this.metrics.onSent([event], topic);
    if (event.traceparent !== undefined) return event;
    const active = this.#api.context.active();
    const headers: { baggage?: string } = {};
    if (event.baggage === undefined && this.#api.propagation.getBaggage(active))
      this.#api.propagation.inject(active, headers);
    const { baggage } = headers;
    return this.#traced(baggage ? { ...event, baggage } : event, topic, active);
  }

  #traced(event: CloudEvent, topic: string, parent: Api.Context): CloudEvent {
    const attributes = { ...attributesOf('send', topic), ...this.#idOf(event) };
    const span = this.#tracer.startSpan(`send ${topic}`, { kind: this.#api.SpanKind.PRODUCER, attributes }, parent);
    span.end();
    const context = span.spanContext();
    return this.#api.isSpanContextValid(context) ? { ...event, ...traceAttributes(context) } : event;
  }

  timeStoring(topic: string, stored: Promise<unknown>): void {
    const startedAtMs = performance.now();
    stored.then(
      () => this.metrics.onStored(topic, performance.now() - startedAtMs),
      (error: unknown) => this.metrics.onStored(topic, performance.now() - startedAtMs, { error }),
    );
  }

  /** Some ids are made from the key, such as that of a timer. */
  #idOf({ id, partitionkey }: CloudEvent): Api.Attributes {
    const showsKey = partitionkey !== undefined && `/${id}/`.includes(`/${partitionkey}/`);
    return showsKey && !this.#options.keys ? {} : { 'messaging.message.id': id };
  }

  begin(events: readonly CloudEvent[], info: BatchInfo): void {
    const { pipeline, topic } = info;
    this.metrics.onHandling(info);
    for (const event of events) {
      const again = this.#processing.get(event);
      if (again?.span) this.#endFailed(again.span, 'failed, and is tried again');
      const attributes = {
        ...attributesOf('process', topic),
        'messaging.consumer.group.name': pipeline,
        ...this.#idOf(event),
      };
      const options = { kind: this.#api.SpanKind.CONSUMER, attributes, links: linksOf(event) };
      const span = this.#tracer.startSpan(`process ${topic}`, options, this.#traceOf(event));
      this.#processing.set(event, { span, type: event.type, pipeline, startedAtMs: performance.now() });
    }
  }

  /**
   * What operators give to a handler has no span of its own, and continues the trace that it names.
   * @returns the value for opentelemetry-context.ts
   */
  carry(event: CloudEvent, thread: 'main' | 'handler'): unknown {
    const context = this.#traceOf(event);
    const span = this.#processing.get(event)?.span ?? this.#api.trace.getSpan(context);
    return { carried: carried(span, thread), baggage: baggageIn(this.#api, context) };
  }

  beginAttempt({ id, kind, name, startedAtMs, ofStep }: AttemptInfo, event: CloudEvent): void {
    if (kind !== 'run' && ofStep === undefined && this.#processing.get(event)?.span) return;
    const options = { kind: this.#api.SpanKind.CONSUMER, startTime: new Date(startedAtMs) };
    const spanName = kind === 'step' || ofStep !== undefined ? name : `${kind} ${name}`;
    const parent = this.#traceOf(event);
    this.#attempts.set(id, { span: this.#tracer.startSpan(spanName, options, parent), parent });
  }

  carryAttempt({ id, kind }: AttemptInfo, thread: 'main' | 'handler'): unknown {
    const { span, parent } = this.#attempts.get(id) ?? {};
    const isStep = kind === 'step' || kind === 'undo';
    return { carried: carried(span, thread), baggage: parent && baggageIn(this.#api, parent), isStep };
  }

  endAttempt(attempt: EndedAttempt, event: CloudEvent): void {
    const { id, outcome, startedAtMs, ms } = attempt;
    this.metrics.onAttempted(attempt);
    const own = this.#attempts.get(id)?.span;
    const processing = this.#processing.get(event);
    const span = own ?? processing?.span;
    if (!span) return;

    span.setAttributes(labelsOf(attempt)).setAttribute('threadkeeper.attempt', attempt.attempt);
    if (this.#options.keys && attempt.key !== null) span.setAttribute('threadkeeper.key', attempt.key);
    if (outcome === 'retry' || outcome === 'failed') this.#recordError(span, attempt.error);
    if (this.#attempts.delete(id)) span.end(new Date(startedAtMs + Math.ceil(ms)));
    else if (processing !== undefined && outcome !== 'done' && outcome !== 'aborted') {
      // After an abort, `handling` is not called again, so that span stays open for the next call.
      span.end();
      processing.span = null;
    }
  }

  #recordError(span: Api.Span, error: unknown): void {
    const thrown: Partial<Error> = typeof error === 'object' && error !== null ? error : { message: String(error) };
    const { name = 'Error', stack = '' } = thrown;
    const message = isError(error) ? messageOf(error) : (thrown.message ?? '');
    // Without its code, which the SDK would report in place of its name.
    span.recordException({ name, message, stack });
    span.setAttribute('error.type', name).setStatus({ code: this.#api.SpanStatusCode.ERROR, message });
  }

  end(events: readonly CloudEvent[]): void {
    for (const event of events) this.#take(event)?.span?.end();
  }

  fail({ event, cause }: DeadLetter): void {
    const processing = this.#take(event, 'dead_letter');
    if (processing?.span) this.#endFailed(processing.span, cause.message);
  }

  /** Null if no handler started on it, as for an expired event. */
  #take(event: unknown, errorType?: string): Processing | null {
    if (typeof event !== 'object' || event === null) return null;
    const processing = this.#processing.get(event);
    if (processing === undefined) return null;
    this.#processing.delete(event);
    const { type, pipeline, startedAtMs } = processing;
    this.metrics.onHandled({ type, pipeline, ms: performance.now() - startedAtMs }, errorType);
    return processing;
  }

  #endFailed(span: Api.Span, message: string): void {
    span.setStatus({ code: this.#api.SpanStatusCode.ERROR, message });
    span.end();
  }

  /** The trace context in which the event was created, with its baggage. */
  #traceOf({ traceparent, tracestate, baggage }: CloudEvent): Api.Context {
    const { ROOT_CONTEXT, trace, createTraceState, propagation } = this.#api;
    const base = typeof baggage === 'string' ? propagation.extract(ROOT_CONTEXT, { baggage }) : ROOT_CONTEXT;
    const [, traceId = '', spanId = '', flags = ''] = typeof traceparent === 'string' ? traceparent.split('-') : [];
    const state = typeof tracestate === 'string' ? { traceState: createTraceState(tracestate) } : {};
    const context = { traceId, spanId, traceFlags: Number.parseInt(flags, 16) & 1, isRemote: true, ...state };
    return this.#api.isSpanContextValid(context) ? trace.setSpanContext(base, context) : base;
  }
}

function carried(span: Api.Span | undefined, thread: 'main' | 'handler'): unknown {
  if (span === undefined) return undefined;
  if (thread === 'main') return { span };
  const { traceId, spanId, traceFlags, traceState } = span.spanContext();
  return { traceId, spanId, traceFlags, state: traceState?.serialize() };
}

/** Plain data, because a pool thread has no propagator to read the attribute. */
function baggageIn(api: typeof Api, context: Api.Context): unknown {
  const entries = api.propagation.getBaggage(context)?.getAllEntries();
  return entries && Object.fromEntries(entries.map(([name, { value }]) => [name, { value }]));
}

/** Links a workflow's round to the trace of the round before. Services downstream get the same `tracestate`, but have other parents. */
function linksOf({ traceparent, tracestate }: CloudEvent): Api.Link[] {
  if (typeof tracestate !== 'string') return [];
  const [, parentId, traceId = '', spanId = ''] = /^threadkeeper=(\w{16})-(\w{32})-(\w{16})$/.exec(tracestate) ?? [];
  const [, , ownParentId, flags = ''] = String(traceparent).split('-');
  if (parentId === undefined || parentId !== ownParentId) return [];
  return [{ context: { traceId, spanId, traceFlags: Number.parseInt(flags, 16) & 1 } }];
}

function traceAttributes({ traceId, spanId, traceFlags, traceState }: Api.SpanContext): {
  readonly traceparent: string;
  readonly tracestate?: string;
} {
  const traceparent = `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`;
  const tracestate = traceState?.serialize() ?? '';
  return tracestate === '' ? { traceparent } : { traceparent, tracestate };
}
