/** Gives the events of a request the attributes that the options ask for: headers, a key and an id. */

import type { IncomingHttpHeaders } from 'node:http';
import { checked, type EventInit, type Field, keyAt, list, type PluginLog } from 'threadkeeper/plugin';
import { headerName } from './signature.ts';

export interface AttributeRules {
  readonly headers: readonly string[];
  readonly key: string | null;
  readonly id: string | null;
}

/** Attributes with a meaning of their own, which a header must not replace. */
const RESERVED =
  /^(?:specversion|id|source|type|time|subject|data|datacontenttype|dataschema|partitionkey|notbefore|expiresat)$/;

export function headerNames(): Field<readonly string[]> {
  const fault = (name: string): string | null =>
    RESERVED.test(attributeOf(name)) ? 'a header that is not named like an attribute of CloudEvents' : null;
  return list(checked(headerName(), fault));
}

/** CloudEvents allows only a-z and 0-9. */
function attributeOf(header: string): string {
  return header.toLowerCase().replace(/[^a-z0-9]/g, '');
}

export class Attributes {
  readonly #rules: AttributeRules;
  readonly #log: PluginLog;
  readonly #warned = new Set<string>();

  constructor(rules: AttributeRules, log: PluginLog) {
    this.#rules = rules;
    this.#log = log;
  }

  addTo(events: readonly EventInit[], request: IncomingHttpHeaders): readonly EventInit[] {
    const { headers, key, id } = this.#rules;
    if (headers.length === 0 && key === null && id === null) return events;
    const present = headers.filter((name) => Object.hasOwn(request, name.toLowerCase()));
    const copied = Object.fromEntries(present.map((name) => [attributeOf(name), String(request[name.toLowerCase()])]));
    // The events of one request share its headers, but must not share an id.
    const isShared = id !== null && events.length > 1 && Object.hasOwn(copied, id);
    return events.map((received, index) => {
      const event = { ...received, ...copied };
      const partitionkey = this.#valueOf(event, 'key');
      const ownId = received.id === undefined ? this.#valueOf(event, 'id') : '';
      if (partitionkey !== '') Object.assign(event, { partitionkey });
      if (ownId !== '') Object.assign(event, { id: isShared ? `${ownId}#${index + 1}` : ownId });
      return event;
    });
  }

  /** Empty if the option is not set, or the event has no value there. */
  #valueOf(event: EventInit, option: 'key' | 'id'): string {
    const part = this.#rules[option];
    if (part === null) return '';
    const value = keyAt(event, part) ?? '';
    if (value === '' && !this.#warned.has(option)) {
      this.#warned.add(option);
      this.#log.warn(`http: an event has no ${part} to take its ${option} from; such events are published without it`);
    }
    return value;
  }
}
