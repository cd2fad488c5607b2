/** The plugin with OpenTelemetry's own SDK, which keeps in memory what it would send. */

import { context, metrics, ROOT_CONTEXT, SpanStatusCode, trace } from '@opentelemetry/api';
import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from '@opentelemetry/sdk-metrics';
import { InMemorySpanExporter, type ReadableSpan, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import { testTopology } from 'threadkeeper/testing';
import {
  defineGenerator,
  defineHandler,
  type EventInit,
  NonRetryableError,
  type Plugin,
} from '../../../core/hooks/index.ts';
import opentelemetry from '../../../plugins/opentelemetry.ts';
import { contextManager } from '../../../plugins/opentelemetry-context.ts';
import { defineJob, defineWorkflow, retryRun, runsOf } from '../../../plugins/workflow/index.ts';
import type { Log } from '../../../runtime/kit/logger.ts';
import { moduleUrl } from '../../../runtime/kit/own-files.ts';
import { eventually } from '../../support/eventually.ts';
import mail from '../../support/logging-job.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { unchecked } from '../../support/unchecked.ts';

const telemetry = suite('plugins/opentelemetry');

const spans = new InMemorySpanExporter();
const points = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE);
const meters = new MeterProvider({ readers: [new PeriodicExportingMetricReader({ exporter: points })] });
trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter: spans })] }));
metrics.setGlobalMeterProvider(meters);

telemetry.before.each(() => spans.reset());

const SPAN_HANDLER = moduleUrl('./span-handler.ts', import.meta.url).href;
const SPAN_STEPS = moduleUrl('./span-steps.ts', import.meta.url).href;
const SENDER = '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01';

/** Passes events on to `out`, and gives up those that are bad. */
const relay = defineHandler({
  name: 'relay',
  create: () => ({
    handle({ type }) {
      if (type === 'bad') throw new Error('no good');
      return { events: [{ topic: 'out', event: { type: 'relayed' } }] };
    },
  }),
});
const end = defineHandler({ name: 'end', create: () => ({ handle: () => undefined }) });

async function traced(events: readonly EventInit[], spanCount: number): Promise<readonly ReadableSpan[]> {
  const given = defineGenerator({
    name: 'given',
    async *generate() {
      yield* events;
    },
  });
  const failing = { use: relay, threads: 0, retry: { attempts: 2, delayMs: 1 } };
  const runtime = await start({
    config: {
      ensemble: { replicas: 1, clientPort: 0, inMemory: true },
      plugins: ['threadkeeper/opentelemetry'],
      pipelines: [
        { name: 'in', topic: 'in', generator: { use: given }, handler: failing },
        { name: 'out', topic: 'out', handler: { use: end, threads: 0 } },
      ],
    },
    log: () => undefined,
  });
  try {
    await eventually(() => spans.getFinishedSpans().length >= spanCount);
  } finally {
    await runtime.close();
  }
  assert.is(spans.getFinishedSpans().length, spanCount);
  return spans.getFinishedSpans();
}

function nameAndParent(span: ReadableSpan | undefined): readonly unknown[] {
  return [span?.name, span?.parentSpanContext?.spanId];
}

telemetry('one trace leads from the sender over all topics to the last effect', async () => {
  const [sent, ...processed] = await traced([{ type: 'good', traceparent: SENDER }], 3);
  assert.equal(nameAndParent(sent), ['send in', SENDER.split('-')[2]]);
  const origin = sent?.spanContext();
  assert.equal(processed.map(nameAndParent).toSorted(), [
    ['process in', origin?.spanId],
    ['process out', origin?.spanId],
  ]);
  for (const span of processed) assert.is(span.spanContext().traceId, SENDER.split('-')[1]);
  for (const { name, attributes } of spans.getFinishedSpans())
    assert.is(name, `${attributes['messaging.operation.name']} ${attributes['messaging.destination.name']}`);
});

telemetry('each failed attempt is a span with its error', async () => {
  const [sent, first, second] = await traced([{ type: 'bad' }], 3);
  assert.is(sent?.parentSpanContext, undefined);
  for (const span of [first, second]) {
    assert.equal(nameAndParent(span), ['process in', sent?.spanContext().spanId]);
    assert.is(span?.status.code, SpanStatusCode.ERROR);
    assert.match(String(span?.events[0]?.attributes?.['exception.stacktrace']), /^Error: no good\n +at .*handle/);
  }
  assert.match(second?.status.message ?? '', /no good/);
});

async function counted(): Promise<readonly string[]> {
  await meters.forceFlush();
  const found = points
    .getMetrics()
    .at(-1)
    ?.scopeMetrics.flatMap((scope) => scope.metrics)
    .flatMap(({ descriptor, dataPoints }) =>
      dataPoints.map(({ attributes, value }) => {
        const count = typeof value === 'number' ? value : 'count' in value ? value.count : null;
        const place = attributes['messaging.destination.name'] ?? attributes['threadkeeper.pipeline'];
        const outcome = attributes['error.type'] ?? attributes['threadkeeper.outcome'] ?? '';
        return `${descriptor.name} ${place} ${outcome} ${count}`;
      }),
    );
  return found?.toSorted() ?? [];
}

telemetry('metrics count what was sent, handled and given up', async () => {
  assert.equal(await counted(), [
    'messaging.client.consumed.messages in  1',
    'messaging.client.consumed.messages in dead_letter 1',
    'messaging.client.consumed.messages out  1',
    'messaging.client.operation.duration in  2',
    'messaging.client.sent.messages in  2',
    'messaging.process.duration in  1',
    'messaging.process.duration in dead_letter 1',
    'messaging.process.duration out  1',
    'threadkeeper.attempt.duration in done 1',
    'threadkeeper.attempt.duration in failed 1',
    'threadkeeper.attempt.duration in retry 1',
    'threadkeeper.attempt.duration out done 1',
  ]);
});

for (const threads of [0, 1]) {
  telemetry(`with ${threads} threads, each of several overlapping calls has its own event's span active`, async () => {
    // As an SDK does on the main thread.
    context.setGlobalContextManager(contextManager(ROOT_CONTEXT));
    const seen = new Map<unknown, unknown>();
    const runtime = await start({
      config: {
        ensemble: { replicas: 1, clientPort: 0, inMemory: true },
        plugins: ['threadkeeper/opentelemetry'],
        pipelines: [
          { name: 'in', topic: 'in', handler: { use: SPAN_HANDLER, threads } },
          { name: 'seen', topic: 'seen', handler: { use: ({ subject, data }) => void seen.set(subject, data) } },
        ],
      },
      log: () => undefined,
    });
    try {
      await runtime.publish(
        'in',
        Array.from({ length: 12 }, (_, n) => ({ type: 'order', id: `e${n}`, partitionkey: `k${n % 4}` })),
      );
      await eventually(() => seen.size === 12);
    } finally {
      await runtime.close();
      context.disable();
    }
    const processed = spans.getFinishedSpans().filter(({ name }) => name === 'process in');
    const ids = processed.map((span) => [span.attributes['messaging.message.id'], span.spanContext().spanId]);
    assert.equal(Object.fromEntries(seen), Object.fromEntries(ids));
    if (threads === 0) assert.ok(processed.every(({ attributes }) => attributes['shop.seen'] === true));
  });

  telemetry(
    `with ${threads} threads, a call of mapAsync has its own active span, and a step that throws has one too`,
    async () => {
      context.setGlobalContextManager(contextManager(ROOT_CONTEXT));
      const folder = makeTemporaryDirectory('spans');
      const runtime = await start({
        config: {
          ensemble: { replicas: 1, clientPort: 0, dataDir: folder.path, forceSync: false },
          plugins: [['threadkeeper/opentelemetry', { keys: true }]],
          propagator: 'log',
          pipelines: unchecked([SPAN_STEPS, { name: 'spans', threads }]),
        },
        log: () => undefined,
      });
      const spanOf = (name: string, key: string) =>
        spans.getFinishedSpans().find((span) => span.name === name && span.attributes['threadkeeper.key'] === key);
      try {
        await runtime.publish(
          'in',
          ['a', 'bad', 'b'].map((partitionkey) => ({ type: 'seen', partitionkey, traceparent: SENDER })),
        );
        await runtime.catchUp('spans');
        for (const key of ['a', 'b']) {
          assert.equal(nameAndParent(spanOf('mapAsync', key)), ['mapAsync', SENDER.split('-')[2]]);
          assert.is(await runtime.stateOf('spans', key), spanOf('mapAsync', key)?.spanContext().spanId);
        }
      } finally {
        await runtime.close();
        context.disable();
        folder.remove();
      }
      assert.equal(spanOf('tap', 'bad')?.status, { code: SpanStatusCode.ERROR, message: 'no good' });
      const attempts = (await counted()).filter((line) => line.startsWith('threadkeeper.attempt.duration spans'));
      assert.equal(attempts, [`threadkeeper.attempt.duration spans done ${3 * (threads + 1)}`]);
    },
  );
}

telemetry("a run that your program starts is one trace, through a retry, and continues the caller's", async () => {
  context.setGlobalContextManager(contextManager(ROOT_CONTEXT));
  const seen: Record<string, unknown[]> = { published: [], requested: [] };
  const handler = defineWorkflow({
    name: 'order',
    startOn: 'placed',
    retry: { attempts: 1 },
    async run(_, { key, step }) {
      const note = () => seen[key]?.push(trace.getActiveSpan()?.spanContext().traceId);
      await step('charge', note, { undo: note });
      await step('ship', () => assert.is(note(), 3));
      throw new NonRetryableError('returned');
    },
  });
  const runtime = await start({
    config: {
      ensemble: { replicas: 1, clientPort: 0, inMemory: true },
      plugins: ['threadkeeper/opentelemetry'],
      propagator: 'log',
      pipelines: [{ name: 'orders', topic: 'orders', handler }],
    },
    log: () => undefined,
  });
  const place = (partitionkey: string) => runtime.request('orders', { type: 'placed', partitionkey }).catch(String);
  const caller = trace.getTracer('shop').startSpan('checkout');
  try {
    await runtime.publish('orders', { type: 'placed', partitionkey: 'published' });
    for (const key of Object.keys(seen)) {
      const placed = context.with(trace.setSpan(ROOT_CONTEXT, caller), () => place(key));
      await eventually(async () => (await runtime.stateOf<{ status: string }>('orders', key))?.status === 'held');
      await retryRun(runtime, 'orders', key);
      await placed;
    }
  } finally {
    await runtime.close();
    context.disable();
  }
  const [published, requested] = [spans.getFinishedSpans()[0], caller].map((span) =>
    Array(4).fill(span?.spanContext().traceId),
  );
  assert.equal(seen, { published, requested });
});

telemetry("a workflow's next round has a new trace, which links to the old one", async () => {
  const use = defineWorkflow({
    name: 'plan',
    version: 1,
    run: async ({ data }, { continueAsNew }) => data ?? continueAsNew('last'),
  });
  const runtime = await start({
    config: {
      ensemble: { replicas: 1, clientPort: 0, inMemory: true },
      plugins: ['threadkeeper/opentelemetry'],
      pipelines: [{ name: 'plan', topic: 'plan', handler: { use, threads: 0 } }],
    },
    log: () => undefined,
  });
  const linked = () => spans.getFinishedSpans().find(({ links }) => links.length > 0);
  try {
    await runtime.publish('plan', { type: 'start', partitionkey: 'ada', traceparent: SENDER });
    await eventually(() => linked() !== undefined);
  } finally {
    await runtime.close();
  }
  const [, oldTraceId] = SENDER.split('-');
  assert.is(linked()?.links[0]?.context.traceId, oldTraceId);
  assert.is.not(linked()?.spanContext().traceId, oldTraceId);
});

function bill(data: unknown): void {
  if (Number(data) < 2) throw new RangeError('no tax rate');
}

const retry = { attempts: 1 };
for (const use of [
  defineJob({ name: 'invoice', retry, run: ({ data }) => bill(data) }),
  defineWorkflow({
    name: 'billing',
    retry,
    run: ({ data }, { step }) => step('bill', () => bill(data), { onExhausted: 'throw' }),
  }),
]) {
  const { name } = use;
  telemetry(`${name}: nine runs are nine messages, and the two that fail have an error`, async () => {
    const runtime = await startWith(name, { use, threads: 0 });
    const runs = runsOf(runtime, use);
    try {
      for (let n = 0; n < 9; n += 1) await runs.result((await runs.start(n)).key).catch(() => {});
      await runs.cancel('unknown');
    } finally {
      await runtime.close();
    }
    assert.equal(
      (await counted()).filter((line) => line.startsWith('messaging.') && line.includes(name)),
      [
        `messaging.client.consumed.messages ${name}  7`,
        `messaging.client.consumed.messages ${name} failed 2`,
        `messaging.client.operation.duration ${name}  10`,
        `messaging.client.sent.messages ${name}  9`,
        `messaging.process.duration ${name}  7`,
        `messaging.process.duration ${name} RangeError 2`,
      ],
    );
  });
}

telemetry("a logger gets the line of a job on a thread inside that job's span", async () => {
  context.setGlobalContextManager(contextManager(ROOT_CONTEXT));
  const idsOf = (span?: Pick<ReadableSpan, 'spanContext'>) => [span?.spanContext().traceId, span?.spanContext().spanId];
  const seen: unknown[] = [];
  const use = moduleUrl('../../support/logging-job.ts', import.meta.url).href;
  const runtime = await startWith('mail', { use, threads: 1 }, (_, message) => {
    if (message.endsWith('sent')) seen.push(idsOf(trace.getActiveSpan()));
  });
  try {
    await runsOf(runtime, mail).result((await runsOf(runtime, mail).start(null)).key);
  } finally {
    await runtime.close();
    context.disable();
  }
  const [, secondAttempt] = spans.getFinishedSpans().filter(({ name }) => name === 'job mail');
  assert.ok(secondAttempt);
  assert.equal(seen, [idsOf(secondAttempt)]);
});

telemetry('by default, no span of a handler, a timer, a job or a workflow has its key', async () => {
  const partitionkey = 'ada@example.com';
  const reminder = defineHandler({
    name: 'reminder',
    state: true,
    create: () => ({
      handle: () => ({ state: 1, timers: { remind: { afterMs: 1 } } }),
      onTimer: () => ({ state: null }),
    }),
  });
  const signup = defineWorkflow({ name: 'signup', run: (_, { step }) => step('greet', () => 1) });
  const topology = await testTopology({ handlers: [reminder, mail, signup], plugins: [opentelemetry] });
  try {
    await topology.publish('reminder', { type: 'signup', partitionkey });
    await runsOf(topology, mail).start(null, { key: partitionkey });
    await runsOf(topology, signup).start(null, { key: partitionkey });
    await topology.advance(1000);
  } finally {
    await topology.close();
  }
  const exported = spans.getFinishedSpans().map(({ name, attributes, events }) => ({ name, attributes, events }));
  for (const name of ['process reminder', 'job mail', 'greet'])
    assert.ok(
      exported.some((span) => span.name === name),
      name,
    );
  assert.not.match(JSON.stringify(exported), /ada(@|%40)example/);
});

function startWith(name: string, handler: { use: string | Plugin; threads: number }, log: Log = () => {}) {
  const ensemble = { replicas: 1, clientPort: 0, inMemory: true };
  const pipelines = [{ name, topic: name, handler }];
  return start({ config: { ensemble, plugins: ['threadkeeper/opentelemetry'], pipelines }, log });
}

telemetry.run();
