/** From a failure to the error code and text that an answer carries for a topic or another resource. */

import { KafkaError, KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import { checkName } from '../../../../core/events/topics/names.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { LATE, within } from '../../../kit/race-abort.ts';
import { TopicInUseError } from '../../topics/admin/topic-deletion.ts';

export interface Refusal {
  readonly errorCode: number;
  readonly errorMessage: string | null;
}

export const GRANTED: Refusal = Object.freeze({ errorCode: KafkaErrorCode.none, errorMessage: null });

export function refusalOf(error: unknown): Refusal {
  const errorMessage = messageOf(error);
  return { errorCode: codeOf(error), errorMessage };
}

function codeOf(error: unknown): number {
  if (error instanceof KafkaError) return error.errorCode;
  // The client cannot solve it: a pipeline uses the topic.
  if (error instanceof TopicInUseError) return KafkaErrorCode.policyViolation;
  return error instanceof RangeError ? KafkaErrorCode.invalidRequest : KafkaErrorCode.unknownServerError;
}

/** The outcome for one resource of a request. Another one may succeed. */
export async function outcomeOf(work: () => Promise<void>): Promise<Refusal> {
  try {
    await work();
    return GRANTED;
  } catch (error) {
    return refusalOf(error);
  }
}

const TIMER_MS_MAX = 2 ** 31 - 1;

/** @throws KafkaError REQUEST_TIMED_OUT after the time that a client wants to wait; the work continues */
export async function withinTime<Value>(ms: number, work: Promise<Value>): Promise<Value> {
  const outcome = await within(Math.min(Math.max(ms, 1), TIMER_MS_MAX), work);
  if (outcome !== LATE) return outcome;
  throw new KafkaError(KafkaErrorCode.requestTimedOut, `the request took longer than ${ms} ms; it continues`);
}

/** @throws KafkaError INVALID_TOPIC_EXCEPTION */
export function checkTopicName(name: string): void {
  try {
    checkName('topic', name);
  } catch (error) {
    throw new KafkaError(KafkaErrorCode.invalidTopic, messageOf(error));
  }
}
