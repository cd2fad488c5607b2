/**
 * Events in HTTP messages, by the CloudEvents HTTP protocol binding: structured (the event is the body), binary (attributes
 * are headers, the body is the data) and batched; also plain JSON, NDJSON, forms and text, which become data.
 *
 * Reads headers and body into events (whole ones, or `EventInit`s to complete), or throws an `HttpEventError` with the status
 * for the sender. Writes an event as headers and body.
 * Source: CloudEvents specification 1.0.2, "HTTP Protocol Binding"; RFC 3986 for the encoding of header values; W3C Trace Context.
 */

import { messageOf } from '../../kit/errors.ts';
import { parseJsonInput } from '../../kit/json-text.ts';
import { decodeText, isEncoding, utf8In } from '../../kit/saved-text.ts';
import { type CloudEvent, EventFormatError, isRecord, parseEvent, withoutNulls } from './envelope.ts';
import { traceOf } from './trace-context.ts';

/** Header names are lowercase, as node:http provides them. */
export type HttpHeaders = Readonly<Record<string, string | readonly string[] | undefined>>;

/** The headers and the body that carry an event over HTTP. */
export interface HttpMessage {
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer;
}

interface PlainEvent {
  readonly type: string;
  readonly data: unknown;
}

/** The HTTP message does not contain valid events. */
export class HttpEventError extends Error {
  /** 400 if the message is malformed, 415 if its content type is not supported. */
  readonly status: 400 | 415;

  constructor(status: 400 | 415, message: string) {
    super(message);
    this.name = 'HttpEventError';
    this.status = status;
  }
}

/** How to convert values that are not CloudEvents. */
export interface PlainEvents {
  /** The type of the resulting events. */
  readonly type: string;
}

const STRUCTURED = 'application/cloudevents+json';
const BATCHED = 'application/cloudevents-batch+json';
const NDJSON = new Set(['application/x-ndjson', 'application/ndjson', 'application/jsonl', 'application/jsonlines']);
const FORM = 'application/x-www-form-urlencoded';
const PREFIX = 'ce-';
const CHARSET = /;\s*charset\s*=\s*(?:"([^"]*)"|([^;\s]*))/i;

/**
 * Parses the events in an HTTP message, in order. Events without a trace context inherit the one in the headers.
 * @returns validated CloudEvents, or `{ type, data }` for each element or line of any other content
 * @throws HttpEventError, which names the element or line if there are several
 */
export function readHttpEvents(
  headers: HttpHeaders,
  body: Uint8Array,
  plain: PlainEvents,
): readonly (CloudEvent | { readonly type: string; readonly data: unknown })[] {
  const events = readBody(headers, body, plain);
  const trace = traceOf(headers);
  return trace === null ? events : events.map((event) => ('traceparent' in event ? event : { ...event, ...trace }));
}

function readBody(headers: HttpHeaders, body: Uint8Array, plain: PlainEvents): readonly (CloudEvent | PlainEvent)[] {
  const contentType = one(headers['content-type']) ?? '';
  const mediaType = mediaTypeOf(contentType);
  // The content type decides: a structured message may repeat attributes as headers.
  if (mediaType === STRUCTURED) return [readStructured(parseJson(contentType, body), 'the body')];
  if (mediaType === BATCHED) {
    return listOf(parseJson(contentType, body)).map((value, index) => readStructured(value, `event ${index + 1}`));
  }
  if (headers['ce-specversion'] !== undefined) return [readBinary(headers, contentType, body)];
  if (NDJSON.has(mediaType)) return readLines(textOf(contentType, body), plain);
  const value = plainValue(contentType, body);
  return (Array.isArray(value) ? value : [value]).map((data) => ({ type: plain.type, data }));
}

function plainValue(contentType: string, body: Uint8Array): unknown {
  const mediaType = mediaTypeOf(contentType);
  if (isJson(mediaType)) return parseJson(contentType, body);
  if (mediaType === 'text/plain' || mediaType === FORM) {
    const text = textOf(contentType, body);
    // Amazon SNS sends JSON as text, and `curl -d` as a form.
    return jsonIn(text) ?? (mediaType === FORM ? readForm(text, contentType) : text);
  }
  throw new HttpEventError(
    415,
    `content type ${JSON.stringify(contentType)} is not supported: send ${STRUCTURED}, ${BATCHED}, application/json, application/x-ndjson, ${FORM}, text/plain, or the ce- headers`,
  );
}

/** An object or a list; undefined for other text, such as `[INFO] started`. @throws HttpEventError for a broken object */
function jsonIn(text: string): unknown {
  if (/^\s*(?:\[\s*)?\{\s*["}]/.test(text)) return parseText(text, 'the body');
  try {
    return /^\s*\[/.test(text) ? parseJsonInput(text) : undefined;
  } catch {
    return undefined;
  }
}

/** Names to strings; a repeated name has a list. GitHub and Slack wrap JSON in the single field `payload`. */
function readForm(text: string, contentType: string): unknown {
  const decode = (part: string): string =>
    part.replaceAll('+', ' ').replace(/(?:%[0-9a-f]{2})+/gi, (bytes) => percentDecoded(bytes, contentType));
  const values = new Map<string, string[]>();
  for (const pair of text.replace(/\r?\n$/, '').split('&')) {
    if (pair === '') continue;
    const [written = '', ...value] = pair.split('=');
    const name = decode(written);
    const known = values.getOrInsert(name, []);
    known.push(decode(value.join('=')));
  }
  const form = Object.fromEntries([...values].map(([name, all]) => [name, all.length === 1 ? all[0] : all]));
  return (values.size === 1 && typeof form.payload === 'string' ? jsonIn(form.payload) : undefined) ?? form;
}

function percentDecoded(encoded: string, contentType: string): string {
  const bytes = Buffer.from(encoded.replaceAll('%', ''), 'hex');
  const text = charsetOf(contentType) === undefined ? utf8In(bytes) : textOf(contentType, bytes);
  if (text === null) throw new HttpEventError(400, 'the form is not in UTF-8: name its charset in the content type');
  return text;
}

/** The event's trace as the headers that tracing libraries read. */
function traceHeaders(event: CloudEvent): Record<string, string> {
  return Object.fromEntries(Object.entries(traceOf(event) ?? {}).filter(([, value]) => /^[ -~]*$/.test(value)));
}

/** Encodes the event as an HTTP message in structured mode. */
export function writeStructured(event: CloudEvent): HttpMessage {
  const headers = { 'content-type': `${STRUCTURED}; charset=utf-8`, ...traceHeaders(event) };
  return { headers, body: Buffer.from(JSON.stringify(event)) };
}

/**
 * Encodes the event as an HTTP message in binary mode. The body is just the data, so the receiver does not need to know
 * CloudEvents.
 */
export function writeBinary(event: CloudEvent): HttpMessage {
  const { data, data_base64: base64, datacontenttype, ...attributes } = event;
  const headers = traceHeaders(event);
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== undefined) headers[PREFIX + name] = encodeValue(String(value));
  }
  if (base64 !== undefined) {
    return { headers: withType(headers, datacontenttype), body: Buffer.from(base64, 'base64') };
  }
  if (data === undefined) return { headers: withType(headers, datacontenttype), body: Buffer.alloc(0) };
  if (typeof data === 'string' && datacontenttype !== undefined && !isJson(mediaTypeOf(datacontenttype))) {
    return { headers: withType(headers, inUtf8(datacontenttype)), body: Buffer.from(data) };
  }
  const contentType = inUtf8(datacontenttype ?? 'application/json');
  return { headers: withType(headers, contentType), body: Buffer.from(JSON.stringify(data)) };
}

/** Data that arrived in another charset was decoded, and is sent as UTF-8. */
function inUtf8(contentType: string): string {
  return charsetOf(contentType) === undefined ? contentType : contentType.replace(CHARSET, '; charset=utf-8');
}

function withType(headers: Record<string, string>, contentType: string | undefined): Readonly<Record<string, string>> {
  return contentType === undefined ? headers : { ...headers, 'content-type': contentType };
}

function readStructured(value: unknown, place: string): CloudEvent {
  return checked(isRecord(value) ? withoutNulls(value) : value, place);
}

function readBinary(headers: HttpHeaders, contentType: string, body: Uint8Array): CloudEvent {
  const event: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(headers)) {
    const text = one(value);
    if (name.startsWith(PREFIX) && text !== null) event[name.slice(PREFIX.length)] = decodeValue(text, name);
  }
  if (contentType !== '') event.datacontenttype = contentType;
  if (body.length > 0) Object.assign(event, dataOf(contentType, body));
  return checked(event, 'the headers');
}

function dataOf(contentType: string, body: Uint8Array): { readonly data: unknown } | { readonly data_base64: string } {
  const mediaType = mediaTypeOf(contentType);
  if (isJson(mediaType)) return { data: parseJson(contentType, body) };
  // Text in another charset than UTF-8 is kept as bytes, unchanged.
  const isText = mediaType.startsWith('text/') && charsetOf(contentType) === undefined;
  const text = isText ? utf8In(asBuffer(body)) : null;
  return text === null ? { data_base64: asBuffer(body).toString('base64') } : { data: text };
}

function readLines(text: string, { type }: PlainEvents): readonly PlainEvent[] {
  return text
    .split(/\r\n?|\n/)
    .flatMap((line, index) => (line.trim() === '' ? [] : [{ type, data: parseText(line, `line ${index + 1}`) }]));
}

function checked(value: unknown, place: string): CloudEvent {
  try {
    return parseEvent(value);
  } catch (error) {
    if (error instanceof EventFormatError) throw new HttpEventError(400, `${place}: ${error.message}`);
    throw error;
  }
}

function listOf(value: unknown): readonly unknown[] {
  if (Array.isArray(value)) return value;
  throw new HttpEventError(400, 'the body: expected a list of events');
}

function parseJson(contentType: string, body: Uint8Array): unknown {
  return parseText(textOf(contentType, body), 'the body');
}

function textOf(contentType: string, body: Uint8Array): string {
  const charset = charsetOf(contentType);
  if (charset !== undefined && !isEncoding(charset)) {
    throw new HttpEventError(415, `charset ${JSON.stringify(charset)} is not supported: send UTF-8`);
  }
  try {
    return decodeText(body, charset);
  } catch (error) {
    throw new HttpEventError(400, `the body: ${messageOf(error)}`);
  }
}

/** Undefined for UTF-8, whether named or not. */
function charsetOf(contentType: string): string | undefined {
  const [, quoted, bare] = CHARSET.exec(contentType) ?? [];
  const charset = quoted ?? bare ?? '';
  return /^(utf-?8)?$/i.test(charset) ? undefined : charset;
}

function parseText(text: string, place: string): unknown {
  try {
    return parseJsonInput(text);
  } catch (error) {
    throw new HttpEventError(400, `${place}: invalid JSON: ${messageOf(error)}`);
  }
}

function mediaTypeOf(contentType: string): string {
  return (contentType.split(';', 1)[0] ?? '').trim().toLowerCase();
}

function isJson(mediaType: string): boolean {
  return mediaType === 'application/json' || mediaType === 'text/json' || mediaType.endsWith('+json');
}

function one(value: string | readonly string[] | undefined): string | null {
  if (value === undefined) return null;
  return typeof value === 'string' ? value : value.join(', ');
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Encodes spaces, double quotes, percent signs and everything except printable ASCII, as UTF-8 in percent form. */
function encodeValue(text: string): string {
  return text.replace(/[^\x21\x23\x24\x26-\x7e]/gu, (char) => {
    const bytes = Buffer.from(char, 'utf8');
    return Array.from(bytes, (byte) => `%${byte.toString(16).toUpperCase().padStart(2, '0')}`).join('');
  });
}

/** Removes quotes and their backslashes, then the percent encoding, once each. */
function decodeValue(value: string, header: string): string {
  const quoted = /^\s*"((?:[^"\\]|\\.)*)"\s*$/s.exec(value)?.[1];
  const text = quoted === undefined ? value : quoted.replace(/\\(.)/gs, '$1');
  try {
    return decodeURIComponent(typedIn(text));
  } catch {
    throw new HttpEventError(400, `header ${header}: its percent encoding is not valid UTF-8`);
  }
}

/** Node.js decodes headers as Latin-1, but people type them in UTF-8. */
function typedIn(text: string): string {
  if (/^[ -~]*$/.test(text)) return text;
  const bytes = Buffer.from(text, 'latin1');
  return bytes.toString('latin1') === text ? (utf8In(bytes) ?? text) : text;
}
