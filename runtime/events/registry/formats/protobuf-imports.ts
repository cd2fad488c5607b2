/** The files that a Protobuf schema may import without a reference, because Confluent's clients never register them. */

import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import protobuf from 'protobufjs';
import { packageUrl } from '../../../kit/own-files.ts';

/** protobufjs has these as files, and the other well-known types in `common`. */
const IN_LIBRARY = /^google\/protobuf\/(?:api|descriptor|source_context|type)\.proto$/;

/**
 * npm has these only inside Confluent's client, which brings the SDKs of three clouds with it.
 * Source: github.com/confluentinc/schema-registry, protobuf-types.
 */
const DECIMAL = 'package confluent.type; message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }';
const VARIANT = 'package confluent.type; message Variant { bytes metadata = 1; bytes value = 2; }';
const CONFLUENT = new Map([
  // It is imported for its options, which protobufjs does not look up.
  ['confluent/meta.proto', ''],
  ['confluent/type/decimal.proto', DECIMAL],
  ['confluent/type/variant.proto', VARIANT],
  // Clients other than Java's use these paths.
  ['confluent/types/decimal.proto', DECIMAL],
  ['confluent/types/variant.proto', VARIANT],
]);

/** The text of a file, or its types; undefined: it is not built in. */
export function builtInFile(name: string): string | protobuf.INamespace | undefined {
  if (IN_LIBRARY.test(name)) return readFileSync(createRequire(import.meta.url).resolve(`protobufjs/${name}`), 'utf8');
  if (/^google\/protobuf\/\w+\.proto$/.test(name)) return protobuf.common.get(name) ?? undefined;
  if (CONFLUENT.has(name)) return `syntax = "proto3"; ${CONFLUENT.get(name)}`;
  // The build copies them here: see runtime/build/main.mjs.
  const file = /^google\/type\/\w+\.proto$/.test(name)
    ? packageUrl(`dist/runtime/events/registry/formats/${name}`)
    : null;
  return file !== null && existsSync(file) ? readFileSync(file, 'utf8') : undefined;
}
