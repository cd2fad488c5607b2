/**
 * Runs one example of a manual as its reader would: with the names of its door at hand, against servers that are really
 * there. A line that ends in `// → value` is a claim: its expression is compared with the value. `localhost:2181` (also
 * as a list, and with `/app`) stands for the servers of the test, `localhost:2281` for their port for TLS. Imports are made as they stand. What is printed is
 * thrown away.
 */

import { Script } from 'node:vm';
import { assert } from '../suite.ts';
import type { DocExample } from './read-entry-point.ts';

export interface ExampleNames {
  /** What the example may use by name. */
  readonly names: Readonly<Record<string, unknown>>;
  /** Connect string of the test's servers. */
  readonly address: string;
  /** The same for TLS. Default: there is none. */
  readonly secureAddress?: string;
}

const CLAIM = /^(\s*)(.+);\s*\/\/ → (.+)$/;
const IMPORT = /^import (\{.+\}) from ('[^']+');$/;
const SECURE_ADDRESS = /localhost:2281/g;
const ADDRESS = /localhost:2\d+(?:,localhost:2\d+)*(?:\/app)?/g;
const SILENT = { log: () => undefined, warn: () => undefined, error: () => undefined };

export async function runExample(
  example: DocExample,
  { names, address, secureAddress = '' }: ExampleNames,
): Promise<void> {
  const load = (specifier: string): Promise<unknown> => import(specifier);
  const check = (actual: unknown, expected: unknown, claim: string): void => {
    assert.equal(actual, expected, `${example.file}: ${claim}`);
  };
  const bindings = { console: SILENT, ...names, load, check };
  const body = toProgram(example.code.replace(SECURE_ADDRESS, secureAddress), address);
  // A block of its own: an example may give a name of the door to something else.
  const source = `(async (${Object.keys(bindings).join(', ')}) => {{\n${body}\n}})`;
  const script = new Script(source, { filename: example.file, lineOffset: example.line - 2 });
  const run: unknown = script.runInThisContext();
  if (typeof run !== 'function') throw new Error(`${example.file}:${example.line} is no program`);
  await run(...Object.values(bindings));
}

/** Line by line, so that a failure names the line of the manual. */
function toProgram(code: string, address: string): string {
  return code
    .replace(ADDRESS, address)
    .split('\n')
    .map((line) => {
      const [, imported = '', from = ''] = IMPORT.exec(line) ?? [];
      if (imported !== '') return `const ${imported.replaceAll(' as ', ': ')} = await load(${from});`;
      const [, indent = '', expression = '', expected = ''] = CLAIM.exec(line) ?? [];
      if (expression === '') return line;
      return `${indent}check(${expression}, ${expected}, ${JSON.stringify(line.trim())});`;
    })
    .join('\n');
}
