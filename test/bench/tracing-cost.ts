/**
 * What it costs to watch attempts: `node dist/test/bench/tracing-cost.js`. Each way gets a process, and 7 seconds of instant jobs.
 * Every trace is sampled, and the exporter drops its batches, so encoding and sending them comes on top.
 */

import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { context, ROOT_CONTEXT, trace } from '@opentelemetry/api';
import { BasicTracerProvider, BatchSpanProcessor, type SpanExporter } from '@opentelemetry/sdk-trace-base';
import type { Plugin } from '../../core/hooks/index.ts';
import opentelemetry from '../../plugins/opentelemetry.ts';
import { contextManager } from '../../plugins/opentelemetry-context.ts';
import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import { defineApp } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const WARM_UP_MS = 3000;
const MEASURED_MS = 4000;
const JOBS_AT_ONCE = 200;

const tap: Plugin = { name: 'tap', apply: ({ hooks }) => hooks.attempted.tap(() => {}) };
const WAYS = {
  unwatched: {},
  'an empty tap': { plugins: [tap] },
  'a metrics port': { flags: { metricsPort: 0 } },
  OpenTelemetry: { plugins: [opentelemetry] },
};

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
  trace.setGlobalTracerProvider(new BasicTracerProvider({ spanProcessors: [new BatchSpanProcessor(exporter)] }));
}

async function measure(way: keyof typeof WAYS): Promise<void> {
  if (way === 'OpenTelemetry') startSdk();
  const directory = makeTemporaryDirectory('tracing-cost');
  let ran = 0;
  const job = defineJob({ name: 'mail', run: () => void ran++ });
  const app = defineApp({ handlers: [job], log() {}, config: { ensemble: { dataDir: directory.path } }, ...WAYS[way] });
  const jobs = runsOf(app, job);
  const runFor = async (ms: number): Promise<number> => {
    const before = ran;
    for (const endMs = performance.now() + ms; performance.now() < endMs; ) {
      const target = ran + JOBS_AT_ONCE;
      await Promise.all(Array.from({ length: JOBS_AT_ONCE }, (_, number) => jobs.start({ number })));
      await eventually(() => ran >= target);
    }
    return ran - before;
  };
  await app.start();
  await runFor(WARM_UP_MS);
  const before = process.cpuUsage();
  const count = await runFor(MEASURED_MS);
  const { user, system } = process.cpuUsage(before);
  console.log(
    `${way}: ${Math.round((user + system) / count)} µs on all threads and ${Math.round(spans / ran)} spans for each of ${count} jobs`,
  );
  await app.stop();
  directory.remove();
}

const [, , chosen] = process.argv;
if (chosen !== undefined) await measure(chosen as keyof typeof WAYS);
else
  for (const way of Object.keys(WAYS))
    execFileSync(process.execPath, [fileURLToPath(import.meta.url), way], { stdio: 'inherit' });
