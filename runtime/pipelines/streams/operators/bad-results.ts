/**
 * Results that a later operator has thrown on, or whose output a topic refuses (E540). The operator that made one has moved on, so the
 * result itself is given up.
 *
 * Its dead letter's attribute `resumeafter` names the pipeline and that operator. A redrive continues behind the operator, also
 * if a deploy has added or removed others. Any other pipeline takes the event as an ordinary one.
 */

import type { DeadLetter } from '../../../../core/events/contracts.ts';
import { type CloudEvent, keyOf } from '../../../../core/events/envelope/envelope.ts';
import { failureOf } from '../../../../core/events/results/failure.ts';
import type { ResultFailure } from '../../../../core/hooks/operator-chain.ts';
import { logFailure } from '../../../events/shared/pipeline-log.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { PipelineConfig } from '../../base/config/pipeline-config.ts';
import type { Topic } from '../../base/topics/topic.ts';
import { letterOf } from '../../event-path/dead-letters/dead-letters.ts';
import { type CausedLetter, stepOf } from './failed-events.ts';
import type { StepThrow } from './step-reports.ts';

const RESUME_AFTER = 'resumeafter';

export interface PlacedResult extends ResultFailure {
  readonly event: CloudEvent;
  readonly partition: number;
  /** Of the event that has released it; -1 for a tick. */
  readonly offset: number;
  /** Set if it comes from a worker thread, because its `error` is then only a description. */
  readonly thrown?: StepThrow;
}

interface BadResultsOptions {
  readonly config: Pick<PipelineConfig, 'name' | 'storedName' | 'handling'>;
  readonly topic: Topic;
  /** Their names in the change log. */
  readonly operators: readonly string[];
  readonly seams: Seams;
}

/** With `park` and `stop`, nothing may pass a failure. The event that has caused the result then waits, until you release it. */
export function givesUpResults({ onPoison }: Pick<PipelineConfig['handling'], 'onPoison'>): boolean {
  return onPoison === 'dead-letter' || onPoison === 'skip';
}

/** What the operators' thread has to know of them. */
export class ResultRules {
  readonly areGivenUp: boolean;
  protected readonly prefix: string;
  readonly #operators: readonly string[];

  constructor({ config, operators }: Pick<BadResultsOptions, 'config' | 'operators'>) {
    this.areGivenUp = givesUpResults(config.handling);
    this.prefix = `${config.storedName}/`;
    this.#operators = operators;
  }

  /** Where an event enters the chain, and the event without that attribute. @throws RangeError if its operator is gone */
  entryOf(event: CloudEvent): { readonly event: CloudEvent; readonly at: number } {
    const resume = event[RESUME_AFTER];
    if (typeof resume !== 'string' || !resume.startsWith(this.prefix)) return { event, at: 0 };
    const operator = resume.slice(this.prefix.length);
    const at = this.#operators.indexOf(operator);
    if (at < 0)
      throw new RangeError(
        `it is a result of operator ${operator}, which the pipeline no longer has: redrive it to another topic, or discard it`,
      );
    const { [RESUME_AFTER]: _, ...plain } = event;
    return { event: plain as CloudEvent, at: at + 1 };
  }
}

export class BadResults extends ResultRules {
  readonly #options: BadResultsOptions;

  constructor(options: BadResultsOptions) {
    super(options);
    this.#options = options;
  }

  giveUp(results: readonly PlacedResult[]): { readonly letters: readonly CausedLetter[]; readonly skipped: number } {
    const { config, seams } = this.#options;
    const letters = results.map((result) => ({ offset: result.offset, letter: this.#letterOf(result) }));
    if (config.handling.onPoison !== 'skip') return { letters, skipped: 0 };
    for (const { letter } of letters)
      logFailure(seams.log, { kind: 'skip', text: 'a result is skipped' }, letter.cause);
    return { letters: [], skipped: letters.length };
  }

  #letterOf({ event, at, error, partition, topic: target }: PlacedResult): DeadLetter {
    const { config, topic, operators, seams } = this.#options;
    const resumable = at === null ? event : { ...event, [RESUME_AFTER]: this.prefix + operators[at] };
    const letter = letterOf(
      { topic: topic.name, partition, offset: -1, key: keyOf(event), event: resumable },
      {
        pipeline: config.name,
        attempts: 1,
        failure: failureOf(error.cause),
        by: stepOf(error),
        partitions: topic.propagator.partitionCount() ?? undefined,
        nowMs: seams.clock.now(),
      },
    );
    if (target === undefined) return letter;
    // No operator is left to pass, so its redrive goes straight to that topic.
    const { keepsPartition: _, ...unplaced } = letter;
    return { ...unplaced, topic: target, partition: null };
  }
}
