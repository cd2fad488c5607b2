/** What the registry needs from each schema format. Values are plain JSON, so that they can cross threads and be stored. */

import type { SchemaSource } from '../../../../core/events/registry/registry-state.ts';

export interface ParsedSchema {
  /** What the API returns as the schema. */
  readonly text: string;
  /** Equal for schemas that differ only in formatting. */
  readonly canonical: string;
  /** Equal for schemas that `normalize` makes equal. */
  readonly normalized: string;
  /** Why it cannot be registered as a new schema, although it can be imported and read. */
  readonly outdated?: string | undefined;
  /** Protobuf only: the FileDescriptorProto, in base64. */
  readonly serialized?: string;
  /**
   * Protobuf only. @param name  null for the first message
   * @throws Error if the schema has no such message
   */
  messageNamed?(name: string | null): unknown;
  /** Protobuf only: a JSON Schema with the types of that message's fields. It has 64-bit integers as integers. */
  outlineOf?(name: string | null): unknown;
  /**
   * Returns why this schema might not read data written with `writer`, or why that cannot be decided. Empty if it can.
   */
  problemsReading(writer: ParsedSchema): readonly string[];
  /** @throws Error for bytes that do not match the schema */
  decode(payload: Buffer): unknown;
  /**
   * @param message  Protobuf only: the message's name. Default: the first message
   * @throws Error that names the mismatch
   */
  encode(value: unknown, message?: string | null): Uint8Array;
}

/** A schema that another one refers to, directly or not. */
export interface Dependency {
  readonly name: string;
  readonly schema: string;
}

/** @param dependencies  each comes after those that it needs @throws Error for an invalid schema */
export type ParseSchema = (
  source: SchemaSource,
  dependencies: readonly Dependency[],
) => ParsedSchema | Promise<ParsedSchema>;

export const OTHER_TYPE = ['the schemas are of different types'];
