/** The handle's side of `send` with `start` (E343). An asynchronous schema delays the publish, and the key's later events must not overtake it. */

import { copyGiven } from '../../core/events/envelope/data-copy.ts';
import { refuseLosses } from '../../core/events/envelope/json-change.ts';
import type { EventInit, TopicRef } from '../../core/hooks/index.ts';
import { andThen, type Maybe, writeEvent } from '../../core/hooks/topic-definition.ts';
import { check, checkStartOptions, checkStartSize, jsonOf, refusePromise, type SendOptions } from './arguments.ts';
import { carryingAttributes } from './carried-start.ts';
import type { RunPlugin } from './definition.ts';
import type { RunsRuntime } from './queue.ts';

type Start = NonNullable<SendOptions['start']>;

interface Destination {
  readonly definition: Pick<RunPlugin, 'startOn' | 'runs'>;
  /** The topic with the schema of `input`. */
  readonly startTopic: TopicRef;
}

/** For each key that has a delayed event: resolves once the last one is on its way. */
const delayed = new WeakMap<RunsRuntime, Map<unknown, Promise<unknown>>>();

/** Returns the event with its start, once it may be stored. @throws what `start` would throw */
export function withCarriedStart(given: EventInit, start: Start, to: Destination): Maybe<EventInit> {
  const { startOn = 'start' } = to.definition;
  checkReceiver(given, to.definition);
  checkStart(start);
  const { delayMs, priority } = start;
  const event = { ...copyGiven(given), ...(priority !== undefined && { priority }) };
  return andThen(writeEvent(to.startTopic, copyGiven({ type: startOn, data: start.data })), ({ data }) => {
    // It travels in an attribute, where the topic does not look.
    refuseLosses([{ data }]);
    const attributes = carryingAttributes(startOn, { data, delayMs });
    checkStartSize(jsonOf([event.data, attributes.workflowinput]));
    return { ...event, ...attributes };
  });
}

function checkReceiver({ type }: EventInit, { startOn, runs }: Destination['definition']): void {
  if (runs?.isJob) throw new TypeError('send with start needs a workflow, because a job reads no events: use start');
  if (type === startOn || type === runs?.settings?.cancelOn)
    throw new RangeError(
      `send with start needs an event for a waitFor, and ${JSON.stringify(type)} is startOn or cancelOn`,
    );
}

function checkStart(start: Start): void {
  if (typeof start !== 'object' || start === null)
    throw new TypeError('send needs an object for start, as in { data }');
  check('the start of send', start, ['data', 'delayMs', 'priority']);
  checkStartOptions({ priority: start.priority }, false);
  refusePromise('the start of send', start.data);
}

/** Calls `store` once the event is ready, and the key's earlier ones are on their way. That is usually at once. */
export async function storeInOrder(
  { runtime, key }: { readonly runtime: RunsRuntime; readonly key: string | undefined },
  event: Maybe<EventInit>,
  store: (event: EventInit) => Promise<void>,
): Promise<void> {
  const byKey = delayed.get(runtime) ?? new Map<unknown, Promise<unknown>>();
  if (!byKey.has(key) && !(event instanceof Promise)) return await store(event);
  const settled = Promise.allSettled([event instanceof Promise ? event : copyGiven(event), byKey.get(key)]);
  const turn = settled.then(([own]) => own);
  delayed.set(runtime, byKey.set(key, turn));
  const ready = await turn;
  if (byKey.get(key) === turn) byKey.delete(key);
  if (ready.status === 'rejected') throw ready.reason;
  await store(ready.value);
}
