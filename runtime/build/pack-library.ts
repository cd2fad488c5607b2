/**
 * Packs the compiled modules into the file that kit/library.ts reads, and leaves stubs in their places. The originals move to
 * `dist/modules`, for bundlers and for people. A module that cannot be packed stays as it is, and so do those that import it.
 */

import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, posix, resolve, sep } from 'node:path';
import type { LibraryIndex } from '../kit/library.ts';
import { type ModuleFunction, toModuleFunction } from './module-function.ts';

export const DIST = resolve(import.meta.dirname, '../..');
export const ORIGINALS = join(DIST, 'modules');

const ENTRY_POINTS = JSON.stringify(JSON.parse(readFileSync(join(DIST, '../package.json'), 'utf8')).exports);
const STUB = '// A stub';
const LOADER = 'runtime/kit/library.js';
const PARTS_OF_LOADER = [LOADER, 'runtime/kit/code-cache.js'];
const NOT_FOR_THREADS = /^runtime\/(build|page)\//;
/** The packages that a start needs. `require` loads them as `import` would. */
const REQUIRABLE = /^(node:|(rxjs|tapable|comlink|croner)(\/|$))/;
/** Parsing takes seconds, so the next build reuses the results. */
const PARSED = join(DIST, '.modules.json');
const PARTS_OF_PARSER = ['module-function.js', 'variables.js', 'compact.js'];

type Modules = ReadonlyMap<string, ModuleFunction>;

export interface Library {
  /** Of all modules. */
  readonly paths: readonly string[];
  readonly packed: Modules;
}

export function packLibrary(): Library {
  const modules = readModules();
  const packed = packable(modules);
  const index: LibraryIndex = {};
  const numbers = new Map([...packed.keys()].map((path, number) => [path, number]));
  let end = 0;
  const functions = [...packed].map(([path, { text, imports }]) => {
    const bytes = Buffer.from(text ?? '');
    const files = imports.filter((name) => !name.startsWith('node:'));
    index[path] = [end, bytes.length, ...files.map((name) => numbers.get(name) ?? name)];
    end += bytes.length;
    return bytes;
  });
  const head = Buffer.from(`0000${JSON.stringify(index)}`);
  head.writeUInt32BE(head.length - 4);
  replace(join(DIST, 'runtime/kit/library.pack'), Buffer.concat([head, ...functions]));
  for (const path of modules.keys()) {
    const text = packed.has(path) ? stubOf(path, modules) : readFileSync(join(ORIGINALS, path), 'utf8');
    if (readFileSync(join(DIST, path), 'utf8') !== text) replace(join(DIST, path), text);
  }
  return { paths: [...modules.keys()], packed };
}

/** A process that runs meanwhile reads the old file or the new one. */
export function replace(file: string, content: string | Buffer): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(`${file}.${process.pid}`, content);
  renameSync(`${file}.${process.pid}`, file);
}

export function isEntryPoint(path: string): boolean {
  return ENTRY_POINTS.includes(`"./dist/${path}"`);
}

function readModules(): Modules {
  const parsedAtMs = existsSync(PARSED) ? statSync(PARSED).mtimeMs : 0;
  const isUsable = PARTS_OF_PARSER.every((name) => statSync(join(import.meta.dirname, name)).mtimeMs < parsedAtMs);
  const parsed = new Map<string, ModuleFunction>(isUsable ? JSON.parse(readFileSync(PARSED, 'utf8')) : []);
  const modules = new Map<string, ModuleFunction>();
  for (const path of ['core', 'runtime', 'plugins'].flatMap(modulesIn)) {
    const text = readFileSync(join(DIST, path), 'utf8');
    const isStub = text.startsWith(STUB);
    if (!isStub) replace(join(ORIGINALS, path), text);
    const known = isStub ? parsed.get(path) : undefined;
    modules.set(path, known ?? toModuleFunction(path, readFileSync(join(ORIGINALS, path), 'utf8')));
  }
  replace(PARSED, JSON.stringify([...modules]));
  return modules;
}

function modulesIn(folder: string): readonly string[] {
  return readdirSync(join(DIST, folder), { recursive: true, encoding: 'utf8' })
    .map((name) => `${folder}/${name.replaceAll(sep, '/')}`)
    .filter((path) => path.endsWith('.js') && !NOT_FOR_THREADS.test(path))
    .sort();
}

/** A module follows its imports, so none of a cycle is packed. */
function packable(modules: Modules): Modules {
  const packed = new Map<string, ModuleFunction>();
  for (let before = -1; before < packed.size; ) {
    before = packed.size;
    for (const [path, module] of modules) {
      if (module.text === null || PARTS_OF_LOADER.includes(path)) continue;
      if (module.imports.every((name) => packed.has(name) || REQUIRABLE.test(name))) packed.set(path, module);
    }
  }
  return packed;
}

function stubOf(path: string, modules: Modules): string {
  const exportsOf = (name: string): readonly string[] => {
    const { exports = [], exportsAllOf = [] } = modules.get(name) ?? {};
    return [...exports, ...exportsAllOf.flatMap(exportsOf)];
  };
  const names = new Set(exportsOf(path));
  const loader = isEntryPoint(path) ? '#packaging' : `./${posix.relative(posix.dirname(path), LOADER)}`;
  const hasDefault = names.delete('default');
  return [
    `${STUB}. The code is in dist/modules/${path}.`,
    `import { load as $load } from '${loader}';`,
    `export const { ${[...names].join(', ')} } = $load('${path}');`,
    hasDefault ? `export default $load('${path}').default;\n` : '',
  ].join('\n');
}
