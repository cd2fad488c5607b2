/**
 * What a topic's schema does to the events that are published, and to those that are read. Kafka clients bypass
 * `publish`, so both directions are checked.
 *
 * With `schema` alone, data is stored as JSON. With a registry, it is stored in the registry's wire format, and decoded
 * for readers. Events wait for an unavailable registry instead of failing.
 */

import { carriedBy, RECORD } from '../../../../core/events/envelope/carried-record.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { isForwarded, isTombstone } from '../../../../core/events/envelope/forwarded-record.ts';
import { recordToWrite, withDecodedData } from '../../../../core/events/envelope/passed-record.ts';
import { readFrame, writeFrame } from '../../../../core/events/registry/wire-format.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { decode, looksLikeFormat4, marked } from '../../../events/registry/formats/old-records.ts';
import type { ParsedSchema } from '../../../events/registry/formats/parsed-schema.ts';
import { isFinal, type SchemaCache } from '../../../events/registry/schema-cache.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { retry } from '../../../kit/retry.ts';
import type { Validator } from './validator.ts';

/** An event, or why the schema rejects it. */
export type Checked = CloudEvent | string;

export interface TopicSchema {
  /** Whether data is stored in the registry's wire format. */
  readonly encodes: boolean;
  /** The event as the topic stores it. */
  write(event: CloudEvent): Checked | Promise<Checked>;
  /**
   * The event as handlers get it.
   * @param timeMs  the record's timestamp, or undefined if the topic stores no records
   */
  read(event: CloudEvent, timeMs: number | undefined): Checked | Promise<Checked>;
  /** The registry that has the schemas of its records. */
  readonly registry: RegisteredSchema;
}

interface RegisteredOptions {
  readonly topic: string;
  readonly schemas: SchemaCache;
  readonly subject: string;
  /** Whether records may have schemas of other subjects. */
  readonly anySubject: boolean;
  /** The id of the schema to encode with, or null for the subject's latest version. */
  readonly id: number | null;
  readonly message: string | null;
  readonly seams: Seams;
  /** Cancels waiting for the registry. */
  readonly signal: AbortSignal;
}

/** Data that does not match, as opposed to a registry that does not answer. */
class Mismatch extends Error {}

export class RegisteredSchema implements TopicSchema {
  readonly encodes = true;
  readonly registry = this;
  readonly schemas: SchemaCache;
  /** Why events are waiting for the registry, or null if they are not. */
  problem: string | null = null;
  readonly #options: RegisteredOptions;
  #waits = true;

  constructor(options: RegisteredOptions) {
    this.#options = options;
    this.schemas = options.schemas;
  }

  /** Makes calls reject instead of waiting while the registry is unavailable. */
  stopWaiting(): void {
    this.#waits = false;
  }

  /** A forwarded record keeps its bytes if they are valid for this topic. */
  async write(event: CloudEvent): Promise<Checked> {
    if (isTombstone(event)) return event;
    const passed = frameIn(event) === null ? null : await this.#passOn(event);
    if (passed !== null && typeof passed !== 'string') return passed;
    if (event.data === undefined) return passed ?? NO_FRAME;
    const { schemas, subject, id, message } = this.#options;
    const encode = async (): Promise<CloudEvent> => {
      const chosen = id ?? (await schemas.latest(subject));
      const schema = await schemas.schema(chosen);
      const payload = matching(chosen, () => schema.encode(event.data, message));
      const { data: _, datacontenttype: __, ...attributes } = isForwarded(event) ? withoutRecord(event) : event;
      return marked({ ...attributes, data_base64: writeFrame(chosen, payload).toString('base64') }, schema);
    };
    const encoded = await this.#patiently(encode);
    if (typeof encoded !== 'string' || id !== null) return encoded;
    // The version that it needs may have been registered a moment ago.
    schemas.forgetLatest(subject);
    return await this.#patiently(encode);
  }

  async read(event: CloudEvent): Promise<Checked> {
    if (isTombstone(event)) return event;
    return await this.#withFrame(event, (schema, payload) => withDecodedData(event, decode(event, schema, payload)));
  }

  /** Bytes that a program publishes come from a serializer, so they are in the standard format. */
  #passOn(event: CloudEvent): Promise<Checked> {
    return this.#withFrame(event, (schema, payload) => {
      const passed = event.data === undefined && looksLikeFormat4(event, schema) ? marked(event, schema) : event;
      decode(passed, schema, payload);
      return passed;
    });
  }

  async #withFrame(event: CloudEvent, use: (schema: ParsedSchema, payload: Buffer) => CloudEvent): Promise<Checked> {
    const frame = frameIn(event);
    if (frame === null) return NO_FRAME;
    const { schemas, subject, anySubject } = this.#options;
    return await this.#patiently(async () => {
      const schema = await schemas.schema(frame.id);
      if (!anySubject) await schemas.checkVersion(frame.id, subject);
      return matching(frame.id, () => use(schema, frame.payload));
    });
  }

  async #patiently(act: () => Promise<CloudEvent>): Promise<Checked> {
    const { topic, seams, signal } = this.#options;
    const isRefusal = (error: unknown): boolean => error instanceof Mismatch || isFinal(error);
    const onFailure = (error: unknown): void => {
      if (this.problem === null) seams.log.warn(`topic ${topic} waits for its schema registry: ${messageOf(error)}`);
      this.problem = messageOf(error);
    };
    let hasWaited = false;
    const passes = (error: unknown): boolean => {
      hasWaited ||= !isRefusal(error);
      return this.#waits && !isRefusal(error);
    };
    try {
      return await retry(act, { time: seams, signal, passes, onFailure });
    } catch (error) {
      if (isRefusal(error)) return messageOf(error);
      throw error;
    } finally {
      if (hasWaited && this.problem !== null && this.#waits && !signal.aborted) {
        seams.log.info(`the schema registry of topic ${topic} responds again`);
        this.problem = null;
      }
    }
  }
}

interface PlainOptions {
  readonly validate: Validator;
  /** The same for data that has been through JSON. */
  readonly validateRead: Validator;
  /** The schemas that the topic had before `sinceMs`: a backlog was valid when it was written. */
  readonly earlier: readonly Validator[];
  readonly sinceMs: number;
  readonly registry: RegisteredSchema;
}

export function plainSchema({ validate, validateRead, earlier, sinceMs, registry }: PlainOptions): TopicSchema {
  const otherwise = async (event: CloudEvent, timeMs: number, fault: string): Promise<Checked> => {
    // Confluent's serializers put the same JSON into the wire format.
    if (frameIn(event) !== null) return await registry.read(event);
    for (const one of timeMs <= sinceMs ? earlier : []) if ((await one(event.data)) === null) return event;
    return fault;
  };
  return {
    encodes: false,
    registry,
    write: (event) => whenKnown(validate(event.data), (fault) => fault ?? asJson(event)),
    read: (event, timeMs) =>
      timeMs === undefined
        ? event
        : whenKnown(validateRead(event.data), (fault) => (fault === null ? event : otherwise(event, timeMs, fault))),
  };
}

/** Lets events of other types pass unchanged. */
export function onlyFor(types: readonly string[] | undefined, schema: TopicSchema): TopicSchema {
  if (types === undefined) return schema;
  return {
    encodes: schema.encodes,
    registry: schema.registry,
    write: (event) => (types.includes(event.type) ? schema.write(event) : event),
    read: (event, timeMs) => (types.includes(event.type) ? schema.read(event, timeMs) : event),
  };
}

/** Decoded data would be passed on as the frame that it came from, which this topic's schema does not describe. */
function asJson(event: CloudEvent): CloudEvent {
  if (event.data === undefined || carriedBy(event) === undefined || frameIn(event) === null) return event;
  return withoutRecord(event);
}

function withoutRecord(event: CloudEvent): CloudEvent {
  const { [RECORD]: _, ...plain }: CloudEvent & { [RECORD]?: unknown } = event;
  return plain;
}

/** For viewers: the event with its value decoded if that works at the first attempt, and otherwise as it is. */
export async function decodedIfPossible(event: CloudEvent, schemas: SchemaCache): Promise<CloudEvent> {
  const frame = event.data_base64 === undefined ? null : frameIn(event);
  if (frame === null) return event;
  try {
    return withDecodedData(event, decode(event, await schemas.schema(frame.id), frame.payload));
  } catch {
    return event;
  }
}

const NO_FRAME = "the value is not in the schema registry's wire format, which begins with a zero byte and a schema id";

function frameIn(event: CloudEvent): ReturnType<typeof readFrame> {
  const { data, data_base64: base64 } = event;
  if (base64 !== undefined) return readFrame(Buffer.from(base64, 'base64'));
  try {
    // Decoded data that nobody has changed is written as its frame.
    const value = carriedBy(event) === undefined ? null : recordToWrite(event).value;
    // A content type may claim that the bytes are text.
    return value !== null ? readFrame(value) : typeof data === 'string' ? readFrame(Buffer.from(data)) : null;
  } catch {
    // Data that JSON cannot express, such as a bigint, is not what was decoded.
    return null;
  }
}

function matching<Result>(id: number, act: () => Result): Result {
  try {
    return act();
  } catch (error) {
    throw new Mismatch(`${messageOf(error)} (schema ${id})`);
  }
}

/** Most validators return synchronously, and an `await` for each event would cost more than they do. */
function whenKnown<Value, Result>(value: Value | Promise<Value>, next: (value: Value) => Result | Promise<Result>) {
  return value instanceof Promise ? value.then(next) : next(value);
}
