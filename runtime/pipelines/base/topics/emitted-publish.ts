/**
 * Publishes emitted events to an `at-least-once` topic that cannot join a transaction. Their handler has done its work, so an error here
 * must never fail its call (E20).
 *
 *     `publish` throws            then
 *     an `UnavailableError`       it is repeated without a limit
 *     a `NonRetryableError`       the event is given up
 *     anything else               it is repeated as publish-pauses.ts says, and then the event is given up
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { publishPausesMs } from '../../../../core/events/scheduling/publish-pauses.ts';
import type { Clock, PluginLog } from '../../../../core/hooks/steps.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { RetryPolicy } from '../../../../core/kit/retry.ts';
import { logFailure } from '../../../events/shared/pipeline-log.ts';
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
  readonly #retry: RetryPolicy | undefined;
  /** Without this, a dead broker would hold a result for the pauses of all its events. */
  readonly #failing = new Set<Topic>();

  constructor(clock: Clock, log: PluginLog | undefined, retry: RetryPolicy | undefined) {
    this.#clock = clock;
    this.#log = log;
    this.#retry = retry;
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
    if (this.#failing.has(topic) || signal.aborted || !isWorthRepeating(first)) throw first;
    this.#failing.add(topic);
    if (this.#log !== undefined) logRepeat(this.#log, topic, first);
    let last = first;
    for (const pauseMs of publishPausesMs(this.#retry)) {
      await this.#clock.wait(pauseMs, signal);
      try {
        await publish();
        this.#failing.delete(topic);
        return;
      } catch (error) {
        if (signal.aborted || !isWorthRepeating(error)) throw error;
        last = error;
      }
    }
    throw last;
  }
}

export function logRepeat(log: PluginLog, { name }: Topic, error: unknown): void {
  const text = `publishing to topic ${name} has failed, and is tried again`;
  logFailure(log, { kind: text, text }, { message: String(error) });
}
