/**
 * Results that a later operator has thrown on, or whose output a topic refuses (E540). The operator that made one has moved on, so the
 * result itself is given up.
 *
 * Its dead letter's attribute `resumeafter` names the pipeline and that operator. A redrive continues behind the operator, also
 * if a deploy has added or removed others. Any other pipeline takes the event as an ordinary one.
 *
 * Values that an operator has set aside are given up here too (set-aside.ts). Their redrive enters at that operator.
 */

import type { DeadLetter, LackingStep } from '../../../core/events/contracts.ts';
import { type CloudEvent, keyOf } from '../../../core/events/envelope/envelope.ts';
import { loggedNames } from '../../../core/events/operators/state-log.ts';
import { STEPS_OPERATOR } from '../../../core/events/plan/outline.ts';
import { failureOf } from '../../../core/events/results/failure.ts';
import { type EventPlace, lackingStepsIn } from '../../../core/events/results/set-aside.ts';
import {
  type OperatorLink,
  orderOf,
  type PlacedDiscard,
  type ResultFailure,
} from '../../../core/hooks/operator-host.ts';
import { logFailure } from '../../events/shared/pipeline-log.ts';
import type { Seams } from '../../events/shared/seams.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import type { Topic } from '../../pipelines/base/topics/topic.ts';
import { letterOf } from '../../pipelines/event-path/dead-letters/dead-letters.ts';
import { type CausedLetter, stepOf } from './failed-events.ts';
import type { StepThrow } from './step-reports.ts';

const RESUME_AFTER = 'resumeafter';
/** As in plugins/streams/letters.ts. */
const STREAM_RESUME = 'streamresume';

export interface PlacedResult extends ResultFailure {
  readonly event: CloudEvent;
  readonly partition: number;
  /** Of the event that has released it; -1 for a tick. */
  readonly offset: number;
  /** Set if it comes from a worker thread, because its `error` is then only a description. */
  readonly thrown?: StepThrow;
}

export interface SetAsideValue
  extends Pick<PlacedResult, 'event' | 'partition' | 'offset'>,
    Pick<PlacedDiscard, 'at' | 'cause' | 'detail'> {
  readonly steps: readonly LackingStep[];
  /** Null for a result, which no topic has. */
  readonly place: EventPlace | null;
}

interface BadResultsOptions {
  readonly config: Pick<PipelineConfig, 'name' | 'storedName' | 'handling'>;
  readonly topic: Topic;
  readonly links: readonly Pick<OperatorLink, 'name' | 'position'>[];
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
  /** Their names in the change log, in the order in which an event passes them. */
  protected readonly operators: readonly string[];
  /** The place of the stream that has an rc file's tables. -1 without one. */
  readonly #streamAt: number;

  constructor({ config, links }: Pick<BadResultsOptions, 'config' | 'links'>) {
    this.areGivenUp = givesUpResults(config.handling);
    this.prefix = `${config.storedName}/`;
    const names = loggedNames(links);
    this.operators = orderOf(links).map((at) => names[at] ?? '');
    this.#streamAt = this.operators.indexOf(STEPS_OPERATOR);
  }

  /** At which operator an event enters, and the event without that attribute. @throws RangeError if its operator is gone */
  entryOf(event: CloudEvent): { readonly event: CloudEvent; readonly at: number } {
    const lacking = lackingStepsIn(event);
    if (this.#streamAt >= 0 && this.#isForStream(event, lacking?.steps[0])) return { event, at: this.#streamAt };
    if (lacking !== null) {
      const [step] = lacking.steps;
      // An operator that has counted it in part has to recognize it.
      return { event: step?.isPartly ? event : lacking.event, at: this.#positionOf(step?.name, 'was set aside by') };
    }
    const resume = event[RESUME_AFTER];
    if (typeof resume !== 'string' || !resume.startsWith(this.prefix)) return { event, at: 0 };
    const { [RESUME_AFTER]: _, ...plain } = event;
    return { event: plain as CloudEvent, at: this.#positionOf(resume.slice(this.prefix.length), 'is a result of') + 1 };
  }

  /** The stream finds its own step. */
  #isForStream(event: CloudEvent, lacking: LackingStep | undefined): boolean {
    return lacking === undefined ? typeof event[STREAM_RESUME] === 'string' : !this.operators.includes(lacking.name);
  }

  #positionOf(operator = '', relation: string): number {
    const at = this.operators.indexOf(operator);
    if (at >= 0) return at;
    throw new RangeError(
      `it ${relation} operator ${operator}, which the pipeline no longer has: redrive it to another topic, or discard it`,
    );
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

  /** Nothing has failed, so `park` and `stop` don't apply. `skip` keeps no dead letters at all. */
  setAside(values: readonly SetAsideValue[], links: readonly OperatorLink[]): readonly CausedLetter[] {
    const { config, topic, seams } = this.#options;
    if (config.handling.onPoison === 'skip') return [];
    return values.map(({ event, steps, at, cause, detail: message, partition, offset, place }) => {
      const { plugin, name } = links[at] as OperatorLink;
      const by = { plugin, hook: `operator ${name}` };
      const partitions = topic.propagator.partitionCount() ?? undefined;
      const facts = {
        pipeline: config.name,
        attempts: 1,
        failure: { message },
        by,
        partitions,
        nowMs: seams.clock.now(),
      };
      const letter = letterOf({ topic: topic.name, partition, offset: -1, key: keyOf(event), event }, facts);
      return { offset, letter: { ...letter, ...place, cause: { ...by, message }, setAside: { cause, steps } } };
    });
  }

  #letterOf({ event, at, error, partition, topic: target }: PlacedResult): DeadLetter {
    const { config, topic, seams } = this.#options;
    const resumable = at === null ? event : { ...event, [RESUME_AFTER]: this.prefix + this.operators[at] };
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
