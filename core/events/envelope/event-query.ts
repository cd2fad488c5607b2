/** Decides whether an event matches a search. */

import { type CloudEvent, keyOf } from './envelope.ts';
import type { ShownRecord } from './shown-record.ts';

/** `id` and `key` must equal the text. The others must contain it, in upper or lower case. */
export const QUERY_FIELDS = ['all', 'id', 'type', 'key', 'content'] as const;

export interface EventQuery {
  /** Null matches every event. */
  readonly text: string | null;
  readonly field: (typeof QUERY_FIELDS)[number];
}

interface Candidate {
  readonly event: CloudEvent;
  /** Absent for topics that are not in the event log. */
  readonly record?: ShownRecord;
}

/** Tests a string, which may be JSON, without regard to case. */
export function containsText(text: string): (json: string | undefined) => boolean {
  const wanted = text.toLowerCase();
  // In JSON, quotes, backslashes and line ends are escaped.
  const escaped = JSON.stringify(wanted).slice(1, -1);
  // The page shows JSON with spaces and line ends, and the topic stores it without.
  const compact = compacted(wanted);
  return (json = '') => {
    const found = json.toLowerCase();
    return (
      found.includes(wanted) ||
      (escaped !== wanted && found.includes(escaped)) ||
      (compact !== wanted && compacted(found).includes(compact))
    );
  };
}

function compacted(json: string): string {
  return json.replace(/\s+/g, ' ').replace(/ ?([:,[\]{}]) ?/g, '$1');
}

export function matchesQuery({ text, field }: EventQuery, { event, record }: Candidate): boolean {
  if (text === null) return true;
  const wanted = text.toLowerCase();
  const has = (value: unknown): boolean => typeof value === 'string' && value.toLowerCase().includes(wanted);
  // A key with a schema is decoded in the record only.
  const keys = [keyOf(event), record?.key];
  const inJson = containsText(text);
  const inContent = (): boolean =>
    has(event.data) ||
    inJson(JSON.stringify(event.data)) ||
    inJson(Buffer.from(event.data_base64 ?? '', 'base64').toString());
  switch (field) {
    case 'id':
      return event.id === text;
    case 'key':
      return keys.includes(text);
    case 'type':
      return has(event.type);
    case 'content':
      return inContent();
    case 'all':
      return (
        [event.id, event.type, event.subject, ...keys].some(has) ||
        inContent() ||
        // A member that was copied from the whole event, such as `"type": "paid"`.
        (wanted.includes('":') && inJson(JSON.stringify(event))) ||
        // The `ce_` headers repeat the event's attributes, so "1.0" or a year would match everything.
        (record?.headers.some(([name, value]) => !/^(ce_|content-type$)/.test(name) && has(value)) ?? false)
      );
  }
}
