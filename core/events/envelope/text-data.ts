/**
 * Lets the large data of a start stay JSON text, from the call until `run` needs it (E377).
 *
 * Such an event looks like any other: its `data` is a getter, which parses the text. A reader may change the data, so the
 * event is an ordinary one from then on. Code that does not know this file is therefore correct, and only pays for a parse. A spread
 * reads the data too. So on the path of a job, use `keepingText` to copy an event, and `withoutText` to look at its attributes.
 */

import { changeOf, hasJsonForm } from '../../kit/plain-data.ts';

/** Smaller data is cheap to copy, and a job keeps it in its record. */
export const TEXT_CHARS_MIN = 8192;
/** Well below what any topic takes. It also ends the walk through a cycle. */
const DEPTH_MAX = 32;
const SCALAR_CHARS = 8;

/** Registered, because a definition may bring its own copy of this module. */
const TEXT: unique symbol = Symbol.for('threadkeeper.text');
const INSPECT = Symbol.for('nodejs.util.inspect.custom');
const STAND_IN = Object.freeze({});

interface WithData {
  readonly data?: unknown;
}

interface Content {
  /** Undefined once the data was read or replaced. */
  text: string | undefined;
  value?: unknown;
}

interface TextEvent {
  readonly [TEXT]: Content;
}

const LAZY_DATA = {
  enumerable: true,
  configurable: true,
  get(this: TextEvent): unknown {
    const content = this[TEXT];
    if (content.text !== undefined) [content.value, content.text] = [JSON.parse(content.text), undefined];
    return content.value;
  },
  set(this: TextEvent, value: unknown): void {
    Object.assign(this[TEXT], { value, text: undefined });
  },
};

/** Without it, `console.log` would print `[Getter/Setter]` for the data. */
function inspected(this: object): object {
  return { ...this };
}

/** Only a large object or list stays text. A string needs no walks, and its content type decides how it is stored. */
export function canStayText(json: string): boolean {
  return json.length > TEXT_CHARS_MIN && (json.startsWith('{') || json.startsWith('['));
}

/** Copies the event, with this as its data. @param text  what `JSON.stringify` has written, and `canStayText` accepts */
export function withTextData<Event extends WithData>(event: Event, text: string): Event {
  // The content is not frozen with its event, so a frozen event can still be read.
  const content: Content = { text };
  const properties = { data: LAZY_DATA, [TEXT]: { value: content }, [INSPECT]: { value: inspected } };
  return Object.defineProperties({ ...withoutText(event) }, properties);
}

/** The JSON of the event's data, if that is still text. It takes an invalid event too. */
export function dataTextOf(event: unknown): string | undefined {
  const text = (event as Partial<TextEvent> | null | undefined)?.[TEXT]?.text;
  // A hook may have deleted the property.
  return text !== undefined && Object.getOwnPropertyDescriptor(event, 'data')?.get !== undefined ? text : undefined;
}

/** The event with an empty object in place of its text. Any other event stays as it is. */
export function withoutText<Event extends WithData>(event: Event): Event {
  if (dataTextOf(event) === undefined) return event;
  const copy: Record<string, unknown> = {};
  for (const name in event) copy[name] = name === 'data' ? STAND_IN : event[name];
  return copy as Event;
}

/** Calls a function that returns the event with other attributes, and that does not look into the data. */
export function keepingText<Event extends WithData, Changed extends WithData>(
  event: Event,
  change: (event: Event) => Changed,
): Changed {
  const text = dataTextOf(event);
  return text === undefined ? change(event) : withTextData(change(withoutText(event)), text);
}

/** The data for a check. If it is text, you get a copy, and the event keeps its text. */
export function peekData(event: WithData): unknown {
  const text = dataTextOf(event);
  return text === undefined ? event.data : JSON.parse(text);
}

/** Puts the text back into JSON that was written from `withoutText`. No string can hold the stand-in, because its quotes are escaped. */
export function withTextIn(json: string, text: string): string {
  return json.replace(/(?<=[{,]"data":)\{\}/, () => text);
}

/**
 * Whether the event looks like a start from a handle. If we have to parse such an event, we keep its text instead of the result.
 * A wrong guess costs one more pass over the data, and changes nothing else.
 */
export function isUsualStart({ type, source = '/api' }: { readonly type: string; readonly source?: string }): boolean {
  return type === 'start' && source === '/api';
}

/**
 * Roughly the length of the value's JSON. NaN if JSON may lose a part of it, such as a Map or a promise. Such data must stay an
 * object, so that later checks can name that part.
 */
export function jsonCharsOf(value: unknown, depth = 0): number {
  if (typeof value === 'string') return value.length + '""'.length;
  if (typeof value === 'boolean' || value === null || Number.isFinite(value)) return SCALAR_CHARS;
  if (typeof value !== 'object' || depth === DEPTH_MAX) return Number.NaN;
  // A `toJSON` or a `then` of a plain object is one of its fields, so the walk finds it.
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Object.prototype) return charsOfFields(value, depth + 1);
  if (hasJsonForm(value)) {
    const form = value.toJSON('');
    return typeof form === 'string' ? jsonCharsOf(form) : Number.NaN;
  }
  if (prototype !== Array.prototype && changeOf(value)?.isLoss) return Number.NaN;
  return Array.isArray(value) ? charsOfList(value, depth + 1) : charsOfFields(value, depth + 1);
}

function charsOfList(list: readonly unknown[], depth: number): number {
  let chars = '[]'.length;
  for (let at = 0; at < list.length && !Number.isNaN(chars); at += 1) chars += jsonCharsOf(list[at], depth) + 1;
  return chars;
}

function charsOfFields(fields: object, depth: number): number {
  let chars = '{}'.length;
  for (const name in fields) {
    const value: unknown = fields[name as keyof object];
    if (value !== undefined) chars += name.length + '"":,'.length + jsonCharsOf(value, depth);
    if (Number.isNaN(chars)) break;
  }
  return chars;
}

/** An entry's value that is JSON already. An engine that does not ask `entryTextOf` stores the same, through `toJSON`. */
export function textEntry(text: string): object {
  return { [TEXT]: { text }, toJSON: () => JSON.parse(text) };
}

export function entryTextOf(value: unknown): string | undefined {
  const entry = value as (Partial<TextEvent> & { readonly toJSON?: unknown }) | null | undefined;
  // A handler may store a whole event as an entry, and its text is only that of its data.
  return entry?.toJSON === undefined ? undefined : entry[TEXT]?.text;
}
