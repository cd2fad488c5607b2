/**
 * Publishes emitted events to an `at-least-once` topic that cannot join a transaction. Their handler has done its work, so an error here
 * must never fail its call (E20).
 *
 *     `publish` throws            then
 *     an `UnavailableError`       it is repeated without a limit
 *     a `NonRetryableError`       the event is given up
 *     anything else               it is repeated a few times, and then the event is given up
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { Clock, PluginLog } from '../../../../core/hooks/steps.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { RetryPolicy } from '../../../../core/kit/retry.ts';
import { logFailure } from '../../../events/shared/pipeline-log.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { retry } from '../../../kit/retry.ts';
import { publishWithRetries, refusedIn, type Topic } from './topic.ts';

/** Short, because the pipeline's commits and replies wait meanwhile. */
const REPEATS: RetryPolicy = { attempts: 5, delayMs: 100, maxDelayMs: 800, jitter: 0 };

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

/** Repeats the publishes of one commit. Once it has given up, the topic's next events get one attempt each, until one succeeds. */
export class PublishRepeats {
  readonly #clock: Clock;
  readonly #log: PluginLog | undefined;
  /** Without this, a dead broker would hold a commit for the pauses of all its events. */
  readonly #failing = new Set<Topic>();

  constructor(clock: Clock, log: PluginLog | undefined) {
    this.#clock = clock;
    this.#log = log;
  }

  /** @throws the last error of `publish`, or the signal's reason */
  async run(topic: Topic, publish: () => Promise<void>, signal: AbortSignal): Promise<void> {
    const mayRepeat = !this.#failing.has(topic);
    await retry(publish, {
      time: { clock: this.#clock, random: () => 0 },
      signal,
      policy: REPEATS,
      passes: (error) => mayRepeat && !signal.aborted && propertiesOf(error).retryable !== false,
      onFailure: (error, attempt) => {
        this.#failing.add(topic);
        if (attempt === 1 && this.#log !== undefined) logRepeat(this.#log, topic, error);
      },
    });
    this.#failing.delete(topic);
  }
}

export function logRepeat(log: PluginLog, { name }: Topic, error: unknown): void {
  const text = `publishing to topic ${name} has failed, and is tried again`;
  logFailure(log, { kind: text, text }, { message: String(error) });
}

interface Destination {
  readonly topic: Topic;
  readonly seams: Seams;
}

/** @returns the events that were given up. Rejects only with the signal's reason */
export async function publishOrGiveUp(
  events: readonly CloudEvent[],
  to: Destination,
  signal: AbortSignal,
): Promise<readonly LostEvent[]> {
  const { topic, seams } = to;
  const repeats = new PublishRepeats(seams.clock, seams.log);
  const lost: LostEvent[] = [];
  for (let at = 0; at < events.length; at += topic.batchMax) {
    const slice = events.slice(at, at + topic.batchMax);
    // One event may be at fault, and must not take the others with it.
    const alone = slice.length === 1 ? slice : await tryTogether(slice, to, signal);
    for (const event of alone) {
      try {
        await repeats.run(topic, () => publishWithRetries([event], to, signal), signal);
      } catch (error) {
        signal.throwIfAborted();
        lost.push(lostBy(error, { topic, event }));
      }
    }
  }
  return lost;
}

/** @returns the events that may not be in the topic */
async function tryTogether(
  events: readonly CloudEvent[],
  to: Destination,
  signal: AbortSignal,
): Promise<readonly CloudEvent[]> {
  try {
    await publishWithRetries(events, to, signal);
    return [];
  } catch (error) {
    signal.throwIfAborted();
    logRepeat(to.seams.log, to.topic, error);
    return refusedIn(error) ?? events;
  }
}
