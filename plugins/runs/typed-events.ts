/** A workflow's `events`: one schema for each type of event. They type and check both `send` and `waitFor`. */

import { defineTopic, type StandardSchema, type TopicRef } from '../../core/hooks/index.ts';

/** A workflow's `events`: the schema of the data for each type of event. */
export type EventSchemas = Readonly<Record<string, StandardSchema>>;

/** Without `events`, the compiler infers `EventSchemas` itself, which allows any type. */
export type IfDeclared<Events, Then, Else> = string extends keyof Events ? Else : Then;

/** What `waitFor` gets. */
export type ReceivedData<Schema> = Schema extends StandardSchema<unknown, infer Output> ? Output : never;

/** What `send` takes. If a schema declares no input type, its output type stands in. */
export type SentData<Schema> =
  Schema extends StandardSchema<infer Input, infer Output> ? (unknown extends Input ? Output : Input) : never;

export function faultInEvents(events: EventSchemas | undefined): string | null {
  if (events === undefined) return null;
  const isObject = typeof events === 'object' && events !== null && !Array.isArray(events);
  if (!isObject || '~standard' in events || Object.keys(events).length === 0)
    return 'needs an object for events, with a schema for each type of event';
  const type = Object.keys(events).find((one) => events[one]?.['~standard'] === undefined);
  return type === undefined ? null : `needs a Standard Schema for events.${type}, such as Zod's`;
}

/** A type may come from outside, so `constructor` must not find anything. */
export function schemaOfEvent(events: EventSchemas | undefined, type: string): StandardSchema | undefined {
  return events !== undefined && Object.hasOwn(events, type) ? events[type] : undefined;
}

/**
 * Returns the topic with the schema of this type, so that a publish rejects invalid data in the caller's process.
 * @throws RangeError if the workflow has `events`, and they lack this type
 */
export function topicForEvent(topic: string, events: EventSchemas | undefined, type: string): TopicRef {
  if (events === undefined) return topic;
  const schema = schemaOfEvent(events, type);
  if (schema !== undefined) return defineTopic(topic, schema);
  const known = Object.keys(events).join(', ');
  throw new RangeError(`send needs a type from the workflow's events (${known}), found ${JSON.stringify(type)}`);
}
