/**
 * The package `@platformatic/kafka` for simulated threads. It consists of ES modules, which exist only once in a real thread. So it
 * is bundled as one CommonJS module, of which each simulated thread runs its own instance.
 */

import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { Ajv2020, type KeywordDefinition, type ValidateFunction } from 'ajv/dist/2020.js';

export const KAFKA_CLIENT = '@platformatic/kafka';

const require = createRequire(import.meta.url);
const ajv = new Ajv2020({ allErrors: true, strict: true });
const validators = new Map<string, ValidateFunction>();

/** Compiling the client's forty schemas again would take longer than the rest of a process's start. */
class SharedAjv {
  readonly errorsText = ajv.errorsText.bind(ajv);

  addKeyword(definition: KeywordDefinition): void {
    if (!ajv.getKeyword(String(definition.keyword))) ajv.addKeyword(definition);
  }

  compile(schema: object): ValidateFunction {
    const text = JSON.stringify(schema);
    const validator = validators.get(text) ?? ajv.compile(schema);
    validators.set(text, validator);
    return validator;
  }
}

/** What the bundle requires, apart from Node's modules. None of it uses time, chance or the network. */
export const KAFKA_CLIENT_IMPORTS: Readonly<Record<string, unknown>> = {
  '@platformatic/wasm-utils': await import('@platformatic/wasm-utils'),
  'ajv/dist/2020.js': { Ajv2020: SharedAjv },
  'node:module': { createRequire },
  avsc: require('avsc'),
  debug: require('debug'),
  mnemonist: require('mnemonist'),
};

/** The source of a CommonJS module. */
export function bundleKafkaClient(): string {
  const { buildSync }: typeof import('esbuild') = require('esbuild');
  const url = import.meta.resolve(KAFKA_CLIENT);
  const { outputFiles } = buildSync({
    entryPoints: [fileURLToPath(url)],
    bundle: true,
    write: false,
    platform: 'node',
    format: 'cjs',
    external: Object.keys(KAFKA_CLIENT_IMPORTS),
    define: { 'import.meta.url': JSON.stringify(url) },
  });
  return outputFiles[0]?.text ?? '';
}
