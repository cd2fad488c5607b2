/** The steps without state. Each function checks the arguments of a stream's method, and returns the step's plan. */

import { fields, optional, type TopicRef, text } from 'threadkeeper/plugin';
import { jsonLossesIn } from '../../../core/events/envelope/json-change.ts';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { topicName, writeEvent } from '../../../core/hooks/topic-definition.ts';
import {
  contextOf,
  type Output,
  passed,
  type Step,
  type StepPlan,
  synchronous,
  userFunction,
  validated,
  withKey,
  withRank,
  withValue,
} from '../step.ts';

/** It also ends an endless generator. */
const EXPANDED_MAX = 4000;

function stateless(apply: Step['apply']): StepPlan {
  return { create: () => ({ apply }) };
}

export function filter(given: unknown): StepPlan {
  const accepts = userFunction(given, 'its argument');
  return stateless((event) => (accepts(event.data, contextOf(event)) ? passed(event) : []));
}

export function map(given: unknown): StepPlan {
  const change = userFunction(given, 'its argument');
  return stateless((event) => passed(withValue(event, change(event.data, contextOf(event)))));
}

export function flatMap(given: unknown): StepPlan {
  const expand = userFunction(given, 'its argument');
  return stateless((event) => numbered(event, expand(event.data, contextOf(event)), 'what its function returns'));
}

/** The outputs for several values from one event. Each is a copy, because the values may share objects. */
export function numbered(event: Parameters<typeof withValue>[0], values: unknown, what: string) {
  if (typeof values !== 'object' || values === null || !(Symbol.iterator in values))
    throw new TypeError(`expected a list as ${what}, found ${values === null ? null : typeof values}`);
  const outputs: Output[] = [];
  for (const value of values as Iterable<unknown>) {
    if (outputs.length >= EXPANDED_MAX) throw new RangeError(`more than ${EXPANDED_MAX} values from one`);
    const id = `${event.id}#${outputs.length + 1}`;
    outputs.push({ event: { ...withValue(event, copyOf(synchronous(value))), id }, topic: null });
  }
  return outputs;
}

export function keyBy(given: unknown): StepPlan {
  const keyOf = userFunction(given, 'its argument');
  return stateless((event) => {
    const key = keyOf(event.data, contextOf(event));
    if (typeof key === 'string' || Number.isFinite(key)) return passed(withKey(event, String(key)));
    const found = typeof key === 'object' && key !== null ? 'an object' : String(key);
    throw new TypeError(`expected a string or a number as the key, found ${found}`);
  });
}

/** Two inputs may carry the same event, and a later step or topic must not take one for a duplicate. The first gets a suffix too, because it may come from another merge. */
export function fromSide<Event extends { readonly id: string }>(event: Event, side: number): Event {
  return { ...event, id: `${event.id}~${side + 1}` };
}

export function merge(): StepPlan {
  return stateless((event, _, side) => passed(fromSide(event, side)));
}

const TO_OPTIONS = fields({ type: optional(text()) });

/** @param earlier  how many earlier steps write to the same topic */
export function to(topic: TopicRef, options: unknown, earlier: number): StepPlan {
  const { type } = validated(TO_OPTIONS, options);
  const name = topicName(topic);
  const write = stateless((event) => {
    const id = earlier === 0 ? event.id : `${event.id}~to${earlier + 1}`;
    // Bytes stay in `data_base64`.
    const data = event.data_base64 === undefined ? copyOf(event.data) : undefined;
    // A topic's schema checks this too. The commit would only refuse it, and with it each event that closes the same window.
    const [loss] = typeof topic === 'string' ? jsonLossesIn(data, 'data') : [];
    if (loss !== undefined) throw new TypeError(loss[1]);
    const written = writeEvent(topic, { ...withRank(event, null), id, type: type ?? event.type, data });
    return [{ event: synchronous(written, `the schema of topic ${name}`), topic: name }];
  });
  return { ...write, topic: name, type };
}
