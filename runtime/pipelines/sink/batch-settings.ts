/** Applies `batchWaitMs` to a pipeline, and says where that or `batchMax` cannot have its effect. */

import { BatchWait } from '../../../core/events/scheduling/batch-wait.ts';
import { type HandlingConfig, type WithWritten, WRITTEN } from '../base/config/pipeline-config.ts';
import type { Runner } from '../base/handler/handler-runner.ts';
import type { Intake } from '../event-path/intake/intake.ts';

interface BatchFacts {
  readonly handler: HandlingConfig & WithWritten;
  readonly inFlightMax: number;
  readonly intake: Intake;
  readonly runner: Runner;
}

/** Null if batches start at once. */
export function batchWaitOf({ handler: { batchWaitMs = 0, batchMax }, intake }: BatchFacts): BatchWait | null {
  if (batchWaitMs === 0) return null;
  const { scheduler, topic } = intake;
  const hasRoom = (): boolean => intake.hasRoom && scheduler.totals.credits < topic.propagator.unsettledMax;
  return new BatchWait({ waitMs: batchWaitMs, batchMax, scheduler, hasRoom });
}

/** Call it once the handler is loaded. */
export function* batchWarnings({ handler, inFlightMax, intake: { topic }, runner }: BatchFacts): Iterable<string> {
  const waits = handler.batchWaitMs !== undefined;
  if (runner.unit !== 'batch') {
    if (waits) yield 'batchWaitMs has no effect, because the handler has no handleBatch';
    return;
  }
  if (waits && runner.order !== 'key') yield 'batchWaitMs has no effect after operators: set handler.order to "key"';
  // A default that is out of reach is nobody's mistake.
  const { batchMax = 0 } = handler[WRITTEN] ?? {};
  const { unsettledMax } = topic.propagator;
  if (batchMax > inFlightMax)
    yield `batchMax is ${batchMax}, but a batch has at most ${inFlightMax} events: raise inFlightMax`;
  if (batchMax > unsettledMax)
    yield `batchMax is ${batchMax}, but topic ${topic.name} holds at most ${unsettledMax} events: raise its propagator's capacity`;
}
