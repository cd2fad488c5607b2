/** The JSON Schema of a configuration file, for editors: `"$schema": "./node_modules/threadkeeper/docs/settings.schema.json"`. */
import { type Annotate, type Field, type JsonSchema, written } from '../../core/kit/fields.ts';
import { CONFIGURATION, SECTIONS } from '../../runtime/app/config/configuration.ts';
import { PIPELINE_SETTINGS, TOPIC_SETTINGS } from '../../runtime/pipelines/base/config/pipeline-config.ts';
import type { Meanings } from './meanings.ts';
import type { BuiltIn } from './plugins-page.ts';

export function settingsSchema(meanings: Meanings, plugins: readonly BuiltIn[]): string {
  const kinds = new Map<Field<unknown>, BuiltIn['kind']>([
    [PIPELINE_SETTINGS.generator, 'generator'],
    [PIPELINE_SETTINGS.propagator, 'propagator'],
    [SECTIONS.propagator, 'propagator'],
    [TOPIC_SETTINGS.propagator, 'propagator'],
    [PIPELINE_SETTINGS.operators, 'operator'],
    [PIPELINE_SETTINGS.handler, 'handler'],
  ]);
  const annotate: Annotate = (field) => {
    const description = meanings.get(field);
    const kind = kinds.get(field);
    return {
      ...(description === undefined ? {} : { description }),
      ...(kind === undefined ? {} : optionsOf(kind, plugins, annotate)),
    };
  };
  const schema: JsonSchema = {
    $schema: 'http://json-schema.org/draft-07/schema#',
    title: 'Configuration of Threadkeeper',
    ...CONFIGURATION.schema?.(annotate),
  };
  return `${JSON.stringify(schema, null, 1)}\n`;
}

/** Options of built-in steps, by the name in `use`; other steps have any. */
function optionsOf(kind: BuiltIn['kind'], plugins: readonly BuiltIn[], annotate: Annotate): JsonSchema {
  const known = plugins.filter((plugin) => plugin.kind === kind);
  const examples = known.map(({ name }) => name);
  const ofStep = [
    { examples, properties: { use: { examples } } },
    ...known.map(({ name, options }) => {
      const needsOptions = Object.values(options.shape).some(({ otherwise }) => otherwise === undefined);
      return {
        if: { type: 'object', properties: { use: { const: name } }, required: ['use'] },
        // biome-ignore lint/suspicious/noThenProperty: JSON Schema calls it so, and nobody awaits it
        then: {
          properties: { options: written(options.shape).schema?.(annotate) },
          ...(needsOptions ? { required: ['options'] } : {}),
        },
      };
    }),
  ];
  return { allOf: kind === 'operator' ? [{ items: { allOf: ofStep } }] : ofStep };
}
