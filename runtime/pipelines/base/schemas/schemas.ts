/** Loads the code for schemas only if the configuration has any, so that other processes start without it. */

import type { SchemasOptions } from './open-schemas.ts';
import type { TopicSchema } from './topic-schema.ts';

/** See `openSchemas`. */
export async function schemasOf(options: SchemasOptions): Promise<ReadonlyMap<string, TopicSchema>> {
  if (Object.keys(options.schemas).length === 0) return new Map();
  return await (await import('./open-schemas.ts')).openSchemas(options);
}
