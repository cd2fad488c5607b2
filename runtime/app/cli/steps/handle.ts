/**
 * `threadkeeper handle`: runs a handler by itself, on this thread, H = P(E). Prints one outcome per line: the znodes that it would
 * change and the events that it would emit, or its failure. These are not applied, but what the handler does by itself (an HTTP
 * request, a line in a file) does happen.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { keyOf } from '../../../../core/events/envelope/envelope.ts';
import type { Handler } from '../../../../core/hooks/steps.ts';
import type { Outcome } from '../../../events/pipeline/handler/handle-batch.ts';
import { InlineRunner } from '../../../events/pipeline/handler/handler-runner.ts';
import { ExitCode } from '../exit-code.ts';
import { type CompletedEvent, readCompletedEvents } from '../input-events.ts';
import { printLine } from '../printing.ts';
import { withStep } from './standalone-step.ts';

interface HandleFlags {
  readonly options?: unknown;
  readonly topic: string;
  readonly type: string;
  readonly key?: string;
  /** Events per batch, for batch handlers. */
  readonly batch: number;
  /** Milliseconds per batch. */
  readonly timeout: number;
}

/** @returns 1 if an event failed */
export async function handleEvents(use: string, data: readonly string[], flags: HandleFlags): Promise<number> {
  const { options, topic, type, key, batch, timeout: timeoutMs } = flags;
  return await withStep<Handler>({ table: (hooks) => hooks.handler, use, options, topic }, async ({ step }) => {
    const runner = new InlineRunner(step, { timeoutMs, concurrency: 1 });
    let exitCode: number = ExitCode.ok;
    try {
      for await (const events of readCompletedEvents(data, { key, type, source: '/handle' })) {
        for (let at = 0; at < events.length; at += batch) {
          const deliveries = events.slice(at, at + batch).map((one) => deliveryOf(topic, one));
          for (const outcome of await runner.run(deliveries)) {
            if (outcome.status !== 'done') exitCode = ExitCode.failure;
            await printLine(JSON.stringify(describeOutcome(outcome, deliveries)));
          }
        }
      }
      return exitCode;
    } finally {
      await runner.close();
    }
  });
}

/** Events without a place are in partition 0, in the order of the input. */
function deliveryOf(topic: string, { event, place, index }: CompletedEvent): Delivery {
  const { partition, offset } = place ?? { partition: 0, offset: index };
  return { topic, partition, offset, key: keyOf(event), event };
}

function describeOutcome(outcome: Outcome, deliveries: readonly Delivery[]): Readonly<Record<string, unknown>> {
  const { status, indexes } = outcome;
  const of = indexes.flatMap((index) => {
    const delivery = deliveries[index];
    if (delivery === undefined) return [];
    const { partition, offset, key, event } = delivery;
    return [{ partition, offset, key, id: event.id }];
  });
  switch (status) {
    case 'done':
      return { status, of, znodes: outcome.result.znodes ?? [], events: outcome.result.events ?? [] };
    case 'failed': {
      const { message, retryable, stack } = outcome.failure;
      return { status, of, error: message, retryable, stack };
    }
    case 'skipped':
      return { status, of };
  }
}
