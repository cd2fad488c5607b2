/**
 * Events that an operator throws on, under `dead-letter` or `skip`. Their batch continues, and gives them up in its own transaction. So no
 * later event is committed before them (E33), and many failures need no more commits than none.
 *
 * If that commit is refused, each of them runs again by itself, and fates.ts gives it up. So a dead letter that cannot be stored holds
 * up its event as it does for a handler.
 */

import type { DeadLetter } from '../../../core/events/contracts.ts';
import { type Failure, failureOf } from '../../../core/events/results/failure.ts';
import { type Reply, refusal } from '../../../core/events/results/reply.ts';
import type { PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import { causeOfGivenUp, type GivenUp, givenUpBy } from '../../../core/events/scheduling/poison.ts';
import { OperatorError } from '../../../core/hooks/operator-host.ts';
import type { Clock } from '../../../core/hooks/steps.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import type { StepName } from '../../pipelines/base/handler/outcome.ts';
import type { Topic } from '../../pipelines/base/topics/topic.ts';
import { letterOf } from '../../pipelines/event-path/dead-letters/dead-letters.ts';
import { throwIn } from './step-reports.ts';

/** A batch ends with so many. Its commit writes their dead letters in one piece, while the host's requests wait. */
export const FAILED_MAX = 64;

export type GivenUpEvents = ReadonlyMap<PendingEvent, GivenUp>;

interface FailedEventsOptions {
  readonly config: Pick<PipelineConfig, 'name' | 'handling'>;
  readonly topic: Topic;
  readonly clock: Clock;
}

export class FailedEvents {
  readonly #options: FailedEventsOptions;

  constructor(options: FailedEventsOptions) {
    this.#options = options;
  }

  /** False if fates.ts has to decide. The rest of its partition then waits for that. */
  mayGiveUp(event: PendingEvent): boolean {
    const { onPoison } = this.#options.config.handling;
    return onPoison !== 'park' && onPoison !== 'stop' && !event.isSolitary && !event.isCancelled;
  }

  giveUp(event: PendingEvent, failure: Failure, by: StepName): GivenUp {
    const { config, topic, clock } = this.#options;
    const onPoison = config.handling.onPoison === 'skip' ? 'skip' : 'dead-letter';
    const letter = letterOf(event.delivery, {
      pipeline: config.name,
      attempts: event.attempt,
      failure,
      by,
      partitions: topic.propagator.partitionCount() ?? undefined,
      nowMs: clock.now(),
    });
    return { ...givenUpBy(onPoison, letter, failure.message), thrown: failure };
  }
}

/** Operators are functions, so an event that makes one throw would fail again. */
export function failureIn(error: unknown): Failure {
  const { message, stack } = failureOf(error instanceof OperatorError ? error.cause : error);
  return { message, stack, retryable: false };
}

export function stepOf({ plugin, operator }: OperatorError): StepName {
  return { plugin, hook: `operator ${operator}` };
}

export function describeThrow(error: OperatorError) {
  return { failure: failureIn(error), by: stepOf(error), thrown: throwIn(error) };
}

/** A dead letter, with the offset of the event that has led to it. */
export interface CausedLetter {
  readonly offset: number;
  readonly letter: DeadLetter;
}

/** What these events add to the outcome of their batch. @param others  the batch's other dead letters */
export function effectsOf(failed: GivenUpEvents, others: readonly CausedLetter[]) {
  const letters = [...others];
  const replies: Reply[] = [];
  for (const [{ delivery }, givenUp] of failed) {
    const { fate, letter, message } = givenUp;
    if (fate === 'dead-letter') letters.push({ offset: delivery.offset, letter });
    replies.push(...(refusal(delivery, fate, message, {}, causeOfGivenUp(givenUp)).replies ?? []));
  }
  const skipped = failed.size - (letters.length - others.length);
  if (failed.size > 0) letters.sort((a, b) => a.offset - b.offset);
  return { letters: letters.map(({ letter }) => letter), replies, skipped };
}

/** Call it if the commit of their batch is refused. */
export function runAlone(failed: GivenUpEvents): true {
  for (const event of failed.keys()) event.isAlone = true;
  return true;
}
