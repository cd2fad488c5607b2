/** What it costs to watch the attempts of jobs: with a tap, a metrics port or OpenTelemetry. */

import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';
import type { Cost, Watcher } from './tracing-side.ts';

const WATCHERS: readonly Watcher[] = ['nobody', 'an empty tap', 'a metrics port', 'OpenTelemetry'];
const METHOD =
  'Jobs return at once. Every trace is sampled. The exporter drops its spans, so sending them costs extra.';

export async function tracingBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const wanted = WATCHERS.filter((name) => options.only.split('|').some((part) => name.includes(part)));
  const sides = wanted.map((watcher) => ({ watcher, costs: [] as Cost[] }));
  for (let run = 0; run < options.repeats; run += 1)
    for (const { watcher, costs } of sides) costs.push(measure(watcher, options));
  const table = markdownTable([
    ['who watches attempts', 'processor time for each job, µs', 'spans'],
    ...sides.map(({ watcher, costs }) => [
      watcher,
      showSpread(spreadOf(costs.map(({ micros }) => micros))),
      String(costs[0]?.spans),
    ]),
  ]);
  const text = ['## The cost of tracing', showConditions(taken), METHOD, table].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (options.record) recordSection('tracing', text);
}

function measure(watcher: Watcher, { warmup, seconds }: BenchOptions): Cost {
  const args = [join(import.meta.dirname, 'tracing-side.js'), watcher, String(warmup), String(seconds)];
  return JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8' }));
}
