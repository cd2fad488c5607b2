/**
 * For `dedupe` behind `merge`: finds the ids that a value would have if its event had come through another topic.
 *
 * Senders may number their events for each topic, so twins need the same value too. And a pipeline of the app that copies an event to a
 * second topic means both to count, so its topics have no twins.
 */

import { createHash } from 'node:crypto';
import type { StepContext } from 'threadkeeper/plugin';
import { jsonChangeIn } from '../../../core/events/envelope/json-change.ts';
import { canonicalJson } from '../../../core/kit/json-text.ts';
import { NUMBERED, type Origin, originsOf } from '../ids.ts';
import type { Item } from '../item.ts';
import type { EarlierStep } from '../step.ts';

const DIGEST_CHARS = 8;

interface Way extends Origin {
  /** Its groups are the event's own id, and the numbers among the suffixes. */
  readonly pattern: RegExp;
}

export class Twins {
  readonly #ways: readonly Way[];
  readonly #isWritten: (topic: string) => boolean;

  /** Null if the values of these steps come from only one topic. */
  static after(steps: readonly EarlierStep[], context: StepContext): Twins | null {
    const origins = originsOf(steps).filter(({ kinds }) => !kinds.includes('combineLatest'));
    return new Set(origins.map(({ topic }) => topic)).size > 1 ? new Twins(origins, context) : null;
  }

  private constructor(origins: readonly Origin[], { isWritten = () => false }: StepContext) {
    const patternOf = (suffixes: string) => new RegExp(`^(.*)${suffixes.replaceAll(NUMBERED, '(#\\d+)')}$`, 's');
    this.#ways = origins.map((origin) => ({ ...origin, pattern: patternOf(origin.suffixes) }));
    this.#isWritten = isWritten;
  }

  /** @param isKnown  whether the step remembers this id with the same value */
  hasOne(id: string, isKnown: (id: string) => boolean): boolean {
    const own = this.#ways.find(({ pattern }) => pattern.test(id));
    if (own === undefined) return false;
    const [, eventId = '', ...numbers] = own.pattern.exec(id) ?? [];
    return this.#ways.some(({ topic, suffixes }) => {
      const between = suffixes.split(NUMBERED);
      if (topic === own.topic || between.length !== numbers.length + 1) return false;
      const twinId = eventId + between.map((part, at) => part + (numbers[at] ?? '')).join('');
      return isKnown(twinId) && !this.#isWritten(topic) && !this.#isWritten(own.topic);
    });
  }
}

/** The same for equal values. Undefined for one that JSON would not tell from others, such as a `Map`. */
export function digestOf({ value, cause, isOriginal }: Item): string | undefined {
  if (jsonChangeIn(value, '')?.isLoss === true) return undefined;
  const bytes = isOriginal ? (cause.data_base64 ?? '') : '';
  return createHash('sha256')
    .update(`${canonicalJson(value)} ${bytes}`)
    .digest('base64')
    .slice(0, DIGEST_CHARS);
}
