/**
 * How fast an observable stores single events in the event log, beside a generator that yields arrays:
 * `node dist/test/bench/observable.js`. Each measurement gets a process, and the two take turns.
 */

import { execFileSync } from 'node:child_process';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Subject } from 'rxjs';
import { start } from 'threadkeeper';
import { defineGenerator, type EventInit, type Plugin } from 'threadkeeper/plugin';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const ROUNDS = 5;
const WARM_UP_MS = 1500;
const MEASURED_MS = 3000;
/** An observable cannot wait, so its sender stays this far ahead of the runtime. */
const AHEAD = 4096;

let made = 0;
const nextEvent = (): EventInit => ({ type: 'price', partitionkey: `k${made % 100}`, data: { number: made++ } });

const values = new Subject<EventInit>();
function emit(count: number): void {
  for (let left = count; left > 0; left -= 1) values.next(nextEvent());
}

const WAYS: Readonly<Record<string, readonly Plugin[]>> = {
  arrays: [
    defineGenerator({
      name: 'prices',
      async *generate(_options, { batchSize = 1024, signal }) {
        while (!signal.aborted) yield Array.from({ length: batchSize }, nextEvent);
      },
    }),
  ],
  observable: [
    defineGenerator({ name: 'prices', generate: () => values }),
    {
      name: 'sender',
      apply: ({ hooks }) =>
        hooks.generated.tap((events) => {
          setImmediate(emit, events.length);
          return events;
        }),
    },
  ],
};

async function eventsPerSecond(plugins: readonly Plugin[]): Promise<number> {
  const directory = makeTemporaryDirectory('observable');
  const ensemble = { replicas: 1, clientPort: 0, dataDir: directory.path };
  const pipelines = [{ name: 'prices', topic: 'prices', generator: 'prices', propagator: 'log' }];
  const runtime = await start({ config: { ensemble, plugins, pipelines }, log() {} });
  const stored = (): number => runtime.pipelines.status().pipelines[0]?.generated ?? 0;
  emit(AHEAD);
  await pause(WARM_UP_MS);
  const [before, beganMs] = [stored(), performance.now()];
  await pause(MEASURED_MS);
  const rate = ((stored() - before) * 1000) / (performance.now() - beganMs);
  await runtime.close();
  directory.remove();
  return Math.round(rate);
}

function compare(): void {
  const measure = (way: string) => Number(execFileSync(process.execPath, [fileURLToPath(import.meta.url), way]));
  const ratios = Array.from({ length: ROUNDS }, () => {
    const [arrays, observable] = [measure('arrays'), measure('observable')];
    console.log(`events per second: arrays ${arrays}, observable ${observable}`);
    return observable / arrays;
  });
  console.log(`observable / arrays, median: ${ratios.sort((a, b) => a - b)[ROUNDS >> 1]?.toFixed(2)}`);
}

const plugins = WAYS[process.argv[2] ?? ''];
if (plugins === undefined) compare();
else console.log(String(await eventsPerSecond(plugins)));
