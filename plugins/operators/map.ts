/**
 * The `map` operator: changes the shape of events.
 *
 *     { "use": "map", "options": { "type": "quake", "data": { "mag": "data.properties.mag", "unit": { "value": "Mw" } } } }
 */

import {
  type CloudEvent,
  defineOperator,
  type Field,
  fields,
  keyAt,
  optional,
  parseTime,
  partOf,
  record,
  text,
} from 'threadkeeper/plugin';

type Origin = { readonly part: string } | { readonly value: unknown };

const origin: Field<Origin> = {
  expected: 'a part of the event, or { "value": … }',
  read(value, path, issues) {
    if (typeof value === 'string' && value !== '') return { part: value };
    if (typeof value === 'object' && value !== null && 'value' in value) return { value: value.value };
    issues.push({ message: `expected ${origin.expected}, found ${JSON.stringify(value)}`, path });
    return undefined;
  },
};

const options = fields({
  /** New type. */
  type: optional(text()),
  /** Part of the event to use as the subject. */
  subject: optional(text()),
  /** Part of the event to use as the key. */
  key: optional(text()),
  /** Part of the event to use as its time, such as `data.start`: a date or a Unix time. An event fails if it has neither there. */
  time: optional(text()),
  /** The new data. Each field names the part to copy, or is `{ "value": … }` for a constant. Absent parts are left out. */
  data: optional(record(origin)),
});

export default defineOperator({
  name: 'map',
  options,
  stateless: true,
  create: ({ type, subject, key, time, data }) => ({
    onlyReads: true,
    apply: (event) => [
      {
        topic: null,
        event: {
          ...(data === null ? event : withoutBytes(event)),
          ...(type === null ? {} : { type }),
          ...textAt(event, subject, 'subject'),
          ...textAt(event, key, 'partitionkey'),
          ...(time === null ? {} : { time: timeAt(event, time) }),
          ...(data === null ? {} : { data: shaped(event, data) }),
        },
      },
    ],
  }),
});

function textAt(event: CloudEvent, part: string | null, attribute: string): Readonly<Record<string, string>> {
  const value = part === null ? null : keyAt(event, part);
  return value === null ? {} : { [attribute]: value };
}

/** Keeping the old time instead would put the event into a wrong window, and nobody would notice. */
function timeAt(event: CloudEvent, part: string): string {
  const given = partOf(event, part);
  // A Date or a Temporal value counts as the string that a durable topic has for it.
  const value: unknown = typeof given === 'object' ? JSON.parse(JSON.stringify(given)) : given;
  if (typeof value === 'string' || typeof value === 'number') return new Date(parseTime(String(value))).toISOString();
  throw new TypeError(`event ${event.id}: ${part} is ${JSON.stringify(value) ?? 'absent'}, not a time`);
}

/** An event cannot have both bytes and data. */
function withoutBytes(event: CloudEvent): CloudEvent {
  if (event.data_base64 === undefined) return event;
  const { data_base64: _bytes, datacontenttype: _type, ...rest } = event;
  return rest;
}

function shaped(event: CloudEvent, data: Readonly<Record<string, Origin>>): Readonly<Record<string, unknown>> {
  const entries = Object.entries(data).map(([name, from]) => [
    name,
    'part' in from ? partOf(event, from.part) : from.value,
  ]);
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
}
