/**
 * A setting's name in a zoo.cfg, and how its value is parsed. An invalid value is passed on unchanged, so that the
 * setting's own check reports it.
 */

import type { Field } from './fields.ts';

export interface ZooKey {
  /** The most common name comes first. */
  readonly names: readonly string[];
  /** Parses the value. By default, the field's type decides. Returning undefined selects our default. */
  readonly read?: (text: string) => unknown;
  /** Returns a warning if the value disables a protection or does not mean what it seems to. Otherwise returns null. */
  readonly caution?: (value: unknown, text: string) => string | null;
  /** ZooKeeper reads it only from the JVM's command line, and ignores it in a zoo.cfg. */
  readonly isProperty?: true;
  /** It is derived from several keys, which zoo-cfg/servers.ts and read-zoo-cfg.ts read. */
  readonly isTogether?: true;
}

/** A field that can also be set in a zoo.cfg. */
export interface ZooField<Value> extends Field<Value> {
  readonly zoo: ZooKey;
}

/** Gives a field its zoo.cfg name. */
export function zoo<Value>(
  names: string | readonly string[],
  field: Field<Value>,
  more: Omit<ZooKey, 'names'> = {},
): ZooField<Value> {
  return { ...field, zoo: { names: [names].flat(), ...more } };
}

/** The default parser for a field's type. */
export function readerOf(field: Field<unknown>): (text: string) => unknown {
  return READERS[kindOf(field)] ?? ((text) => text);
}

const READERS: Readonly<Record<string, (text: string) => unknown>> = {
  integer: readNumber,
  number: readNumber,
  boolean: readFlag,
  array: readWords,
};

/** The `type` in its JSON Schema. For a nullable field, the non-null type. */
export function kindOf(field: Field<unknown>): string {
  const schema = field.schema?.(() => ({})) ?? {};
  const [inner = schema]: readonly Readonly<Record<string, unknown>>[] = Array.isArray(schema.anyOf)
    ? schema.anyOf
    : [];
  return typeof inner.type === 'string' ? inner.type : 'string';
}

/** As Java reads numbers: an optional sign, digits, perhaps a fraction; system properties may be hexadecimal as well. */
export function readNumber(text: string): number | string {
  return /^([+-]?\d+(\.\d+)?|0x[0-9a-fA-F]+)$/.test(text) ? Number(text) : text;
}

/** Case-insensitive, like Boolean.parseBoolean. */
function readFlag(text: string): boolean | string {
  const lower = text.toLowerCase();
  return lower === 'true' || lower === 'false' ? lower === 'true' : text;
}

export function readWords(text: string): readonly string[] {
  return text
    .split(',')
    .map((word) => word.trim())
    .filter((word) => word !== '');
}
