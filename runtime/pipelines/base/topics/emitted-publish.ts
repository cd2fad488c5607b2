/**
 * Publishes emitted events to an `at-least-once` topic that cannot join a transaction. Their handler has done its work, so an error here
 * must never fail its call (E20).
 *
 *     `publish` throws            then
 *     an `UnavailableError`       it is repeated without a limit
 *     a `NonRetryableError`       the event is given up
 *     anything else               it is repeated as publish-pauses.ts and patience.ts say, and then the event is given up
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { LEAST_REPEATS, publishPausesMs } from '../../../../core/events/scheduling/publish-pauses.ts';
import type { Clock, PluginLog } from '../../../../core/hooks/steps.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { logFailure } from '../../../events/shared/pipeline-log.ts';
import type { ResultPatience } from './patience.ts';
import type { Topic } from './topic.ts';

export interface TopicEvent {
  readonly topic: Topic;
  readonly event: CloudEvent;
}

export interface LostEvent {
  readonly lost: TopicEvent;
  readonly message: string;
}

export function lostBy(error: unknown, lost: TopicEvent): LostEvent {
  return { lost, message: `topic ${lost.topic.name} did not accept it: ${String(error)}` };
}

export function isWorthRepeating(error: unknown): boolean {
  return propertiesOf(error).retryable !== false;
}

/** Repeats the publishes of one result. Once it has given up, the topic's next events get one attempt each, until one succeeds. */
export class PublishRepeats {
  readonly #clock: Clock;
  readonly #log: PluginLog | undefined;
  readonly #patience: ResultPatience | undefined;
  /** Without this, a dead broker would hold a result for the pauses of all its events. */
  readonly #failing = new Set<Topic>();

  constructor(clock: Clock, log: PluginLog | undefined, patience: ResultPatience | undefined) {
    this.#clock = clock;
    this.#log = log;
    this.#patience = patience;
  }

  /** @throws the last error of `publish`, or the signal's reason */
  async run(topic: Topic, publish: () => Promise<void>, signal: AbortSignal): Promise<void> {
    try {
      await publish();
      this.#failing.delete(topic);
    } catch (error) {
      await this.repeatAfter(error, topic, publish, signal);
    }
  }

  /** Like `run`, if the first attempt has failed already. */
  async repeatAfter(first: unknown, topic: Topic, publish: () => Promise<void>, signal: AbortSignal): Promise<void> {
    const patience = this.#patience;
    const isFailing = this.#failing.has(topic) || patience?.givenUp()?.has(topic.name) === true;
    if (isFailing || signal.aborted || !isWorthRepeating(first)) throw first;
    this.#failing.add(topic);
    if (this.#log !== undefined) logRepeat(this.#log, topic, first);
    let [last, repeats] = [first, 0];
    for (const pauseMs of publishPausesMs(patience?.retry)) {
      if (repeats++ < LEAST_REPEATS) await this.#clock.wait(pauseMs, signal);
      else if (patience?.givenUp() === null) await patience.pause(pauseMs, signal);
      else break;
      try {
        await publish();
        this.#failing.delete(topic);
        return;
      } catch (error) {
        if (signal.aborted || !isWorthRepeating(error)) throw error;
        last = error;
      }
    }
    patience?.givenUp()?.add(topic.name);
    throw last;
  }
}

export function logRepeat(log: PluginLog, { name }: Topic, error: unknown): void {
  const text = `publishing to topic ${name} has failed, and is tried again`;
  logFailure(log, { kind: text, text }, { message: String(error) });
}
