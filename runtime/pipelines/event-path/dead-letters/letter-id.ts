/**
 * Names one dead letter. Its event's id cannot, because other events may have the same. The name follows from the letter's content, so
 * it is the same in memory, in the topic and in every process. Letters with the same name are interchangeable.
 */

import { hash } from 'node:crypto';
import type { DeadLetter } from '../../../../core/events/contracts.ts';

export function letterIdOf({ topic, partition, offset, time, event, cause }: DeadLetter): string {
  // A topic has the event as text if it cannot nest it.
  const text = typeof event === 'string' ? event : JSON.stringify(event);
  const content = JSON.stringify([topic, partition, offset, time, cause.message, text]);
  return hash('sha256', content, 'base64url').slice(0, 16);
}
