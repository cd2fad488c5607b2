/**
 * Typed topics: one definition gives the compiler the type of a topic's data, and checks that data at run time.
 *
 * A topic stores the schema's input, as JSON. Each reader validates it again and gets the schema's output, so a transform runs once
 * for each reader and never on its own result.
 */

import { type CloudEvent, EventFormatError, type EventInit, isRecord } from '../events/envelope/envelope.ts';
import { jsonChangeIn } from '../events/envelope/json-change.ts';
import { markPublished } from '../events/envelope/shared-ids.ts';
import { peekData } from '../events/envelope/text-data.ts';
import { checkOptionNames } from '../kit/option-names.ts';
import { propertiesOf } from '../kit/properties.ts';
import type { StandardIssue, StandardSchema } from '../kit/standard-schema.ts';

/** A topic's name and schemas, as `defineTopic` returns them. */
export interface TopicDefinition<Input = unknown, Output = Input, ReplyInput = unknown, Reply = ReplyInput> {
  readonly name: string;
  /** The schema of an event's `data`. */
  readonly schema: StandardSchema<Input, Output>;
  /** The schema of the handler's reply to a request. */
  readonly reply?: StandardSchema<ReplyInput, Reply> | undefined;
}

/** A topic's name or its definition. */
export type TopicRef = string | TopicDefinition;

/** Inputs are never modified, so constants and read-only arrays are accepted too. */
export type Frozen<Value> = Value extends string | number | boolean | { toJSON(): unknown }
  ? Value
  : Value extends object
    ? { readonly [Key in keyof Value]: Frozen<Value[Key]> }
    : Value;

/** If a schema declares no input type, its output type is used. */
export type Accepted<Input, Output> = Frozen<unknown extends Input ? Output : Input>;

/** An event whose `data` has a type. */
export type TypedEvent<Data> = unknown extends Data ? CloudEvent : CloudEvent & { readonly data: Data };

/** The `data` that readers of a topic get. */
export type DataOf<Topic> = Topic extends TopicDefinition<unknown, infer Output> ? Output : unknown;

/** An event that readers of a topic get. */
export type EventOf<Topic> = TypedEvent<DataOf<Topic>>;

/** An event that you can publish to a topic. */
export type EventInitOf<Topic> =
  Topic extends TopicDefinition<infer Input, infer Output>
    ? undefined extends Accepted<Input, Output>
      ? EventInit & { readonly data?: Accepted<Input, Output> }
      : EventInit & { readonly data: Accepted<Input, Output> }
    : EventInit;

/** What a request to a topic resolves with. */
export type ReplyOf<Topic> = Topic extends TopicDefinition<unknown, unknown, unknown, infer Reply> ? Reply : unknown;

/** What the handler of a topic may reply. */
export type ReplyInitOf<Topic> =
  Topic extends TopicDefinition<unknown, unknown, infer Input, infer Reply> ? Accepted<Input, Reply> : unknown;

/** The data does not match its topic's schema. */
export class EventDataError extends EventFormatError {
  readonly topic: string;

  constructor(topic: string, faults: readonly string[]) {
    super(faults);
    this.name = 'EventDataError';
    this.message = `does not match the definition of topic ${topic}: ${faults.join('; ')}`;
    this.topic = topic;
  }
}

/**
 * Defines a typed topic from a name and a Standard Schema (Zod, Valibot, ArkType and others) for its events' `data`. It
 * does not create the topic: the configuration does that.
 *
 *     export const orders = defineTopic('orders', Order, { reply: Receipt });
 *
 * You send the schema's input, which is stored, and receive its output. So a field that the schema strips is still
 * stored. Invalid data makes `publish` and `request` reject, fails a handler's attempt that emits it, and is a gap in
 * `events`.
 */
export function defineTopic<Input, Output, ReplyInput = unknown, Reply = unknown>(
  name: string,
  schema: StandardSchema<Input, Output>,
  options: { readonly reply?: StandardSchema<ReplyInput, Reply> } = {},
): TopicDefinition<Input, Output, ReplyInput, Reply> {
  checkOptionNames('defineTopic', options, ['reply']);
  const { reply } = options;
  if (typeof name !== 'string' || name === '') throw new TypeError('defineTopic: expected the name of a topic');
  if (!isSchema(schema) || (reply !== undefined && !isSchema(reply)))
    throw new TypeError(`topic ${name}: expected a Standard Schema, such as one of Zod, Valibot or ArkType`);
  return Object.freeze({ name, schema, reply });
}

export function isTopicDefinition(value: unknown): value is TopicDefinition {
  return isRecord(value) && typeof value.name === 'string' && isSchema(value.schema);
}

/** ArkType's schemas are functions. */
export function isSchema(value: unknown): boolean {
  return typeof propertiesOf(propertiesOf(value)['~standard']).validate === 'function';
}

/** @throws TypeError if it is neither a name nor a definition */
export function topicName(topic: string | { readonly name: string }): string {
  const name: unknown = typeof topic === 'string' ? topic : propertiesOf(topic).name;
  if (typeof name === 'string') return name;
  throw new TypeError(`expected a topic's name or definition, found ${String(topic)}`);
}

/** Most schemas validate synchronously, and then no promise is created. */
export type Maybe<Value> = Value | Promise<Value>;

export function andThen<Value, Next>(
  value: Value | PromiseLike<Value>,
  next: (value: Value) => Maybe<Next>,
): Maybe<Next> {
  return isThenable(value) ? Promise.resolve(value).then(next) : next(value);
}

/** Query builders of database clients are thenables, not promises. */
function isThenable<Value>(value: Value | PromiseLike<Value>): value is PromiseLike<Value> {
  return typeof value === 'object' && value !== null && 'then' in value && typeof value.then === 'function';
}

/** Maps items one after another, so that a failure leaves no promise unobserved. */
export function mapInOrder<Item, Next>(items: readonly Item[], map: (item: Item) => Maybe<Next>): Maybe<Next[]> {
  const results: Next[] = [];
  const rest = items.values();
  for (const item of rest) {
    const result = map(item);
    if (isThenable(result)) return finish(result);
    results.push(result);
  }
  return results;

  async function finish(pending: PromiseLike<Next>): Promise<Next[]> {
    results.push(await pending);
    for (const item of rest) results.push(await map(item));
    return results;
  }
}

/** Returns the event with the schema's output as its data, or the validation error. */
export function readEvent({ name, schema }: TopicDefinition, event: CloudEvent): Maybe<CloudEvent | EventDataError> {
  return andThen(schema['~standard'].validate(event.data), (checked) => {
    if (checked.issues !== undefined) return new EventDataError(name, faultsOf('data', checked.issues));
    return checked.value === event.data ? event : { ...event, data: checked.value };
  });
}

/** The event as the topic stores it. @throws EventDataError */
export function writeEvent<Event extends { readonly data?: unknown }>(topic: TopicRef, event: Event): Maybe<Event> {
  // Non-objects are rejected later, as on every topic.
  if (!isTopicDefinition(topic) || !isRecord(event)) return event;
  const given = peekData(event);
  return andThen(writeValue(topic.name, topic.schema, 'data', given), (data) =>
    data === given ? event : { ...event, data },
  );
}

/** One event or several, as the topic stores them. @throws EventDataError */
export function writeEvents(topic: TopicRef, given: EventInit | readonly EventInit[]): Maybe<readonly EventInit[]> {
  const events: readonly EventInit[] = Array.isArray(given) ? given : [given];
  const marked = markPublished(topicName(topic), events);
  return typeof topic === 'string' ? marked : mapInOrder(marked, (event) => writeEvent(topic, event));
}

/** A handler's reply as it is stored. @throws EventDataError */
export function writeReply({ name, reply: schema }: TopicDefinition, reply: unknown): Maybe<unknown> {
  return schema === undefined ? reply : writeValue(name, schema, 'reply', reply);
}

/** The output of the topic's reply schema. @throws EventDataError */
export async function readReply<Topic extends TopicRef>(topic: Topic, reply: unknown): Promise<ReplyOf<Topic>> {
  const schema = isTopicDefinition(topic) ? topic.reply : undefined;
  const checked = schema === undefined ? { value: reply } : await schema['~standard'].validate(reply);
  if (checked.issues !== undefined) throw new EventDataError(topicName(topic), faultsOf('reply', checked.issues));
  // The value is the output of this definition's schema, so the cast is safe.
  return checked.value as ReplyOf<Topic>;
}

/** Validates what readers will get, which is the value after a trip through JSON. */
function writeValue(topic: string, schema: StandardSchema, root: string, value: unknown): Maybe<unknown> {
  const change = jsonChangeIn(value, root);
  if (change?.isLoss === true) throw new EventDataError(topic, [change.text]);
  const stored: unknown = change === null ? value : JSON.parse(JSON.stringify(value));
  return andThen(schema['~standard'].validate(stored), ({ issues }) => {
    if (issues === undefined) return stored;
    throw new EventDataError(topic, [...faultsOf(root, issues), ...(change === null ? [] : [change.text])]);
  });
}

const ISSUES_MAX = 10;

export function faultsOf(root: string, issues: readonly StandardIssue[]): readonly string[] {
  return Array.from(issues.slice(0, ISSUES_MAX), ({ path = [], message }) => {
    const names = Array.from(path, (part) => String(typeof part === 'object' ? part.key : part));
    return `${[root, ...names].join('.')}: ${message}`;
  });
}
