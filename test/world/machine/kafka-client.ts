/**
 * The package `@platformatic/kafka` for simulated threads. It consists of ES modules, which exist only once in a real thread. So it
 * is bundled as one CommonJS module, of which each simulated thread runs its own instance.
 */

import { createRequire } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { Ajv2020, type KeywordDefinition, type ValidateFunction } from 'ajv/dist/2020.js';
import { buildSync } from 'esbuild';

export const KAFKA_CLIENT = '@platformatic/kafka';

const CLIENT_URL = import.meta.resolve(KAFKA_CLIENT);
/** Finds the client's own dependencies. */
const loadReal = createRequire(CLIENT_URL);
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
  '@platformatic/wasm-utils': await import(pathToFileURL(loadReal.resolve('@platformatic/wasm-utils')).href),
  'ajv/dist/2020.js': { Ajv2020: SharedAjv },
  'node:module': { createRequire },
  avsc: loadReal('avsc'),
  debug: loadReal('debug'),
  mnemonist: loadReal('mnemonist'),
};

/** The source of a CommonJS module. */
export function bundleKafkaClient(): string {
  const { outputFiles } = buildSync({
    entryPoints: [fileURLToPath(CLIENT_URL)],
    bundle: true,
    write: false,
    platform: 'node',
    format: 'cjs',
    external: Object.keys(KAFKA_CLIENT_IMPORTS),
    define: { 'import.meta.url': JSON.stringify(CLIENT_URL) },
  });
  return outputFiles[0]?.text ?? '';
}
