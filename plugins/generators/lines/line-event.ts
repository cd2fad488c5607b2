/**
 * Turns a line into an event.
 *
 * A line that cannot be read this way becomes a dead letter with the line in it, and later lines are read as usual.
 */

import {
  type EventInit,
  keyAt,
  messageOf,
  number,
  oneOf,
  optional,
  type PluginLog,
  parseJson,
  text,
  textEncoding,
  UndecodedEvent,
  type ValuesOf,
  withoutNulls,
} from 'threadkeeper/plugin';
import type { Line, UndecodedLine } from './line-splitter.ts';

export const LINE_FIELDS = {
  /** How to read a line: as data (`text` or `json`), or as a complete event in JSON (`cloudevents`). */
  format: oneOf(['text', 'json', 'cloudevents'], 'text'),
  /** Event type; ignored for `cloudevents`. */
  type: text('line'),
  /** Part of the event to use as its key, such as `data.user`. */
  key: optional(text()),
  /** The encoding of text without a byte order mark, such as `windows-1252` or `utf-16le`. Default UTF-8. */
  encoding: optional(textEncoding()),
  /** Maximum line length. A longer line becomes a dead letter, with its position and its first 1,024 bytes. */
  lineBytesMax: number({ min: 1, max: 64 * 1024 * 1024, whole: true, otherwise: 1024 * 1024 }),
};

export type LineOptions = ValuesOf<typeof LINE_FIELDS>;

/** @param source  where the lines come from, for messages */
export type ReadLines = (lines: readonly Line[], source: string) => (EventInit | UndecodedEvent)[];

export function lineReader(options: LineOptions, log: PluginLog): ReadLines {
  const { key } = options;
  let hasWarned = false;
  const withKey = (event: EventInit | UndecodedEvent, source: string): EventInit | UndecodedEvent => {
    if (key === null || event instanceof UndecodedEvent) return event;
    const partitionkey = keyAt(event, key);
    if (partitionkey !== null) return { ...event, partitionkey };
    if (!hasWarned)
      log.warn(`${source}: a line has no ${key} to take its key from; such lines are published without it`);
    hasWarned = true;
    return event;
  };
  return (lines, source) =>
    lines.flatMap((line) => {
      const event = 'text' in line ? lineEvent(line.text, options) : undecoded(line, options, source);
      return event === null ? [] : withKey(event, source);
    });
}

/** The dead letter holds the original bytes, in CloudEvents' form. */
function undecoded(line: UndecodedLine, options: LineOptions, source: string): UndecodedEvent {
  const reason = `${source}, the line at byte ${line.start}: ${faultOf(line, options)}`;
  return new UndecodedEvent({ data_base64: line.bytes.toString('base64') }, reason);
}

function faultOf({ bytes, excessiveBytes }: UndecodedLine, { encoding, lineBytesMax }: LineOptions): string {
  if (excessiveBytes !== undefined)
    return `it has ${excessiveBytes} bytes, and only its beginning is kept: raise lineBytesMax from ${lineBytesMax}`;
  if (encoding !== null) return `expected text in ${encoding}, found another encoding: correct the option encoding`;
  const found = bytes.includes(0) ? 'zeros, as in UTF-16 without a byte order mark' : 'another encoding';
  return `expected text in UTF-8, found ${found}: set encoding`;
}

/** Null for an empty line. */
function lineEvent(line: string, { format, type }: LineOptions): EventInit | UndecodedEvent | null {
  if (line.trim() === '') return null;
  if (format === 'text') return { type, data: line };
  let value: unknown;
  try {
    value = parseJson(line);
  } catch (error) {
    return new UndecodedEvent(line, `the line is not JSON: ${messageOf(error)}`);
  }
  const event = format === 'json' ? { type, data: value } : isEvent(value) ? withoutNulls(value) : null;
  return event ?? new UndecodedEvent(line, 'the line is JSON, but not a CloudEvent: it has no type');
}

function isEvent(value: unknown): value is EventInit {
  return typeof value === 'object' && value !== null && 'type' in value && typeof value.type === 'string';
}
