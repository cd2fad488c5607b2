/**
 * Writes `dist/packed`: the pack that kit/library.ts reads, and the few files that Node.js itself has to load. Each of those has the same
 * path there as in `dist`, so relative imports and new threads stay in the pack. It is a stub that reads the pack, or a copy of a module
 * that cannot be packed.
 *
 * We pack for a measured reason. A restart with a stream and a job takes 0.85 s of processor time and 127 MiB. With rolldown's split
 * bundle and Node.js's compile cache it takes 1.33 s and 147 MiB, and with plain modules 1.93 s (Node.js 26.15, on a busy machine).
 */

import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, posix, resolve, sep } from 'node:path';
import type { LibraryIndex } from '../kit/library.ts';
import { type ModuleFunction, toModuleFunction, withoutMap } from './module-function.ts';

export const DIST = resolve(import.meta.dirname, '../..');
export const PACKED = join(DIST, 'packed');
export const LOADER = 'runtime/kit/library.js';

const ENTRY_POINTS = JSON.stringify(JSON.parse(readFileSync(join(DIST, '../package.json'), 'utf8')).exports);
const STARTS_THREAD = /-thread\.js$/;
const PARTS_OF_LOADER = [LOADER, 'runtime/kit/code-cache.js'];
const OUTSIDE_LIBRARY = /^runtime\/(build|page|app\/cli)\//;
/** The packages that a start needs. `require` loads them as `import` would. */
const REQUIRABLE = /^(node:|(rxjs|tapable|comlink|croner)(\/|$))/;
/** Parsing takes seconds, so the next build reuses the results. */
const PARSED = join(DIST, '.modules.json');
const PARTS_OF_PARSER = ['module-function.js', 'variables.js', 'compact.js'];

type Modules = ReadonlyMap<string, ModuleFunction>;

export interface Library {
  readonly modules: Modules;
  readonly packed: Modules;
  /** The paths of the stubs and copies. */
  readonly files: readonly string[];
}

export function packLibrary(): Library {
  const modules = readModules();
  const packed = packable(modules);
  replace(join(PACKED, 'runtime/kit/library.pack'), packOf(packed));
  replace(join(DIST, '.packed.tsbuildinfo'), readFileSync(join(DIST, '.tsbuildinfo')));
  const copies = [...modules].filter(([path]) => !packed.has(path));
  const needed = new Set(copies.flatMap(([path, { imports, laterImports }]) => [path, ...imports, ...laterImports]));
  const files = [...modules.keys()].filter(
    (path) => needed.has(path) || isEntryPoint(path) || STARTS_THREAD.test(path),
  );
  for (const path of files) {
    const loader = isEntryPoint(path) ? '#packaging' : `./${posix.relative(posix.dirname(path), LOADER)}`;
    const text = packed.has(path) ? stubOf(path, modules, loader) : withoutMap(readFileSync(join(DIST, path), 'utf8'));
    replace(join(PACKED, path), text);
  }
  return { modules, packed, files };
}

/** A process that runs meanwhile reads the old file or the new one. */
export function replace(file: string, content: string | Buffer): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(`${file}.${process.pid}`, content);
  renameSync(`${file}.${process.pid}`, file);
}

/** The paths start with `folder`, and have forward slashes on every system. */
export function filesIn(root: string, folder: string): readonly string[] {
  const names = readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' });
  return names.map((name) => `${folder}/${name.replaceAll(sep, '/')}`).sort();
}

/** The paths in `dist` of a folder's sources. The compiler never removes the output of a deleted source. */
export function compiledFrom(folder: string): readonly string[] {
  const sources = filesIn(join(DIST, '..'), folder).filter((path) => /(?<!\.d)\.ts$/.test(path));
  return sources.map((path) => path.replace(/ts$/, 'js'));
}

function isEntryPoint(path: string): boolean {
  return ENTRY_POINTS.includes(`"./dist/${path}"`);
}

function readModules(): Modules {
  const parsedAtMs = existsSync(PARSED) ? statSync(PARSED).mtimeMs : 0;
  const isUnchanged = (file: string): boolean => statSync(file).mtimeMs < parsedAtMs;
  const isUsable = PARTS_OF_PARSER.every((name) => isUnchanged(join(import.meta.dirname, name)));
  const parsed = new Map<string, ModuleFunction>(isUsable ? JSON.parse(readFileSync(PARSED, 'utf8')) : []);
  const modules = new Map<string, ModuleFunction>();
  for (const path of ['core', 'runtime', 'plugins'].flatMap(compiledFrom)) {
    if (OUTSIDE_LIBRARY.test(path)) continue;
    const known = isUnchanged(join(DIST, path)) ? parsed.get(path) : undefined;
    modules.set(path, known ?? toModuleFunction(path, readFileSync(join(DIST, path), 'utf8')));
  }
  replace(PARSED, JSON.stringify([...modules]));
  return modules;
}

/** A module follows its imports, so none of a cycle is packed. */
function packable(modules: Modules): Modules {
  const packed = new Map<string, ModuleFunction>();
  for (let before = -1; before < packed.size;) {
    before = packed.size;
    for (const [path, module] of modules) {
      if (module.text === null || PARTS_OF_LOADER.includes(path)) continue;
      if (module.imports.every((name) => packed.has(name) || REQUIRABLE.test(name))) packed.set(path, module);
    }
  }
  return packed;
}

function packOf(packed: Modules): Buffer {
  const index: LibraryIndex = {};
  const numbers = new Map([...packed.keys()].map((path, number) => [path, number]));
  let functions = '';
  for (const [path, { text, imports }] of packed) {
    const files = imports.filter((name) => !name.startsWith('node:'));
    index[path] = [functions.length, text?.length ?? 0, ...files.map((name) => numbers.get(name) ?? name)];
    functions += text;
  }
  const head = Buffer.from(`0000${JSON.stringify(index)}`);
  head.writeUInt32BE(head.length - 4);
  return Buffer.concat([head, Buffer.from(functions + createHash('sha1').update(functions).digest('hex'))]);
}

/** @param loader  how the stub imports kit/library.ts */
export function stubOf(path: string, modules: Modules, loader: string): string {
  const exportsOf = (name: string): readonly string[] => {
    const { exports = [], exportsAllOf = [] } = modules.get(name) ?? {};
    return [...exports, ...exportsAllOf.flatMap(exportsOf)];
  };
  const names = new Set(exportsOf(path));
  const hasDefault = names.delete('default');
  return [
    `// A stub that reads the pack. To run dist/${path} instead, use --conditions=threadkeeper-unpacked.`,
    `import { load as $load } from '${loader}';`,
    `export const { ${[...names].join(', ')} } = $load('${path}');`,
    hasDefault ? `export default $load('${path}').default;\n` : '',
  ].join('\n');
}
