/**
 * Regular expressions for names of topics, in the syntax of RE2, which KIP-848 prescribes. A name matches as a whole.
 *
 * They come from clients, so they must not be able to stall us. RE2 matches in linear time, but a short expression can take a second to
 * compile, so its cost is estimated first.
 */

import { RE2JS, RE2JSException } from 're2js';
import { KafkaError, KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import type { TopicPattern } from '../../../../core/events/kafka/groups/modern-group.ts';

const CHARACTERS_MAX = 4096;
const ESTIMATED_SIZE_MAX = 20_000;
/** A character of a name costs a step in each instruction. */
const INSTRUCTIONS_MAX = 2500;
/** RE2 refuses more, also in nested repetitions. */
const REPEATS_MAX = 1000;
const REPETITION = /(\)?)\{(\d+)(?:,(\d*))?\}/g;

/** @throws KafkaError for an invalid expression */
export function topicPattern(text: string): TopicPattern {
  const refusal = (problem: string): KafkaError =>
    new KafkaError(KafkaErrorCode.invalidRegularExpression, `${problem.slice(0, 200)}, in "${text.slice(0, 200)}"`);
  if (text.length > CHARACTERS_MAX || estimatedSize(text) > ESTIMATED_SIZE_MAX) throw refusal('it is too large');
  // To ignore case, RE2 visits every character of a range.
  if (/\(\?[a-z]*i/i.test(text) && /[^\0-\x7f]|\\x\{|\\p/i.test(text)) throw refusal('(?i) works only with ASCII');
  try {
    const pattern = RE2JS.compile(text);
    if (pattern.programSize() > INSTRUCTIONS_MAX) throw refusal('it is too large');
    return (topic) => pattern.matcher(topic).matches();
  } catch (error) {
    throw error instanceof RE2JSException ? refusal(error.message) : error;
  }
}

/** An upper bound: it assumes that a repeated group is the whole expression. */
function estimatedSize(text: string): number {
  let size = text.length;
  let factor = 1;
  for (const [, group, min, max] of text.matchAll(REPETITION)) {
    const count = Math.min(Math.max(Number(min), Number(max ?? 0), 1), REPEATS_MAX);
    if (group === '') size += count;
    else factor = Math.min(factor * count, REPEATS_MAX);
  }
  return size * factor;
}
