/**
 * Data format 4 encoded some schemas unlike Confluent's serializers. Its records keep their meaning: they are those whose value
 * we wrote, without the attribute `wireformat`. Only records with such a schema get that attribute.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { CONTENT_TYPE, TYPES, typesIn } from '../../../../core/events/envelope/kafka-binding.ts';
import { recordToWrite } from '../../../../core/events/envelope/passed-record.ts';
import type { AvroType } from './avro-types.ts';
import type { ParsedSchema } from './parsed-schema.ts';

/** Has only the schemas whose payloads differed from the standard. */
export const format4Decoders = new WeakMap<ParsedSchema, ParsedSchema['decode']>();

export function decode(event: CloudEvent, schema: ParsedSchema, payload: Buffer): unknown {
  return looksLikeFormat4(event, schema) ? format4Decoders.get(schema)?.(payload) : schema.decode(payload);
}

export function marked(event: CloudEvent, schema: ParsedSchema): CloudEvent {
  return format4Decoders.has(schema) ? { ...event, wireformat: 'confluent' } : event;
}

/** Other programs write `ce_` headers too, but only we name the kind of a value, and only of one that we wrote. */
export function looksLikeFormat4(event: CloudEvent, schema: ParsedSchema): boolean {
  if (!format4Decoders.has(schema) || event.wireformat !== undefined) return false;
  const headers = new Map(recordToWrite(event).headers);
  return typesIn(headers.get(TYPES)?.toString()).get('data') === 'bytes' && !headers.has(CONTENT_TYPE);
}

/** For the Avro schema `bytes`. A payload that does not begin with its length was not encoded by us, but only passed on. */
export function withoutLength(type: AvroType, payload: Buffer): Buffer {
  try {
    return type.fromBuffer(payload);
  } catch {
    return payload;
  }
}
