/** A runtime with topics of the event log, its log lines kept, and events that tell their key and place. */

import type { Delivery } from '../../core/events/contracts.ts';
import type { EventInit } from '../../core/events/envelope/envelope.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { start } from './start-runtime.ts';

export interface EventRuntimeOptions {
  /** Absent: in memory. */
  readonly dataDir?: string;
  /** Options of the `log` propagator by topic. */
  readonly topics: Readonly<Record<string, unknown>>;
  /** Further keys of `ensemble`. */
  readonly ensemble?: Readonly<Record<string, unknown>>;
}

export interface EventRuntime {
  readonly runtime: Runtime;
  readonly lines: readonly string[];
}

export async function startEventRuntime({ dataDir, topics, ensemble }: EventRuntimeOptions): Promise<EventRuntime> {
  const lines: string[] = [];
  const runtime = await start({
    config: {
      ensemble: { clientPort: 0, ...(dataDir === undefined ? { inMemory: true } : { dataDir }), ...ensemble },
      pipelines: Object.entries(topics).map(([topic, options]) => {
        return { name: `feeds-${topic}`, topic, propagator: { use: 'log', options } };
      }),
    },
    log: (_level, text) => void lines.push(text),
  });
  return { runtime, lines };
}

/** Events `from` to `from + count - 1`, dealt out to keys k0, k1, … in turn; each says its number. */
export function numbered(from: number, count: number, keys: number): readonly EventInit[] {
  return Array.from({ length: count }, (_, index) => {
    const number = from + index;
    return { type: 'numbered', id: `n${number}`, source: '/test', partitionkey: `k${number % keys}`, data: number };
  });
}

export function numberOf({ event }: Delivery): number {
  return Number(event.data);
}
