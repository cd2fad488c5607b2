/** Parses a schema of any format, with everything that it refers to. A format's library is loaded at its first use. */

import { invalidSchema } from '../../../core/events/registry/registry-error.ts';
import type { Reference, SchemaSource, SchemaType } from '../../../core/events/registry/registry-state.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import type { Dependency, ParsedSchema, ParseSchema } from './formats/parsed-schema.ts';

const DEPENDENCIES_MAX = 1000;

const FORMATS: Readonly<Record<SchemaType, () => Promise<ParseSchema>>> = {
  AVRO: async () => (await import('./formats/avro.ts')).parseAvro,
  JSON: async () => (await import('./formats/json.ts')).parseJsonSchema,
  PROTOBUF: async () => (await import('./formats/protobuf.ts')).parseProtobuf,
};

type Resolve = (reference: Reference) => SchemaSource | Promise<SchemaSource>;

/** @throws RegistryError for an invalid schema; any error of `resolve` */
export async function parseSchema(source: SchemaSource, resolve: Resolve): Promise<ParsedSchema> {
  const [parse, dependencies] = await Promise.all([FORMATS[source.schemaType](), dependenciesOf(source, resolve)]);
  try {
    return await parse(source, dependencies);
  } catch (error) {
    const isDeep = error instanceof RangeError && error.message.includes('call stack');
    const why = isDeep ? 'it is nested too deeply' : messageOf(error);
    throw invalidSchema(`${why} (${source.schemaType})`);
  }
}

async function dependenciesOf(source: SchemaSource, resolve: Resolve): Promise<readonly Dependency[]> {
  const seen = new Set<string>();
  const dependencies: Dependency[] = [];
  const visit = async ({ references }: SchemaSource): Promise<void> => {
    for (const reference of references) {
      const { name } = reference;
      if (seen.has(name)) continue;
      if (seen.add(name).size > DEPENDENCIES_MAX) {
        throw invalidSchema(`a schema may refer to at most ${DEPENDENCIES_MAX} others`);
      }
      const found = await resolve(reference);
      if (found.schemaType !== source.schemaType) {
        throw invalidSchema(`the reference ${name} is ${found.schemaType}, not ${source.schemaType}`);
      }
      await visit(found);
      dependencies.push({ name, schema: found.schema });
    }
  };
  await visit(source);
  return dependencies;
}
