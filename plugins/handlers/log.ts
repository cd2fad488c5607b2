/**
 * The `log` handler: writes a line for each event.
 *
 *     { "use": "log", "options": { "text": "{time}  M {data.mag}  {data.place}", "field": "data.mag", "atLeast": 5 } }
 *
 * Line feeds and other control characters in an event are written as escapes such as `\u000a`. Tabs stay.
 */

import { type CloudEvent, defineHandler, fields, number, optional, partOf, text } from 'threadkeeper/plugin';

const options = fields({
  /** Template, with parts of the event in braces. By default, the event is written as JSON. */
  text: optional(text()),
  /** Write only events where this part of the event is a number. */
  field: optional(text()),
  /** With `field`: write only events where that number is at least this large. */
  atLeast: number({ otherwise: 0 }),
});

export default defineHandler({
  name: 'log',
  options,
  create: ({ text: template, field, atLeast }, { log }) => ({
    handle(event) {
      if (field !== null) {
        const value = partOf(event, field);
        if (typeof value !== 'number' || value < atLeast) return undefined;
      }
      log.info(template === null ? escaped(JSON.stringify(event)) : fill(template, event));
      return undefined;
    },
  }),
});

function fill(template: string, event: CloudEvent): string {
  return template.replace(/\{([^{}]+)\}/g, (_, path: string) => {
    const value = partOf(event, path);
    return escaped(typeof value === 'object' ? JSON.stringify(value) : String(value ?? ''));
  });
}

/** An event must neither forge a line nor control a terminal. JSON keeps its meaning. */
function escaped(text: string): string {
  return text.replace(/[^\P{Cc}\t]/gu, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
