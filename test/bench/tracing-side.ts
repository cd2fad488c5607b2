/** A process of the `tracing` benchmark: `tracing-side.js WATCHER WARM_UP_SECONDS SECONDS` runs instant jobs, and prints their cost. */

import { context, ROOT_CONTEXT, trace } from '@opentelemetry/api';
import { BatchSpanProcessor, type SpanExporter, TracerProvider } from '@opentelemetry/sdk-trace';
import type { Plugin } from '../../core/hooks/index.ts';
import opentelemetry from '../../plugins/opentelemetry.ts';
import { contextManager } from '../../plugins/opentelemetry-context.ts';
import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import { defineApp } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const JOBS_AT_ONCE = 200;

const tap: Plugin = { name: 'tap', apply: ({ hooks }) => hooks.attempted.tap(() => {}) };
const WAYS = {
  nobody: {},
  'an empty tap': { plugins: [tap] },
  'a metrics port': { flags: { metricsPort: 0 } },
  OpenTelemetry: { plugins: [opentelemetry] },
};

export type Watcher = keyof typeof WAYS;

/** For each job, on all threads. */
export interface Cost {
  readonly micros: number;
  readonly spans: number;
}

const [watcher, warmup, seconds] = process.argv.slice(2);
let spans = 0;

function startSdk(): void {
  const exporter: SpanExporter = {
    export(batch, done) {
      spans += batch.length;
      done({ code: 0 });
    },
    async shutdown() {},
  };
  context.setGlobalContextManager(contextManager(ROOT_CONTEXT));
  trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new BatchSpanProcessor({ exporter })] }));
}

async function measure(way: Watcher): Promise<Cost> {
  if (way === 'OpenTelemetry') startSdk();
  const directory = makeTemporaryDirectory('tracing-cost');
  let ran = 0;
  const job = defineJob({ name: 'mail', run: () => void ran++ });
  const app = defineApp({ handlers: [job], log() {}, config: { ensemble: { dataDir: directory.path } }, ...WAYS[way] });
  const jobs = runsOf(app, job);
  const runFor = async (ms: number): Promise<number> => {
    const before = ran;
    for (const endMs = performance.now() + ms; performance.now() < endMs;) {
      const target = ran + JOBS_AT_ONCE;
      await Promise.all(Array.from({ length: JOBS_AT_ONCE }, (_, number) => jobs.start({ number })));
      await eventually(() => ran >= target);
    }
    return ran - before;
  };
  await app.start();
  await runFor(1000 * Number(warmup));
  const before = process.cpuUsage();
  const count = await runFor(1000 * Number(seconds));
  const { user, system } = process.cpuUsage(before);
  await app.stop();
  directory.remove();
  return { micros: (user + system) / count, spans: Math.round(spans / ran) };
}

console.log(JSON.stringify(await measure(watcher as Watcher)));
