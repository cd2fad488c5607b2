/**
 * A propagator by itself, without a pipeline around it: events that are complete are published, pulled and settled, a hundred at
 * a time, in one thread. What a pipeline costs is the difference to its own rows.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import memory from '../../plugins/propagators/memory.ts';
import { LatencyHistogram } from '../../runtime/kit/latency-histogram.ts';
import { makeBench, makePropagator } from '../support/plugin-bench.ts';
import { beginSample, type EventsSample } from './events-sample.ts';
import type { BenchOptions } from './options.ts';

const EVENTS_PER_PUBLISH = 100;
const KEYS = 1000;
/** Publishes between two turns of the event loop, in which timers and the garbage collector get theirs. */
const PUBLISHES_A_TURN = 100;

export interface PropagatorRow {
  readonly name: string;
  readonly partitions: number;
  readonly bytes: number;
}

export function propagatorRows(): readonly PropagatorRow[] {
  return [1, 8, 64].flatMap((partitions) =>
    [100, 1024].map((bytes) => {
      return { name: `memory alone, ${partitions} partitions, ${bytes} B`, partitions, bytes };
    }),
  );
}

export async function measurePropagator(
  { partitions, bytes }: PropagatorRow,
  { seconds, warmup }: Pick<BenchOptions, 'seconds' | 'warmup'>,
): Promise<EventsSample> {
  const topic = await makePropagator(memory, { partitions, capacity: 100_000 }, makeBench());
  const group = topic.subscribe('bench');
  const { signal } = new AbortController();
  const batches = Array.from({ length: KEYS / EVENTS_PER_PUBLISH }, (_, turn) => eventsOf(turn, bytes));
  const pass = async (untilMs: number, histogram: LatencyHistogram): Promise<void> => {
    for (let count = 1; performance.now() < untilMs; count += 1) {
      const sentMs = performance.now();
      await topic.publish(batches[count % batches.length] ?? [], signal);
      const pulled = (await group.pull(EVENTS_PER_PUBLISH)) ?? [];
      await group.settle(pulled);
      const tookMs = performance.now() - sentMs;
      for (let event = 0; event < pulled.length; event += 1) histogram.add(tookMs);
      if (count % PUBLISHES_A_TURN === 0) await nextTurn();
    }
  };
  await pass(performance.now() + warmup * 1000, new LatencyHistogram());
  const histogram = new LatencyHistogram();
  const end = beginSample();
  await pass(performance.now() + seconds * 1000, histogram);
  const sample = end(histogram);
  await topic.close();
  return sample;
}

function eventsOf(turn: number, bytes: number): readonly CloudEvent[] {
  return Array.from({ length: EVENTS_PER_PUBLISH }, (_, index) => {
    const key = turn * EVENTS_PER_PUBLISH + index;
    const data = { padding: 'x'.repeat(bytes) };
    return { specversion: '1.0', id: String(key), source: '/bench', type: 'bench', partitionkey: `k${key}`, data };
  });
}
