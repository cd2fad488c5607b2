/**
 * Events offered without pause to a handler that takes 1 ms each, in a whole runtime: what the bounds are worth.
 *
 * A generator that never waits makes hundreds of thousands of events a second, of 1 KiB each: whatever is not bounded
 * between it and the handler would take hundreds of megabytes within seconds. Reported are the worst values seen of
 * everything that has a bound, and the memory of the process at the beginning and at the end.
 */

import { setTimeout as wait } from 'node:timers/promises';
import { start } from '../../runtime/app/index.ts';
import { testPlugin } from './pipelines.ts';
import { counts } from './plugins/burst-generator.ts';

const CAPACITY = 512;
const IN_FLIGHT_MAX = 256;
const OVERFLOW_MAX = 256;
const MIB = 1024 * 1024;
/** A busy machine needs longer than `forMs` for these. */
const HANDLED_MIN = 100;
const SAMPLES_MIN = 9;

export interface PressureOptions {
  readonly overflow: 'wait' | 'drop-newest' | 'drop-oldest';
  readonly forMs: number;
  /** Called with every sample. */
  readonly onSample?: (sample: PressureSample) => void;
}

export interface PressureSample {
  readonly atMs: number;
  readonly rssMiB: number;
  readonly yielded: number;
  readonly handled: number;
  readonly dropped: number;
}

export interface PressureReport {
  readonly last: PressureSample;
  /** Most memory in the first third after a warm-up of as long, and in the last. */
  readonly earlyMiB: number;
  readonly lateMiB: number;
  /** What went beyond its bound, in words. */
  readonly excesses: readonly string[];
}

export async function offerWithoutPause({ overflow, forMs, onSample }: PressureOptions): Promise<PressureReport> {
  counts.yielded = 0;
  const runtime = await start({
    config: {
      ensemble: { inMemory: true, clientPort: 0, replicas: 1 },
      pipelines: [
        {
          name: 'pressed',
          topic: 'pressed',
          generator: {
            use: testPlugin('burst-generator'),
            options: { count: Number.MAX_SAFE_INTEGER, keys: 50, bytes: 1024 },
          },
          propagator: { use: 'memory', options: { capacity: CAPACITY } },
          handler: { use: testPlugin('blocking-handler'), options: { blockMs: 1, count: true }, batchMax: 20 },
          inFlightMax: IN_FLIGHT_MAX,
          overflow,
          overflowMax: OVERFLOW_MAX,
        },
      ],
    },
    log: () => undefined,
  });
  try {
    const samples: PressureSample[] = [];
    const excesses = new Set<string>();
    const startMs = performance.now();
    const isEnough = (): boolean => samples.length >= SAMPLES_MIN && (samples.at(-1)?.handled ?? 0) >= HANDLED_MIN;
    for (let atMs = 0; atMs < forMs || !isEnough(); atMs = performance.now() - startMs) {
      await wait(100);
      const [status] = runtime.pipelines.status().pipelines;
      if (status === undefined) throw new Error('the pipeline is gone');
      const { handled, dropped, inFlight, waiting } = status;
      const { yielded } = counts;
      // Out of sight of every counter: the event that the generator holds out, and one that is being published.
      const ahead = yielded - handled - dropped;
      if (inFlight > IN_FLIGHT_MAX) excesses.add(`more than ${IN_FLIGHT_MAX} in flight`);
      if (waiting > OVERFLOW_MAX) excesses.add(`more than ${OVERFLOW_MAX} wait for room`);
      if (ahead > CAPACITY + OVERFLOW_MAX + 2) excesses.add(`${ahead} events ahead of the handler`);
      const sample = { atMs, rssMiB: process.memoryUsage.rss() / MIB, yielded, handled, dropped };
      samples.push(sample);
      onSample?.(sample);
    }
    const [last] = samples.slice(-1);
    if (last === undefined) throw new Error('no sample was taken');
    const most = (from: number, to?: number): number =>
      Math.max(...samples.slice(from, to).map(({ rssMiB }) => rssMiB));
    const third = Math.floor(samples.length / 3);
    return { last, earlyMiB: most(third, 2 * third), lateMiB: most(2 * third), excesses: [...excesses] };
  } finally {
    await runtime.close();
  }
}

/** Growth that is no leak: collections come when they come. An unbounded queue takes this much within a second. */
export const GROWTH_MAX_MIB = 96;

/** What is wrong with the report; null when nothing is. */
export function faultIn({ earlyMiB, lateMiB, excesses }: PressureReport): string | null {
  if (excesses.length > 0) return excesses.join('; ');
  const growth = lateMiB - earlyMiB;
  return growth > GROWTH_MAX_MIB ? `memory grew by ${growth.toFixed(0)} MiB while nothing else changed` : null;
}
