/**
 * What `events forget` has deleted, so that tasks stop waiting for its replies. It is a znode, because the callers may not be running,
 * and a new pipeline may have the same name by the time they are.
 */

import type { SentRequest } from '../tasks/task-record.ts';

export const FORGOTTEN_PATH = '/threadkeeper/forgotten';
/** The oldest are dropped. */
const FORGOTTEN_MAX = 500;

export interface ForgottenReplier {
  /** Its stored name. */
  readonly pipeline: string;
  /** Absent: all of it. */
  readonly topic?: string;
  readonly atMs: number;
  /** Its topics in the event log. Events after these ends may have no reader. */
  readonly read?: readonly TopicEnds[];
  /** The same for its topics on Kafka. */
  readonly readOnKafka?: readonly TopicEnds[];
}

export interface TopicEnds {
  readonly topic: string;
  readonly topicId: string;
  readonly ends: readonly number[];
}

export function forgottenIn(text: string): readonly ForgottenReplier[] {
  return text === '' ? [] : JSON.parse(text);
}

export function withForgotten(text: string, added: readonly ForgottenReplier[]): string {
  return JSON.stringify([...forgottenIn(text), ...added].slice(-FORGOTTEN_MAX));
}

export function isForgotten({ pipeline, topic, sentMs }: SentRequest, all: readonly ForgottenReplier[]): boolean {
  return all.some((one) => one.pipeline === pipeline && (one.topic ?? topic) === topic && sentMs <= one.atMs);
}
