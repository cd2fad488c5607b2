/** A `file-tail` generator at work in a directory, as in a pipeline. */

import { type EventInit, UndecodedEvent } from '../../../../../core/events/envelope/envelope.ts';
import type { Clock, HealthReport } from '../../../../../core/hooks/steps.ts';
import tail from '../../../../../plugins/generators/lines/file-tail.ts';
import { eventually } from '../../../../support/eventually.ts';
import { type Bench, makeBench, makeGenerator } from '../../../../support/plugin-bench.ts';

export interface TailedBatch {
  readonly events: readonly (EventInit | UndecodedEvent)[];
  readonly checkpoint: unknown;
}

export interface FollowedFiles {
  /** The data of its events, in their order; what it could make no event of is there itself. */
  readonly lines: unknown[];
  readonly warnings: readonly string[];
  /** How it says that it is, each state once in a row. */
  readonly states: readonly HealthReport['state'][];
  /** Resolves when it has looked, found nothing more, and waits. */
  untilWaiting(): Promise<unknown>;
  until(count: number): Promise<unknown>;
  /** @returns its last checkpoint, as a znode keeps it */
  stop(): Promise<unknown>;
}

export interface FollowOptions {
  readonly checkpoint?: unknown;
  /** How many times faster than the real one its clock runs. Default 1. */
  readonly speed?: number;
}

export async function follow(
  path: string,
  options: Readonly<Record<string, unknown>>,
  { checkpoint = null, speed = 1 }: FollowOptions = {},
): Promise<FollowedFiles> {
  const bench: Bench = makeBench(path);
  let waits = 0;
  const clock: Clock = {
    now: () => Date.now() * speed,
    elapsedMs: () => performance.now() * speed,
    wait: (ms, signal) => {
      waits += 1;
      return realWait(ms / speed, signal);
    },
  };
  const states: HealthReport['state'][] = [];
  const report = ({ state }: HealthReport): void => {
    if (states.at(-1) !== state) states.push(state);
  };
  const context = { ...bench.context, checkpoint, clock, report };
  const source = (await makeGenerator(
    tail,
    { pollMs: 20 * speed, ...options },
    { ...bench, context },
  )) as AsyncIterable<TailedBatch>;
  const lines: unknown[] = [];
  let last: unknown = checkpoint;
  const end = (async () => {
    for await (const { events, checkpoint: next } of source) {
      lines.push(...events.map((event) => (event instanceof UndecodedEvent ? event : event.data)));
      last = next;
    }
  })().catch((error: unknown) => (bench.stop.signal.aborted ? undefined : Promise.reject(error)));
  return {
    lines,
    warnings: bench.lines,
    states,
    untilWaiting: () => {
      const before = waits;
      return eventually(() => waits > before);
    },
    until: (count: number) => eventually(() => lines.length >= count),
    stop: async (): Promise<unknown> => {
      bench.stop.abort(new Error('the test is over'));
      await end;
      return JSON.parse(JSON.stringify(last));
    },
  };
}

function realWait(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(resolve, ms);
    const give = (): void => {
      clearTimeout(timer);
      reject(signal.reason);
    };
    if (signal.aborted) give();
    else signal.addEventListener('abort', give, { once: true });
  });
}
