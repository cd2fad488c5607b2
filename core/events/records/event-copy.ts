/**
 * Events as they read back from the log, without writing and reading them: for readers in the process that wrote them.
 *
 * JSON and the Kafka binding change some values: a date becomes a text, an undefined field disappears, half of a surrogate pair is
 * replaced. An event with such a value is not copied here; its bytes tell what it has become.
 */

import { RECORD } from '../envelope/carried-record.ts';
import type { CloudEvent } from '../envelope/envelope.ts';
import { dataTextOf, withoutText, withTextData } from '../envelope/text-data.ts';

/** Null when one of them would read back as something else. What is copied shares nothing that can be changed. */
export function copyEvents(events: readonly CloudEvent[]): readonly CloudEvent[] | null {
  const copies: CloudEvent[] = [];
  for (const event of events) {
    const copy = copyEvent(event);
    if (copy === null) return null;
    copies.push(copy);
  }
  return copies;
}

function copyEvent(event: CloudEvent): CloudEvent | null {
  if (event.datacontenttype !== undefined || event.data_base64 !== undefined || RECORD in event) return null;
  const text = dataTextOf(event);
  if (text !== undefined) return copyEvent(withoutText(event)) && withTextData(event, text);
  const { data } = event;
  for (const name in event) {
    const value = event[name];
    if (typeof value === 'string' ? value.isWellFormed() : typeof value === 'boolean' || isPlainNumber(value)) continue;
    if (name !== 'data') return null;
  }
  if (typeof data !== 'object' || data === null) return isJson(data) || !('data' in event) ? { ...event } : null;
  const copy = copyJson(data);
  return copy === null ? null : { ...event, data: copy };
}

/** Null for what JSON would change. The log refuses data of more than a few levels before it comes here. */
export function copyJson(value: object): object | null {
  const isList = Array.isArray(value);
  if (Object.getPrototypeOf(value) !== (isList ? Array.prototype : Object.prototype)) return null;
  const copy: Record<string, unknown> | unknown[] = isList ? [...value] : { ...value };
  const fields = copy as Record<string, unknown>;
  for (const name in fields) {
    const inner = fields[name];
    if (typeof inner === 'object' && inner !== null) {
      const innerCopy = copyJson(inner);
      if (innerCopy === null) return null;
      fields[name] = innerCopy;
    } else if (!isJson(inner)) return null;
  }
  return copy;
}

function isJson(value: unknown): boolean {
  return typeof value === 'string' || typeof value === 'boolean' || value === null || isPlainNumber(value);
}

/** JSON has neither NaN nor infinity, and -0 becomes 0. */
function isPlainNumber(value: unknown): boolean {
  return typeof value === 'number' && Number.isFinite(value) && !Object.is(value, -0);
}
